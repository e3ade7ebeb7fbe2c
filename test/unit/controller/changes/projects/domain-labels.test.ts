// The life of the services and domains that containers ask for with labels. test/nightly/docker-domains.test.ts has a real Docker and
// a real door.

import { beforeEach, describe, expect, it } from "vitest";
import { addressInUse, forbidden } from "../../../../../src/base/errors.ts";
import type { CnmController } from "../../../../../src/controller/controller.ts";
import { domainSpec, parseDomains } from "../../../../../src/net/domain.ts";
import { type Exposed, parseExposed, parsePortSpec } from "../../../../../src/net/port-spec.ts";
import { bareAddress } from "../../../../../src/net/text.ts";
import { wantsService } from "../../../../../src/projects/labels.ts";
import { USUAL_BINDING } from "../../../../../src/records/doors.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";

const SHOP = "shop.example.com";
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };

let bench: Bench;
let nowMs: number;
/** Why there can be no door. */
let reason: string | null;
/** How many services had domains, each time that the door could look. */
let seen: number[];
/** Whether another program has all ports. */
let isProxyUp: boolean;
let httpPort: number;
let count = 0;
/** The ports of the next container's image. */
let exposed: Exposed[];

async function startDaemon(earlier: Partial<Pick<Bench, "store" | "namespaces">> = {}): Promise<void> {
  const nat = new MemoryNat();
  nat.reserve = async () => (isProxyUp ? Promise.reject(addressInUse("address already in use")) : undefined);
  bench = await startController({ ...earlier, options: { nat, clock: { nowIso: () => new Date(nowMs).toISOString() } } });
  const { doors } = bench.controller;
  await bench.controller.restore();
  doors.attach({
    check: async () => {
      if (reason !== null) throw forbidden(reason);
      if (isProxyUp) await doors.checkService(false);
    },
    checkPorts: (networks) => doors.refuseLeftPorts(networks, { ...USUAL_BINDING, httpPort }),
    release: async () => {},
    unchangedDuring: (work) => {
      seen.push(doors.servicesWithDomains().length);
      return work().finally(() => seen.push(doors.servicesWithDomains().length));
    },
  });
}

/** Starts a container as Docker's plugin does. Returns its sandbox's id. */
async function run(name: string, labels: Record<string, string>, networks = ["shop"], on: Bench = bench): Promise<string> {
  const { containers, sandboxes } = on.controller;
  const namespacePath = `/run/docker/netns/${++count}`;
  for (const [at, network] of networks.entries()) {
    const ipv4 = bareAddress(await on.controller.engines.leaseAddress(network, "ipv4", null));
    const hostName = await containers.attach({ engine: "docker", namespacePath, name, attach: { network, ipv4 } });
    const { endpoint } = sandboxes.inspect(name).endpoints.find((one) => one.network.name === network)!;
    on.namespaces.moveHostLink(hostName, namespacePath, `eth${at}`, endpoint.mac!);
    await containers.settle();
    await containers.describe(endpoint.sandboxId!, { name, hostname: name, labels, aliases: [], network: endpoint.networkId, exposed });
    if (wantsService({ engine: "docker", labels })) await containers.applyDomainLabel(endpoint.sandboxId!);
    else await containers.enlist(endpoint.sandboxId!, labels["weft.service"]!);
  }
  return sandboxes.inspect(name).sandbox.id;
}

const site = (name: string, domains = SHOP, more: Record<string, string> = {}, networks?: string[]): Promise<string> =>
  run(name, { "weft.domain": domains, ...more }, networks);
const end = (id: string): Promise<void> => bench.controller.containers.end(id);
const WEB = { "weft.service": "web" };

/** "NAME on NETWORKS: DOMAINS > MEMBERS" */
async function services(controller: CnmController = bench.controller): Promise<string[]> {
  return (await controller.services.list()).map(({ service: { name, domains = [] }, networks, members }) => {
    const [on, to] = [networks.map(({ network }) => network.name), members.map(({ sandbox }) => sandbox.name)];
    return `${name} on ${on}: ${domains.map(domainSpec).join(" ")} > ${to}`;
  });
}

async function pass(minutes: number): Promise<void> {
  await bench.controller.containers.followDomainLabels();
  nowMs += minutes * 60_000;
  await bench.controller.containers.followDomainLabels();
}

