// Whatever hosts publish, and whenever a worker disconnects or restarts, its copy has exactly the endpoints of its networks and the members
// of services. The model is the list of what was published.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { systemTimers } from "../../src/base/clock.ts";
import { StoredCopy } from "../../src/cluster/member/copy.ts";
import { BEAT_MS, type ManagerLink } from "../../src/cluster/protocol.ts";
import { Replica } from "../../src/cluster/replica.ts";
import type { EndpointRow, NodeRow } from "../../src/cluster/rows.ts";
import { endpointRow, idOf, nothingKnown, overlayRecord, TestCluster } from "../support/fakes/cluster.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { random } from "../support/random.ts";

const NETWORKS = [1, 2, 3, 4, 5].map((n) => overlayRecord(`n${n}`, [`10.${n}.0.0/24`], 4096 + n));
const MEMBER = { service: idOf("web"), weight: 1, state: "serving" as const, reach: [] };
const LINGER_MS = 60_000;

let cluster: TestCluster;
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  cluster = await TestCluster.found(NETWORKS, { isStoreShared: false });
});
afterEach(async () => {
  await cluster.manager.close();
  vi.useRealTimers();
});

async function pass(ms: number): Promise<void> {
  for (let leftMs = ms; leftMs > 0; leftMs -= 1000) {
    cluster.clock.ms += Math.min(leftMs, 1000);
    await vi.advanceTimersByTimeAsync(Math.min(leftMs, 1000));
  }
}

class Worker {
  readonly node: NodeRow;
  readonly #disk = new MemoryStore();
  replica = new Replica();
  #copy: StoredCopy | null = null;
  #over = new AbortController();

  constructor(node: NodeRow) {
    this.node = node;
  }

  get link(): ManagerLink {
    return cluster.manager.linkFor(this.node.id);
  }

  disconnect(): void {
    this.#over.abort();
  }

  async follow(): Promise<void> {
    this.disconnect();
    this.#copy ??= await StoredCopy.open(this.#disk, this.replica, systemTimers, ({ message }) => expect.unreachable(message));
    const [copy, replica, over] = [this.#copy, this.replica, new AbortController()];
    this.#over = over;
    const { store, revision, part } = replica;
    const request = { ...nothingKnown(this.node), store, revision, wantsPart: true, part: part && [...part] };
    void (async () => {
      for await (const batch of this.link.follow(request, over.signal)) {
        if (over.signal.aborted) return;
        replica.apply(batch);
        copy.add(batch);
      }
    })().catch(() => {}); // the manager has stopped
  }

  async restart(): Promise<void> {
    this.disconnect();
    await this.#copy?.end();
    [this.#copy, this.replica] = [null, new Replica()];
    await this.follow();
  }
}

it.each([1, 2, 3, 4, 5, 6])("a worker has the endpoints of its part (seed %i)", async (seed) => {
  const dice = random(seed);
  const workers: Worker[] = [];
  for (const number of [2, 3, 4, 5]) workers.push(new Worker((await cluster.join(`host${number}`, number)).node));
  for (const worker of workers) await worker.follow();
  const published = new Map<string, EndpointRow>();
  let leftOut = 0;
  for (let round = 0; round < 12; round++) {
    for (let step = 0; step < 25; step++) {
      const [worker, what] = [dice.pick(workers), dice.below(100)];
      const row = endpointRow(worker.node, dice.pick(NETWORKS), `s${dice.below(2)}`, null, null);
      const nothing = { endpoints: [], removed: [], complete: false, addresses: [] };
      if (what < 25) {
        published.set(row.id, dice.chance(0.3) ? { ...row, member: MEMBER } : { ...row, hostname: `h${step}` });
        await worker.link.publish({ ...nothing, endpoints: [published.get(row.id)!] });
      } else if (what < 65) {
        published.delete(row.id);
        await worker.link.publish({ ...nothing, removed: [row] });
      } else if (what < 72) worker.disconnect();
      else if (what < 79) await worker.follow();
      else if (what < 84) await worker.restart();
      else if (what < 86) await cluster.restart();
      else await pass(dice.pick([5, 30, 3000, LINGER_MS]));
    }
    for (const worker of workers) await worker.follow();
    await pass(LINGER_MS + 2 * BEAT_MS);
    for (const { node, replica } of workers) {
      const all = [...published.values()];
      const own = new Set(all.flatMap((row) => (row.node === node.id ? row.networkId : [])));
      const expected = all.filter(({ networkId, member }) => own.has(networkId) || member !== undefined);
      expect(replica.part).toEqual(own);
      expect(new Map(NETWORKS.flatMap(({ id }) => [...replica.endpointsOf(id)]))).toEqual(new Map(expected.map((row) => [row.id, row])));
      leftOut += all.length - expected.length;
    }
  }
  for (const worker of workers) worker.disconnect();
  expect(leftOut).toBeGreaterThan(20);
});
