// The rules for creating networks, for the networks that a sandbox may be on together, and for pruning. Most are tables of requests, each
// with the words in which Docker refuses it.
import { beforeEach, describe, expect, it } from "vitest";
import type { AttachRequest, CreateNetworkRequest, CreateSandboxRequest } from "../../../../src/controller/types.ts";
import { parseExposed, parsePortSpec } from "../../../../src/net/port-spec.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

let bench: Bench;
const on = (...networks: (string | AttachRequest)[]): CreateSandboxRequest => ({
  networks: networks.map((network) => (typeof network === "string" ? { network } : network)),
});

async function refusal(work: Promise<unknown>): Promise<{ code: string; message: string }> {
  try {
    await work;
  } catch (error) {
    const { code, message } = error as { code: string; message: string };
    return { code, message };
  }
  throw new Error("it was not refused");
}

/** All stored objects and all declarations. */
const state = async (): Promise<string> =>
  JSON.stringify([await bench.store.list(""), [...bench.datapath.declared.keys()].sort(), bench.namespaces.paths]);

beforeEach(async () => {
  bench = await startController();
  const { controller } = bench;
  await controller.ensurePredefined();
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "back", ipam: [{ subnet: "10.2.0.0/24" }] });
  await controller.networks.create({
    name: "settings",
    configOnly: true,
    ipam: [
      { subnet: "10.3.0.0/24", auxAddresses: { router: "10.3.0.9" } },
      { subnet: "fd03::/64", gateway: "fd03::99" },
    ],
    options: { "com.docker.network.driver.mtu": "1400" },
    labels: { team: "a" },
  });
  await controller.sandboxes.create({ name: "a", ...on("web") });
  await controller.sandboxes.create({ name: "onhost", ...on("host") });
  await controller.sandboxes.create({ name: "alone", ...on("none") });
});

const OPERATOR_FIELDS =
  "configuration network can only contain network specific fields. Network operator fields like [ ingress | internal | attachable | scope ] are not supported.";
const OWN_SETTINGS = "user-specified configurations are not supported if the network depends on a configuration network";
const MIXED = "conflicting options: cannot attach both user-defined and non-user-defined network-modes";
const SHARED = "container sharing network namespace with another container or host cannot be connected to any other network";
const HOST = "container cannot be disconnected from host network or connected to host network";
const PRIVATE = "container cannot be connected to multiple networks with one of the networks in private (none) mode";
const ADDRESS = "user specified IP address is supported on user defined networks only";
const ALIAS = "network-scoped alias is supported only for containers in user defined networks";
const MAC = "conflicting options: mac-address and the network mode";

const ENABLE = "com.docker.network.enable_";

describe("IPv4 and IPv6 as driver options, Docker's older way", () => {
  const six = { [`${ENABLE}ipv4`]: "0", [`${ENABLE}ipv6`]: "1" };
  it.each<[string, Partial<CreateNetworkRequest>, [boolean, boolean], object]>([
    ["say what the network has", { options: six }, [false, true], six],
    ["of an overlay, too", { options: six, driver: "overlay" }, [false, true], six],
    ["are overruled by flags, and then not kept", { options: six, enableIpv4: true, enableIpv6: false }, [true, false], {}],
    ["false is the default of IPv6", { options: { [`${ENABLE}ipv6`]: "false" } }, [true, false], { [`${ENABLE}ipv6`]: "false" }],
  ])("%s", async (_what, request, families, options) => {
    await bench.controller.networks.create({ name: "new", ...request });
    const { network } = bench.controller.networks.inspect("new");
    expect([network.enableIpv4, network.enableIpv6]).toEqual(families);
    expect(network.options).toEqual(options);
  });

  it("come with a configuration network", async () => {
    await bench.controller.networks.create({ name: "six", configOnly: true, options: six });
    const made = await bench.controller.networks.create({ name: "new", configFrom: "six" });
    expect([made.enableIpv4, made.enableIpv6]).toEqual([false, true]);
  });
});

