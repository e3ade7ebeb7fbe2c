// What a host makes of the cluster's rows, in whatever order and however late they come: members of services on another host.
import { beforeEach, expect, it } from "vitest";
import { addressesOf, findHosts, networkNames } from "../../../../../src/dns/zone.ts";
import { ControlledCluster, type ControlledHost } from "../../../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let [a, b]: ControlledHost[] = [];

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts;
});

const shop = { networks: [{ network: "shop" }] };

/** The weights of the members to which host b leads its clients. */
const weights = (): number[] => b!.datapath.all("backends").map(({ weight }) => weight);

async function serve(): Promise<void> {
  await cluster.finish(a!.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.finish(a!.controller.services.create({ name: "web", ...shop }));
}

it("leads to a member that comes while another endpoint is being declared", async () => {
  await serve();
  await cluster.settle();
  let go = (): void => {};
  const gate = new Promise<void>((resolve) => {
    go = resolve;
  });
  const held: string[] = [];
  b!.datapath.onChange = (what) => {
    if (!what.startsWith("declare remote/")) return undefined;
    held.push(what);
    return held.length === 1 ? gate : undefined;
  };
  await cluster.finish(a!.controller.sandboxes.create({ name: "other", ...shop }));
  await cluster.settle();
  expect(held).toHaveLength(1);
  await cluster.finish(a!.controller.sandboxes.create({ name: "member", service: "web", ...shop }));
  await cluster.settle();
  expect(weights()).toEqual([]);
  go();
  await cluster.settle();
  expect(weights()).toEqual([1]);
});

it("leads to members on a network that it takes over late", async () => {
  await cluster.finish(b!.controller.networks.create({ name: "shop" }));
  await serve();
  await cluster.finish(a!.controller.sandboxes.create({ name: "member", service: "web", ...shop }));
  await cluster.settle();
  expect(weights()).toEqual([]);
  await cluster.finish(b!.controller.networks.remove("shop"));
  await cluster.compare();
  expect(weights()).toEqual([1]);
});

it("keeps the serving members of other hosts as spares while it prefers a near one", async () => {
  await cluster.finish(a!.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.finish(a!.controller.services.create({ name: "web", prefer: "near", ...shop }));
  await cluster.settle();
  const sharesAfter = async (change: Promise<unknown>): Promise<string[]> => {
    await cluster.finish(change);
    await cluster.settle();
    return b!.datapath.all("backends").map(({ weight, isSpare }) => `${weight}${isSpare ? " spare" : ""}`);
  };
  const [far, near] = [a!.controller.sandboxes, b!.controller.sandboxes];
  expect(await sharesAfter(far.create({ name: "far", service: "web", serviceWeight: 3, ...shop }))).toEqual(["3"]);
  expect(await sharesAfter(near.create({ name: "near", service: "web", ...shop }))).toEqual(["1", "0 spare"]);
  expect(await sharesAfter(far.update("far", { serviceWeight: 0 }))).toEqual(["1", "0"]);
  expect(await sharesAfter(far.update("far", { serviceWeight: 3 }))).toEqual(["1", "0 spare"]);
  expect(await sharesAfter(far.update("far", { availability: "drain" }))).toEqual(["1", "0"]);
  expect(await sharesAfter(far.update("far", { availability: "active" }))).toEqual(["1", "0 spare"]);
  expect(await sharesAfter(near.update("near", { availability: "drain" }))).toEqual(["0", "3"]);
});

it("tries again a minute after the data path has refused a service", async () => {
  await serve();
  await cluster.settle();
  b!.datapath.onChange = (what) => {
    if (what.startsWith("declare service/")) throw new Error("no");
  };
  await cluster.finish(a!.controller.sandboxes.create({ name: "member", service: "web", ...shop }));
  await cluster.settle();
  b!.datapath.onChange = () => {};
  expect(weights()).toEqual([]);
  await cluster.compare();
  expect(weights()).toEqual([1]);
});

/** Where the name leads to on this host, by the last part of the address. */
function answers({ controller }: ControlledHost, name: string): number[] {
  const { network } = controller.networks.inspect("shop");
  const { nameRecords } = controller;
  const names = networkNames(network, nameRecords.members(network.id), nameRecords.services?.(network.id));
  return addressesOf(findHosts([names], name) ?? [], "ipv4").map((address) => address[3]!);
}

it("leads a name to the sandbox that runs, and not to one that was stopped on another host", async () => {
  await cluster.finish(a!.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.settle();
  for (const { controller, programs } of [a!, b!]) {
    await cluster.finish(controller.sandboxes.create({ name: "web", ...shop }));
    programs.living.add(7);
    await cluster.finish(controller.sandboxes.programStarted("web", { process: { pid: 7, start: 1 }, supervisor: null }));
  }
  await cluster.settle();
  const before = [answers(a!, "web"), answers(b!, "web")];
  expect(before[0]).toHaveLength(2);
  expect(before[1]).toEqual(before[0]!.toReversed());
  a!.programs.end(7);
  await cluster.settle();
  expect([answers(a!, "web"), answers(b!, "web")]).toEqual([before[1]!.slice(0, 1), before[1]!.slice(0, 1)]);
  b!.programs.end(7);
  await cluster.settle();
  expect(answers(a!, "web")).toEqual(before[0]);
});

it("tells members of two hosts apart whose sandboxes have one id", async () => {
  await serve();
  await cluster.settle();
  const id = new Uint8Array(32).fill(7);
  for (const { controller } of [a!, b!]) {
    cluster.nextId = id;
    await cluster.finish(controller.sandboxes.create({ name: "agent", service: "web", ...shop }));
  }
  await cluster.settle();
  const c = await cluster.join();
  await cluster.settle();
  const { members } = await c.controller.services.inspect("web");
  expect(members.map(({ sandbox, host }) => [sandbox.id, host])).toEqual([
    [Buffer.from(id).toString("hex"), "host1"],
    [Buffer.from(id).toString("hex"), "host2"],
  ]);
  expect(answers(c, "tasks.web")).toHaveLength(2);
});
