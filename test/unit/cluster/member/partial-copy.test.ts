// A worker whose copy has only some endpoints.
import { expect, it, onTestFinished } from "vitest";
import { systemTimers } from "../../../../src/base/clock.ts";
import { StoredCopy } from "../../../../src/cluster/member/copy.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { endpointRow, Following, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const web = overlayRecord("web");

/** Host c has a sandbox, and `first` is what host b gets, which has none. */
async function workerWithPart() {
  const cluster = await TestCluster.found([web]);
  onTestFinished(() => cluster.manager.close());
  const [b, c] = [await cluster.join("b", 2), await cluster.join("c", 3)];
  await c.link.publish({ endpoints: [endpointRow(c.node, web, "db", null, null)], removed: [], complete: false, addresses: [] });
  const first = await new Following(b.link, b.node, { wantsPart: true }).next();
  expect(first.rows.filter(({ key }) => key.startsWith("endpoint/"))).toEqual([]);
  return { ...b, first };
}

it("has the same part and revision after a restart", async () => {
  const { first } = await workerWithPart();
  const disk = new MemoryStore();
  const copy = await StoredCopy.open(disk, new Replica(), systemTimers, ({ message }) => expect.unreachable(message));
  copy.add(first);
  await copy.end();
  const replica = new Replica();
  await StoredCopy.open(disk, replica, systemTimers, ({ message }) => expect.unreachable(message));
  expect([replica.part, replica.revision]).toEqual([new Set(), first.revision]);
});
