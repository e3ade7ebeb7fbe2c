// The keys of a pair stay the cluster's, also if a static peer has the other host's address.
import { beforeEach, expect, it } from "vitest";
import { clusterPeerKey } from "../../../../../src/store/keys.ts";
import { countingBytes } from "../../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let a: ControlledHost;
let b: ControlledHost;

const isRecorded = async (): Promise<boolean> => (await cluster.finish(a.host.store.list(clusterPeerKey(b.host.address)))).length > 0;

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
  await cluster.finish(a.controller.peers.add(b.host.address, 0, undefined));
  await cluster.finish(a.controller.networks.create({ name: "shop", driver: "overlay" }));
  await cluster.settle();
  for (const { controller, host } of [a, b])
    await cluster.finish(controller.sandboxes.create({ name: host.name, networks: [{ network: "shop" }] }));
  await cluster.settle();
});

it("removes them together with their record", async () => {
  expect(a.keys.hasPeer(b.host.address)).toBe(true);
  await cluster.finish(a.host.cluster!.removeNode(b.host.cluster!.self!.id, true));
  await cluster.compare();
  expect(await isRecorded()).toBe(false);
  expect(a.keys.hasPeer(b.host.address)).toBe(false);
});

it("restores a record that an earlier release has deleted", async () => {
  await cluster.finish(a.host.store.commit({ deletes: [clusterPeerKey(b.host.address)] }));
  a.host.crash();
  a = await cluster.finish(startControlled(a.host, countingBytes(), undefined, false, { keys: a.keys, namespaces: a.namespaces }));
  await cluster.compare();
  expect(await isRecorded()).toBe(true);
  expect(a.keys.hasPeer(b.host.address)).toBe(true);
});
