// One real manager with any number of followers in one process, in a virtual time. A follower has no copy of the rows. It only encodes
// what it is sent, as src/api/hosts does for the manager, and counts it. So nearly all of the process's time is the manager's. What gRPC,
// TLS, signatures and a store on disk would add is missing.
import { randomBytes } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import { batchMessages } from "../src/api/hosts/messages.ts";
import { BETWEEN } from "../src/api/hosts/services.ts";
import type { Logger } from "../src/base/log.ts";
import { found } from "../src/cluster/manager/founding.ts";
import { Manager, type ManagerOptions } from "../src/cluster/manager/manager.ts";
import { type Batch, SILENCE_MS } from "../src/cluster/protocol.ts";
import { CLUSTER_KEY, type NodeRow, readCluster } from "../src/cluster/rows.ts";
import {
  ENDPOINTS_PER_HOST,
  endpointRow,
  FIRST_WORKER,
  factsOf,
  idOf,
  networkIdOf,
  newHostOf,
  RowStore,
  rowsOf,
  STARTED_AT,
  workerRow,
} from "./simulated-rows.ts";

/** The manager's clock and timers. Timers that are due together fire together, as the heartbeats of all followers do. */
class VirtualTime {
  #nowMs = 0;
  #due = new Map<number, Set<{ run: () => void }>>();