describe("a network is refused", () => {
  const REFUSED: readonly [Partial<CreateNetworkRequest>, string, string][] = [
    [{ name: "host" }, "FORBIDDEN", "operation is not permitted on predefined host network"],
    [{ name: "none" }, "FORBIDDEN", "operation is not permitted on predefined none network"],
    [{ name: "bridge" }, "FORBIDDEN", "operation is not permitted on predefined bridge network"],
    [{ driver: "host" }, "FORBIDDEN", 'only one instance of "host" network is allowed'],
    [{ driver: "null" }, "FORBIDDEN", 'only one instance of "null" network is allowed'],
    [{ driver: "none" }, "FORBIDDEN", 'only one instance of "null" network is allowed'],
    [{ configOnly: true, ingress: true }, "FORBIDDEN", OPERATOR_FIELDS],
    [{ configOnly: true, internal: true }, "FORBIDDEN", OPERATOR_FIELDS],
    [{ configOnly: true, attachable: true }, "FORBIDDEN", OPERATOR_FIELDS],
    [{ configOnly: true, scope: "local" }, "FORBIDDEN", OPERATOR_FIELDS],
    [{ configOnly: true, configFrom: "settings" }, "FORBIDDEN", "a configuration network cannot depend on another configuration network"],
    [{ configOnly: true, ipam: [{ subnet: "10.9.0.0" }] }, "INVALID_ARGUMENT", "10.9.0.0"],
    [{ configOnly: true, ipam: [{ subnet: "10.9.0.0/24", gateway: "10.8.0.1" }] }, "INVALID_ARGUMENT", "doesn't contain this address"],
    [{ configOnly: true, enableIpv4: false, enableIpv6: true, ipam: [{ subnet: "10.9.0.0/24" }] }, "INVALID_ARGUMENT", "IPv4 is disabled"],
    [{ configOnly: true, enableIpv6: false, ipam: [{ subnet: "fd09::/64" }] }, "INVALID_ARGUMENT", "IPv6 is not enabled"],
    [{ configOnly: true, enableIpv4: false }, "INVALID_ARGUMENT", "IPv4 and IPv6 are both disabled"],
    [{ configOnly: true, ipam: [{ gateway: "10.8.0.1" }] }, "INVALID_ARGUMENT", "must have a corresponding subnet"],
    [{ configFrom: "nosuch" }, "NOT_FOUND", 'configuration network "nosuch" does not exist'],
    [{ configFrom: "web" }, "NOT_FOUND", 'configuration network "web" does not exist'],
    [{ configFrom: "settings", enableIpv6: true }, "FORBIDDEN", OWN_SETTINGS],
    [{ configFrom: "settings", enableIpv4: false }, "FORBIDDEN", OWN_SETTINGS],
    [{ configFrom: "settings", ipamDriver: "other" }, "FORBIDDEN", OWN_SETTINGS],
    [{ configFrom: "settings", ipamOptions: { a: "b" } }, "FORBIDDEN", OWN_SETTINGS],
    [{ configFrom: "settings", ipam: [{ subnet: "10.9.0.0/24" }] }, "FORBIDDEN", OWN_SETTINGS],
    [{ configFrom: "settings", labels: { a: "b" } }, "FORBIDDEN", OWN_SETTINGS],
    [
      { configFrom: "settings", options: { a: "b" } },
      "FORBIDDEN",
      "network driver options are not supported if the network depends on a configuration network",
    ],
    [{ ingress: true, attachable: true, driver: "overlay" }, "INVALID_ARGUMENT", "ingress network cannot be attachable"],
    [{ ingress: true }, "FORBIDDEN", "Ingress network can only be global scope network"],
    [{ scope: "local", driver: "overlay" }, "FORBIDDEN", "cannot downgrade network scope for overlay networks"],
    [{ options: { [`${ENABLE}ipv6`]: "maybe" } }, "INVALID_ARGUMENT", "use true or false"],
    [{ options: { [`${ENABLE}ipv6`]: "false" }, ipam: [{ subnet: "fd09::/64" }] }, "INVALID_ARGUMENT", "add --ipv6"],
    [{ options: { [`${ENABLE}ipv4`]: "false" } }, "INVALID_ARGUMENT", "IPv4 and IPv6 are both disabled"],
    [{ scope: "swarm" }, "INVALID_ARGUMENT", "networks of driver bridge have scope local"],
  ];
  it.each(REFUSED)("%j: %s", async (request, code, message) => {
    const before = await state();
    const failure = await refusal(bench.controller.networks.create({ name: "new", ...request }));
    expect(failure.message).toContain(message);
    expect(failure.code).toBe(code);
    expect(await state()).toBe(before);
  });
});