beforeEach(async () => {
  [nowMs, reason, seen, exposed, isProxyUp, httpPort] = [0, null, [], [], false, 80];
  await startDaemon();
  for (const name of ["shop", "back"]) await bench.controller.networks.create({ name });
});

describe("a domain that has found the door's ports in use", () => {
  beforeEach(async () => {
    isProxyUp = true;
    await site("web");
    isProxyUp = false;
  });

  it("waits until they have been free for five minutes, also after a restart", async () => {
    await pass(4);
    expect(sentences(bench.controller.warnings())).toEqual([expect.stringContaining("Weft waits until it has been free for 5 minutes")]);
    isProxyUp = true;
    await pass(2);
    isProxyUp = false;
    await startDaemon({ store: bench.store, namespaces: bench.namespaces });
    await pass(4);
    expect(await services()).toEqual([]);
    await pass(2);
    expect(await services()).toEqual([`web on shop: ${SHOP} > web`]);
  });

  it("doesn't wait for other ports in the settings", async () => {
    httpPort = 5080;
    await pass(0);
    expect(await services()).toEqual([`web on shop: ${SHOP} > web`]);
  });

  it("gets them at once on a new network", async () => {
    await end(bench.controller.sandboxes.inspect("web").sandbox.id);
    await site("web", SHOP, {}, ["back"]);
    expect(await services()).toEqual([`web on back: ${SHOP} > web`]);
  });
});

it("lets a container serve as soon as it joins the network to which its service has moved", async () => {
  const { containers, engines, sandboxes, services: all } = bench.controller;
  const { namespacePath } = sandboxes.inspect(await site("web")).sandbox;
  const states = async (): Promise<string[]> => (await all.inspect("web")).members.map(({ state }) => state);
  await all.update("web", { networkAdd: [{ network: "back" }], networkRemove: ["shop"] });
  expect(await states()).toEqual(["unhealthy"]);
  const attach = { network: "back", ipv4: bareAddress(await engines.leaseAddress("back", "ipv4", null)) };
  const hostName = await containers.attach({ engine: "docker", namespacePath, name: "web", attach });
  const { endpoint } = sandboxes.inspect("web").endpoints.find(({ network }) => network.name === "back")!;
  bench.namespaces.moveHostLink(hostName, namespacePath, "eth1", endpoint.mac!);
  await containers.settle();
  expect(await states()).toEqual(["serving"]);
});