  monotonicMs = () => this.#nowMs;
  nowIso = () => new Date(Date.parse(STARTED_AT) + this.#nowMs).toISOString();

  after(ms: number, run: () => void) {
    const atMs = this.#nowMs + Math.max(0, ms);
    const [timers, timer] = [this.#due.get(atMs) ?? new Set<{ run: () => void }>(), { run }];
    this.#due.set(atMs, timers.add(timer));
    return () => void timers.delete(timer);
  }

  /** Fires the next timers, and reports whether any were due by `untilMs`. If not, the time is then `untilMs`. */
  step(untilMs: number) {
    this.#nowMs = Math.min(untilMs, ...this.#due.keys());
    const timers = this.#due.get(this.#nowMs);
    this.#due.delete(this.#nowMs);
    for (const { run } of timers ?? []) run();
    return timers !== undefined;
  }
}

/** CPU time, and what the manager has sent. */
export interface Use {
  ms: number;
  messages: number;
  bytes: number;
}

export class SimulatedCluster {
  readonly #manager: Manager;
  readonly #time: VirtualTime;
  readonly #secret: Uint8Array;
  /** The worker that gets the labels and the sandboxes. */
  #first = workerRow(FIRST_WORKER);
  #endpoints = ENDPOINTS_PER_HOST;
  #followers = 0;
  #messages = 0;
  #bytes = 0;
  /** How many followers are in the middle of a batch. */
  #receiving = 0;
  /** Counts the calls of `beat`. */
  #round = 0;
  /** How many followers have had a batch in this round. */
  #reached = 0;

  /** @param secret of the token that hosts join with */
  constructor(manager: Manager, time: VirtualTime, secret: Uint8Array) {
    this.#manager = manager;
    this.#time = time;
    this.#secret = secret;
  }

  /** Returns a cluster with `count` workers, whose copies are current. */
  static async start(count: number): Promise<SimulatedCluster> {
    const [store, time] = [new RowStore(), new VirtualTime()];
    const log = { debug() {}, info() {}, warn: fail, error: fail };
    const options: ManagerOptions = {
      store,
      clock: time,
      timers: time,
      randomBytes,
      hashSecret: idOf,
      version: "0.8.0",
      log: log as unknown as Logger,
      issue: async (_, node) => ({ certificate: `certificate of ${node}`, fingerprint: idOf(node) }),
      managerSecrets: () => ({ authorityKey: "key of the authority" }),
    };
    await found(store, options, { node: newHostOf(1), authority: "authority", networks: [], addresses: [], endpoints: [] });
    const workers = Array.from({ length: count }, (_, n) => workerRow(FIRST_WORKER + n));
    store.fill(rowsOf(workers));
    store.fill([[CLUSTER_KEY, { ...readCluster((await store.get(CLUSTER_KEY))?.value ?? null), nextNumber: FIRST_WORKER + count }]]);

    const manager = await Manager.open(options);
    const [unreadable] = manager.replica.unreadable;
    if (unreadable !== undefined) throw new Error(`the manager can't read ${unreadable[0]}: ${unreadable[1].reason}`);
    const { secret } = await manager.createToken({ role: "worker", ttlS: null, uses: null });
    const cluster = new SimulatedCluster(manager, time, secret);
    const known = { store: manager.replica.store, revision: manager.replica.revision };
    for (const node of workers) {
      await cluster.#follow(node, known, [networkIdOf(node.number)]);
      // Otherwise each follower would be sent the corrected rows of all others.
      if (manager.replica.revision !== known.revision) throw new Error("the manager corrects a worker's row: make workerRow match factsOf");
    }
    return cluster;
  }

  /** Returns the CPU time of this process so far, and what the manager has sent. */
  used(): Use {
    const { user, system } = process.cpuUsage();
    return { ms: (user + system) / 1000, messages: this.#messages, bytes: this.#bytes };
  }

  /** Admits a new host, which follows from then on. Its copy is empty, and it is on no network. */
  async join(): Promise<void> {
    const host = newHostOf(FIRST_WORKER + this.#followers);
    const { node } = await this.#manager.admit({ ...host, secret: this.#secret, networks: [] });
    await this.#follow(node, { store: "", revision: 0 }, []);
  }

  /** Claims an address for a worker, and publishes an endpoint with it. */
  async createSandbox(): Promise<void> {
    const node = this.#first;
    const networkId = networkIdOf(node.number);
    const { ipv4 } = await this.#linkOf(node).claim({ networkId, ipv4: null, ipv6: null });
    const endpoints = [endpointRow(node, networkId, this.#endpoints++, ipv4)];
    await this.#linkOf(node).publish({ endpoints, removed: [], complete: false, addresses: [] });
  }

  /** Changes a worker's label. */
  async label(rack: string): Promise<void> {
    await this.#manager.updateNode(this.#first.id, { labelsAdd: { rack } });
  }

  /** Lets virtual time pass. */
  async pass(ms: number): Promise<void> {
    const untilMs = this.#time.monotonicMs() + ms;
    await this.#delivered();
    while (this.#time.step(untilMs)) await this.#delivered();
  }

  /** Lets virtual time pass until each follower has had one more batch. */
  async beat(): Promise<void> {
    const untilMs = this.#time.monotonicMs() + SILENCE_MS;
    this.#round++;
    this.#reached = 0;
    while (this.#reached < this.#followers) {
      if (!this.#time.step(untilMs)) throw new Error(`${this.#followers - this.#reached} followers get no heartbeat`);
      await this.#delivered();
    }
  }

  /** Resolves when the manager sends nothing more without time passing. */
  async #delivered() {
    for (let before = -1; before !== this.#messages || this.#receiving > 0; await turn()) before = this.#messages;
  }

  /** Finds the caller by its certificate, as src/api/hosts/manager.ts does for each request. */
  #linkOf({ name, fingerprints: [fingerprint = ""] }: NodeRow) {
    return this.#manager.linkFor(this.#manager.nodeOf(fingerprint)?.id ?? "", `session of ${name}`, fingerprint);
  }

  /**
   * Starts a follower, and resolves when it has its first batch.
   * @param part the networks whose endpoints it has
   */
  #follow(node: NodeRow, known: { store: string; revision: number }, part: string[]) {
    const request = { ...factsOf(node.number), ...known, isWhole: false, life: 1, starts: [node.id], wantsPart: true, part };
    const batches = this.#linkOf(node).follow(request, new AbortController().signal);
    this.#followers++;
    return new Promise(
      (resolve) => void this.#receive(batches, () => resolve(undefined)).then(() => fail(`${node.name} is dropped`), fail),
    );
  }

  async #receive(batches: AsyncIterable<Batch>, received: () => void) {
    let round = this.#round;
    for await (const batch of batches) {
      this.#receiving++;
      for await (const message of batchMessages(batch)) {
        this.#messages++;
        this.#bytes += BETWEEN.manager.Follow.responseSerialize(message).length;
      }
      this.#receiving--;
      if (round !== this.#round) this.#reached++;
      round = this.#round;
      received();
    }
  }
}

/** Ends the process, because the figures of a cluster with a fault mean nothing. */
function fail(...reasons: unknown[]) {
  console.error(...reasons);
  process.exit(1);
}