it("a network with more subnets than the host has room for is refused at once", async () => {
  const ipam = Array.from({ length: 20_000 }, (_, n) => ({ subnet: `10.${n >> 8}.${n & 255}.0/24` }));
  const failure = await refusal(bench.controller.networks.create({ name: "new", driver: "overlay", ipam }));
  expect(failure).toMatchObject({ code: "INVALID_ARGUMENT", message: "20000 IPv4 subnets: a network has at most 4096" });
});

describe("predefined networks", () => {
  it("exist once, and keep their ids over a restart", async () => {
    const [host, none] = ["host", "none"].map((name) => bench.controller.networks.inspect(name).network);
    expect(host).toMatchObject({ driver: "host", scope: "local", ipam: [], options: {}, enableIpv4: true, enableIpv6: false });
    expect(none).toMatchObject({ driver: "null", scope: "local", ipam: [] });
    const next = await startController({ store: bench.store, namespaces: bench.namespaces });
    await next.controller.restore();
    await next.controller.ensurePredefined();
    expect(["host", "none"].map((name) => next.controller.networks.inspect(name).network)).toEqual([host, none]);
  });

  it("can't be removed, by name or by id", async () => {
    for (const name of ["host", "none"]) {
      const { id } = bench.controller.networks.inspect(name).network;
      for (const reference of [name, id, id.slice(0, 12)]) {
        expect(await refusal(bench.controller.networks.remove(reference))).toEqual({
          code: "FORBIDDEN",
          message: `${name} is a pre-defined network and cannot be removed`,
        });
      }
    }
  });
});

describe("a configuration network", () => {
  it("is stored as requested, takes no address and admits no sandbox", async () => {
    const { network, subnets } = bench.controller.networks.inspect("settings");
    expect(network).toMatchObject({ configOnly: true, driver: "null", scope: "local", enableIpv4: true, enableIpv6: true });
    expect(network.ipam).toEqual([
      { subnet: "10.3.0.0/24", ipRange: null, gateway: null, auxAddresses: { router: "10.3.0.9" } },
      { subnet: "fd03::/64", ipRange: null, gateway: "fd03::99", auxAddresses: {} },
    ]);
    expect(subnets).toEqual({});
    const refused = {
      code: "FORBIDDEN",
      message: expect.stringContaining("cannot create endpoint on configuration-only network: settings"),
    };
    expect(await refusal(bench.controller.sandboxes.create(on("settings")))).toMatchObject(refused);
    expect(await refusal(bench.controller.sandboxes.connect("a", { network: "settings" }))).toMatchObject(refused);
    // Others may overlap it until a network is created from it.
    await bench.controller.networks.create({ name: "same", ipam: [{ subnet: "10.3.0.0/24" }] });
  });

  it("of one family leaves the subnet of the other one to networks created from it", async () => {
    const { controller } = bench;
    await controller.networks.create({ name: "six", configOnly: true, ipam: [{ subnet: "fd06::/64" }] });
    expect(controller.networks.inspect("six").network.ipam.map(({ subnet }) => subnet)).toEqual(["fd06::/64"]);
    const made = await controller.networks.create({ name: "from", driver: "overlay", configFrom: "six" });
    expect(made.ipam.map(({ subnet }) => subnet)).toEqual(["10.60.0.0/24", "fd06::/64"]);
  });

  it("gives its settings to networks created from it, and can't be removed before them", async () => {
    const { controller, store } = bench;
    const made = await controller.networks.create({ name: "from", configFrom: "settings" });
    expect(made).toMatchObject({
      driver: "bridge",
      configFrom: "settings",
      configOnly: false,
      enableIpv6: true,
      labels: { team: "a" },
      options: { "com.docker.network.driver.mtu": "1400" },
      ipam: [
        { subnet: "10.3.0.0/24", gateway: "10.3.0.1", auxAddresses: { router: "10.3.0.9" } },
        { subnet: "fd03::/64", gateway: "fd03::99" },
      ],
    });
    expect(await refusal(controller.networks.create({ name: "again", configFrom: "settings" }))).toMatchObject({ code: "ADDRESS_IN_USE" });
    expect(await refusal(controller.networks.remove("settings"))).toEqual({
      code: "FORBIDDEN",
      message: 'configuration network "settings" is in use: by from; remove them first',
    });
    const next = await startController({ store, namespaces: bench.namespaces });
    await next.controller.restore();
    const { endpoints } = await next.controller.sandboxes.create(on("from"));
    expect(endpoints[0]!.endpoint).toMatchObject({ ipv4: "10.3.0.2/24", ipv6: "fd03::1/64" });
    await next.controller.sandboxes.remove(endpoints[0]!.endpoint.sandboxId!, false);
    await next.controller.networks.remove("from");
    await next.controller.networks.remove("settings");
  });
});

