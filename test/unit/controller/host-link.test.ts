// What a cluster's networks make of what their hosts are attached to: subnets that are free on all of them, and an MTU that each one's link
// carries.
// @needs addon ipv6

import dns from "node:dns";
import { setTimeout as wait } from "node:timers/promises";
import { expect, it, vi } from "vitest";
import type { InUse, NodeRow } from "../../../src/cluster/rows.ts";
import type { ClusterView } from "../../../src/cluster/view.ts";
import { builtinDrivers, DriverRegistry } from "../../../src/drivers/registry.ts";
import { TrackedUnderlay } from "../../../src/drivers/underlay.ts";
import { lastingBeside, sourceTowards } from "../../../src/host/addresses.ts";
import type { Store } from "../../../src/store/store.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";
import { MemoryNamespaces } from "../../support/fakes/memory-namespaces.ts";

type LinkedBench = Bench & { underlay: { mtuBytes: number }; clock: { now: string } };

/** A manager with these other hosts. */
const manager = (...others: Partial<NodeRow>[]): Promise<LinkedBench> => managerWith({}, ...others);

type Parts = { store?: Store; namespaces?: MemoryNamespaces; askUses?: ClusterView["askUses"]; rows?: Record<string, InUse> };

async function managerWith({ askUses, rows = {}, ...parts }: Parts, ...others: Partial<NodeRow>[]): Promise<LinkedBench> {
  const underlay = new TrackedUnderlay({ addresses: ["192.0.2.1"], mtuBytes: 9000, vxlanPort: 4789 });
  const node = (number: number) => ({ id: `${number}`, number, addresses: [`192.0.2.${number}`], vxlanPort: 4789, clusterPort: 7946 });
  const nodes = others.map((other, at) => ({ ...node(at + 2), ...other }));
  const cluster = {
    ...{ self: { id: "1", isManager: true }, generation: 0, pools: { isClusters: () => false } },
    ...{ otherNodes: () => nodes, networks: () => [], services: () => [], endpointsOf: () => [], distances: () => new Map() },
    ...{ node: () => node(1), whyNoManager: () => null, createNetwork: async () => {}, hostChanged: () => {}, askUses },
    inUseBy: ({ name }: NodeRow) => rows[name] ?? null,
  } as unknown as ClusterView;
  const clock = { now: "2026-01-31T12:00:00.000Z", nowIso: (): string => clock.now };
  const drivers = new DriverRegistry(builtinDrivers(underlay));
  const bench = await startController({ ...parts, options: { cluster, underlay, clock, drivers } });
  await bench.controller.restore();
  return { ...bench, underlay, clock };
}

it("chooses subnets that no host is attached to, and warns of one that the user names", async () => {
  const { controller } = await managerWith(
    { rows: { b: { subnets: [], ports: [], addresses: [] } } },
    { name: "b", attached: ["10.60.0.0/24", "fd00:7::/64"], mtuBytes: 1500 },
  );
  for (const request of [{ name: "intern" }, { name: "ingress", ingress: true }]) {
    const { ipam } = await controller.networks.create({ ...request, driver: "overlay" });
    expect(ipam[0]!.subnet).toMatch(/^10\.61\.[01]\.0\/24$/);
  }
  expect(controller.warnings()).toEqual([]);
  await controller.networks.create({ name: "lan", driver: "overlay", ipam: [{ subnet: "10.60.0.0/25" }] });
  await controller.networks.create({ name: "six", driver: "overlay", ipam: [{ subnet: "fd00:7::/64" }] });
  expect(sentences(controller.networks.inspect("lan").warnings)).toEqual([
    "network lan overlaps 10.60.0.0/24, which host b is attached to, so its sandboxes there can't reach anything else in that subnet: remove the network and create it with another --subnet",
  ]);
  expect(sentences(controller.networks.inspect("six").warnings)).toEqual([
    expect.stringContaining("fd00:7::/64, which host b is attached to"),
  ]);
});

