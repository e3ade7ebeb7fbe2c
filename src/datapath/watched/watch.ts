// Who watches connections, and the readings for them. All watchers share one reading per second, and each gets what has changed since its
// last one. Without a watcher nothing is read, and the engines stop watching by themselves (wasm/core/watch.ts).
import { setTimeout as wait } from "node:timers/promises";
import { WATCHED_DOMAINS_LENGTH } from "../../../wasm/shared/layout.ts";
import { WATCHED_DATAGRAM_S } from "../../../wasm/shared/limits.ts";
import { threadsMs } from "../../base/clock.ts";
import { unlessAborted } from "../../base/waiting.ts";
import type { Programs } from "../../ports/fast-path.ts";
import type { UnnamedTraffic, WatchedChanges, WatchedDrop } from "../datapath-api.ts";
import type { DatapathState, ShardHandle } from "../datapath-state.ts";
import { DOMAIN_INDEXES } from "../tables/domains.ts";
import { Book, type Connection } from "./book.ts";

const INTERVAL_MS = 1000;

interface Watcher {
  /** Null: all. */
  readonly domains: (() => readonly string[]) | null;
  connections: Set<Connection>;
  drops: Set<WatchedDrop>;
  goneDrops: number[];
  /** Of the last reading. */
  unnamed: readonly UnnamedTraffic[];
  missedConnections: number;
  missedDrops: number;
}

/** What an engine had no room for. */
interface Missed {
  readonly connections: number;
  readonly drops: number;
}

export interface WatchOptions {
  readonly domains?: () => readonly string[];
  readonly signal?: AbortSignal;
}

export class ConnectionWatch {
  readonly #state: DatapathState;
  readonly #watchers = new Set<Watcher>();
  #book: Book;
  #isNew = true;
  /** Workers that have been asked since the first reading. */
  #asked = new WeakSet<ShardHandle>();
  /** The domains of the last reading, a bit for each. */
  #watched: Uint8Array = new Uint8Array(WATCHED_DOMAINS_LENGTH);
  /** Whether the kernel has traffic that no engine can name. */
  #isWanting = false;
  /** Whether the last reading of the kernel has failed. */
  #hasFailed = false;
  /** The engines' clock at the first reading. */
  #sinceMs = 0;
  #readMs = 0;
  /** How many connections the kernel had bridged without the engine at the last reading. */
  #bridged = 0;
  #reading: Promise<void> | null = null;

  constructor(state: DatapathState) {
    this.#state = state;
    this.#book = new Book(state.names);
  }

  async *follow({ domains, signal }: WatchOptions): AsyncIterableIterator<WatchedChanges> {
    this.#state.requireSettings();
    const watcher: Watcher = {
      domains: domains ?? null,
      connections: new Set(this.#book.connections),
      drops: new Set(this.#book.drops),
      goneDrops: [],
      unnamed: [],
      missedConnections: 0,
      missedDrops: 0,
    };
    this.#watchers.add(watcher);
    try {
      if (this.#isNew) await this.#next();
      while (signal?.aborted !== true && this.#state.settings !== null) {
        yield this.#take(watcher);
        await unlessAborted(this.#next(), signal);
      }
    } finally {
      this.#watchers.delete(watcher);
      if (this.#watchers.size === 0) this.#forget();
    }
  }

  #forget(): void {
    this.#book = new Book(this.#state.names);
    this.#isNew = true;
    this.#asked = new WeakSet();
    this.#watched = new Uint8Array(WATCHED_DOMAINS_LENGTH);
    this.#isWanting = false;
    this.#readMs = 0;
  }

  #take(watcher: Watcher): WatchedChanges {
    const { connections, drops, goneDrops, unnamed, missedConnections, missedDrops } = watcher;
    Object.assign(watcher, { connections: new Set(), drops: new Set(), goneDrops: [], unnamed: [], missedConnections: 0, missedDrops: 0 });
    const selected = watcher.domains === null ? null : new Set(watcher.domains());
    const isSelected = ({ domain }: { readonly domain: string }): boolean => selected?.has(domain) ?? true;
    const originMs = Date.now() - threadsMs();
    const guessUntil = this.#sinceMs + WATCHED_DATAGRAM_S * 1000;
    return {
      atMs: originMs + this.#readMs,
      connections: [...connections].filter(isSelected).map((one) => one.view(originMs, guessUntil)),
      drops: [...drops].filter(isSelected).map((one) => ({ ...one })),
      goneDrops,
      ...(unnamed.some(isSelected) && { unnamed: unnamed.filter(isSelected) }),
      missedConnections,
      missedDrops,
    };
  }

  /** Resolves after the next reading, which all watchers share. */
  #next(): Promise<void> {
    this.#reading ??= this.#readWhenDue().finally(() => {
      this.#reading = null;
    });
    return this.#reading;
  }