describe("the ingress network", () => {
  it("exists once, and users can't connect sandboxes to it", async () => {
    const { controller } = bench;
    expect(await controller.networks.create({ name: "in", driver: "overlay", ingress: true })).toMatchObject({ ingress: true });
    expect(await refusal(controller.networks.create({ name: "in2", driver: "overlay", ingress: true }))).toMatchObject({
      code: "ALREADY_EXISTS",
      message: expect.stringContaining("ingress network (in) is already present"),
    });
    for (const attempt of [controller.sandboxes.connect("a", { network: "in" }), controller.sandboxes.create(on("in"))]) {
      expect((await refusal(attempt)).message).toContain("network in not manually attachable");
    }
    await controller.networks.remove("in");
    await controller.networks.create({ name: "in2", driver: "overlay", ingress: true });
  });
});

describe("a sandbox is refused", () => {
  const REFUSED: readonly [CreateSandboxRequest, string, string][] = [
    [on("host", "web"), "INVALID_ARGUMENT", MIXED],
    [on("web", "none"), "INVALID_ARGUMENT", MIXED],
    [on("sandbox:a", "web"), "INVALID_ARGUMENT", MIXED],
    [on("web", "container:a"), "INVALID_ARGUMENT", MIXED],
    [on("host", "none"), "FORBIDDEN", SHARED],
    [on("web", "web"), "INVALID_ARGUMENT", 'network "web" is specified multiple times'],
    [on({ network: "host", ipv4: "10.1.0.9" }), "INVALID_ARGUMENT", ADDRESS],
    [on({ network: "none", ipv6: "fd00::9" }), "INVALID_ARGUMENT", ADDRESS],
    [on({ network: "sandbox:a", ipv4: "10.1.0.9" }), "INVALID_ARGUMENT", ADDRESS],
    [on({ network: "host", aliases: ["x"] }), "INVALID_ARGUMENT", ALIAS],
    [on({ network: "none", aliases: ["x"] }), "INVALID_ARGUMENT", ALIAS],
    [on({ network: "sandbox:a", aliases: ["x"] }), "INVALID_ARGUMENT", ALIAS],
    [on({ network: "host", mac: "02:00:00:00:00:01" }), "INVALID_ARGUMENT", MAC],
    [on({ network: "none", mac: "02:00:00:00:00:01" }), "INVALID_ARGUMENT", MAC],
    [on({ network: "container:a", mac: "02:00:00:00:00:01" }), "INVALID_ARGUMENT", MAC],
    [{ ...on("sandbox:a"), hostname: "x" }, "INVALID_ARGUMENT", "conflicting options: hostname and the network mode"],
    [
      { ...on("sandbox:a"), publish: [parsePortSpec("8080:80")] },
      "INVALID_ARGUMENT",
      "conflicting options: port publishing and the container type",
    ],
    [{ ...on("sandbox:a"), publishAll: true }, "INVALID_ARGUMENT", "conflicting options: port publishing and the container type"],
    [{ ...on("sandbox:a"), expose: [parseExposed("80")] }, "INVALID_ARGUMENT", "conflicting options: port exposing and the container type"],
    [{ ...on("sandbox:a"), namespacePath: "/run/netns/x" }, "INVALID_ARGUMENT", "conflicting options: namespace path"],
    [{ ...on("host"), namespacePath: "/run/netns/x" }, "INVALID_ARGUMENT", "conflicting options: namespace path"],
    [on("sandbox:nosuch"), "NOT_FOUND", "sandbox nosuch not found"],
  ];
  it.each(REFUSED)("%j: %s", async (request, code, message) => {
    const before = await state();
    const failure = await refusal(bench.controller.sandboxes.create({ name: "new", ...request }));
    expect(failure.message).toContain(message);
    expect(failure.code).toBe(code);
    expect(await state()).toBe(before);
  });
});

