// Which published ports a domain's restrictions apply to, and for whom. test/e2e/restricted-ports.test.ts sends real packets.
import pino from "pino";
import { beforeEach, describe, expect, it } from "vitest";
import { Containers, NO_LIMIT } from "../../../../src/cni/containers.ts";
import { applyPodmanLabels } from "../../../../src/cni/podman-labels.ts";
import { isUrgent } from "../../../../src/diagnostics/diagnostic.ts";
import type { DockerApi } from "../../../../src/docker/mirror/api.ts";
import { admits, gatesAt } from "../../../../src/nat/gates.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import type { Labels } from "../../../../src/projects/labels.ts";
import { expectRemedy, type Shown } from "../../../support/diagnostics.ts";
import { projectNetwork, startContainer } from "../../../support/fakes/compose-containers.ts";
import { type Bench, startController, UPGRADED } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";
import { ControlledCluster } from "../../../support/sim/cluster-controllers.ts";

const HASH = `$2b$04$${"a".repeat(53)}`;
const SHOP = "shop.example.com,port=3000";
const LOCKED = `${SHOP},password=ann:${HASH}`;
const CLIENTS = { lan: "192.168.1.7", lan6: "fd00::7", office: "203.0.113.7", stranger: "198.51.100.7", stranger6: "2001:db8:5::7" };
const [ALL, LAN] = [Object.keys(CLIENTS).join(" "), "lan lan6"];
const OLD = "2025-01-01T00:00:00Z";

let bench: Bench;
let nat: MemoryNat;
let now: string;

async function start(listed = ["local"], earlier: Partial<Pick<Bench, "store" | "namespaces">> = {}): Promise<void> {
  nat = new MemoryNat();
  bench = await startController({ ...earlier, options: { nat, grandfathering: UPGRADED, door: { listed }, clock: { nowIso: () => now } } });
  await bench.controller.restore();
}

beforeEach(async () => {
  now = "2026-02-01T00:00:00.000Z";
  await start();
  await bench.controller.networks.create({ name: "own" });
});

/** The names of the clients that no gate refuses. */
const admitted = (hostPort = 9090, { plan }: MemoryNat = nat, ipv4 = "0.0.0.0"): string =>
  Object.entries(CLIENTS)
    .filter(([, address]) => {
      const port = { protocol: "tcp", hostAddress: address.includes(":") ? "::" : ipv4, hostPort, count: 1 } as const;
      return gatesAt(plan.gates ?? [], port).every((gate) => admits(gate.admitted, address));
    })
    .map(([name]) => name)
    .join(" ");

const ports = (spec = "9090:3000") => spec.split(" ").map(parsePortSpec);
const site = (domain: string, more: object = {}) =>
  bench.controller.services.create({ name: "web", networks: [{ network: "own" }], domains: parseDomains(domain), ...more });
const member = (more: object = {}) => bench.controller.sandboxes.create({ name: "web-1", service: "web", ...more });
const ofService = (name: string) => async () => (await bench.controller.services.inspect(name)).warnings;