it("waits for hosts that answer late, and names those that don't answer", async () => {
  const askUses = async (place: string) => ({
    usedSubnets: async ([subnet]: readonly string[]) => {
      if (place.startsWith("192.0.2.3")) return await new Promise(() => {});
      await wait(1500);
      return subnet === "10.77.1.0/24" ? [{ prefix: subnet, what: " of network local on host b" }] : [];
    },
    close: () => {},
  });
  const { controller, clock } = await managerWith({ askUses: askUses as never }, { name: "b" }, { name: "c" });
  const create = (name: string, subnet: string) => controller.networks.create({ name, driver: "overlay", ipam: [{ subnet }] });
  await Promise.all([
    expect(create("used", "10.77.1.0/24")).rejects.toThrow("10.77.1.0/24 of network local on host b"),
    create("free", "10.77.2.0/24"),
  ]);
  expect(sentences(controller.networks.inspect("free").warnings)).toEqual([
    "host c didn't confirm in time that 10.77.2.0/24 is free there: `weft status` on that host warns if it isn't",
  ]);
  // By then, a host that is up has tried the subnet.
  await expectRemedy(
    "host-unconfirmed",
    () => controller.networks.inspect("free").warnings,
    () => {
      clock.now = new Date(Date.parse(clock.now) + 61_000).toISOString();
    },
  );
});

it("takes from the rows what fifty hosts use, and asks only a few whose rows object", async () => {
  const names = Array.from({ length: 50 }, (_, n) => `h${n}`);
  const used = (prefix: string, name: string, isRoute = false) => ({ prefix, what: ` on host ${name}`, isRoute });
  const subnets = (name: string, n: number) => [used(`10.70.${n}.0/24`, name), used("10.80.0.0/24", name), used("10.0.0.0/8", name, true)];
  const rows = Object.fromEntries(names.map((name, n) => [name, { subnets: subnets(name, n), ports: [], addresses: [] }]));
  const asked: string[] = [];
  const askUses = async (place: string) => {
    asked.push(place);
    // Host h8 has just given up its subnet, and the others don't answer.
    return { usedSubnets: async () => (place.startsWith("192.0.2.10:") ? [] : await new Promise(() => {})), close: () => {} };
  };
  const { controller } = await managerWith({ askUses: askUses as never, rows }, ...names.map((name) => ({ name })));
  const create = (name: string, subnet: string) => controller.networks.create({ name, driver: "overlay", ipam: [{ subnet }] });
  await create("free", "10.71.0.0/24");
  expect([asked, controller.networks.inspect("free").warnings]).toEqual([[], []]);
  await create("freed", "10.70.8.0/24");
  expect(asked.splice(0)).toEqual(["192.0.2.10:7946"]);
  await expect(create("used", "10.70.49.128/25")).rejects.toThrow("10.70.49.0/24 on host h49");
  expect(asked.splice(0)).toEqual(["192.0.2.51:7946"]);
  await expect(create("common", "10.80.0.0/16")).rejects.toThrow("10.80.0.0/24 on host h");
  expect(asked).toHaveLength(4);
});

it("refuses a subnet that this host is attached to", async () => {
  const { controller, namespaces } = await manager();
  namespaces.at(null).links.get("eth0")!.addresses = ["10.0.0.7/24"];
  const created = controller.networks.create({ name: "lan", driver: "overlay", ipam: [{ subnet: "10.0.0.0/16" }] });
  await expect(created).rejects.toThrow("10.0.0.0/16 overlaps 10.0.0.0/24, which this host is attached to");
});

it("warns if this host is attached to a network's subnet later, and keeps the ingress network's interface from hiding it", async () => {
  const { controller: before, store } = await manager();
  await before.networks.create({ name: "ingress", driver: "overlay", ingress: true, ipam: [{ subnet: "10.0.0.0/24" }] });
  const namespaces = new MemoryNamespaces();
  namespaces.at(null).links.get("eth0")!.addresses = ["10.0.0.7/24", "169.254.7.7/16"];
  const { controller } = await managerWith({ store, namespaces });
  await controller.auditHost();
  expect(sentences(controller.networks.inspect("ingress").warnings)).toEqual([
    expect.stringContaining("so published ports aren't open there"),
  ]);
  expect(namespaces.at(null).links.get("weft_ingress")?.addresses ?? []).toEqual([]);
});

