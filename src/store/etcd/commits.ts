// Writes transactions to etcd, and finds out what happened to each.
//
// An answer may be lost after the server has written a change, and a request may still arrive when the connection is gone. So each
// transaction also writes a mark: a key of this host, whose revision it expects. If no answer comes, another transaction writes the mark.
// If that succeeds, the lost one can't be written any more; otherwise the mark shows which transaction has written it. So nothing is ever
// written twice, reported as a conflict with itself, or left in doubt.
import { randomBytes } from "node:crypto";
import { pause, type Timers } from "../../base/clock.ts";
import { exhausted, forbidden, unavailable, WeftError } from "../../base/errors.ts";
import { race } from "../../base/waiting.ts";
import type { Check, CommitResult, Transaction } from "../store.ts";
import { type EtcdClient, endOf } from "./client.ts";
import { EtcdFailure, EtcdSilence } from "./failures.ts";
import type { Compare } from "./generated/etcdserverpb/Compare.ts";
import type { InnerRequestOp } from "./generated/etcdserverpb/InnerRequestOp.ts";
import type { RequestOp } from "./generated/etcdserverpb/RequestOp.ts";
import type { TxnResponse__Output } from "./generated/etcdserverpb/TxnResponse.ts";
import type { Mirror } from "./mirror.ts";

export interface CommitsOptions {
  readonly client: EtcdClient;
  readonly mirror: Mirror;
  /** Common to all keys of the store. */
  readonly prefix: string;
  /** Prefix of the entries and of the marks, without `prefix`. */
  readonly rows: string;
  readonly marks: string;
  /** The host. No other host can use the same name. */
  readonly owner: string;
  readonly timers: Timers;
}

interface Mark {
  readonly key: string;
  revision: number;
}

interface Job {
  /** Whether the transaction writes the key or only checks it. */
  readonly keys: ReadonlyMap<string, boolean>;
  readonly start: (mark: Mark) => void;
}

interface SentTransaction {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

const WRITTEN = Number.POSITIVE_INFINITY;
/** How many transactions are sent at the same time. etcd syncs them to its disk together. */
const MARKS = 16;
/** By default, etcd accepts 128 comparisons, and as many operations. Those of a nested transaction count together with those around it. */
const SMALL_MAX = 100;
const NESTED_MAX = 60;
const RETRY_MS = 200;
const END_MS = 5000;
const ID_BYTES = 12;
const SENT_MAX = 3;
/** How often a large transaction restarts because others were written in the meantime. */
const ATTEMPTS = 50;

/** Identifies this process. Getting random bytes for each transaction would take as long as writing it to the connection. */
const PROCESS = randomBytes(ID_BYTES).toString("hex");
let ids = 0;
const newId = (): Buffer => Buffer.from(`${PROCESS}${(ids++).toString(36)}`);

export class Commits {
  readonly #options: CommitsOptions;
  readonly #marks: Mark[] = [];
  /** Keys of transactions in progress: how many of them only check the key. Infinity: one writes it. */
  readonly #busy = new Map<string, number>();
  readonly #working = new Set<Promise<unknown>>();
  readonly #queue: Job[] = [];
  #isEnding = false;

  constructor(options: CommitsOptions) {
    this.#options = options;
  }

