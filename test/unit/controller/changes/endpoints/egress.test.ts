// Egress of sandboxes that are only on overlays: when they are on weft_gwbridge, with which routes, and what a crash leaves.
import { describe, expect, it } from "vitest";
import { parsePortSpec } from "../../../../../src/net/port-spec.ts";
import { sentences } from "../../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";

const GATE = "weft_gwbridge";

interface World extends Bench {
  readonly nat: MemoryNat;
}

async function start(before?: Bench, egress = true): Promise<World> {
  const nat = new MemoryNat();
  const bench = await startController({ ...(before && { store: before.store, namespaces: before.namespaces }), options: { nat, egress } });
  await bench.controller.restore();
  return { ...bench, nat };
}

async function world(): Promise<World> {
  const made = await start();
  const { controller } = made;
  await controller.networks.create({ name: "far", driver: "overlay", ipam: [{ subnet: "10.9.0.0/24" }] });
  await controller.networks.create({ name: "further", driver: "overlay", ipam: [{ subnet: "10.8.0.0/24" }] });
  await controller.networks.create({ name: "closed", driver: "overlay", internal: true, ipam: [{ subnet: "10.7.0.0/24" }] });
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "shut", internal: true, ipam: [{ subnet: "10.2.0.0/24" }] });
  return made;
}

/** "far eth0, weft_gwbridge eth1", and the gateways of the default routes. */
function seen({ controller, namespaces }: Bench, name: string): [string, string[]] {
  const { sandbox, endpoints } = controller.sandboxes.inspect(name);
  const links = endpoints.map(({ network, endpoint }) => `${network.name} ${endpoint.interfaceName}`);
  for (const { endpoint } of endpoints) namespaces.link(sandbox.namespacePath, endpoint.interfaceName!);
  expect([...namespaces.at(sandbox.namespacePath).links.keys()].length).toBe(endpoints.length + 1);
  return [links.join(", "), [...namespaces.at(sandbox.namespacePath).routes.values()]];
}

const on = (...networks: string[]) => networks.map((network) => ({ network }));
const gateways = ({ controller }: Bench): string[] => controller.networks.inspect(GATE).network.ipam.map(({ gateway }) => gateway!);

