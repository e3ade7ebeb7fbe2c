// What a host keeps of the cluster's rows for a restart without a manager.
import { expect, it } from "vitest";
import { StoredCopy } from "../../../../src/cluster/member/copy.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { Following, TestCluster } from "../../../support/fakes/cluster.ts";
import { DamagedStore } from "../../../support/fakes/damaged-store.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const batch = (revision: number) => ({
  ...{ store: "s", revision, complete: false, ring: null },
  rows: [{ key: `network/${revision}`, value: { name: `n${revision}` } }],
});

it("writes the first change at once, and others after a pause, or when no manager answers", async () => {
  const store = new MemoryStore();
  const failures: Error[] = [];
  const timers = { after: () => () => {} }; // the pause doesn't end
  const copy = await StoredCopy.open(store, new Replica(), timers, (error) => failures.push(error));
  const stored = async () => (await store.survey("")).entries.map(({ key }) => key);
  copy.add(batch(1));
  await expect.poll(stored).toEqual(["copy", "network/1"]);
  copy.add(batch(2));
  expect(await stored()).toEqual(["copy", "network/1"]);
  copy.writeNow();
  await expect.poll(stored).toEqual(["copy", "network/1", "network/2"]);
  expect(failures).toEqual([]);
});

it("writes a change that can wait together with the next one", async () => {
  const store = new MemoryStore();
  const timers = { after: () => () => {} };
  const copy = await StoredCopy.open(store, new Replica(), timers, () => expect.unreachable());
  copy.add(batch(1), true);
  copy.add({ ...batch(1), rows: [] });
  await new Promise(setImmediate);
  expect(copy.isWritten).toBe(false);
  expect((await store.survey("")).entries).toEqual([]);
  copy.add(batch(2));
  await expect.poll(async () => (await store.survey("")).entries.map(({ key }) => key)).toEqual(["copy", "network/1", "network/2"]);
});

it("counts a damaged row as unreadable, and gets it from the manager again", async () => {
  const key = "project/shop";
  const cluster = await TestCluster.found([], { isStoreShared: false });
  const { node, link } = await cluster.join("b", 2);
  await cluster.options.store.commit({ puts: [{ key, value: { networks: [], services: [] } }] });
  const firstBatch = async ({ store, revision }: Replica) => {
    const following = new Following(link, node, { store, revision });
    return await following.next().finally(() => following.stop());
  };
  const store = new DamagedStore();
  const open = (replica: Replica) => StoredCopy.open(store, replica, { after: () => () => {} }, () => expect.unreachable());
  const copy = await open(new Replica());
  copy.add(await firstBatch(new Replica()));
  await copy.end();

  store.broken.add(key);
  const replica = new Replica();
  await open(replica);
  expect([...replica.unreadable.keys()]).toEqual([key]);
  replica.apply(await firstBatch(replica));
  await cluster.manager.close();
  expect([replica.unreadable.size, replica.projectRows.has(key)]).toEqual([0, true]);
});