  /** Ends what an earlier process of this host may still have in progress. */
  async begin(): Promise<void> {
    const { client, mirror, marks, owner } = this.#options;
    const keys = Array.from({ length: MARKS }, (_, at) => `${marks}${owner}/${at}`);
    const { header } = await client.txn({ success: keys.map((key) => ({ requestPut: { key: this.#key(key), value: newId() } })) });
    const { revision } = header!;
    await mirror.until(() => mirror.revision >= revision);
    for (const key of keys) this.#marks.push({ key, revision });
  }

  /** Resolves when the mirror has the change, or the change that it conflicts with. */
  async commit(transaction: Transaction): Promise<CommitResult> {
    if (this.#isEnding) throw unavailable("the store in etcd is closed");
    const work = this.#commit(transaction);
    this.#working.add(work);
    return await work.finally(() => this.#working.delete(work));
  }

  /** Refuses more transactions, and lets those in progress end if etcd answers. */
  async end(): Promise<void> {
    this.#isEnding = true;
    const given = new AbortController();
    await race([Promise.allSettled(this.#working), pause(this.#options.timers, END_MS, given.signal)]);
    given.abort();
  }

  async #commit(transaction: Transaction): Promise<CommitResult> {
    const { mirror } = this.#options;
    const mark = await this.#turn(transaction);
    let result: CommitResult;
    try {
      await mirror.current();
      const operations = this.#operations(transaction);
      const checks = transaction.checks ?? [];
      const isSmall = Math.max(checks.length, operations.length) <= SMALL_MAX;
      result = await (isSmall ? this.#write(mark, checks, operations) : this.#writeLarge(mark, checks, operations));
    } finally {
      this.#end(mark, transaction);
    }
    if (result.committed) {
      const { revision } = result;
      await mirror.until(() => mirror.revision >= revision);
    }
    return result;
  }

  // ── order ──

  /** If two transactions share a key and one of them writes it, they are sent in the order in which they arrived. */
  #turn(transaction: Transaction): Promise<Mark> {
    return new Promise((start) => {
      this.#queue.push({ keys: keysOf(transaction), start });
      this.#startNext();
    });
  }

  #startNext(): void {
    const waiting = new Map<string, number>();
    for (let at = 0; at < this.#queue.length && this.#marks.length > 0;) {
      const { keys, start } = this.#queue[at]!;
      const isFree = [...keys].every(([key, isWritten]) =>
        [this.#busy, waiting].every((users) => (isWritten ? !users.has(key) : users.get(key) !== WRITTEN)),
      );
      const users = isFree ? this.#busy : waiting;
      for (const [key, isWritten] of keys) users.set(key, isWritten ? WRITTEN : (users.get(key) ?? 0) + 1);
      if (isFree) {
        this.#queue.splice(at, 1);
        start(this.#marks.pop()!);
      } else at++;
    }
  }

  #end(mark: Mark, transaction: Transaction): void {
    for (const [key, isWritten] of keysOf(transaction)) {
      const others = isWritten ? 0 : this.#busy.get(key)! - 1;
      if (others === 0) this.#busy.delete(key);
      else this.#busy.set(key, others);
    }
    this.#marks.push(mark);
    this.#startNext();
  }

  // ── requests ──

  #key(key: string): Buffer {
    return Buffer.from(this.#options.prefix + key);
  }

  #isUnchanged = (key: string, modRevision: number): Compare => ({ key: this.#key(key), modRevision, target: "MOD", result: "EQUAL" });

  #operations({ puts = [], deletes = [] }: Transaction): InnerRequestOp[] {
    const { rows } = this.#options;
    // etcd refuses a transaction that names a key twice.
    const texts = new Map(puts.map(({ key, value }) => [key, JSON.stringify(value)]));
    return [
      ...Array.from(texts, ([key, text]) => ({ requestPut: { key: this.#key(rows + key), value: Buffer.from(text) } })),
      ...[...new Set(deletes)].filter((key) => !texts.has(key)).map((key) => ({ requestDeleteRange: { key: this.#key(rows + key) } })),
    ];
  }

  async #write(mark: Mark, checks: readonly Check[], operations: readonly RequestOp[]): Promise<CommitResult> {
    const { mirror, rows } = this.#options;
    const written = await this.#send(mark, {
      compare: checks.map(({ key, revision }) => this.#isUnchanged(rows + key, revision)),
      success: operations,
      failure: checks.map(({ key }) => ({ requestRange: { key: this.#key(rows + key), keysOnly: true } })),
    });
    if (typeof written === "number") return { committed: true, revision: written };
    const found = written.responses.slice(1).map(({ responseRange }) => responseRange!.kvs[0]?.modRevision ?? 0);
    const at = checks.findIndex(({ revision }, index) => found[index] !== revision);
    const { key } = checks[at]!;
    // The caller starts again with what the watch has reported.
    await mirror.until(() => mirror.revisionOf(rows + key) === found[at] || mirror.revision >= written.header!.revision);
    return { committed: false, conflict: key };
  }

  /** Compares with the mirror's data, and only lets etcd check that there were no changes since. */
  async #writeLarge(mark: Mark, checks: readonly Check[], operations: readonly InnerRequestOp[]): Promise<CommitResult> {
    const { mirror, rows, marks } = this.#options;
    const groups: RequestOp[] = [];
    for (let at = 0; at < operations.length; at += NESTED_MAX) {
      groups.push({ requestTxn: { success: operations.slice(at, at + NESTED_MAX) } });
    }
    if (groups.length > NESTED_MAX) {
      throw exhausted(`a change of ${operations.length} rows is too large for etcd, which accepts ${NESTED_MAX ** 2}: split it`);
    }
    const range = { key: this.#key(marks), rangeEnd: endOf(this.#options.prefix + marks) };
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const { revision } = mirror;
      const conflict = checks.find((check) => mirror.revisionOf(rows + check.key) !== check.revision);
      if (conflict !== undefined) return { committed: false, conflict: conflict.key };
      const written = await this.#send(mark, {
        compare: [{ ...range, target: "MOD", result: "LESS", modRevision: revision + 1 }],
        success: groups,
        failure: [{ requestRange: { ...range, keysOnly: true } }],
      });
      if (typeof written === "number") return { committed: true, revision: written };
      const newest = Math.max(...written.responses[1]!.responseRange!.kvs.map(({ modRevision }) => modRevision));
      await mirror.until(() => mirror.revision >= newest);
    }
    throw unavailable(`the rows in etcd are changing too quickly for a change of ${operations.length} rows: try again`);
  }

  /** Returns the revision if the transaction was written, or else etcd's answer, whose first response is about the mark. */
  async #send(mark: Mark, transaction: SentTransaction, attempt = 1): Promise<number | TxnResponse__Output> {
    const { compare, success, failure } = transaction;
    const { client, owner } = this.#options;
    const [key, id] = [this.#key(mark.key), newId()];
    let answer: TxnResponse__Output;
    try {
      answer = await client.txn({
        compare: [this.#isUnchanged(mark.key, mark.revision), ...compare],
        success: [{ requestPut: { key, value: id } }, ...success],
        failure: [{ requestRange: { key } }, ...failure],
      });
    } catch (error) {
      if (!(error instanceof EtcdFailure)) throw error;
      if (error instanceof EtcdSilence) this.#options.mirror.leave(error);
      if (error.isFull) {
        this.#options.mirror.isFull = true;
        if (await this.#isStored(mark, id)) return mark.revision;
        throw await this.#withSize(error);
      }
      if (error.isRefusal) throw error;
      if (await this.#wasWritten(mark, id)) return mark.revision;
      // It certainly won't be written any more. The leader may have died with it; another one then accepts the retry.
      if (attempt < SENT_MAX) return await this.#send(mark, transaction, attempt + 1);
      throw unavailable(`the change wasn't written, so try again: ${error.message}`);
    }
    if (answer.succeeded) {
      mark.revision = answer.header!.revision;
      this.#options.mirror.isFull = false;
      return mark.revision;
    }
    if (answer.responses[0]!.responseRange!.kvs[0]?.modRevision === mark.revision) return answer;
    throw forbidden(`another daemon uses etcd with the identity of this host (${owner}): stop one of them, and restart the other`);
  }

  async #withSize(error: EtcdFailure): Promise<WeftError> {
    const status = await this.#options.client.status().catch(() => null);
    return status === null ? error : new WeftError(error.code, `${error.message}. Its database has ${(status.dbSize / 1e6).toFixed(1)} MB`);
  }

  /**
   * Reports whether the transaction `id` was written, after etcd answered that it is full. The transaction that fills it is written, but
   * gets the same answer (quotaApplierV3 in its source).
   */
  async #isStored(mark: Mark, id: Buffer): Promise<boolean> {
    const { responses } = await this.#insist(() => {
      return this.#options.client.txn({ success: [{ requestRange: { key: this.#key(mark.key) } }] });
    });
    const [found] = responses[0]!.responseRange!.kvs;
    if (!found?.value.equals(id)) return false;
    mark.revision = found.modRevision;
    return true;
  }

  /** Finds out whether the transaction `id` was written, and ensures that it won't be later. */
  async #wasWritten(mark: Mark, id: Buffer): Promise<boolean> {
    const key = this.#key(mark.key);
    const own = [id];
    const { succeeded, header, responses } = await this.#insist(() => {
      const next = newId();
      own.push(next);
      return this.#options.client.txn({
        compare: [this.#isUnchanged(mark.key, mark.revision)],
        success: [{ requestPut: { key, value: next } }],
        failure: [{ requestRange: { key } }],
      });
    });
    const found = succeeded ? null : responses[0]!.responseRange!.kvs[0];
    if (succeeded) mark.revision = header!.revision;
    else if (found && own.some((one) => one.equals(found.value))) mark.revision = found.modRevision;
    return found?.value.equals(id) ?? false;
  }

  /** Asks until etcd answers, because a change may or may not have been written. */
  async #insist(ask: () => Promise<TxnResponse__Output>): Promise<TxnResponse__Output> {
    const { mirror, timers } = this.#options;
    for (;;) {
      await mirror.current(true).catch((error: WeftError) => {
        throw new WeftError(error.code, `it is unknown whether the change was written, because ${error.message}`);
      });
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof EtcdFailure)) throw error;
        if (error instanceof EtcdSilence) mirror.leave(error);
        await pause(timers, RETRY_MS);
      }
    }
  }
}

function keysOf({ checks = [], puts = [], deletes = [] }: Transaction): ReadonlyMap<string, boolean> {
  const checked = checks.map(({ key }) => [key, false] as const);
  return new Map([...checked, ...[...puts.map(({ key }) => key), ...deletes].map((key) => [key, true] as const)]);
}
