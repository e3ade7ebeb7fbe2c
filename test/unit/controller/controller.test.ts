// The life cycle of networks, sandboxes and endpoints on in-memory twins: what is stored, declared and configured after each step.
import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { unavailable } from "../../../src/base/errors.ts";
import type { CnmController } from "../../../src/controller/controller.ts";
import { startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";

describe("a bridge network", () => {
  it("declares a domain and its gateway, and gives the gateway's interface its address", async () => {
    const { controller, datapath, namespaces } = await startController();
    const network = await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
    expect(network).toMatchObject({
      name: "web",
      driver: "bridge",
      scope: "local",
      enableIpv4: true,
      enableIpv6: false,
      ipam: [{ subnet: "10.1.0.0/24", ipRange: null, gateway: "10.1.0.1", auxAddresses: {} }],
    });
    const name = `br-${network.id.slice(0, 12)}`;
    expect(datapath.all("domains")).toEqual([
      expect.objectContaining({ id: network.id, vni: null, mtuBytes: 1500, proxyNeighbors: false }),
    ]);
    expect(datapath.all("ports")).toEqual([
      expect.objectContaining({ id: `${network.id}/gateway`, namespacePath: null, interfaceName: name, isolated: false }),
    ]);
    expect(namespaces.link(null, name)).toMatchObject({ addresses: ["10.1.0.1/24"], up: true });
    expect(controller.networks.list()).toEqual([network]);
  });

  it("gives the host's programs access once the gateway is up, because the kernel refuses routes through one that is down", async () => {
    const nat = new MemoryNat();
    const { controller, namespaces } = await startController({ options: { nat } });
    const configure = namespaces.configure.bind(namespaces);
    namespaces.configure = async (...request) => {
      await setImmediate();
      return configure(...request);
    };
    const up: boolean[] = [];
    nat.interfaceMade = async (name) => void up.push(namespaces.link(null, name).up);
    await controller.networks.create({ name: "net", enableIpv6: true });
    expect(up).toEqual([true]);
  });

  it("isn't created if the engine refuses it, and the configuration of its interface has ended by then", async () => {
    const { controller, datapath, namespaces, store } = await startController();
    const before = await store.list("");
    const order: string[] = [];
    const configure = namespaces.configure.bind(namespaces);
    datapath.declareAll = async (declarations, { opened } = {}) => {
      opened?.();
      return new Map(Array.from(declarations.keys(), (owner) => [owner, unavailable("the table is full")]));
    };
    namespaces.configure = async (...request) => {
      for (let turn = 0; turn < 5; turn++) await setImmediate();
      order.push("configured");
      await configure(...request);
    };
    await expect(controller.networks.create({ name: "web" })).rejects.toThrow("the table is full");
    expect(order).toEqual(["configured"]);
    expect([controller.networks.list(), [...datapath.declared], await store.list("")]).toEqual([[], [], before]);
  });

  it("gives sandboxes in their own namespaces addresses in turn, eth0 and a default route through the gateway", async () => {
    const { controller, datapath, namespaces } = await startController();
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
    const { sandbox, endpoints } = await controller.sandboxes.create({ name: "a", networks: [{ network: "web" }] });
    expect(sandbox).toMatchObject({ namespacePath: `/var/lib/weft/netns/${sandbox.id.slice(0, 12)}`, stack: { kind: "own" } });
    expect(endpoints).toEqual([
      expect.objectContaining({
        endpoint: expect.objectContaining({ name: "a", ipv4: "10.1.0.2/24", ipv6: null, interfaceName: "eth0" }),
        gatewayIpv4: "10.1.0.1",
      }),
    ]);
    const { endpoint, network } = endpoints[0]!;
    expect(endpoint.mac).toMatch(/^02:42:/);
    expect(namespaces.link(sandbox.namespacePath, "eth0")).toEqual({ addresses: ["10.1.0.2/24"], up: true, ipv6: false });
    expect([...namespaces.at(sandbox.namespacePath).routes]).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
    expect(datapath.declared.get(`endpoint/${endpoint.id}`)).toEqual({
      ports: [
        {
          kind: "tap",
          id: endpoint.id,
          domain: network.id,
          namespacePath: sandbox.namespacePath,
          interfaceName: "eth0",
          mac: endpoint.mac,
          mtuBytes: 1500,
          isolated: false,
          veth: true,
        },
      ],
      fdb: [{ domain: network.id, mac: endpoint.mac, to: { port: endpoint.id } }],
      neighbors: [{ domain: network.id, address: "10.1.0.2", mac: endpoint.mac }],
    });
    const second = await controller.sandboxes.create({ name: "b", networks: [{ network: "web" }] });
    expect(second.endpoints[0]!.endpoint.ipv4).toBe("10.1.0.3/24");
  });

  it("leaves nothing behind when all is removed", async () => {
    const { controller, datapath, namespaces, store } = await startController();
    await controller.networks.create({ name: "web" });
    await controller.sandboxes.create({ name: "a", networks: [{ network: "web" }] });
    await controller.sandboxes.remove("a", false);
    await controller.networks.remove("web");
    expect(datapath.declared.size).toBe(0);
    expect(namespaces.paths).toEqual([]);
    expect([...namespaces.at(null).links.keys()]).toEqual(["lo", "eth0"]);
    expect(await store.list("")).toEqual([]);
  });
});

describe("sandboxes", () => {
  const twoNetworks = async () => {
    const bench = await startController();
    await bench.controller.networks.create({ name: "zebra", ipam: [{ subnet: "10.1.0.0/24" }] });
    await bench.controller.networks.create({ name: "apple", ipam: [{ subnet: "10.2.0.0/24" }] });
    await bench.controller.networks.create({ name: "aaa", driver: "overlay", ipam: [{ subnet: "10.3.0.0/24" }] });
    return bench;
  };

  it("route by the endpoint whose network's name sorts first of those with a gateway, whatever the order", async () => {
    const { controller, namespaces } = await twoNetworks();
    const { sandbox } = await controller.sandboxes.create({ name: "a", networks: [{ network: "zebra" }, { network: "aaa" }] });
    const { routes, links } = namespaces.at(sandbox.namespacePath);
    expect([...routes]).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
    await controller.sandboxes.connect("a", { network: "apple" });
    expect([...links.keys()]).toEqual(["lo", "eth0", "eth1", "eth2"]);
    expect([...routes]).toEqual([["0.0.0.0/0", "10.2.0.1"]]);
    await controller.sandboxes.disconnect("a", "apple", false);
    expect([...links.keys()]).toEqual(["lo", "eth0", "eth1"]);
    expect([...routes]).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
    await controller.sandboxes.disconnect("a", "zebra", false);
    expect([...routes]).toEqual([]);
    expect((await controller.sandboxes.connect("a", { network: "zebra" })).interfaceName).toBe("eth0");
  });

  it("leave alone what their owner added to an interface when another network is joined", async () => {
    const { controller, namespaces } = await twoNetworks();
    const { sandbox } = await controller.sandboxes.create({ name: "a", networks: [{ network: "zebra" }] });
    const link = namespaces.link(sandbox.namespacePath, "eth0");
    link.addresses.push("10.1.0.200/24");
    await controller.sandboxes.connect("a", { network: "apple" });
    await controller.sandboxes.disconnect("a", "apple", false);
    expect(link.addresses).toEqual(["10.1.0.2/24", "10.1.0.200/24"]);
  });

  it("use a namespace that the user gave beside its interfaces, and leave it as it was", async () => {
    const { controller, namespaces } = await twoNetworks();
    namespaces.addForeign("/run/netns/mine").links.set("eth0", { addresses: ["198.51.100.1/24"], up: true, ipv6: true });
    const { sandbox, endpoints } = await controller.sandboxes.create({
      name: "a",
      namespacePath: "/run/netns/mine",
      networks: [{ network: "apple" }],
    });
    expect(sandbox.stack).toEqual({ kind: "given" });
    expect(endpoints[0]!.endpoint.interfaceName).toBe("eth1");
    await controller.sandboxes.remove("a", false);
    expect([...namespaces.at("/run/netns/mine").links.keys()]).toEqual(["lo", "eth0"]);
  });

  it("are found by name, id and the beginning of an id", async () => {
    const { controller } = await twoNetworks();
    const { sandbox } = await controller.sandboxes.create({});
    expect(sandbox.name).toBe(`sandbox-${sandbox.id.slice(0, 12)}`);
    expect(sandbox.hostname).toBe(sandbox.id.slice(0, 12));
    for (const reference of [sandbox.name, sandbox.id, sandbox.id.slice(0, 12)]) {
      expect(controller.sandboxes.inspect(reference).sandbox).toEqual(sandbox);
    }
  });

  it("are refused with an empty name", async () => {
    const { controller } = await startController();
    expect(() => controller.networks.inspect("")).toThrow("invalid network name or ID: value is empty");
    expect(() => controller.sandboxes.inspect("")).toThrow("invalid sandbox name or ID: value is empty");
  });

  it("are refused with an abbreviated id that fits several", async () => {
    let draws = 0;
    const { controller } = await startController({
      options: { randomBytes: (count) => new Uint8Array(count).map((_, index) => (index < 4 ? 0xab : ++draws)) },
    });
    await controller.sandboxes.create({});
    await controller.sandboxes.create({});
    expect(() => controller.sandboxes.inspect("abab")).toThrow("sandbox abab is ambiguous (2 matches found based on ID prefix)");
  });

  it("of run --rm are removed when the daemon stops", async () => {
    const { controller } = await twoNetworks();
    await controller.sandboxes.create({ name: "stays", networks: [{ network: "apple" }] });
    await controller.sandboxes.create({ name: "goes", networks: [{ network: "apple" }], removeOnExit: true });
    await controller.removeTransient();
    expect(controller.sandboxes.list().map(({ sandbox }) => sandbox.name)).toEqual(["stays"]);
  });
});

describe("refusals change nothing", () => {
  const REFUSED: readonly [string, (controller: CnmController) => unknown, string, string | RegExp][] = [
    ["a network's name that is taken", (c) => c.networks.create({ name: "web" }), "ALREADY_EXISTS", "network with name web already exists"],
    ["a predefined name", (c) => c.networks.create({ name: "host" }), "FORBIDDEN", "operation is not permitted on predefined host network"],
    [
      "removing a predefined network",
      (c) => c.networks.remove("bridge"),
      "FORBIDDEN",
      "bridge is a pre-defined network and cannot be removed",
    ],
    [
      "a name with a slash",
      (c) => c.networks.create({ name: "a/b" }),
      "INVALID_ARGUMENT",
      'invalid network name "a/b": only [a-zA-Z0-9][a-zA-Z0-9_.-]* are allowed',
    ],
    ["a name that starts with a dash", (c) => c.networks.create({ name: "-a" }), "INVALID_ARGUMENT", "invalid network name"],
    ["no name", (c) => c.networks.create({ name: "" }), "INVALID_ARGUMENT", "invalid network name"],
    ["a name without end", (c) => c.networks.create({ name: "n".repeat(300) }), "INVALID_ARGUMENT", "300 characters, at most 128"],
    [
      "a subnet that is taken",
      (c) => c.networks.create({ name: "x", ipam: [{ subnet: "10.1.0.0/16" }] }),
      "ADDRESS_IN_USE",
      "Pool overlaps with other one on this address space",
    ],
    [
      "an unknown sandbox",
      (c) => c.sandboxes.remove("nosuch", false),
      "NOT_FOUND",
      "sandbox nosuch not found; list all sandboxes with `weft sandbox ls`",
    ],
    [
      "an unknown network",
      (c) => c.networks.remove("nosuch"),
      "NOT_FOUND",
      "network nosuch not found; list all networks with `weft network ls`",
    ],
    ["a misspelt network", (c) => c.networks.remove("wbe"), "NOT_FOUND", "network wbe not found; did you mean web?"],
    ["a misspelt sandbox", (c) => c.sandboxes.remove("Bxo", false), "NOT_FOUND", "sandbox Bxo not found; did you mean box?"],
    ["looking at an unknown network", (c) => c.networks.inspect("nosuch"), "NOT_FOUND", "network nosuch not found"],
    [
      "removing a network in use",
      (c) => c.networks.remove("web"),
      "FORBIDDEN",
      /^network web has active endpoints \(name:"box" id:"[0-9a-f]{12}"\)/,
    ],
    [
      "a sandbox's name that is taken",
      (c) => c.sandboxes.create({ name: "box" }),
      "ALREADY_EXISTS",
      /^Conflict\. The sandbox name "box" is already in use by sandbox "[0-9a-f]{12}"/,
    ],
    ["a sandbox's name with a space", (c) => c.sandboxes.create({ name: "a b" }), "INVALID_ARGUMENT", "invalid sandbox name"],
    ["a bad hostname", (c) => c.sandboxes.create({ hostname: "a b" }), "INVALID_ARGUMENT", 'invalid hostname "a b"'],
    [
      "an unknown network for a sandbox",
      (c) => c.sandboxes.create({ networks: [{ network: "nosuch" }] }),
      "NOT_FOUND",
      "network nosuch not found",
    ],
    [
      "one network twice",
      (c) => c.sandboxes.create({ networks: [{ network: "web" }, { network: "web" }] }),
      "INVALID_ARGUMENT",
      'network "web" is specified multiple times',
    ],
    [
      "an address in use",
      (c) => c.sandboxes.create({ networks: [{ network: "web", ipv4: "10.1.0.2" }] }),
      "ADDRESS_IN_USE",
      "Address already in use: 10.1.0.2",
    ],
    [
      "the gateway's address",
      (c) => c.sandboxes.create({ networks: [{ network: "web", ipv4: "10.1.0.1" }] }),
      "ADDRESS_IN_USE",
      "Address already in use: 10.1.0.1",
    ],
    [
      "an address outside",
      (c) => c.sandboxes.create({ networks: [{ network: "web", ipv4: "10.2.0.1" }] }),
      "INVALID_ARGUMENT",
      "requested address is out of range: 10.2.0.1",
    ],
    ["an address that is none", (c) => c.sandboxes.create({ networks: [{ network: "web", ipv4: "ten" }] }), "INVALID_ARGUMENT", '"ten"'],
    [
      "an IPv6 address as IPv4",
      (c) => c.sandboxes.create({ networks: [{ network: "web", ipv4: "fd00::1" }] }),
      "INVALID_ARGUMENT",
      "invalid IPv4 address: fd00::1: it is IPv6, so use --ip6",
    ],
    [
      "an IPv6 address without IPv6",
      (c) => c.sandboxes.create({ networks: [{ network: "web", ipv6: "fd00::1" }] }),
      "INVALID_ARGUMENT",
      "network web has no IPv6 subnet",
    ],
    ["a MAC that is none", (c) => c.sandboxes.create({ networks: [{ network: "web", mac: "02:00" }] }), "INVALID_ARGUMENT", '"02:00"'],
    [
      "a group MAC",
      (c) => c.sandboxes.create({ networks: [{ network: "web", mac: "01:00:5e:00:00:01" }] }),
      "INVALID_ARGUMENT",
      "multicast address",
    ],
    [
      "a MAC in use",
      (c) => c.sandboxes.create({ networks: [{ network: "far", mac: "02:42:0a:09:00:02" }] }),
      "ADDRESS_IN_USE",
      "MAC address 02:42:0a:09:00:02 is already used on network far",
    ],
    [
      "an alias that is none",
      (c) => c.sandboxes.create({ networks: [{ network: "web", aliases: ["a b"] }] }),
      "INVALID_ARGUMENT",
      'invalid alias "a b"',
    ],
    [
      "the second of two networks",
      (c) => c.sandboxes.create({ networks: [{ network: "far" }, { network: "web", ipv4: "10.2.0.1" }] }),
      "INVALID_ARGUMENT",
      "10.2.0.1",
    ],
    [
      "a path that is none",
      (c) => c.sandboxes.create({ namespacePath: "/etc/passwd" }),
      "INVALID_ARGUMENT",
      "/etc/passwd is not a network namespace",
    ],
    ["a relative path", (c) => c.sandboxes.create({ namespacePath: "netns" }), "INVALID_ARGUMENT", "use an absolute path"],
    ["the daemon's own namespace", (c) => c.sandboxes.create({ namespacePath: "/proc/self/ns/net" }), "INVALID_ARGUMENT", "daemon's own"],
    [
      "a namespace that another sandbox has",
      (c) => c.sandboxes.create({ namespacePath: "/run/netns/mine" }),
      "ADDRESS_IN_USE",
      "already belongs to sandbox foreign",
    ],
    ["an unknown sandbox", (c) => c.sandboxes.remove("nosuch", false), "NOT_FOUND", "sandbox nosuch not found"],
    [
      "connecting twice",
      (c) => c.sandboxes.connect("box", { network: "web" }),
      "FORBIDDEN",
      "endpoint with name box already exists in network web",
    ],
    ["connecting to nothing", (c) => c.sandboxes.connect("box", { network: "nosuch" }), "NOT_FOUND", "network nosuch not found"],
    ["connecting nobody", (c) => c.sandboxes.connect("nosuch", { network: "web" }), "NOT_FOUND", "sandbox nosuch not found"],
    [
      "disconnecting what is not",
      (c) => c.sandboxes.disconnect("foreign", "web", false),
      "NOT_FOUND",
      "sandbox foreign is not connected to network web",
    ],
    [
      "a full network",
      (c) => c.sandboxes.create({ networks: [{ network: "tiny" }] }),
      "RESOURCE_EXHAUSTED",
      "no available addresses on this pool",
    ],
    [
      "a peer twice",
      (c) => c.peers.add("192.0.2.2", undefined, undefined),
      "ALREADY_EXISTS",
      "peer 192.0.2.2 of all networks already exists: remove it first to change its port or keys",
    ],
    [
      "a peer that is ourselves",
      (c) => c.peers.add("192.0.2.1", undefined, undefined),
      "INVALID_ARGUMENT",
      "this host's own underlay address",
    ],
    ["a peer that is no address", (c) => c.peers.add("nonsense", undefined, undefined), "INVALID_ARGUMENT", '"nonsense"'],
    ["a peer that is a group", (c) => c.peers.add("224.0.0.1", undefined, undefined), "INVALID_ARGUMENT", "multicast"],
    ["a peer that is nobody", (c) => c.peers.add("0.0.0.0", undefined, undefined), "INVALID_ARGUMENT", "unspecified"],
    [
      "a peer of a family without underlay",
      (c) => c.peers.add("2001:db8::2", undefined, undefined),
      "INVALID_ARGUMENT",
      "no IPv6 underlay address",
    ],
    ["a peer's port", (c) => c.peers.add("192.0.2.3", 70000, undefined), "INVALID_ARGUMENT", "invalid port 70000"],
    ["a peer of an unknown network", (c) => c.peers.add("192.0.2.3", undefined, "nosuch"), "NOT_FOUND", "network nosuch not found"],
    [
      "a peer of a bridge",
      (c) => c.peers.add("192.0.2.3", undefined, "web"),
      "INVALID_ARGUMENT",
      "network web has driver bridge, which doesn't use peers",
    ],
    ["removing an unknown peer", (c) => c.peers.remove("192.0.2.9", undefined), "NOT_FOUND", "peer 192.0.2.9 of all networks not found"],
  ];

  it.each(REFUSED)("%s", async (_what, attempt, code, message) => {
    const { controller, store, datapath, namespaces } = await startController();
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
    await controller.networks.create({ name: "far", driver: "overlay", ipam: [{ subnet: "10.9.0.0/24" }] });
    await controller.networks.create({ name: "tiny", ipam: [{ subnet: "10.8.0.0/31" }] });
    await controller.sandboxes.create({ name: "box", networks: [{ network: "web" }, { network: "far" }, { network: "tiny" }] });
    namespaces.addForeign("/run/netns/mine");
    await controller.sandboxes.create({ name: "foreign", namespacePath: "/run/netns/mine" });
    await controller.peers.add("192.0.2.2", undefined, undefined);
    const everything = async () =>
      JSON.stringify([
        await store.list(""),
        [...datapath.declared],
        controller.networks.list().map(({ id }) => controller.networks.inspect(id)),
        namespaces.paths,
      ]);
    const before = await everything();
    const failure = await (async () => attempt(controller))().then(
      () => ({ message: "not refused", code: "none" }),
      (error) => error,
    );
    expect(failure.message).toMatch(message);
    expect(failure.code).toBe(code);
    expect(await everything()).toBe(before);
  });
});

describe("peers", () => {
  it("of all overlay networks and of one, the latter's port first", async () => {
    const { controller, datapath } = await startController();
    const a = await controller.networks.create({ name: "a", driver: "overlay" });
    await controller.networks.create({ name: "bridged" });
    await controller.peers.add("192.0.2.2", undefined, undefined);
    await controller.peers.add("192.0.2.2", 8472, "a");
    await controller.peers.add("192.0.2.3", undefined, "a");
    const b = await controller.networks.create({ name: "b", driver: "overlay" });
    const vteps = () =>
      datapath
        .all("vteps")
        .map(({ domain, address, port }) => `${domain === a.id ? "a" : domain === b.id ? "b" : "?"} ${address} ${port}`)
        .sort();
    expect(vteps()).toEqual(["a 192.0.2.2 8472", "a 192.0.2.3 4789", "b 192.0.2.2 4789"]);
    expect(controller.networks.inspect("b").peers.map(({ address }) => address)).toEqual(["192.0.2.2"]);
    await controller.peers.remove("192.0.2.2", undefined);
    expect(vteps()).toEqual(["a 192.0.2.2 8472", "a 192.0.2.3 4789"]);
    await controller.networks.remove("a");
    expect(controller.peers.list()).toEqual([]);
  });

  it("that the data path refuses are not stored", async () => {
    const { controller, datapath } = await startController();
    await controller.networks.create({ name: "a", driver: "overlay" });
    let calls = 0;
    datapath.onChange = () => {
      if (++calls === 1) throw new Error("table full");
    };
    await expect(controller.peers.add("192.0.2.2", undefined, undefined)).rejects.toThrow("table full");
    expect(controller.peers.list()).toEqual([]);
    expect(datapath.all("vteps")).toEqual([]);
  });
});

describe("inspection", () => {
  it("of a network shows its endpoints and how many addresses are used", async () => {
    const { controller } = await startController();
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }], enableIpv6: true });
    const { sandbox } = await controller.sandboxes.create({ name: "a", networks: [{ network: "web", aliases: ["db"] }] });
    const view = controller.networks.inspect("web");
    expect(view.endpoints).toEqual([{ endpoint: expect.objectContaining({ aliases: ["db"], name: "a" }), sandbox }]);
    const [v4, v6] = view.network.ipam.map(({ subnet }) => subnet);
    expect(v6).toMatch(/^fd[0-9a-f:]+\/64$/);
    expect(view.subnets).toEqual({
      [v4!]: { ipsInUse: 4, dynamicIpsAvailable: 252 },
      [v6!]: { ipsInUse: 3, dynamicIpsAvailable: Number.MAX_SAFE_INTEGER },
    });
  });
});