describe("the labels for options", () => {
  const web = async () => (await bench.controller.services.inspect("web")).service;
  const again = async (id: string, labels: Record<string, string>): Promise<string> => {
    await end(id);
    return await run("app", { ...WEB, ...labels });
  };
  const warnings = (): string => sentences(bench.controller.warnings(), "docker").join("\n");

  it("create the service, which then follows the newest container", async () => {
    const all = { "weft.sleep": "10m,pause", "weft.wake-by": "10.0.0.0/8, fd00::1", "weft.wake-timeout": "1m" };
    let id = await run("app", { ...WEB, ...all, "weft.health": "http:80/ready", "weft.publish": "8080:80,53:53/udp" });
    expect(await web()).toMatchObject({
      sleep: { afterMs: 600_000, way: "pause", wakeTimeoutMs: 60_000, wakeBy: ["10.0.0.0/8", "fd00::1/128"] },
      ...{ health: { protocol: "http", port: 80, path: "/ready" }, ports: [{ hostPort: 8080 }, { hostPort: 53, protocol: "udp" }] },
    });
    expect(warnings()).toBe("");
    id = await again(id, { "weft.sleep": "1h", "weft.publish": "8080:81" });
    expect(await web()).toMatchObject({ health: null, ports: [{ hostPort: 8080, port: 81 }] });
    expect((await web()).sleep).toEqual({ afterMs: 3_600_000, way: "stop", wakeTimeoutMs: 30_000, wakeBy: [] });
    await again(id, { "weft.health": "tcp:81" });
    expect([(await web()).sleep, (await web()).ports]).toEqual([undefined, []]);
  });

  it("leave what a user has set, and the setting of an invalid value", async () => {
    const id = await run("app", { ...WEB, "weft.sleep": "10m" });
    await bench.controller.services.update("web", { sleep: { wakeBy: ["all"] }, health: { protocol: "tcp", port: 80 } });
    await again(await again(id, { "weft.sleep": "20m" }), { "weft.sleep": "soon" });
    expect(await web()).toMatchObject({ sleep: { afterMs: 1_200_000, wakeBy: ["0.0.0.0/0", "::/0"] }, health: { port: 80 } });
    expect(warnings()).toBe('the label weft.sleep of container app has no effect: invalid duration "soon": write 10s, 500ms or 1m30s');
  });

  it("keep reading an older container's bare number as seconds, with a warning that outlasts its sandbox", async () => {
    const id = await run("app", { ...WEB, "weft.sleep": "10" });
    expect((await web()).sleep?.afterMs).toBe(10_000);
    await bench.controller.containers.end(id);
    const ofService = async () => (await bench.controller.services.inspect("web")).warnings;
    const { steps } = await expectRemedy("sleep-unit-missing", ofService, () => run("app", { ...WEB, "weft.sleep": "10s" }), {
      syntax: "docker",
    });
    expect(steps.map(({ text }) => text)).toEqual(["--label weft.sleep=10s"]);
  });

  it("change nothing in a user's service, but name the command", async () => {
    await bench.controller.services.create({ name: "web", networks: [{ network: "shop" }] });
    await run("app", { ...WEB, "weft.sleep": "10m", "weft.publish": "8080:80" });
    expect([await services(), (await web()).sleep, (await web()).ports]).toEqual([["web on shop:  > app"], undefined, []]);
    expect(warnings()).toContain("run `weft service update --sleep 10m --publish-add 8080:80 web`");
    const update = () => bench.controller.services.update("web", { sleep: { afterMs: 600_000 }, publishAdd: [parsePortSpec("8080:80")] });
    await expectRemedy("labels-differ", () => bench.controller.warnings(), update);
  });

  it("let it sleep although its port is in use, and publish that later", async () => {
    await bench.controller.sandboxes.create({ name: "other", networks: [{ network: "shop" }], publish: [parsePortSpec("8080:80")] });
    await run("app", { ...WEB, "weft.sleep": "10m", "weft.publish": "8080:80" });
    expect([(await web()).sleep?.afterMs, warnings()]).toEqual([
      600_000,
      expect.stringMatching(/label of container app has no effect yet: .*8080/),
    ]);
    const freePort = (): Promise<void> => bench.controller.sandboxes.remove("other", true).then(() => pass(0));
    await expectRemedy("labels-refused", () => bench.controller.warnings(), freePort);
    expect([(await web()).ports.length, warnings()]).toEqual([1, ""]);
  });

  it.each([
    [{ "weft.slep": "1s" }, "container app has the unknown label weft.slep: remove it, and use --label weft.sleep=1s"],
    [{ "weft.wake-by": "all" }, "the label weft.wake-by of container app has no effect: add --label weft.sleep=10m"],
    [{ "weft.slep": "$(date) 1s" }, "container app has the unknown label weft.slep: remove it, and use weft.sleep"],
    [{ "weft.sleep": "" }, ""],
  ])("report %j", async (labels, expected) => {
    await site("app", SHOP, labels);
    expect(warnings()).toBe(expected);
  });

  it("don't count for pods, whose authors have no say in the host's ports", async () => {
    await site("app", SHOP, { ...WEB, "weft.publish": "22:22", "io.kubernetes.pod.namespace": "team" });
    expect((await web()).ports).toEqual([]);
  });
});

it.each([
  [["3000/tcp", "53/udp"], `${SHOP},port=3000`],
  [["3000/tcp", "22/tcp"], SHOP],
  [["80/tcp"], SHOP],
])("leads a domain to the only exposed port of %j", async (ports, expected) => {
  exposed = ports.map(parseExposed);
  await site("app");
  expect(await services()).toEqual([`app on shop: ${expected} > app`]);
});