  async #readWhenDue(): Promise<void> {
    const dueMs = this.#readMs + INTERVAL_MS - threadsMs();
    if (dueMs > 0) await wait(dueMs);
    if (this.#watchers.size === 0 || this.#state.settings === null) return;
    const book = this.#book;
    const all = this.#isNew;
    this.#isNew = false;
    this.#readMs = threadsMs();
    if (all) this.#sinceMs = this.#readMs;
    const domains = this.#wanted();
    const missed = await this.#readAll(book, domains, all);
    const { bridged } = this.#state.fastPath;
    if (!all) missed.push({ connections: bridged - this.#bridged, drops: 0 });
    this.#bridged = bridged;
    const { connections, drops, goneDrops, unnamed } = book.settle(threadsMs());
    // The engines still have connections from earlier watches, which may be over.
    const news = all ? [...connections].filter(({ endedMs }) => endedMs === 0) : connections;
    for (const watcher of this.#watchers) {
      for (const one of news) watcher.connections.add(one);
      for (const one of drops) watcher.drops.add(one);
      watcher.goneDrops.push(...goneDrops);
      watcher.unnamed = unnamed;
      for (const one of missed) {
        watcher.missedConnections += one.connections;
        watcher.missedDrops += one.drops;
      }
    }
  }

  /** Reads what all workers and the kernel have. Returns what each worker missed. */
  async #readAll(book: Book, domains: Uint8Array, first: boolean): Promise<Missed[]> {
    const { shards, fastPath } = this.#state;
    const read = async (): Promise<Missed[]> => {
      for (const shard of this.#state.shards) this.#asked.add(shard);
      const missed = await Promise.all(this.#state.shards.map((shard) => this.#read(book, shard, domains, first)));
      // After the engines, so that a connection that has ended there is complete.
      if (fastPath.kernel !== null) await this.#readKernel(book, fastPath.kernel, domains);
      return missed;
    };
    // An engine begins to watch a domain with the first reading that asks for it. It has to see all flows that have begun before.
    const isNew = !shards.every((shard) => this.#asked.has(shard)) || domains.some((bits, i) => (bits & ~this.#watched[i]!) !== 0);
    const mustSee = isNew || this.#isWanting;
    this.#watched = domains;
    this.#isWanting = false;
    return mustSee ? await this.#state.observe(read) : await read();
  }

  async #readKernel(book: Book, kernel: Programs, domains: Uint8Array): Promise<void> {
    try {
      this.#isWanting = book.takeKnown(await kernel.fastPathFigures(), domains, threadsMs());
      this.#hasFailed = false;
    } catch (error) {
      const level = this.#hasFailed ? "debug" : "warn";
      this.#hasFailed = true;
      this.#state.log(level, `the counters of watched connections omit fast path traffic: ${(error as Error).message}`);
    }
  }

  /** Reads what one worker has. If it has just died, the next reading asks its successor. */
  async #read(book: Book, { client, number }: ShardHandle, domains: Uint8Array, first: boolean): Promise<Missed> {
    const missed = { connections: 0, drops: 0 };
    try {
      for (let all = first, more = true; more; all = false) {
        const reply = await client.request({ kind: "watch", domains, all });
        book.take(number, reply.records, threadsMs());
        missed.drops += book.takeDrops(reply.drops, threadsMs(), Date.now()) + reply.missedDrops;
        missed.connections += reply.missedConnections;
        more = reply.more;
      }
    } catch (error) {
      this.#state.log("debug", `cannot read connections: ${(error as Error).message}`);
    }
    return missed;
  }

  /** A bit for each watched bridge domain. */
  #wanted(): Uint8Array {
    const wanted = new Uint8Array(WATCHED_DOMAINS_LENGTH);
    const indexes = this.#state.rows.indexes.of(DOMAIN_INDEXES);
    for (const { domains } of this.#watchers) {
      if (domains === null) return wanted.fill(0xff);
      for (const domain of domains()) {
        const index = indexes.indexOf(domain);
        if (index !== undefined) wanted[index >> 3]! |= 1 << (index & 7);
      }
    }
    return wanted;
  }
}
