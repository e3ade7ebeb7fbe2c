// The front door's fixed addresses, on one host and in a simulated cluster. Doors are sandboxes without a Caddy here.
import { beforeEach, describe, expect, it } from "vitest";
import type { CreateNetworkRequest } from "../../../src/controller/types.ts";
import type { DoorAddresses } from "../../../src/controller/views/door-addresses.ts";
import { HostReports } from "../../../src/doors/cluster/host-reports.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { DOOR_LABELS } from "../../../src/records/doors.ts";
import type { EndpointRecord } from "../../../src/records/records.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

const addressesOf = ({ ipv4, ipv6 }: EndpointRecord): string[] => [ipv4, ipv6].flatMap((one) => (one === null ? [] : bareAddress(one)));

async function startDoor({ controller }: Bench, name: string): Promise<string[]> {
  const { endpoints } = await controller.sandboxes.create({
    name,
    labels: DOOR_LABELS,
    networks: [{ network: "shop", aliases: ["door"] }],
  });
  return addressesOf(endpoints[0]!.endpoint);
}

async function start({ controller }: Bench, name: string, wanted: { ipv4?: string; ipv6?: string } = {}): Promise<string[]> {
  const { endpoints } = await controller.sandboxes.create({ name, networks: [{ network: "shop", ...wanted }] });
  return addressesOf(endpoints[0]!.endpoint);
}

/** Starts sandboxes until the network is full. Returns their addresses. */
async function fill(host: Bench): Promise<string[]> {
  const all: string[] = [];
  try {
    for (;;) all.push(...(await start(host, `app-${all.length}`)));
  } catch (error) {
    expect(error).toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    return all;
  }
}

const listed = async ({ controller }: Bench): Promise<DoorAddresses> => (await controller.doors.listAddresses("shop"))[0]!;