describe("connecting is refused", () => {
  const REFUSED: readonly [sandbox: string, network: string, message: string][] = [
    ["a", "host", HOST],
    ["onhost", "web", SHARED],
    ["onhost", "none", SHARED],
    ["joined", "back", SHARED],
    ["a", "none", PRIVATE],
    ["alone", "web", PRIVATE],
  ];
  it.each(REFUSED)("%s to %s", async (sandbox, network, message) => {
    await bench.controller.sandboxes.create({ name: "joined", ...on("sandbox:a") });
    expect(await refusal(bench.controller.sandboxes.connect(sandbox, { network }))).toEqual({ code: "FORBIDDEN", message });
  });

  it("and disconnecting from the host's stack, but not from none", async () => {
    const { controller } = bench;
    expect(await refusal(controller.sandboxes.disconnect("onhost", "host", true))).toEqual({ code: "FORBIDDEN", message: HOST });
    await controller.sandboxes.disconnect("alone", "none", false);
    expect((await controller.sandboxes.connect("alone", { network: "web" })).interfaceName).toBe("eth0");
  });
});

describe("a shared stack", () => {
  it("has the namespace and the hostname of its owner, and nothing else", async () => {
    const { controller } = bench;
    const owner = controller.sandboxes.inspect("a").sandbox;
    for (const reference of ["sandbox:a", "container:a", `container:${owner.id.slice(0, 12)}`]) {
      const { sandbox, endpoints } = await controller.sandboxes.create(on(reference));
      expect(sandbox).toMatchObject({
        namespacePath: owner.namespacePath,
        stack: { kind: "shared", with: owner.id },
        hostname: owner.hostname,
      });
      expect(endpoints).toEqual([]);
      const third = await controller.sandboxes.create(on(`sandbox:${sandbox.name}`));
      expect(third.sandbox.stack).toEqual({ kind: "shared", with: owner.id });
      await controller.sandboxes.remove(sandbox.id, false);
      await controller.sandboxes.remove(third.sandbox.id, false);
    }
    expect(bench.namespaces.link(owner.namespacePath, "eth0").addresses).toEqual(["10.1.0.2/24"]);
  });

  it("outlives the sandboxes that share it, and is removed with its owner, as in Docker", async () => {
    const { controller } = bench;
    await controller.sandboxes.create({ name: "joined", ...on("sandbox:a") });
    await controller.sandboxes.remove("a", false);
    expect(bench.logged.at(-1)).toContain('"sandboxes":["joined"]');
    const { sandbox } = controller.sandboxes.inspect("joined");
    expect(bench.namespaces.inode(sandbox.namespacePath)).toBeNull();
    expect(await refusal(controller.sandboxes.create(on("sandbox:joined")))).toMatchObject({ code: "FORBIDDEN" });
    const next = await startController({ store: bench.store, namespaces: bench.namespaces });
    expect(await next.controller.restore()).toMatchObject({ missing: ["joined"], failures: [] });
    await next.controller.sandboxes.remove("joined", false);
  });

  it("is created again with its owner after a boot", async () => {
    const { controller } = bench;
    await controller.sandboxes.create({ name: "joined", ...on("sandbox:a") });
    const { namespacePath } = controller.sandboxes.inspect("a").sandbox;
    bench.namespaces.byPath.delete(namespacePath);
    const next = await startController({ store: bench.store, namespaces: bench.namespaces });
    expect(await next.controller.restore()).toMatchObject({ missing: [], failures: [], recreated: ["a"] });
  });

  it("is either shared or refused if its owner is removed at the same time", async () => {
    const { controller } = bench;
    const [removed, joined] = await Promise.allSettled([
      controller.sandboxes.remove("a", false),
      controller.sandboxes.create({ name: "joined", ...on("sandbox:a") }),
    ]);
    expect([removed.status, joined.status]).toEqual(["fulfilled", "rejected"]);
    expect((joined as PromiseRejectedResult).reason).toMatchObject({ code: "NOT_FOUND" });
    expect(controller.sandboxes.list().map(({ sandbox }) => sandbox.name)).toEqual(["alone", "onhost"]);
  });

  it("of the host is the daemon's own, and stays when the sandbox goes", async () => {
    const { controller, namespaces } = bench;
    const { sandbox, endpoints } = controller.sandboxes.inspect("onhost");
    expect(sandbox).toMatchObject({ namespacePath: "/proc/self/ns/net", stack: { kind: "host" } });
    expect(endpoints.map(({ endpoint, network }) => [network.name, endpoint.mac, endpoint.ipv4, endpoint.interfaceName])).toEqual([
      ["host", null, null, null],
    ]);
    const { sandbox: joined } = await controller.sandboxes.create(on("sandbox:onhost"));
    expect(joined).toMatchObject({ namespacePath: "/proc/self/ns/net", stack: { kind: "shared", with: sandbox.id } });
    await controller.sandboxes.remove(joined.id, false);
    await controller.sandboxes.remove("onhost", false);
    expect(namespaces.byPath.has("/proc/self/ns/net")).toBe(true);
  });

  it("of none is a namespace of its own without interfaces", async () => {
    const { sandbox } = bench.controller.sandboxes.inspect("alone");
    expect(sandbox.stack).toEqual({ kind: "own" });
    expect([...bench.namespaces.at(sandbox.namespacePath).links.keys()]).toEqual(["lo"]);
  });
});