describe.each(["member", "service"])("the port of a %s", (owner) => {
  async function publish(domain: string, spec?: string, more: object = {}): Promise<void> {
    await site(domain, { ...more, ...(owner === "service" && { publish: ports(spec) }) });
    await member(owner === "member" ? { publish: ports(spec) } : {});
  }

  it.each([
    [SHOP, ALL],
    [`${SHOP},from=lan`, LAN],
    [`${SHOP},from=203.0.113.0/24`, "office"],
    [`${SHOP},from=lan,from=203.0.113.7`, "lan lan6 office"],
    ["nas.internal,port=3000", LAN],
    [LOCKED, ""],
    [`${LOCKED},from=lan`, ""],
    [`${SHOP} shop.example.com/admin,port=3000,from=lan`, LAN],
    [`${SHOP} shop.example.com/admin,port=4000,from=lan`, ALL],
    [`${SHOP},from=lan b.example.com,port=3000,from=192.168.1.0/24,from=203.0.113.7`, "lan"],
    ["old.internal,redirect=shop.example.com", ALL],
  ])("with the domain %s admits: %s", async (domain, expected) => {
    await publish(domain);
    expect(admitted()).toBe(expected);
  });

  it("follows the service's password, also after a restart", async () => {
    await publish(SHOP);
    await bench.controller.services.update("web", { passwordAdd: { ann: HASH } });
    expect(admitted()).toBe("");
    await start(["local"], { store: bench.store, namespaces: bench.namespaces });
    expect(admitted()).toBe("");
    await bench.controller.services.update("web", { passwordRemove: ["ann"] });
    expect(admitted()).toBe(ALL);
  });

  it("takes `lan` from the setting door.private", async () => {
    await start(["203.0.113.0/24"], { store: bench.store, namespaces: bench.namespaces });
    await publish(`${SHOP},from=lan`);
    expect(admitted()).toBe("office");
  });

  it.each(["0.0.0.0:9090:3000", "[::]:9090:3000", "127.0.0.1:9090:3000", "9090:22", "9090:3000/udp"])(
    "stays as it is: %s",
    async (spec) => {
      await publish(LOCKED, spec);
      expect(nat.plan.gates).toBeUndefined();
    },
  );

  it("is the only restricted one of its range", async () => {
    await publish(LOCKED, "9089-9091:2999-3001");
    expect([9089, 9090, 9091].map((port) => admitted(port))).toEqual([ALL, "", ALL]);
  });

  it("is opened by the advice of its note", async () => {
    await publish(`${SHOP},from=lan`);
    const { sandboxes, services } = bench.controller;
    const isOwn = owner === "member";
    const follow = async ({ steps }: Shown): Promise<void> => {
      const change = { publishRemove: ports(), publishAdd: ports(steps[0]!.text.replace("-p ", "")) };
      await (isOwn ? sandboxes.update("web-1", change) : services.update("web", change));
    };
    const { text } = isOwn
      ? await expectRemedy("port-restricted", () => sandboxes.warnings(sandboxes.inspect("web-1").sandbox), follow)
      : await expectRemedy("service-port-restricted", ofService("web"), follow);
    expect(text).toContain("only admits this host and local clients (the setting door.private), because shop.example.com has from=");
    expect(admitted()).toBe(ALL);
  });

  it("is explained for clients outside and on other networks", async () => {
    await publish(`${SHOP},from=192.168.1.0/24`);
    const { networks, policies, sandboxes } = bench.controller;
    await networks.create({ name: "other", ipam: [{ subnet: "10.9.0.0/24" }] });
    await sandboxes.create({ name: "monitor", networks: [{ network: "other" }] });
    const explained = (from: string, to: string, number: number) => policies.explain({ from, to, port: { protocol: "tcp", number } });
    const server = owner === "member" ? "web-1" : "web";
    const refused = {
      isAllowed: false,
      steps: [
        { by: "port 9090 only admits this host and 192.168.1.0/24, because shop.example.com has from=; `weft status` says how to open it" },
      ],
    };
    expect(explained(CLIENTS.stranger, server, 3000)).toMatchObject(refused);
    expect(explained("monitor", "10.9.0.1", 9090)).toMatchObject(refused);
    expect(explained(CLIENTS.lan, server, 3000).isAllowed).toBe(true);
  });

  it("from before the upgrade stays open with an urgent warning, until the member is created again", async () => {
    const today = now;
    now = OLD;
    await publish(LOCKED);
    now = today;
    expect([admitted(), (await ofService("web")()).filter(isUrgent).map(({ code }) => code)]).toEqual([ALL, ["domain-bypassed"]]);
    await expectRemedy("domain-bypassed", ofService("web"), async ({ remedy }) => {
      expect(remedy).toContain("create web-1 again");
      await bench.controller.sandboxes.remove("web-1", true);
      await member(owner === "member" ? { publish: ports() } : {});
    });
    expect(admitted()).toBe("");
  });

  it("is restricted at its network's default address", async () => {
    await bench.controller.networks.remove("own");
    await bench.controller.networks.create({ name: "own", options: { "com.docker.network.bridge.host_binding_ipv4": "192.0.2.1" } });
    await publish(LOCKED);
    expect(nat.plan.gates).toEqual([{ protocol: "tcp", address: "192.0.2.1", port: 9090, count: 1, admitted: [] }]);
  });
});

it.each([
  [["0.0.0.0/0"], true],
  [["door", "192.168.0.0/16"], false],
])("only warns of an older sandbox whose allowlist %j admits strangers", async (ingress, isReported) => {
  now = OLD;
  await site(LOCKED);
  await member({ publish: ports(), ingress });
  expect((await ofService("web")()).some(({ code }) => code === "domain-bypassed")).toBe(isReported);
});

it.each(["0.0.0.0", "[::]"])("notes a port that %s keeps open, until it has no address", async (address) => {
  await site(LOCKED);
  const named = ports(`${address}:9090:3000`);
  await member({ publish: [...named, ...ports("0.0.0.0:2222:22 127.0.0.1:9091:3000")] });
  const { sandboxes } = bench.controller;
  const follow = () => sandboxes.update("web-1", { publishRemove: named, publishAdd: ports() });
  const { text } = await expectRemedy("port-unrestricted", () => sandboxes.warnings(sandboxes.inspect("web-1").sandbox), follow);
  expect(text).toContain("everyone who reaches port 9090 gets to sandbox web-1, although shop.example.com has a password");
  expect(admitted()).toBe("");
});

