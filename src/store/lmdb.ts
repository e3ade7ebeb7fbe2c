// The embedded store: one LMDB file in the state directory.
//
// A separate thread reads and writes the file, so a slow disk only delays requests that wait for a change to be stored, not the main
// thread, which also answers DNS queries. Commits that arrive during a write are collected for the next LMDB transaction, which ends with
// fdatasync. So 200 sandboxes that start together need one or two syncs, and a confirmed change is on the disk.
//
// Only one daemon may use a file. The lock on the state directory ensures that.
import { existsSync, statSync } from "node:fs";
import { Worker } from "node:worker_threads";
import { unavailable, WeftError } from "../base/errors.ts";
import { STORE_WORKER_PATH } from "../base/paths.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy } from "../diagnostics/diagnostic.ts";
import { corrupt, hostFailure } from "./lmdb-failures.ts";
import type { FileOptions, Outcome, TextTransaction } from "./lmdb-file.ts";
import { inTurn, requireLocks } from "./lmdb-locks.ts";
import { LMDB_OPTIONS, probeLmdb } from "./lmdb-probe.ts";
import type { StoreReplies, StoreReply, StoreRequest } from "./lmdb-worker.ts";
import { type Change, type CommitResult, type Entry, type Store, type Survey, type Transaction, Watchers } from "./store.ts";

export { LMDB_OPTIONS };

/** The file's name in the state directory. */
export const STORE_FILE = "store.lmdb";

interface Pending {
  readonly transaction: Transaction;
  readonly resolve: (result: CommitResult) => void;
  readonly reject: (error: Error) => void;
}

/** What a new daemon has read from the store while the old one is still writing to it. */
export interface StoreAhead {
  readonly thread: StoreThread;
  readonly revision: number;
  readonly survey: Survey;
}

/** Reads the store of a running daemon, so less is left to read when that daemon has ended. Returns null if it can't be read yet. */
export async function readAhead(path: string): Promise<StoreAhead | null> {
  const thread = new StoreThread(path);
  try {
    return { thread, ...(await thread.ask({ kind: "readAhead", path })) };
  } catch {
    await thread.end().catch(() => {});
    return null;
  }
}

/** For the requests of lmdb-raw.ts, which need no open store. */
export async function askOnce<K extends "storedFormat" | "carryOver">(
  request: StoreRequest & { readonly kind: K },
): Promise<StoreReplies[K]> {
  const thread = new StoreThread(request.path);
  return await thread.ask<K>(request).finally(() => thread.end());
}

interface OpenOptions extends Omit<FileOptions, "isShared"> {
  readonly ahead?: StoreAhead | null;
}

/**
 * Opens the store or creates it. Throws DATA_LOSS if the file is damaged, and RESOURCE_EXHAUSTED, FORBIDDEN or UNAVAILABLE if the host
 * prevents it. On a read-only file system, the store opens but refuses changes.
 */
export async function openLmdbStore(path: string, { ahead = null, ...options }: OpenOptions = {}): Promise<Store> {
  const found = existsSync(path);
  if (found && statSync(path).isDirectory()) throw hostFailure(path, "open", "EISDIR", "is a directory");
  // LMDB writes both files when it creates a store, so if only this one is empty, something else emptied it.
  if (found && statSync(path).size === 0 && existsSync(`${path}-lock`)) throw corrupt(path, "it is empty");
  const thread = ahead?.thread ?? new StoreThread(path); // it starts while the file is checked
  try {
    await requireLocks(path);
    if (found && statSync(path).size > 0) {
      const damage = await probeLmdb(path, LMDB_OPTIONS);
      if (damage !== null) throw corrupt(path, damage);
    }
    await thread.ask({ kind: "open", path, options });
    return new LmdbStore(path, thread, ahead);
  } catch (error) {
    await thread.end().catch(() => {});
    throw error;
  }
}

/** The thread keeps no objects, so a larger young generation would only hold more garbage. */
const YOUNG_MB = 6;

/** Sends requests to the worker, and returns its answers as promises. */
class StoreThread {
  lastError: Phrase | null = null;
  isFull = false;
  readonly #path: string;
  readonly #worker: Worker;
  readonly #waiting = new Map<number, { resolve: (reply: never) => void; reject: (error: Error) => void }>();
  #lastId = 0;
  /** Why the thread has ended. */
  #endReason: string | undefined;