describe("the default route", () => {
  const routes = (): [string, string][] => [...bench.namespaces.at(bench.controller.sandboxes.inspect("r").sandbox.namespacePath).routes];

  it("goes by the highest priority, then by name, for each family", async () => {
    const { controller } = bench;
    await controller.networks.create({ name: "six", enableIpv4: false, ipam: [{ subnet: "fd06::/64" }] });
    await controller.networks.create({ name: "both", ipam: [{ subnet: "10.5.0.0/24" }, { subnet: "fd05::/64" }] });
    await controller.sandboxes.create({ name: "r", ...on("web", "back") });
    expect(routes()).toEqual([["0.0.0.0/0", "10.2.0.1"]]);
    await controller.sandboxes.connect("r", { network: "six", gwPriority: 5 });
    await controller.sandboxes.connect("r", { network: "both", gwPriority: 1 });
    expect(Object.fromEntries(routes())).toEqual({ "0.0.0.0/0": "10.5.0.1", "::/0": "fd06::1" });
    await controller.sandboxes.disconnect("r", "six", false);
    expect(Object.fromEntries(routes())).toEqual({ "0.0.0.0/0": "10.5.0.1", "::/0": "fd05::1" });
    await controller.sandboxes.disconnect("r", "web", false);
    await controller.sandboxes.connect("r", { network: "web", gwPriority: 1 });
    expect(Object.fromEntries(routes())["0.0.0.0/0"]).toBe("10.5.0.1"); // "both" sorts before "web"
    await controller.sandboxes.disconnect("r", "back", false);
    await controller.sandboxes.connect("r", { network: "back", gwPriority: 2 });
    expect(Object.fromEntries(routes())["0.0.0.0/0"]).toBe("10.2.0.1");
  });

  it("avoids a network of negative priority, and is the same after a restart", async () => {
    const { controller } = bench;
    await controller.sandboxes.create({ name: "r", ...on({ network: "back", gwPriority: -1 }, "web") });
    expect(routes()).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
    const { namespacePath } = controller.sandboxes.inspect("r").sandbox;
    bench.namespaces.byPath.delete(namespacePath);
    const next = await startController({ store: bench.store, namespaces: bench.namespaces });
    await next.controller.restore();
    expect([...bench.namespaces.at(namespacePath).routes]).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
  });
});

