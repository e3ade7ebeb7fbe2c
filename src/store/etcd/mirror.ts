// What this host knows of the keys in etcd: the revision of each, kept current by one watch. Listeners get the changes of each revision
// together.
//
// A watch that breaks is never resumed, because servers have lost events at compactions and restarts. Instead all keys are listed at one
// revision and compared with what is known; listeners get the difference, and a new watch starts after it.
//
// An etcd that was restored from a snapshot has the same cluster id, and may have a higher revision. Only its keys show it: each commit of
// any manager writes a mark, and no mark is ever deleted, so none may be gone or older than it was. If one is, the data isn't used and
// listeners get nothing, because hosts would remove networks that are in use. The former data may come back; else the store has to be
// opened again.
import { backOff } from "../../base/backoff.ts";
import { pause, type Timers } from "../../base/clock.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import type { EtcdClient } from "./client.ts";
import { EtcdFailure, type EtcdSilence, hasNoSpace } from "./failures.ts";
import type { Event__Output } from "./generated/etcdserverpb/Event.ts";
import type { KeyValue__Output } from "./generated/etcdserverpb/KeyValue.ts";

/** `text` is null if the key was deleted. */
export interface KeyChange {
  readonly key: string;
  readonly text: string | null;
}

export interface MirrorOptions {
  readonly client: EtcdClient;
  /** Common to all watched keys. Changes name keys without it. */
  readonly prefix: string;
  /** Prefix of the marks, without `prefix`. */
  readonly marks: string;
  readonly tell: (revision: number, changes: readonly KeyChange[]) => void;
  readonly timers: Timers;
}

/** How often a read proves that the members agree, and that the watch delivers what they have. */
const PROOF_MS = 10_000;
/** How often all keys are listed and compared, because some versions lose a watch's events when they compact their history. */
const PROOFS_PER_COMPARISON = 60;
/** A watch can be late by this time before it is started again. */
const LATE_MS = 5000;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1000;
/** After this many failures with growing pauses, members have had a few seconds to elect another leader. */
const ELECTION_FAILURES = 6;

export class Mirror {
  /** All changes up to this revision are known. */
  revision = 0;
  /** Why the data in etcd can't be used at the moment. */
  lastError: WeftError | null = null;
  /** The server's version. Empty: it doesn't report it to this host. */
  version = "";
  /** Whether etcd refuses changes until there is room again. */
  isFull = false;
  readonly #options: MirrorOptions;
  readonly #keys = new Map<string, number>();
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;
  readonly #proofs: Job;
  #watching = new AbortController();
  /** Why the watch was abandoned; null: it wasn't. */
  #silence: EtcdSilence | null = null;
  #isCurrent = false;
  /** Failures since a member last served. */
  #failures = 0;
  #proofCount = 0;
  #waiting: (() => void)[] = [];

