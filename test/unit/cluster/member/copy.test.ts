// What a host keeps of the cluster's rows for a restart without a manager.
import { expect, it } from "vitest";
import { StoredCopy } from "../../../../src/cluster/member/copy.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { MemoryStore } from "../../../support/memory-store.ts";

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
