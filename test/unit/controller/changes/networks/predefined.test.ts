// The predefined network `bridge`: its settings, its sandboxes, what is refused there, and hosts that can't have it.
import { describe, expect, it } from "vitest";
import { schema } from "../../../../../src/config/schema.ts";
import type { DefaultBridgeSettings } from "../../../../../src/controller/state/context.ts";
import type { CreateSandboxRequest } from "../../../../../src/controller/types.ts";
import { DOCKER_NETWORK_LABEL } from "../../../../../src/records/roles.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";

const DEFAULTS: DefaultBridgeSettings = schema.parse({}).bridge;

/** `before`: the bench of the previous daemon. */
async function start(settings: Partial<DefaultBridgeSettings> = {}, before?: Bench, prepare?: (bench: Bench) => void): Promise<Bench> {
  const defaultBridge = { ...DEFAULTS, ...settings };
  const bench = await startController({
    ...(before && { store: before.store, namespaces: before.namespaces }),
    options: { defaultBridge },
  });
  prepare?.(bench);
  await bench.controller.restore();
  await bench.controller.ensurePredefined();
  return bench;
}

const bridgeOf = ({ controller }: Bench) => controller.networks.inspect("bridge").network;
const refusal = (work: Promise<unknown>) =>
  work.then(
    () => ({ code: "none", message: "not refused" }),
    ({ code, message }: { code: string; message: string }) => ({ code, message }),
  );