  constructor(path: string) {
    this.#path = path;
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MB };
    this.#worker = new Worker(STORE_WORKER_PATH, { name: "weft-store", execArgv: [], resourceLimits });
    this.#worker.on("message", (reply: StoreReply) => this.#receive(reply));
    this.#worker.on("error", (error: Error) => this.#fail(error.message));
    this.#worker.on("exit", () => this.#fail("it ended"));
    this.#worker.unref();
  }

  ask<K extends StoreRequest["kind"]>(request: StoreRequest & { readonly kind: K }): Promise<StoreReplies[K]> {
    return inTurn(() => this.#send<K>(request));
  }

  #send<K extends StoreRequest["kind"]>(request: StoreRequest & { readonly kind: K }): Promise<StoreReplies[K]> {
    return new Promise((resolve, reject) => {
      if (this.#endReason !== undefined) return reject(this.#ended(this.#endReason));
      const id = ++this.#lastId;
      if (this.#waiting.size === 0) this.#worker.ref();
      this.#waiting.set(id, { resolve, reject });
      this.#worker.postMessage({ id, request });
    });
  }

  #receive({ id, reply, error, lastError, isFull }: StoreReply): void {
    this.lastError = lastError;
    this.isFull = isFull;
    if (id === null) return;
    const waiting = this.#waiting.get(id)!;
    this.#waiting.delete(id);
    if (this.#waiting.size === 0) this.#worker.unref();
    if (error === undefined) waiting.resolve(reply as never);
    else waiting.reject(new WeftError(error.code, error.message));
  }

  #ended = (reason: string): WeftError =>
    unavailable(`the thread of the store ${this.#path} doesn't answer (${reason}): restart the daemon`);

  #fail(reason: string): void {
    this.#endReason ??= reason;
    for (const { reject } of this.#waiting.values()) reject(this.#ended(reason));
    this.#waiting.clear();
  }

  /** Closes the file first. The answer also shows that the thread has loaded LMDB's addon: ending it during that aborts the process. */
  async end(): Promise<void> {
    try {
      await this.ask({ kind: "close" });
    } finally {
      await this.#worker.terminate();
    }
  }
}

const inText = ({ puts = [], ...rest }: Transaction): TextTransaction => ({
  ...rest,
  puts: puts.map(({ key, value }) => ({ key, json: JSON.stringify(value) })),
});

function changesOf({ result, deleted }: Outcome, { puts = [] }: Transaction): Change[] {
  if (!result.committed) return [];
  const { revision } = result;
  return [
    ...deleted.map((key) => ({ key, value: null, deleted: true, revision })),
    ...puts.map(({ key, value }) => ({ key, value, deleted: false, revision })),
  ];
}

class LmdbStore implements Store {
  readonly description: string;
  readonly #thread: StoreThread;
  readonly #watchers = new Watchers();
  #queue: Pending[] = [];
  /** Settles when all commits are written; null if there are none. */
  #writing: Promise<void> | null = null;
  #closed = false;
  /** Null after the first survey. */
  #ahead: StoreAhead | null;

  constructor(path: string, thread: StoreThread, ahead: StoreAhead | null) {
    this.description = path;
    this.#thread = thread;
    this.#ahead = ahead;
  }

  get warning(): Diagnostic | null {
    const { lastError, isFull } = this.#thread;
    if (lastError !== null)
      return diagnostic(
        "store-unwritable",
      )`running sandboxes and containers keep their networks, but none can start or change: ${lastError}`;
    if (!isFull) return null;
    return diagnostic(
      "disk-full",
    )`the disk with ${this.description} is full, so Weft uses its reserve of about 1 MB: ${remedy`free some space`}`;
  }

  async get(key: string): Promise<Entry | null> {
    this.#refuseClosed();
    return await this.#thread.ask({ kind: "get", key });
  }

  async list(prefix: string): Promise<Entry[]> {
    const { entries, damaged } = await this.survey(prefix);
    if (damaged.length > 0) throw corrupt(this.description, `the record ${damaged[0]!.key} is damaged`);
    return [...entries];
  }

  async survey(prefix: string): Promise<Survey> {
    this.#refuseClosed();
    if (prefix === "" && this.#ahead !== null) return await this.#surveyAhead(this.#ahead);
    return await this.#thread.ask({ kind: "survey", prefix });
  }

  /** Returns the entries that were read ahead, as the same objects, and those written since. */
  async #surveyAhead({ revision, survey: before }: StoreAhead): Promise<Survey> {
    this.#ahead = null;
    const { keys, survey } = await this.#thread.ask({ kind: "surveySince", revision });
    const entries = new Map([...before.entries, ...survey.entries].map((entry) => [entry.key, entry]));
    return { entries: keys.flatMap((key) => entries.get(key) ?? []), damaged: survey.damaged };
  }

  commit(transaction: Transaction): Promise<CommitResult> {
    return new Promise((resolve, reject) => {
      this.#refuseClosed();
      this.#queue.push({ transaction, resolve, reject });
      this.#writing ??= this.#write();
    });
  }

  watch(prefix: string, listener: (changes: readonly Change[]) => void): () => void {
    return this.#watchers.add(prefix, listener);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#writing;
    this.#watchers.clear();
    await this.#thread.end();
  }

  async #write(): Promise<void> {
    await new Promise(setImmediate); // collects the other commits of this turn of the event loop
    while (this.#queue.length > 0) {
      const batch = this.#queue;
      this.#queue = [];
      try {
        const transactions = batch.map(({ transaction }) => inText(transaction));
        const outcomes = await this.#thread.ask({ kind: "commit", transactions });
        outcomes.forEach((outcome, index) => {
          const { transaction, resolve } = batch[index]!;
          this.#watchers.notify(changesOf(outcome, transaction));
          resolve(outcome.result);
        });
      } catch (error) {
        for (const { reject } of batch) reject(error as Error);
      }
    }
    this.#writing = null;
  }

  #refuseClosed(): void {
    if (this.#closed) throw unavailable(`the store ${this.description} is closed`);
  }
}
