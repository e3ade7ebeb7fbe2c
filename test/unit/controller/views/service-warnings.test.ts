// Follows the remedy of each warning about published ports, services and their members, with the real controller.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { CnmController } from "../../../../src/controller/controller.ts";
import type { Diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import type { PublishedPort } from "../../../../src/records/records.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { startContainer } from "../../../support/fakes/compose-containers.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";
import { ControlledCluster } from "../../../support/sim/cluster-controllers.ts";
import { SimCompose } from "../../../support/sim/sim-compose.ts";

let bench: Bench;
let controller: CnmController;
/** The port at which members pass their health check. */
let healthyPort: number | null;

const on = (...names: string[]) => ({ networks: names.map((network) => ({ network })) });
const ports = (...texts: string[]) => texts.map(parsePortSpec);
const ofSandbox = (name: string) => (): readonly Diagnostic[] => controller.sandboxes.warnings(controller.sandboxes.inspect(name).sandbox);
const ofWeb = async (): Promise<readonly Diagnostic[]> => (await controller.services.inspect("web")).warnings;

beforeEach(async () => {
  const healthProbe = async (_path: string, _address: string, check: { readonly port: number }): Promise<void> => {
    if (check.port !== healthyPort) throw new Error("connect ECONNREFUSED");
  };
  bench = await startController({ options: { nat: new MemoryNat(), healthProbe } });
  ({ controller } = bench);
  await controller.networks.create({ name: "shop", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "dual", enableIpv6: true, ipam: [{ subnet: "10.2.0.0/24" }, { subnet: "fd00:2::/64" }] });
});
afterEach(() => controller.endChecks());

describe("the ports of a sandbox", () => {
  it("are published once the bridge has a higher priority than the LAN", async () => {
    await controller.networks.create({ name: "lan", driver: "macvlan", options: { parent: "eth0" }, ipam: [{ subnet: "10.9.0.0/24" }] });
    await controller.sandboxes.create({
      name: "a",
      networks: [{ network: "shop" }, { network: "lan", gwPriority: 1 }],
      publish: ports("80:80"),
    });
    const { remedy } = await expectRemedy("ports-behind-lan", ofSandbox("a"), async () => {
      await controller.sandboxes.disconnect("a", "shop", false);
      await controller.sandboxes.connect("a", { network: "shop", gwPriority: 2 });
    });
    expect(remedy).toBe("give network shop a higher gw-priority");
  });

  it("that a domain restricts get no advice to name an address, which would open them", async () => {
    await controller.networks.create({ name: "guarded", options: { "weft.ingress": "10.0.0.0/8" } });
    const { id, name } = await startContainer(bench, "shop/web", "guarded", { labels: { "weft.domain": "shop.example.com,from=lan" } });
    const port = { protocol: "tcp", hostPort: 8080, port: 80, count: 1, isShared: true, isDefaultAddress: true } as const;
    const published = [{ ...port, hostAddress: "::", isProxied: true } as const];
    await controller.containers.route(id, { order: [], foreign: [], stubAddress: null, leavesLikeDocker: false, ports: published });
    expect(sentences(await ofSandbox(name)())).toContainEqual(expect.stringMatching(/closed over IPv6, [^:]*: add IPv6 to its network$/));
  });

  it.each([
    ["at 0.0.0.0", "::", "its ports are closed over IPv6"],
    ["with the label", "0.0.0.0", "its ports are closed to other machines"],
  ])("that Docker relays past an allowlist open when they are published %s", async (_, hostAddress, text) => {
    await controller.networks.create({ name: "guarded", options: { "weft.ingress": "10.0.0.0/8" } });
    const { id, name } = await startContainer(bench, "shop/web", "guarded");
    const port = { protocol: "tcp", hostAddress: "0.0.0.0", hostPort: 8080, port: 80, count: 1, isShared: true } as const;
    const route = (...published: PublishedPort[]) =>
      controller.containers.route(id, { order: [], foreign: [], stubAddress: null, leavesLikeDocker: false, ports: published });
    await route({ ...port, hostAddress, isProxied: true });
    const shown = await expectRemedy("ports-docker-proxy", ofSandbox(name), () => (hostAddress === "::" ? route(port) : route()));
    expect(shown.text).toContain(text);
    if (hostAddress === "0.0.0.0") expect(shown.steps).toEqual([{ kind: "label", text: "--publish 0.0.0.0:8080:80/tcp" }]);
  });

  it.each([
    ["it has an allowlist", { publish: ports("80:80"), ingress: ["10.0.0.0/8"] }],
    ["they are too many to relay", { publish: ports("1000-1300:1000-1300") }],
  ])("need a network with IPv6 if %s", async (_, request) => {
    await controller.sandboxes.create({ name: "a", ...on("shop"), ...request });
    await expectRemedy("ports-one-family", ofSandbox("a"), () => controller.sandboxes.connect("a", { network: "dual" }));
  });
});

describe("a service", () => {
  it("gets clients for its ports on a bridge that isn't internal", async () => {
    await controller.networks.create({ name: "closed", internal: true });
    await controller.services.create({ name: "web", ...on("closed"), publish: ports("80:80") });
    await expectRemedy("service-ports-unreachable", ofWeb, () => controller.services.update("web", { networkAdd: [{ network: "shop" }] }));
  });

  it("with an allowlist gets IPv6 clients on a network with IPv6", async () => {
    await controller.services.create({ name: "web", ...on("shop"), publish: ports("80:80") });
    await controller.sandboxes.create({ name: "a", service: "web", ...on("shop", "dual"), ingress: ["10.0.0.0/8"] });
    const moved = { networkAdd: [{ network: "dual" }], networkRemove: ["shop"] };
    await expectRemedy("service-ports-ipv4-only", ofWeb, () => controller.services.update("web", moved));
  });
});

describe("a member", () => {
  it("gets the clients of published ports once its default route is on their network", async () => {
    await bench.namespaces.create("/run/netns/given");
    await controller.services.create({ name: "web", ...on("shop"), publish: ports("80:80") });
    await controller.sandboxes.create({ name: "a", service: "web", ...on("shop", "dual"), namespacePath: "/run/netns/given" });
    await expectRemedy("member-unreachable", ofWeb, async () => {
      await controller.sandboxes.disconnect("a", "shop", false);
      await controller.sandboxes.connect("a", { network: "shop", gwPriority: 1 });
    });
  });

  it("gets its return route when the kernel accepts it", async () => {
    await controller.services.create({ name: "web", ...on("shop"), publish: ports("80:80") });
    await controller.sandboxes.create({ name: "a", service: "web", ...on("shop", "dual") });
    const refusal = vi.spyOn(bench.namespaces, "setReturnRoutes").mockRejectedValue(new Error("no policy routing"));
    await controller.services.followReturnPaths();
    const { text } = await expectRemedy(
      "return-route-failed",
      () => controller.warnings(),
      async () => {
        refusal.mockRestore();
        await controller.services.followReturnPaths();
      },
    );
    expect([text, bench.namespaces.returnRoutes.size]).toEqual([expect.stringMatching(/^a has no route .*: no policy routing$/), 1]);
  });

  it("without a program needs a health check", async () => {
    await controller.services.create({ name: "web", ...on("shop") });
    await controller.sandboxes.create({ name: "a", service: "web" });
    const check = () => controller.services.update("web", { health: { protocol: "tcp", port: 80 } });
    const { steps } = await expectRemedy("member-unchecked", ofSandbox("a"), check);
    expect(steps[0]!.text).toBe("weft service update --health tcp:PORT web");
  });

  it("is healthy again when its check is corrected", async () => {
    const health = { protocol: "tcp", port: 80, intervalMs: 100 } as const;
    healthyPort = 80;
    await controller.services.create({ name: "web", ...on("shop"), health });
    await controller.sandboxes.create({ name: "a", service: "web" });
    const state = async (): Promise<string> => (await controller.services.inspect("web")).members[0]!.state;
    await expect.poll(state).toBe("serving");
    healthyPort = 81;
    await expectRemedy("member-unhealthy", ofWeb, () => controller.services.update("web", { health: { ...health, port: 81 } }));
    await expect.poll(state).toBe("serving");
  });
});

describe("in a cluster", () => {
  async function twoHosts() {
    const cluster = await ControlledCluster.of(1);
    const [manager, worker] = [cluster.hosts[0]!, await cluster.joinWorker()];
    const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
    await done(manager.controller.networks.create({ name: "apps", driver: "overlay" }));
    const warnings = (name: string) => async () => (await manager.controller.services.inspect(name)).warnings;
    return { cluster, manager, worker, done, warnings };
  }

  it("a service reaches all hosts without its local network", async () => {
    const { manager, worker, done, warnings } = await twoHosts();
    const { networks, services } = manager.controller;
    await done(networks.create({ name: "own" }));
    await done(services.create({ name: "web", ...on("apps", "own") }));
    await expectRemedy("service-local", warnings("web"), () => done(services.update("web", { networkRemove: ["own"] })));
    expect(worker.controller.services.summarize()).toHaveLength(1);
  });

  it.each(["on", "off"])("a worker leaves the door's port to its former owner, until its label says %s", async (choice) => {
    const { cluster, manager, worker, done } = await twoHosts();
    worker.nat.programs.add("tcp 80");
    await done(manager.controller.doors.openService(true));
    await cluster.compare();
    await expectRemedy(
      "service-port-taken",
      () => worker.controller.warnings(),
      async () => {
        worker.nat.programs.clear();
        for (let minute = 0; minute < 7; minute++) await cluster.compare();
        expect(sentences(worker.controller.warnings()).join()).toContain(`--label-add weft.door.ports=off ${worker.host.name}`);
        await done(manager.host.cluster!.updateNode(worker.host.nodeId, { labelsAdd: { "weft.door.ports": choice } }));
      },
    );
  });

  it("each withheld member has a warning of its own, and a project counts once its host may deploy", async () => {
    const { manager, worker, done, warnings } = await twoHosts();
    const project = { db: {}, web: { "weft.domain": "shop.example.com" } };
    await done(new SimCompose(manager).up("shop", project, { external: "apps" }));
    await done(worker.controller.projects.choose("shop", "shared"));
    await done(new SimCompose(worker).up("shop", { db: {} }, { external: "apps" }));
    for (const name of ["b", "a"]) await done(worker.controller.sandboxes.create({ name, service: "shop-web" }));
    const withheld = (await warnings("shop-web")()).filter(({ code }) => code === "deploy-withheld");
    expect(withheld.map(({ subject }) => subject.name)).toEqual(["a", "b"]);
    await expectRemedy("deploy-project-withheld", warnings("shop-web"), ({ steps }) => {
      expect(steps[0]!.text).toBe(`weft node update --deploy on ${worker.host.name}`);
      return done(manager.host.cluster!.updateNode(worker.host.nodeId, { deploy: true }));
    });
  });
});