describe("on one host", () => {
  const SHOP: CreateNetworkRequest = { name: "shop", enableIpv6: true, ipam: [{ subnet: "10.9.0.0/28" }, { subnet: "fd09::/124" }] };
  const FIXED = ["10.9.0.2", "10.9.0.3", "fd09::2", "fd09::3"];
  let host: Bench;

  async function open(network: CreateNetworkRequest = SHOP): Promise<void> {
    await host.controller.networks.create(network);
    await startDoor(host, "door-a");
    await host.controller.doors.keepAddresses();
  }

  async function down(): Promise<void> {
    await host.controller.sandboxes.remove("door-a", true);
    await host.controller.networks.remove("shop");
  }

  beforeEach(async () => {
    host = await startController();
  });

  it("lists the door's addresses and its successor's, between which all later doors alternate", async () => {
    await open();
    expect(await listed(host)).toMatchObject({ addresses: FIXED, warnings: [] });
    await start(host, "app");
    expect(await startDoor(host, "door-a-2")).toEqual(["10.9.0.3", "fd09::3"]);
    await host.controller.doors.keepAddresses();
    await host.controller.sandboxes.remove("door-a", true);
    expect(await startDoor(host, "door-a")).toEqual(["10.9.0.2", "fd09::2"]);
    await host.controller.doors.keepAddresses();
    expect(await listed(host)).toMatchObject({ addresses: FIXED, warnings: [] });
  });

  it("gives them to nothing else, even without a door, after a restart and a search for leaks", async () => {
    await open();
    await host.controller.sandboxes.remove("door-a", true);
    host = await startController({ store: host.store, namespaces: host.namespaces });
    await host.controller.restore();
    await host.controller.reconcile();
    const refusal = /on network shop is reserved for the front door; choose another/;
    await expect(start(host, "app", { ipv4: "10.9.0.3" })).rejects.toThrow(refusal);
    await expect(start(host, "app", { ipv6: "fd09:0::2" })).rejects.toThrow(refusal);
    await expect(host.controller.services.create({ name: "web", networks: [{ network: "shop", ipv4: "10.9.0.2" }] })).rejects.toThrow(
      refusal,
    );
    const taken = await fill(host);
    expect(taken).toHaveLength(2 * 11);
    expect(taken.filter((one) => FIXED.includes(one))).toEqual([]);
    expect([await startDoor(host, "door-a"), await startDoor(host, "door-a-2")].flat().sort()).toEqual(FIXED);
  });

  it("passes over one family's address if the request names the other's", async () => {
    await open();
    await down();
    await host.controller.networks.create(SHOP);
    expect(await start(host, "app", { ipv4: "10.9.0.9" })).toEqual(["10.9.0.9", "fd09::4"]);
  });

  it("has the same ones on a network that is created again, whatever starts first", async () => {
    await open();
    await down();
    await host.controller.reconcile();
    await host.controller.networks.create(SHOP);
    expect(await start(host, "app")).toEqual(["10.9.0.4", "fd09::4"]);
    expect(await startDoor(host, "door-a")).toEqual(["10.9.0.2", "fd09::2"]);
    expect((await listed(host)).addresses).toEqual(FIXED);
  });

  it("stays within the range of a network that is created again with another", async () => {
    await open({ name: "shop", ipam: [{ subnet: "10.9.0.0/24" }] });
    await down();
    await open({ name: "shop", ipam: [{ subnet: "10.9.0.0/24", ipRange: "10.9.0.128/25", gateway: "10.9.0.1" }] });
    expect(await listed(host)).toMatchObject({ addresses: ["10.9.0.128", "10.9.0.129"], warnings: [] });
  });

  it("leaves all addresses to another network with the same subnet", async () => {
    await open({ ...SHOP, name: "shop" });
    await down();
    await host.controller.networks.create({ ...SHOP, name: "lab" });
    await host.controller.sandboxes.create({ name: "chosen", networks: [{ network: "lab", ipv4: "10.9.0.2" }] });
    for (let count = 1; count < 13; count++)
      await host.controller.sandboxes.create({ name: `lab-${count}`, networks: [{ network: "lab" }] });
    expect(await host.controller.doors.listAddresses(null)).toEqual([]);
  });

  it("reserves nothing in advance on a tight network, and says so", async () => {
    await open({ name: "shop", ipam: [{ subnet: "10.9.0.0/29" }] });
    expect(await listed(host)).toMatchObject({ addresses: ["10.9.0.2"], warnings: [expect.stringContaining("needs a larger subnet")] });
    expect(await fill(host)).toHaveLength(4);
  });

  it("lists nothing before a door has joined", async () => {
    await host.controller.networks.create(SHOP);
    expect(await listed(host)).toMatchObject({ addresses: [], warnings: [expect.stringContaining("give one of its containers a domain")] });
    await expect(host.controller.doors.listAddresses("shp")).rejects.toMatchObject({ code: "NOT_FOUND" });
  });
});