describe("the network", () => {
  it("is created again for a sandbox that needs it while a failed create removes it", async () => {
    const bench = await world();
    const { controller, namespaces, datapath, logged } = bench;
    namespaces.onChange = (what) => {
      if (!what.startsWith("create")) return;
      namespaces.onChange = () => {};
      throw new Error("no room");
    };
    let second: Promise<unknown> = Promise.resolve();
    datapath.onChange = async (what) => {
      if (!what.startsWith("withdraw network/")) return;
      datapath.onChange = () => {};
      second = controller.sandboxes.create({ name: "b", networks: on("far") });
      await new Promise((done) => setImmediate(done));
    };
    await expect(controller.sandboxes.create({ name: "a", networks: on("far") })).rejects.toThrow("no room");
    await second;
    expect(seen(bench, "b")).toEqual([`far eth0, ${GATE} eth1`, gateways(bench)]);
    expect(logged.filter((line) => line.startsWith("error"))).toEqual([]);
  });

  it("is created again for a sandbox that disconnects from its last network with a gateway", async () => {
    const bench = await world();
    const { controller, namespaces, datapath, logged } = bench;
    await controller.sandboxes.create({ name: "b", networks: on("far", "web") });
    namespaces.onChange = (what) => {
      if (!what.startsWith("create")) return;
      namespaces.onChange = () => {};
      throw new Error("no room");
    };
    let second: Promise<unknown> = Promise.resolve();
    datapath.onChange = async (what) => {
      if (!what.startsWith("withdraw network/")) return;
      datapath.onChange = () => {};
      second = controller.sandboxes.disconnect("b", "web", false);
      await new Promise((done) => setImmediate(done));
    };
    await expect(controller.sandboxes.create({ name: "a", networks: on("far") })).rejects.toThrow("no room");
    await second;
    expect(seen(bench, "b")).toEqual([`far eth0, ${GATE} eth1`, gateways(bench)]);
    expect(logged.filter((line) => line.startsWith("error"))).toEqual([]);
  });

  it("is created with the first sandbox that needs it, for both families, and separates sandboxes", async () => {
    const bench = await world();
    const { controller, namespaces, datapath } = bench;
    expect(controller.networks.list().map(({ name }) => name)).not.toContain(GATE);
    await controller.sandboxes.create({ name: "a", networks: on("far") });
    const { network, endpoints } = controller.networks.inspect(GATE);
    expect(network).toMatchObject({
      driver: "bridge",
      internal: false,
      enableIpv6: true,
      options: {
        "com.docker.network.bridge.enable_icc": "false",
        "com.docker.network.bridge.enable_ip_masquerade": "true",
        "com.docker.network.bridge.name": GATE,
      },
    });
    expect(namespaces.link(null, GATE).up).toBe(true);
    const [one] = endpoints;
    expect(one?.endpoint.name).toBe(`gateway_${one?.sandbox?.id.slice(0, 12)}`);
    expect(datapath.declared.get(`endpoint/${one?.endpoint.id}`)?.ports?.[0]).toMatchObject({ isolated: true });
    // Users can't disconnect sandboxes here, so the message proposes something else.
    const removing = controller.networks.remove(GATE);
    await expect(removing).rejects.toThrow(
      /^network weft_gwbridge has active endpoints \(name:"gateway_[0-9a-f]{12}" id:.*\); Weft connects sandboxes to it automatically: /,
    );
    await expect(removing).rejects.toThrow(/remove them, disconnect them from their overlays, or connect each to a bridge/);
    await controller.sandboxes.remove("a", false);
    expect(controller.networks.inspect(GATE).endpoints).toEqual([]);
    expect(await controller.networks.prune(({ name }) => name === GATE)).toEqual([]);
    await controller.networks.remove(GATE);
  });

  it("keeps the settings of a user who created it", async () => {
    const bench = await world();
    const name = { "com.docker.network.bridge.name": "out0" };
    await bench.controller.networks.create({ name: GATE, ipam: [{ subnet: "10.66.0.0/24" }], options: name });
    await bench.controller.sandboxes.create({ name: "a", networks: on("far") });
    expect(seen(bench, "a")).toEqual(["far eth0, weft_gwbridge eth1", ["10.66.0.1"]]);
    for (const wrong of [{ driver: "overlay" }, { internal: true }, { configOnly: true }]) {
      await expect(bench.controller.networks.create({ name: GATE, ...wrong })).rejects.toThrow("must be a bridge, and not internal");
    }
  });

  it("can't be joined or left by users, and resolves no names", async () => {
    const { controller, names } = await world();
    const { sandbox } = await controller.sandboxes.create({ name: "a", networks: on("far") });
    const refused = "Weft connects sandboxes to network weft_gwbridge automatically";
    await expect(controller.sandboxes.create({ name: "b", networks: on(GATE) })).rejects.toThrow(refused);
    await expect(controller.sandboxes.connect("a", { network: GATE })).rejects.toThrow(refused);
    await expect(controller.sandboxes.disconnect("a", GATE, true)).rejects.toThrow(refused);
    expect(names.records!.attachments(sandbox.id).map(({ network }) => network.name)).toEqual(["far"]);
  });

  it("is reported as missing if the host can't have it", async () => {
    const { controller, namespaces } = await world();
    namespaces.onChange = (what) => {
      if (what.includes(GATE)) throw new Error("no more");
    };
    expect((await controller.sandboxes.create({ name: "a", networks: on("far") })).endpoints.length).toBe(1);
    expect(sentences(controller.warnings())).toEqual([
      expect.stringContaining("sandboxes on overlay networks have no egress, because network weft_gwbridge"),
    ]);
    namespaces.onChange = () => {};
    expect((await controller.sandboxes.create({ name: "b", networks: on("far") })).endpoints.length).toBe(2);
    expect(controller.warnings()).toEqual([]);
  });

  it("is created once for sandboxes that are created at the same time", async () => {
    const { controller } = await world();
    const names = ["a", "b", "c", "d"];
    await Promise.all(names.map((name) => controller.sandboxes.create({ name, networks: on("far") })));
    expect(
      controller.networks
        .inspect(GATE)
        .endpoints.map(({ sandbox }) => sandbox?.name)
        .sort(),
    ).toEqual(names);
  });
});