describe("prune", () => {
  it("removes unused networks, but never predefined, configuration and ingress ones", async () => {
    const { controller } = bench;
    await controller.networks.create({ name: "in", driver: "overlay", ingress: true });
    await controller.networks.create({ name: "old", labels: { keep: "no" } });
    expect((await controller.networks.prune(({ labels }) => labels.keep === "no")).map(({ name }) => name)).toEqual(["old"]);
    expect((await controller.networks.prune(() => true)).map(({ name }) => name)).toEqual(["back"]);
    expect(controller.networks.list().map(({ name }) => name)).toEqual(["host", "in", "none", "settings", "web"]);
  });

  it.each(["first", "last"])("removes a network or leaves it to a sandbox that connects %s", async (order) => {
    const { controller } = bench;
    const prune = () => controller.networks.prune(() => true);
    const connect = () =>
      controller.sandboxes.connect("a", { network: "back" }).then(
        () => true,
        () => false,
      );
    const [pruned, connected] =
      order === "first"
        ? await Promise.all([connect(), prune()]).then(([b, a]) => [a, b] as const)
        : await Promise.all([prune(), connect()]);
    expect(pruned.map(({ name }) => name)).toEqual(connected ? [] : ["back"]);
    expect(controller.networks.list().some(({ name }) => name === "back")).toBe(connected);
    expect(connected).toBe(order === "first");
  });
});

describe("options that a container engine gives with the name of a network that exists", () => {
  const mtu = "com.docker.network.driver.mtu";
  it.each([
    ["over", { encrypted: "" }, null],
    ["over", { encrypted: "true", [mtu]: "1408" }, null],
    [
      "over",
      { encrypted: "false" },
      /network over already exists with encrypted=1, not false: leave the option out, or remove the network/,
    ],
    ["web", { [mtu]: "1500", "com.docker.network.bridge.enable_icc": "true" }, null],
    ["web", { [mtu]: "1300" }, /exists with com\.docker\.network\.driver\.mtu=1500, not 1300/],
    ["web", { "com.docker.network.bridge.enable_icc": "0" }, /exists without option com\.docker\.network\.bridge\.enable_icc=0/],
    ["web", { encrypted: "" }, /unknown option "encrypted" for driver bridge; it belongs to driver overlay/],
    ["web", { "com.docker.network.driver.mtv": "1500" }, /unknown option .*; did you mean "com\.docker\.network\.driver\.mtu"/],
  ])("%s %j", async (name, options, refused) => {
    const { controller } = bench;
    await controller.networks.create({ name: "over", driver: "overlay", options: { encrypted: "1" } });
    const ask = () => controller.engines.refuseOtherOptions(controller.networks.inspect(name).network, options as Record<string, string>);
    if (refused === null) ask();
    else expect(ask).toThrow(refused);
  });
});