describe("a container", () => {
  async function run(labels: Labels, more: { number?: number; containerCreatedAt?: string } = {}, network?: string): Promise<string> {
    const on = network ?? (await projectNetwork(bench, "shop")).id;
    const { id } = await startContainer(bench, "shop/web", on, { labels, ...more });
    if (network === undefined) await bench.controller.containers.publish(id, ports("9090:3000 2222:22"), on);
    return id;
  }

  it.each<[Labels, string, string]>([
    [{ "weft.domain": LOCKED }, "", ALL],
    [{ "weft.domain": "nas.internal", "weft.health": "http:3000/" }, LAN, ALL],
    [{ "weft.domain": SHOP, "weft.password": "secret" }, "", ALL],
    [{ "weft.domain": "shop.example.com,pasword=secret" }, "", ""],
    [{ "weft.domain": SHOP, "traefik.http.routers.web.middlewares": "lan-only" }, "", ALL],
    [{ "weft.domain": `${SHOP},public`, "traefik.http.routers.web.middlewares": "lan-only" }, ALL, ALL],
    [{ "weft.domain": SHOP, "traefik.http.routers.weft.service": "weft" }, ALL, ALL],
  ])("with the labels %j is restricted before and after it has a service", async (labels, web, ssh) => {
    const id = await run(labels);
    expect([admitted(), admitted(2222)]).toEqual([web, ssh]);
    await bench.controller.containers.applyDomainLabel(id);
    expect([admitted(), admitted(2222)]).toEqual([web, ssh]);
  });

  it("is closed while another replica's label can't be read", async () => {
    const { containers, sandboxes } = bench.controller;
    const id = await run({ "weft.domain": SHOP });
    await containers.applyDomainLabel(id);
    expect(admitted()).toBe(ALL);
    const network = sandboxes.inspect(id).endpoints[0]!.network.id;
    await containers.applyDomainLabel(await run({ "weft.domain": `${SHOP},pasword=secret` }, { number: 2 }, network));
    expect(admitted()).toBe("");
  });

  it.each([
    ["shop", LAN],
    ["other", ""],
  ])("with a path below a restricted site, in project %s, admits: %s", async (project, expected) => {
    const { containers } = bench.controller;
    const network = (await projectNetwork(bench, "shop")).id;
    await containers.applyDomainLabel(await run({ "weft.domain": `${SHOP},from=lan` }, {}, network));
    const { id } = await startContainer(bench, `${project}/api`, network, { labels: { "weft.domain": "shop.example.com/api,port=3000" } });
    await containers.publish(id, ports(), network);
    await containers.applyDomainLabel(id);
    expect(admitted()).toBe(expected);
  });

  it("doesn't open `weft.publish` if its domain can't be read", async () => {
    await bench.controller.containers.applyDomainLabel(await run({ "weft.domain": `${SHOP},pasword=secret`, "weft.publish": "9095:3000" }));
    expect(nat.plan.publications.some(({ hostPort }) => hostPort === 9095) ? admitted(9095) : "").toBe("");
  });

  it("from before the upgrade gets Compose's command, although its service is newer", async () => {
    const labels = { "weft.domain": LOCKED, "weft.publish": "9095:3000" };
    await bench.controller.containers.applyDomainLabel(await run(labels, { containerCreatedAt: OLD }));
    expect([admitted(), admitted(9095)]).toEqual([ALL, ALL]);
    const [warning] = (await ofService("shop-web")()).filter(isUrgent);
    expect(warning!.phrase).toContainEqual({ kind: "command", name: "docker compose up -d --force-recreate web" });
  });

  it.each<[Labels, string]>([
    [{}, ALL],
    [{ "weft.domain": `${SHOP},from=lan` }, LAN],
  ])("of podman lets new clients wait until its labels %j are known", async (Labels, expected) => {
    const namespacePath = "/run/netns/app";
    bench.namespaces.addForeign(namespacePath);
    const { containers, networks } = bench.controller;
    const wanted = {
      ...{ container: { engine: "podman", id: "1" } as const, namespacePath, interfaceName: "eth0", cniNetwork: "own" },
      ...{ name: "app", aliases: [], hostname: "", labels: {}, addresses: [], mac: "", publish: ports(), limit: NO_LIMIT },
      network: networks.list().find(({ name }) => name === "own")!,
      dns: { servers: [], search: [], options: [] },
    };
    const { sandbox } = await new Containers(containers, pino({ level: "silent" }), undefined, () => true).attach(wanted, false);
    expect([admitted(), nat.plan.gates!.every(({ isPending }) => isPending)]).toEqual(["", true]);
    const get = async (path: string): Promise<object> =>
      path.startsWith("/images/") ? {} : { Name: "/app", Image: "1", Config: { Labels } };
    await applyPodmanLabels({ get } as DockerApi, containers, sandbox, async () => {});
    expect(admitted()).toBe(expected);
  });
});

it("restricts a cluster's port on a host without members", async () => {
  const cluster = await ControlledCluster.of(1, true);
  const [manager, worker] = [cluster.hosts[0]!, await cluster.joinWorker()];
  const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
  const { networks, services } = manager.controller;
  await done(networks.create({ name: "apps", driver: "overlay" }));
  await done(services.create({ name: "web", networks: [{ network: "apps" }], domains: parseDomains(SHOP), publish: ports() }));
  expect(admitted(9090, worker.nat)).toBe(ALL);
  await done(services.update("web", { passwordAdd: { ann: HASH } }));
  expect([admitted(9090, manager.nat), admitted(9090, worker.nat)]).toEqual(["", ""]);
});