describe("a sandbox", () => {
  it.each<[string[], string]>([
    [["far"], "far eth0, weft_gwbridge eth1"],
    [["further", "far"], "far eth1, further eth0, weft_gwbridge eth2"],
    [["far", "closed"], "closed eth1, far eth0, weft_gwbridge eth2"],
    [["far", "shut"], "far eth0, shut eth1, weft_gwbridge eth2"],
    [["closed"], "closed eth0"],
    [["closed", "shut"], "closed eth0, shut eth1"],
    [["far", "web"], "far eth0, web eth1"],
    [["web"], "web eth0"],
    [["shut"], "shut eth0"],
    [[], ""],
  ])("on %j has %s", async (networks, links) => {
    const bench = await world();
    await bench.controller.sandboxes.create({ name: "a", networks: on(...networks) });
    const [found, routes] = seen(bench, "a");
    expect(found).toBe(links);
    expect(routes).toEqual(links.includes(GATE) ? gateways(bench) : links.includes("web") ? ["10.1.0.1"] : []);
  });

  it("joins and leaves with the connects and disconnects that change its need for it", async () => {
    const bench = await world();
    const { controller } = bench;
    await controller.sandboxes.create({ name: "a", networks: on("closed") });
    await controller.sandboxes.connect("a", { network: "far" });
    expect(seen(bench, "a")).toEqual(["closed eth0, far eth1, weft_gwbridge eth2", gateways(bench)]);
    await controller.sandboxes.connect("a", { network: "further" });
    expect(seen(bench, "a")[0]).toBe("closed eth0, far eth1, further eth3, weft_gwbridge eth2");
    await controller.sandboxes.connect("a", { network: "web", gwPriority: -5 });
    expect(seen(bench, "a")).toEqual(["closed eth0, far eth1, further eth3, web eth4", ["10.1.0.1"]]);
    expect(controller.networks.inspect(GATE).endpoints).toEqual([]);
    await controller.sandboxes.disconnect("a", "web", false);
    expect(seen(bench, "a")).toEqual(["closed eth0, far eth1, further eth3, weft_gwbridge eth2", gateways(bench)]);
    await controller.sandboxes.disconnect("a", "further", false);
    await controller.sandboxes.disconnect("a", "far", false);
    expect(seen(bench, "a")).toEqual(["closed eth0", []]);
    expect(controller.networks.inspect(GATE).subnets[controller.networks.inspect(GATE).network.ipam[0]!.subnet]?.ipsInUse).toBe(3);
  });

  it("publishes its ports through it, and through the network that replaces it", async () => {
    const bench = await world();
    const { controller, nat } = bench;
    const publish = [parsePortSpec("8080:80")];
    const { endpoints } = await controller.sandboxes.create({ name: "a", networks: on("far"), publish });
    const address = endpoints.find(({ network }) => network.name === GATE)!.endpoint.ipv4!.split("/")[0];
    const both = [[`tcp 0.0.0.0:8080+1 -> ${address}:80`], [`tcp :::8080+1 -> ${address}:80`]];
    // Its program may know nothing of the IPv6 that the sandbox has there.
    expect([nat.published, nat.relayed]).toEqual(both);
    await controller.sandboxes.connect("a", { network: "web" });
    expect(nat.published).toEqual(["tcp 0.0.0.0:8080+1 -> 10.1.0.2:80"]);
    await controller.sandboxes.disconnect("a", "web", false);
    expect([nat.published.length, nat.relayed.length]).toEqual([1, 1]);
  });

  it("leaves nothing of a create or connect that fails", async () => {
    const { controller, store, namespaces } = await world();
    await controller.sandboxes.create({ name: "first", networks: on("far") });
    await controller.sandboxes.create({ name: "b", networks: on("closed") });
    // The store remembers which address was given last.
    const stored = async () => JSON.stringify((await store.list("")).filter(({ key }) => !key.startsWith("ipam/")));
    const before = await stored();
    namespaces.onChange = (what) => {
      if (/^(configure eth1|write files)/.test(what)) throw new Error("no more");
    };
    await expect(controller.sandboxes.create({ name: "a", networks: on("far") })).rejects.toThrow("no more");
    await expect(controller.sandboxes.connect("b", { network: "far" })).rejects.toThrow("no more");
    namespaces.onChange = () => {};
    expect(await stored()).toBe(before);
    expect(controller.networks.inspect(GATE).endpoints.length).toBe(1);
  });
});

describe("a restart", () => {
  it("keeps endpoints as they were", async () => {
    const bench = await world();
    await bench.controller.sandboxes.create({ name: "a", networks: on("far") });
    const next = await start(bench);
    expect(next.controller.sandboxes.inspect("a")).toEqual(bench.controller.sandboxes.inspect("a"));
    expect(seen(next, "a")).toEqual(seen(bench, "a"));
  });

  it("adds egress that an earlier version didn't give, and removes it if it is disabled", async () => {
    const former = await start(await world(), false);
    await former.controller.sandboxes.create({ name: "a", networks: on("far") });
    expect(seen(former, "a")).toEqual(["far eth0", []]);
    const next = await start(former);
    expect(seen(next, "a")).toEqual(["far eth0, weft_gwbridge eth1", gateways(next)]);
    const off = await start(next, false);
    expect(seen(off, "a")).toEqual(["far eth0", []]);
  });

  it("removes an egress endpoint that a crash left beside a network with a gateway", async () => {
    const bench = await world();
    await bench.controller.sandboxes.create({ name: "a", networks: on("far") });
    let dead = false;
    const dying = await startController({
      store: {
        ...bench.store,
        description: "dying",
        list: (prefix) => bench.store.list(prefix),
        survey: (prefix) => bench.store.survey(prefix),
        get: (key) => bench.store.get(key),
        watch: (prefix, listener) => bench.store.watch(prefix, listener),
        close: () => bench.store.close(),
        commit: (transaction) => {
          if (transaction.deletes?.some((key) => key.startsWith("endpoint/"))) dead = true;
          return dead ? Promise.reject(new Error("the process is gone")) : bench.store.commit(transaction);
        },
      },
      namespaces: bench.namespaces,
      options: { egress: true },
    });
    await dying.controller.restore();
    await dying.controller.sandboxes.connect("a", { network: "web" });
    expect(dead).toBe(true);
    const next = await start(bench);
    expect(seen(next, "a")).toEqual(["far eth0, web eth2", ["10.1.0.1"]]);
    expect(next.controller.networks.inspect(GATE).endpoints).toEqual([]);
  });
});