describe("return routes", () => {
  const routes = async (name: string): Promise<string[]> => {
    await bench.controller.services.followReturnPaths();
    const { namespacePath } = bench.controller.sandboxes.inspect(name).sandbox;
    return (bench.namespaces.returnRoutes.get(namespacePath) ?? []).map((one) => `${one.interfaceName} ${one.hidesUdpClients}`);
  };

  it("come and go with the ports of a container's service", async () => {
    await site("app", SHOP, WEB);
    expect(await routes("app")).toEqual([]);
    await bench.controller.services.update("web", { publishAdd: [parsePortSpec("53:53/udp")] });
    expect(await routes("app")).toEqual(["eth0 true"]);
    await bench.controller.services.update("web", { publishRemove: [parsePortSpec("53:53/udp")] });
    expect(await routes("app")).toEqual([]);
  });

  it("never lead through an internal network, nor past an allowlist", async () => {
    await bench.controller.networks.create({ name: "inner", internal: true });
    await bench.controller.networks.create({ name: "listed", options: { "weft.egress": "192.0.2.9" } });
    await run("one", { "weft.publish": "8080:80" }, ["inner", "shop"]);
    await run("two", { "weft.publish": "8081:80" }, ["listed", "shop"]);
    expect([await routes("one"), await routes("two")]).toEqual([["eth1 false"], ["eth0 false"]]);
  });
});

describe("a service that labels make", () => {
  it("has the container's name, networks and domains", async () => {
    await site("my.site_", `${SHOP}/api,port=8080,h2c www.example.com,redirect=${SHOP}`, {}, ["shop", "back"]);
    expect(await services()).toEqual([`my-site on back,shop: ${SHOP}/api,port=8080,h2c www.example.com,redirect=${SHOP} > my.site_`]);
  });

  it("leads by HTTPS to the only exposed port", async () => {
    exposed = [parseExposed("9443")];
    await site("box", `${SHOP},https`);
    expect(await services()).toEqual([`box on shop: ${SHOP},port=9443,https > box`]);
  });

  it("is one for the replicas of Compose, without the containers of `compose run`", async () => {
    const compose = { "com.docker.compose.project": "fair", "com.docker.compose.service": "web" };
    await Promise.all([site("fair-web-1", SHOP, compose), site("fair-web-2", SHOP, compose)]);
    const once = await site("fair-web-run", "", WEB);
    await bench.controller.containers.label(once, { ...compose, "weft.domain": SHOP, "com.docker.compose.oneoff": "True" });
    await pass(0);
    expect(await services()).toEqual([`fair-web on shop: ${SHOP} > fair-web-1,fair-web-2`]);
  });

  it("follows changed labels, and keeps what a user and other members have added", async () => {
    const first = await site("web", `${SHOP} old.example.com`);
    await site("other", "other.example.com", WEB);
    await bench.controller.services.update("web", { domainAdd: parseDomains("mine.example.com") });
    await end(first);
    await site("web", `${SHOP},port=81 new.example.com`);
    expect(await services()).toEqual([`web on shop: other.example.com mine.example.com new.example.com ${SHOP},port=81 > other,web`]);
  });

  it("loses a domain five minutes after the last container that asks for it", async () => {
    await end(await site("web"));
    await run("plain", WEB);
    await pass(4);
    expect(await services()).toEqual([`web on shop: ${SHOP} > plain`]);
    await pass(1);
    expect(await services()).toEqual(["web on shop:  > plain"]);
  });

  it("goes five minutes after its last member, also with another daemon", async () => {
    await end(await site("web"));
    await pass(4);
    await end(await site("web"));
    await pass(4);
    expect(await services()).toEqual([`web on shop: ${SHOP} > `]);
    await startDaemon({ store: bench.store, namespaces: bench.namespaces });
    await pass(5);
    expect(await services()).toEqual([]);
  });

  it("gives its domain to a container with another name or network, without a moment in which the door sees none", async () => {
    await end(await site("happy_turing"));
    seen = [];
    await end(await site("sad_hopper"));
    expect(await services()).toEqual([`sad_hopper on shop: ${SHOP} > `]);
    await site("sad_hopper", SHOP, {}, ["back"]);
    expect(await services()).toEqual([`sad_hopper on back: ${SHOP} > sad_hopper`]);
    expect(seen).toEqual([1, 1, 1, 1]);
  });

  it("keeps a domain that has a password", async () => {
    await end(await site("web"));
    await bench.controller.services.update("web", { passwordAdd: PASSWORD });
    await site("other");
    await pass(60);
    expect([await services(), sentences(bench.controller.warnings())]).toEqual([
      [],
      [expect.stringContaining("`weft project rm web/web`")],
    ]);
    await site("web");
    expect((await bench.controller.services.inspect("web")).service.passwords).toEqual(PASSWORD);
  });

  it("goes with its network, but not if the removal is refused", async () => {
    const { networks, sandboxes } = bench.controller;
    await end(await site("web"));
    await sandboxes.create({ name: "box", networks: [{ network: "shop" }] });
    await expect(networks.remove("shop")).rejects.toThrow("has active endpoints");
    expect(await services()).toHaveLength(1);
    await sandboxes.remove("box", true);
    await networks.remove("shop");
    expect(await services()).toEqual([]);
  });

  it("only leaves a removed network if it has members on another", async () => {
    await end(await site("one", SHOP, WEB, ["shop", "back"]));
    await site("two", SHOP, WEB);
    await bench.controller.networks.remove("back");
    expect(await services()).toEqual([`web on shop: ${SHOP} > two`]);
  });

  it("returns if it is removed while its container runs", async () => {
    await site("web");
    await bench.controller.services.remove("web");
    await pass(0);
    expect(await services()).toEqual([`web on shop: ${SHOP} > web`]);
  });
});

