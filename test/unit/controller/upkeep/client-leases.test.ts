// When leases of clients end, on a clock that the test moves.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ClientLeases } from "../../../../src/controller/upkeep/client-leases.ts";
import { startController } from "../../../support/fakes/controller.ts";
import { FIRST_PID, MemoryPrograms } from "../../../support/fakes/memory-programs.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const CLIENT = { pid: FIRST_PID, start: 7 };
const HOUR_MS = 3_600_000;
let store: MemoryStore;
let programs: MemoryPrograms;
/** The leases whose objects were to be removed. */
let removals: string[];
let inUse: string[];
let leases: ClientLeases;

/** Also stands for a crash: the previous daemon's timers and watches are gone. */
async function startDaemon(): Promise<void> {
  vi.clearAllTimers();
  programs.watches.length = 0;
  const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));
  leases = new ClientLeases({ store, programs, randomBytes, log: () => {} }, async (id) => {
    removals.push(id);
    return inUse;
  });
  await leases.restore();
}

async function removalsAfter(ms: number): Promise<string[]> {
  await vi.advanceTimersByTimeAsync(ms);
  await vi.advanceTimersByTimeAsync(1);
  return removals.splice(0);
}

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  store = new MemoryStore();
  programs = new MemoryPrograms();
  programs.living.add(CLIENT.pid);
  removals = [];
  inUse = [];
  await startDaemon();
});
afterEach(() => vi.useRealTimers());

it("waits for a client that reconnects, and ignores the end of a call that was replaced", async () => {
  const id = await leases.start(0, null);
  leases.hold(id).drop();
  expect(await removalsAfter(9000)).toEqual([]);
  const stale = leases.hold(id);
  const current = leases.hold(id);
  stale.drop();
  expect([stale.lost.aborted, await removalsAfter(HOUR_MS)]).toEqual([true, []]);
  current.drop();
  expect(await removalsAfter(10_000)).toEqual([id]);
  expect(await store.list("")).toEqual([]);
});

it("after a crash, waits for a process as long as it runs, and for other clients as long as gRPC pauses", async () => {
  const local = await leases.start(1000, CLIENT);
  const remote = await leases.start(1000, { pid: CLIENT.pid + 1, start: 7 });
  await startDaemon();
  expect(await removalsAfter(144_000)).toEqual([]);
  expect(await removalsAfter(HOUR_MS)).toEqual([remote]);
  programs.end(CLIENT.pid);
  expect(await removalsAfter(0)).toEqual([local]);
});

it("ends no lease because the daemon stops, and ends that of a client that died meanwhile", async () => {
  const id = await leases.start(1000, CLIENT);
  const hold = leases.hold(id);
  await leases.close();
  hold.drop();
  expect(await removalsAfter(HOUR_MS)).toEqual([]);
  programs.living.clear();
  await startDaemon();
  expect(await removalsAfter(0)).toEqual([id]);
});

it("finishes a release after a crash, and lets nobody resume the lease", async () => {
  const id = await leases.start(0, CLIENT);
  inUse = ["lab"];
  expect(await leases.release(id)).toEqual(["lab"]);
  await startDaemon();
  expect(() => leases.hold(id)).toThrow("it has ended");
  await removalsAfter(HOUR_MS / 60);
  expect(await store.list("")).toHaveLength(1);
  inUse = [];
  expect(await removalsAfter(2000)).toEqual([id]);
  expect(await store.list("")).toEqual([]);
});

it("removes an object whose creation ends after the lease", async () => {
  const id = await leases.start(0, null);
  await leases.creating(id, async () => {
    await leases.release(id);
    await removalsAfter(0);
  });
  expect(await removalsAfter(0)).toEqual([id]);
});

it("keeps a leased network for as long as a container engine needs it", async () => {
  vi.useRealTimers();
  const { controller } = await startController();
  const lease = await controller.leases.start(0, null);
  await controller.networks.create({ name: "lab", lease });
  // After a reboot, Docker isn't running yet, and there is no remedy.
  let isHeld = true;
  controller.engines.holdNetworks(() => (isHeld ? { remedy: null } : null));
  expect(await controller.leases.release(lease)).toEqual(["lab"]);
  isHeld = false;
  expect(await controller.leases.release(lease)).toEqual([]);
});

it("removes nothing during a pause", async () => {
  const id = await leases.start(0, CLIENT);
  const resume = leases.pauseRemovals();
  programs.end(CLIENT.pid);
  expect(await removalsAfter(HOUR_MS)).toEqual([]);
  resume();
  expect(await removalsAfter(0)).toEqual([id]);
});

it("refuses a grace period of more than a day", async () => {
  await expect(leases.start(25 * HOUR_MS, null)).rejects.toThrow("invalid grace_ms 90000000: use at most 86400000");
  expect(await store.list("")).toEqual([]);
});