it("gives a network the MTU that fits on all hosts, unless the user names one", async () => {
  const { controller } = await manager({ name: "old" }, { name: "b", mtuBytes: 1400 }, { name: "c", mtuBytes: 1500 });
  expect((await controller.networks.create({ name: "a", driver: "overlay" })).driverState.mtuBytes).toBe(1308);
  const plain = await controller.networks.create({ name: "plain", driver: "overlay", options: { encrypted: "false" } });
  expect(plain.driverState.mtuBytes).toBe(1350);
  const options = { "com.docker.network.driver.mtu": "8000" };
  expect((await controller.networks.create({ name: "b", driver: "overlay", options })).driverState.mtuBytes).toBe(8000);
});

it("follows this host's link with the MTU of networks and of sandboxes' interfaces", async () => {
  const { controller, datapath, underlay } = await manager();
  await controller.networks.create({ name: "shop", driver: "overlay" });
  await controller.sandboxes.create({ name: "s", networks: [{ network: "shop" }] });
  const carried = (): number[] =>
    [...datapath.declared.values()].flatMap(({ domains = [], ports = [] }) =>
      [...domains, ...ports].flatMap((one) => ("mtuBytes" in one ? [one.mtuBytes] : [])),
    );
  for (const [mtuBytes, inside] of [
    [1400, 1308],
    [9000, 8908],
    [16000, 8908],
  ] as const) {
    underlay.mtuBytes = mtuBytes;
    await controller.followMtu();
    expect(new Set(carried())).toEqual(new Set([inside]));
  }
});

it("follows it everywhere else if one interface can't", async () => {
  const { controller, datapath, underlay } = await manager();
  for (const name of ["shop", "stock"]) {
    await controller.networks.create({ name, driver: "overlay" });
    await controller.sandboxes.create({ name, networks: [{ network: name }] });
  }
  const [stuck] = controller.networks.inspect("shop").endpoints;
  datapath.onChange = (what) => {
    if (what.endsWith(stuck!.endpoint.id)) throw new Error("the interface is gone");
  };
  underlay.mtuBytes = 1400;
  await expect(controller.followMtu()).rejects.toThrow("the interface is gone");
  expect(datapath.taps.map(({ mtuBytes }) => mtuBytes).sort()).toEqual([1308, 8908]);
});

it("keeps IPv6 where a link is too narrow for its packets", async () => {
  const { controller, datapath, underlay } = await manager({ name: "laptop", mtuBytes: 1280 });
  const { driverState } = await controller.networks.create({ name: "six", driver: "overlay", enableIpv6: true });
  expect(driverState.mtuBytes).toBe(1280);
  await controller.sandboxes.create({ name: "s", networks: [{ network: "six" }] });
  underlay.mtuBytes = 1280;
  await controller.followMtu();
  const declared = [...datapath.declared.values()];
  // An interface with less has no IPv6. TCP keeps to what the domain allows.
  expect(declared.flatMap(({ ports = [] }) => ports)).toEqual([expect.objectContaining({ kind: "tap", mtuBytes: 1280 })]);
  expect(declared.flatMap(({ domains = [] }) => domains)).toEqual([expect.objectContaining({ mtuBytes: 1188 })]);
});

it("takes the lasting address beside a temporary one, of the same interface and subnet", () => {
  const address = (text: string, lasting: boolean, interfaceName = "eth0") => ({ address: text, interfaceName, prefixLength: 64, lasting });
  const temporary = address("fd55::1234:5678", false);
  const others = [address("fd55::7", true, "eth1"), address("fd66::2", true), address("fd55::2", true)];
  expect(lastingBeside(temporary.address, [temporary, ...others])).toBe("fd55::2");
  expect(lastingBeside(temporary.address, [temporary, ...others.slice(0, 2)])).toBe(temporary.address);
  expect(lastingBeside("fd66::2", [temporary, ...others])).toBe("fd66::2");
});

it("finds its address towards a manager whose name has an IPv6 address alone", async () => {
  const lookup = vi
    .spyOn(dns, "lookup")
    .mockImplementation(((_name: string, family: number, done: (...answer: unknown[]) => void) =>
      family === 6 ? done(null, "::1", 6) : done(new Error("ENOTFOUND"))) as never);
  expect(await sourceTowards(["manager.example"]).finally(() => lookup.mockRestore())).toBe("::1");
});