  constructor(options: MirrorOptions) {
    this.#options = options;
    this.#running = this.#run();
    this.#proofs = job("etcd-watch", () => this.#prove(), {
      everyMs: PROOF_MS,
      failed: () => this.#watching.abort(),
      timers: options.timers,
    });
  }

  /** Returns 0 if the key doesn't exist. */
  revisionOf(key: string): number {
    return this.#keys.get(key) ?? 0;
  }

  /** Resolves when a watch is running. Rejects if no member serves, unless `patient`, and if the data can't be trusted. */
  async current(patient = false): Promise<void> {
    while (!this.#isCurrent) {
      this.#refuseClosed();
      const { lastError } = this;
      const isElecting = this.revision > 0 && this.#failures <= this.#options.client.members + ELECTION_FAILURES;
      if (lastError?.code === "DATA_LOSS" || (lastError !== null && this.#isAway && !isElecting && !patient)) throw lastError;
      await this.#next();
    }
    this.#refuseClosed();
  }

  /** Resolves when `isKnown` returns true, which is called after each change. Starts a new watch if this one is late. */
  async until(isKnown: () => boolean): Promise<void> {
    while (!isKnown()) {
      this.#refuseClosed();
      if (this.lastError?.code === "DATA_LOSS") throw this.lastError;
      await new Promise<void>((resolve) => {
        const cancel = this.#options.timers.after(LATE_MS, () => {
          this.#watching.abort();
          resolve();
        });
        this.#waiting.push(() => {
          cancel();
          resolve();
        });
      });
    }
  }

  /** Moves on to the next member, because this one is silent. The watch would take a while to notice. */
  leave(silence: EtcdSilence): void {
    this.#silence = silence;
    this.#isCurrent = false;
    this.#watching.abort();
  }

  /** Whether each member was tried after the first failure, which is often just a broken connection. */
  get #isAway(): boolean {
    return this.#failures > this.#options.client.members;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#watching.abort();
    this.#wake();
    await Promise.all([this.#running, this.#proofs.end()]);
  }

  #refuseClosed(): void {
    if (this.#closing.signal.aborted) throw unavailable("the store in etcd is closed");
  }

  #next(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  async #run(): Promise<void> {
    const { client, timers } = this.#options;
    const { signal } = this.#closing;
    let hasFailed = false;
    while (!signal.aborted) {
      try {
        if (hasFailed) client.moveOn();
        hasFailed = false;
        await this.#compare();
        await this.#watch();
      } catch (error) {
        if (!(error instanceof WeftError)) throw error; // a bug in Weft, which mustn't look like a failure of etcd
        hasFailed = true;
        this.#failures++;
        this.lastError = error;
        this.#isCurrent = false;
        this.#wake();
        const rounds = this.#failures - client.members;
        await pause(timers, this.#isAway ? backOff(PAUSE_MIN_MS, PAUSE_MAX_MS, rounds) : 0, signal);
      }
      this.#isCurrent = false;
    }
  }

  /** Lists all keys, and reports what has changed since they were last known. */
  async #compare(): Promise<void> {
    const { client, prefix, marks } = this.#options;
    const { revision, rows } = await client.list(prefix);
    const listed = new Map(rows.map((row) => [row.key.toString().slice(prefix.length), row]));
    this.#refuseOthers(revision, listed);
    const changes = new Map<number, KeyChange[]>();
    const add = (at: number, change: KeyChange): void => void changes.getOrInsert(at, []).push(change);
    // The revision at which a key was deleted is unknown. All managers use the newest revision of a row.
    let newest = this.revision + 1;
    for (const [key, { modRevision, value }] of listed) {
      if (modRevision <= this.revision) continue;
      add(modRevision, { key, text: value.toString() });
      if (!key.startsWith(marks)) newest = Math.max(newest, modRevision);
    }
    for (const key of this.#keys.keys()) if (!listed.has(key)) add(newest, { key, text: null });
    for (const at of [...changes.keys()].sort((a, b) => a - b)) this.#apply(at, changes.get(at)!);
    this.revision = revision;
    await this.#learnState();
  }

  /** Only for advice. Some versions only report it to administrators. */
  async #learnState(): Promise<void> {
    try {
      const { version, errors } = await this.#options.client.status();
      this.version = version;
      this.isFull = hasNoSpace(errors);
    } catch (error) {
      if (!(error instanceof EtcdFailure && error.isRefusal)) throw error;
    }
  }

  /** Throws if these aren't the data that were known before. */
  #refuseOthers(revision: number, listed: ReadonlyMap<string, KeyValue__Output>): void {
    if (revision < this.revision) throw this.#otherData(`its revision is ${revision}, after ${this.revision}`);
    for (const [key, known] of this.#keys) {
      if (key.startsWith(this.#options.marks) && (listed.get(key)?.modRevision ?? 0) < known) {
        throw this.#otherData(`what was written at revision ${known} is missing`);
      }
    }
  }

  #otherData(reason: string): WeftError {
    return new WeftError(
      "DATA_LOSS",
      `etcd at ${this.#options.client.server} was emptied, or restored from an older snapshot: ${reason}. All hosts keep what they have. Restore the latest data, or run \`weft cluster recover\` to write this host's copy there`,
    );
  }

  async #watch(): Promise<void> {
    const { client, prefix } = this.#options;
    this.#watching = new AbortController();
    this.#silence = null;
    if (this.#closing.signal.aborted) return;
    let events: Event__Output[] = [];
    for await (const response of client.watch(prefix, this.revision + 1, this.#watching.signal)) {
      // Even after a compaction, which leaves the watch without the events that it lacks.
      if (response.canceled) {
        if (response.compactRevision > 0) return;
        throw new EtcdFailure("UNAVAILABLE", `etcd at ${client.server} ended the watch: ${response.cancelReason}`, false);
      }
      if (response.created) {
        this.#isCurrent = true;
        this.#failures = 0;
        this.lastError = null;
        this.#wake();
      }
      events.push(...response.events);
      if (response.fragment) continue;
      this.#receive(events);
      events = [];
    }
    if (this.#silence !== null) throw this.#silence;
  }

  #receive(events: readonly Event__Output[]): void {
    const { prefix } = this.#options;
    for (let at = 0; at < events.length;) {
      const revision = events[at]!.kv!.modRevision;
      const changes: KeyChange[] = [];
      for (; events[at]?.kv?.modRevision === revision; at++) {
        const { type, kv } = events[at]!;
        changes.push({ key: kv!.key.toString().slice(prefix.length), text: type === "DELETE" ? null : kv!.value.toString() });
      }
      if (revision <= this.revision) continue; // some versions repeat events
      if (changes.some(({ key, text }) => text === null && key.startsWith(this.#options.marks))) {
        throw this.#otherData(`the cluster's keys were deleted at revision ${revision}`);
      }
      this.#apply(revision, changes);
      this.revision = revision;
    }
    this.#wake();
  }

  #apply(revision: number, changes: readonly KeyChange[]): void {
    for (const { key, text } of changes) {
      if (text === null) this.#keys.delete(key);
      else this.#keys.set(key, revision);
    }
    this.#options.tell(revision, changes);
  }

  async #prove(): Promise<void> {
    if (!this.#isCurrent) return;
    const { client, prefix, marks } = this.#options;
    if (client.comeNearer() || ++this.#proofCount % PROOFS_PER_COMPARISON === 0) return this.#watching.abort();
    const { rows } = await client.list(prefix + marks, true);
    const newest = Math.max(0, ...rows.map(({ modRevision }) => modRevision));
    await this.until(() => this.revision >= newest);
    await this.#learnState();
  }
}