describe("in a cluster", () => {
  let cluster: ControlledCluster;
  let a: ControlledHost;
  let b: ControlledHost;
  let worker: ControlledHost;

  /** What the doors' reconciler does. */
  async function rounds(...hosts: readonly ControlledHost[]): Promise<void> {
    for (const { host, controller } of [...hosts, ...hosts]) {
      const reports = new HostReports(controller.doors, host.cluster!);
      reports.read(host.cluster!.nodes());
      reports.followAddresses(await cluster.finish(controller.doors.keepAddresses()));
      host.doorReport = reports.text;
      host.cluster!.hostChanged();
      await cluster.settle();
    }
  }

  const listedAt = (host: ControlledHost): Promise<DoorAddresses> => cluster.finish(listed(host));
  const FOUR = ["10.9.0.2", "10.9.0.3", "10.9.0.4", "10.9.0.5"];

  beforeEach(async () => {
    cluster = await ControlledCluster.of(2);
    a = cluster.hosts[0]!;
    b = cluster.hosts[1]!;
    worker = await cluster.joinWorker();
    await cluster.finish(a.controller.networks.create({ name: "shop", driver: "overlay", ipam: [{ subnet: "10.9.0.0/27" }] }));
    await cluster.settle();
    await cluster.finish(startDoor(a, "door-a"));
    await rounds(a, b, worker);
  });

  it("adds two for a later door, lists all on each host, and keeps them from a worker's sandboxes", async () => {
    expect((await listedAt(worker)).addresses).toEqual(FOUR.slice(0, 2));
    await cluster.finish(startDoor(b, "door-b"));
    await rounds(a, b);
    for (const host of [a, b, worker]) expect(await listedAt(host)).toMatchObject({ addresses: FOUR, warnings: [] });
    expect((await cluster.finish(fill(worker))).filter((one) => FOUR.includes(one))).toEqual([]);
    const successors = await cluster.finish(Promise.all([startDoor(a, "door-a-2"), startDoor(b, "door-b-2")]));
    expect(successors.flat().sort()).toEqual(FOUR.slice(2));
  });

  it("keeps those of a host that is removed, also from a host that joins later", async () => {
    await cluster.finish(startDoor(b, "door-b"));
    await rounds(b, a);
    const removed = b.host.nodeId;
    await cluster.finish(a.host.cluster!.updateNode(removed, { role: "worker" }));
    b.host.crash();
    await cluster.finish(a.host.cluster!.removeNode(removed, true));
    const later = await cluster.joinWorker();
    await cluster.settle();
    expect((await cluster.finish(fill(later))).filter((one) => FOUR.includes(one))).toEqual([]);
    expect(await listedAt(later)).toMatchObject({ addresses: FOUR, warnings: [] });
  });

  it("doesn't list one that a sandbox has got before its host knew", async () => {
    const [taken] = await cluster.finish(start(worker, "app"));
    b.host.doorReport = JSON.stringify({ lists: [], addresses: { "10.9.0.0/27": [taken] } });
    b.host.cluster!.hostChanged();
    await cluster.settle();
    const warnings = [expect.stringContaining(`${taken} on network shop is taken by app on host ${worker.host.name}`)];
    expect(await listedAt(a)).toMatchObject({ addresses: FOUR.slice(0, 2), warnings });
  });

  it("makes a host give up one that it keeps for a stopped container", async () => {
    const { engines, networks } = worker.controller;
    const { id } = networks.inspect("shop").network;
    const owner = { engine: "docker", name: "app" };
    const address = (await cluster.finish(engines.leaseKept(id, "ipv4", owner)))!;
    await cluster.finish(engines.keepAddresses(id, owner, [{ address, isChosen: false }]));
    await cluster.finish(engines.returnAddress(id, address));
    b.host.doorReport = JSON.stringify({ lists: [], addresses: { "10.9.0.0/27": [bareAddress(address)] } });
    b.host.cluster!.hostChanged();
    await cluster.settle();
    await rounds(worker);
    expect(await cluster.finish(engines.leaseKept(id, "ipv4", owner))).not.toBe(address);
  });

  it("ignores what a host reports that may not deploy, and names its door", async () => {
    await cluster.finish(startDoor(b, "door-b"));
    const [own] = await cluster.finish(startDoor(worker, "host-door-c"));
    worker.host.doorReport = JSON.stringify({ lists: [], addresses: { "10.9.0.0/27": [own] } });
    await rounds(a, b);
    worker.host.cluster!.hostChanged();
    await cluster.settle();
    const before = await listedAt(a);
    expect(before.addresses).not.toContain(own);
    expect(before.warnings).toEqual([expect.stringContaining(`weft node update --deploy on ${worker.host.name}`)]);
    await cluster.finish(a.host.cluster!.updateNode(worker.host.nodeId, { labelsAdd: { "weft.deploy": "on" } }));
    await cluster.settle();
    expect(await listedAt(a)).toMatchObject({ addresses: expect.arrayContaining([own]), warnings: [] });
  });
});