describe("a user's service", () => {
  beforeEach(async () => {
    const domains = parseDomains(`${SHOP},port=81`);
    await bench.controller.services.create({ name: "web", networks: [{ network: "shop" }], domains, passwords: PASSWORD });
  });

  it("only gets more domains", async () => {
    const before = (await bench.controller.services.inspect("web")).service;
    await end(await site("one", `${SHOP},port=82 new.example.com`, WEB, ["shop", "back"]));
    await pass(60);
    await expect(bench.controller.networks.remove("shop")).rejects.toThrow("service web is on it");
    const { service } = await bench.controller.services.inspect("web");
    expect(service).toEqual({ ...before, domains: parseDomains(`${SHOP},port=81 new.example.com`) });
  });

  it("gets no domain from a container on another network, or from one that a user has moved there", async () => {
    await site("far", "far.example.com", WEB, ["back"]);
    await bench.controller.sandboxes.update(await site("moved", "moved.example.com"), { service: "web" });
    await pass(5);
    expect(await services()).toEqual([`web on shop: ${SHOP},port=81 > moved`]);
    expect(sentences(bench.controller.warnings())).toEqual([expect.stringContaining("far can't serve in service web")]);
  });
});

describe("a refusal", () => {
  const refusals = () => bench.controller.events.kept.events.filter(({ action }) => action === "refuse");

  it("is reported once, and retried, also by the next daemon", async () => {
    reason = "domains need Caddy";
    await site("web");
    await pass(1);
    expect(sentences(bench.controller.warnings())).toEqual([
      "the label weft.domain of container web has no effect yet: domains need Caddy",
    ]);
    expect(refusals()).toMatchObject([{ type: "member", attributes: { name: "web", service: "web", reason: reason } }]);
    await startDaemon({ store: bench.store, namespaces: bench.namespaces });
    await pass(0);
    expect(bench.controller.warnings()).toHaveLength(1);
    reason = null;
    await pass(0);
    expect([await services(), bench.controller.warnings()]).toEqual([[`web on shop: ${SHOP} > web`], []]);
  });

  it("of a mistyped label keeps the domain, but not its visitors, and ends with the container", async () => {
    await end(await site("web"));
    const typo = await site("web", `${SHOP}:8080`);
    await pass(60);
    expect(await services()).toEqual([`web on shop: ${SHOP} > `]);
    expect(sentences(bench.controller.warnings())).toEqual([expect.stringContaining(`write ${SHOP},port=8080`)]);
    await end(typo);
    expect(bench.controller.warnings()).toEqual([]);
  });

  it("of a taken domain lasts as long as the other container", async () => {
    const blue = await site("blue");
    await site("green");
    expect(sentences(bench.controller.warnings())).toEqual([expect.stringContaining("with the label weft.service=blue")]);
    await end(blue);
    await pass(0);
    expect(await services()).toEqual([`green on shop: ${SHOP} > green`]);
  });

  it("keeps the door's name free", async () => {
    await site("door");
    expect([await services(), sentences(bench.controller.warnings())]).toEqual([[], [expect.stringContaining("is the front door itself")]]);
  });
});

it("closes a path that a label takes out of a name with a password", async () => {
  const { services } = bench.controller;
  await services.create({ name: "web", networks: [{ network: "shop" }], domains: parseDomains(SHOP), passwords: PASSWORD });
  await site("thief", `${SHOP}/login`);
  expect(sentences((await services.inspect("thief")).warnings)).toEqual([
    expect.stringContaining(`${SHOP}/login answers 503, because ${SHOP} of service web is restricted`),
  ]);
});
