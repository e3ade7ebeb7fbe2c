// A worker whose copy has only some endpoints, with versions that expect it to have all.
import { expect, it, onTestFinished, vi } from "vitest";
import { systemTimers } from "../../../../src/base/clock.ts";
import { PLACE_KEY, StoredCopy } from "../../../../src/cluster/member/copy.ts";
import { Session } from "../../../../src/cluster/member/session.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import type { Connection } from "../../../../src/cluster/wire.ts";
import { endpointRow, Following, nothingKnown, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";
import { stoppedTimers } from "../../../support/fakes/stopped-timers.ts";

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

it("gets all endpoints from a manager that knows no parts", async () => {
  const { node, link, first } = await workerWithPart();
  const replica = new Replica();
  replica.apply(first);
  const earlier: Connection = { ...link, follow: ({ wantsPart, part, ...request }, signal) => link.follow(request, signal), close() {} };
  const { store, revision, isWhole, ...facts } = nothingKnown(node);
  const session = new Session({
    ...{ replica, managers: () => ["a"], connect: async () => earlier, describe: () => facts },
    ...{ applied() {}, connected() {}, lost: async () => {}, isOutdated: async () => false, removed() {}, log() {} },
    ...{ nowIso: () => "now", timers: stoppedTimers, random: Math.random },
  });
  session.start();
  onTestFinished(() => session.stop());
  await vi.waitUntil(() => session.state === "following", 30_000);
  expect([replica.part, replica.endpointsOf(web.id).size]).toEqual([null, 1]);
});

it("leaves a copy on disk with which an earlier version asks for all endpoints", async () => {
  const { node, link, first } = await workerWithPart();
  const disk = new MemoryStore();
  const copy = await StoredCopy.open(disk, new Replica(), systemTimers, ({ message }) => expect.unreachable(message));
  copy.add(first);
  await copy.end();
  const { store, revision } = (await disk.get(PLACE_KEY))!.value as { store: string; revision: number };
  const { rows } = await new Following(link, node, { store, revision }).next();
  expect(rows.filter(({ key }) => key.startsWith("endpoint/"))).toHaveLength(1);
});