describe("the network", () => {
  it("exists from the start, with Docker's options", async () => {
    const bench = await start();
    expect(bridgeOf(bench)).toMatchObject({
      driver: "bridge",
      scope: "local",
      enableIpv6: false,
      ipam: [{ subnet: "10.56.0.0/20", gateway: "10.56.0.1" }],
      options: {
        "com.docker.network.bridge.default_bridge": "true",
        "com.docker.network.bridge.enable_icc": "true",
        "com.docker.network.bridge.enable_ip_masquerade": "true",
        "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",
        "com.docker.network.bridge.name": "weft0",
        "com.docker.network.driver.mtu": "1500",
      },
    });
    expect(bench.controller.warnings()).toEqual([]);
  });

  it("has the settings of the daemon", async () => {
    const bench = await start({
      ...{ interfaceName: "docker9", ipv4: "10.9.0.7/24", ipv6: "fd09::7/64", icc: false, masquerade: false, mtuBytes: 1400 },
    });
    expect(bridgeOf(bench).ipam).toMatchObject([
      { subnet: "10.9.0.0/24", gateway: "10.9.0.7" },
      { subnet: "fd09::/64", gateway: "fd09::7" },
    ]);
    expect(bench.namespaces.link(null, "docker9").addresses).toEqual(["10.9.0.7/24", "fd09::7/64"]);
    const [port] = bench.datapath.declared.get(`network/${bridgeOf(bench).id}`)!.ports!;
    expect(port).toMatchObject({ interfaceName: "docker9", mtuBytes: 1400 });
  });

  it("takes an interface name and a subnet that are free on the host, and keeps them", async () => {
    const first = await start({}, undefined, ({ namespaces }) => {
      namespaces.addLink(null, "weft0");
      namespaces.routing.attached = ["10.56.0.0/20"];
    });
    const network = bridgeOf(first);
    expect([network.options["com.docker.network.bridge.name"], network.ipam[0]?.subnet]).toEqual(["weft1", "10.57.0.0/20"]);
    expect(bridgeOf(await start({}, first))).toEqual(network);
  });

  it("takes over changed settings if no sandbox is on it, and warns otherwise", async () => {
    const first = await start();
    const changed = await start({ mtuBytes: 1400 }, first);
    expect(bridgeOf(changed).options).toMatchObject({ "com.docker.network.driver.mtu": "1400", "com.docker.network.bridge.name": "weft0" });
    await changed.controller.sandboxes.create({ name: "a" });
    const used = await start({ mtuBytes: 1300 }, changed);
    expect(bridgeOf(used)).toEqual(bridgeOf(changed));
    expect(sentences(used.controller.warnings())).toEqual([
      expect.stringContaining("network bridge keeps its old settings, because sandboxes are on it"),
    ]);
    let daemon = used;
    await expectRemedy(
      "bridge-outdated",
      () => daemon.controller.warnings(),
      async () => {
        await used.controller.sandboxes.remove("a", false);
        daemon = await start({ mtuBytes: 1300 }, used);
      },
    );
    expect(bridgeOf(daemon).options).toMatchObject({ "com.docker.network.driver.mtu": "1300" });
    const off = await start({ enabled: false }, daemon);
    expect(off.controller.networks.list().map(({ name }) => name)).toEqual(["host", "none"]);
    expect(off.namespaces.at(null).links.has("weft0")).toBe(false);
  });

  it("can't be created, removed or pruned", async () => {
    const { controller } = await start();
    expect(await refusal(controller.networks.create({ name: "bridge" }))).toMatchObject({
      code: "FORBIDDEN",
      message: "operation is not permitted on predefined bridge network",
    });
    expect(await refusal(controller.networks.remove("bridge"))).toEqual({
      code: "FORBIDDEN",
      message: "bridge is a pre-defined network and cannot be removed",
    });
    expect(await controller.networks.prune(() => true)).toEqual([]);
    const mark = { "com.docker.network.bridge.default_bridge": "true" };
    expect(await refusal(controller.networks.create({ name: "mine", options: mark }))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

describe("the host's address on it", () => {
  const addresses = ({ namespaces }: Bench): readonly string[] => namespaces.at(null).links.get("weft0")?.addresses ?? [];
  const GATEWAY = ["10.56.0.1/20"];
  const NAMED = [{ network: "bridge" }];
  const alone = async ({ controller }: Bench): Promise<unknown> => {
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.9.0.0/24" }] });
    await controller.services.create({ name: "s", networks: [{ network: "web" }] });
    return controller.sandboxes.create({ name: "a", networks: [{ network: "web" }] });
  };

  it("isn't there at the start, nor are an interface or rules", async () => {
    const nat = new MemoryNat();
    const bench = await startController({ options: { defaultBridge: DEFAULTS, nat } });
    const plans: unknown[] = [];
    nat.onApply = ({ networks }) => void plans.push(...networks);
    await bench.controller.restore();
    await bench.controller.ensurePredefined();
    expect([bench.namespaces.at(null).links.has("weft0"), plans]).toEqual([false, []]);
    await bench.controller.sandboxes.create({ name: "a" });
    expect(plans).toContainEqual(expect.objectContaining({ interfaceName: "weft0" }));
  });

  it.each<[string, (controller: Bench["controller"]) => Promise<unknown>]>([
    ["a sandbox without a network", (one) => one.sandboxes.create({ name: "b" })],
    ["two sandboxes at once", (one) => Promise.all(["b", "c"].map((name) => one.sandboxes.create({ name, networks: NAMED })))],
    ["a sandbox that connects", (one) => one.sandboxes.connect("a", NAMED[0]!)],
    ["host-gateway", (one) => one.sandboxes.create({ name: "b", networks: [], extraHosts: [{ name: "h", address: "host-gateway" }] })],
    ["a service", (one) => one.services.create({ name: "t" })],
    ["a service that joins", (one) => one.services.update("s", { networkAdd: NAMED })],
    ["an address for Docker", (one) => one.engines.leaseAddress("bridge", "ipv4", null)],
    ["expose", (one) => one.networks.expose("bridge", [])],
  ])("comes with %s, and stays across a restart", async (_, use) => {
    const bench = await start();
    await alone(bench);
    expect(addresses(bench)).toEqual([]);
    await use(bench.controller);
    expect(addresses(bench)).toEqual(GATEWAY);
    expect(addresses(await start({}, bench))).toEqual(GATEWAY);
  });

  it("goes at the next start after the last sandbox, unless the settings name it", async () => {
    const first = await start();
    await first.controller.sandboxes.create({ name: "a" });
    await first.controller.sandboxes.remove("a", false);
    const second = await start({}, first);
    expect([addresses(second), bridgeOf(second).id]).toEqual([[], bridgeOf(first).id]);
    expect(addresses(await start({ ipv4: GATEWAY[0]! }, second))).toEqual(GATEWAY);
  });

  it("isn't left by a sandbox that is refused", async () => {
    const bench = await start();
    await alone(bench);
    expect(await refusal(bench.controller.sandboxes.create({ name: "a" }))).toMatchObject({ code: "ALREADY_EXISTS" });
    expect(addresses(bench)).toEqual([]);
  });

  it("is another one if a program has taken the subnet and the interface's name in the meantime", async () => {
    const bench = await start();
    bench.namespaces.addLink(null, "weft0");
    bench.namespaces.routing.attached = ["10.56.0.0/20"];
    await bench.controller.ensurePredefined();
    expect(bench.controller.warnings()).toEqual([]);
    const { endpoints } = await bench.controller.sandboxes.create({ name: "a" });
    expect([endpoints[0]!.endpoint.ipv4, bench.namespaces.link(null, "weft1").addresses]).toEqual(["10.57.0.2/20", ["10.57.0.1/20"]]);
  });

  it("leaves its subnet to a network of Docker, which can't see that it is taken", async () => {
    const bench = await start();
    const ipam = [{ subnet: "10.56.0.0/16" }];
    expect(await refusal(bench.controller.networks.create({ name: "own", ipam }))).toMatchObject({ code: "ADDRESS_IN_USE" });
    await bench.controller.networks.create({ name: "docker-1", ipam, labels: { [DOCKER_NETWORK_LABEL]: "1" } });
    expect([bridgeOf(bench).ipam[0]!.subnet, addresses(bench)]).toEqual(["10.57.0.0/20", []]);
  });
});

describe("a host that can't have it", () => {
  it("runs the daemon with a warning, and gets the network as soon as possible", async () => {
    const bench = await start({ ipv4: "10.9.0.1/16" }, undefined, ({ namespaces }) => {
      namespaces.routing.attached = ["10.9.0.0/16"];
    });
    const { controller, namespaces } = bench;
    expect(controller.networks.list().map(({ name }) => name)).toEqual(["host", "none"]);
    expect(sentences(controller.warnings())).toEqual([expect.stringMatching(/^network bridge could not be created: .*10\.9\.0\.0\/16/)]);
    expect(await refusal(controller.sandboxes.create({ name: "a" }))).toEqual({
      code: "UNAVAILABLE",
      message: expect.stringMatching(/^network bridge could not be created: .*; use another network \(--network\), or none$/),
    });
    expect(controller.sandboxes.list()).toEqual([]);
    await controller.sandboxes.create({ name: "b", networks: [{ network: "none" }] });
    namespaces.routing.attached = [];
    await Promise.all([controller.sandboxes.create({ name: "a" }), controller.sandboxes.create({ name: "c" })]);
    expect(controller.networks.inspect("bridge").endpoints.map(({ sandbox }) => sandbox?.name)).toEqual(["a", "c"]);
    expect(controller.warnings()).toEqual([]);
  });

  it("gives sandboxes that name no network none if it is disabled", async () => {
    const { controller } = await start({ enabled: false });
    expect((await controller.sandboxes.create({ name: "a" })).endpoints).toEqual([]);
  });
});

describe("a sandbox", () => {
  it("is on it if it names no network, and by Docker's other name", async () => {
    const { controller, namespaces } = await start();
    const { sandbox, endpoints } = await controller.sandboxes.create({ name: "a" });
    expect(endpoints.map(({ network, gatewayIpv4 }) => [network.name, gatewayIpv4])).toEqual([["bridge", "10.56.0.1"]]);
    expect(namespaces.link(sandbox.namespacePath, "eth0").addresses).toEqual(["10.56.0.2/20"]);
    expect(namespaces.at(sandbox.namespacePath).routes.get("0.0.0.0/0")).toBe("10.56.0.1");
    const { endpoints: named } = await controller.sandboxes.create({ name: "b", networks: [{ network: "default" }] });
    expect(named.map(({ network }) => network.name)).toEqual(["bridge"]);
    expect((await controller.sandboxes.create({ name: "c", networks: [] })).endpoints).toEqual([]);
  });

  const ADDRESS = "user specified IP address is supported on user defined networks only";
  const ALIAS = "network-scoped alias is supported only for containers in user defined networks";
  const MIXED = "conflicting options: cannot attach both user-defined and non-user-defined network-modes";
  const REFUSED: readonly [CreateSandboxRequest, string][] = [
    [{ networks: [{ network: "bridge", ipv4: "10.56.0.9" }] }, ADDRESS],
    [{ networks: [{ network: "bridge", ipv6: "fd00::9" }] }, ADDRESS],
    [{ networks: [{ network: "bridge", aliases: ["db"] }] }, ALIAS],
    [{ networks: [{ network: "bridge" }, { network: "web" }] }, MIXED],
    [{ networks: [{ network: "bridge" }, { network: "host" }] }, "container sharing network namespace with another container or host"],
    [{ networks: [{ network: "none" }, { network: "bridge" }] }, "one of the networks in private (none) mode"],
  ];
  it.each(REFUSED)("is refused with %j", async (request, message) => {
    const bench = await start();
    await bench.controller.networks.create({ name: "web" });
    const before = JSON.stringify(await bench.store.list(""));
    expect((await refusal(bench.controller.sandboxes.create(request))).message).toContain(message);
    expect(JSON.stringify(await bench.store.list(""))).toBe(before);
  });

  it("may be connected to further networks, and to it, without choosing an address", async () => {
    const { controller } = await start();
    await controller.networks.create({ name: "web" });
    await controller.sandboxes.create({ name: "a" });
    await controller.sandboxes.create({ name: "b", networks: [{ network: "web" }] });
    await controller.sandboxes.connect("a", { network: "web", ipv4: "10.56.16.9", aliases: ["db"] });
    expect((await refusal(controller.sandboxes.connect("b", { network: "bridge", aliases: ["db"] }))).message).toBe(ALIAS);
    expect((await refusal(controller.sandboxes.connect("b", { network: "bridge", ipv4: "10.56.0.77" }))).message).toBe(ADDRESS);
    await controller.sandboxes.connect("b", { network: "bridge", mac: "02:00:00:00:00:77" });
  });

  it("resolves no names on it, but those of its other networks", async () => {
    const { controller, names } = await start();
    await controller.networks.create({ name: "web" });
    const { sandbox } = await controller.sandboxes.create({ name: "a" });
    const named = () => names.records!.attachments(sandbox.id).map(({ network, named: is }) => [network.name, is]);
    expect(named()).toEqual([["bridge", false]]);
    await controller.sandboxes.connect("a", { network: "web" });
    expect(named()).toEqual([
      ["bridge", false],
      ["web", true],
    ]);
  });
});
