// The cluster's rows in a manager's memory, fed by the store's watch, and the only function that changes them: a plan is computed from the
// rows as they are, and committed if none of those that it read has changed in between. Otherwise it is computed again. So only the store
// decides, and any number of calls and managers can make plans at the same time.

import { notFound, unavailable, WeftError } from "../../base/errors.ts";
import { CLAIM_PREFIX, PROJECT_PREFIX } from "../../projects/records.ts";
import { FORMAT, migrateRows } from "../../store/migrations/index.ts";
import type { Change, Check, Entry, Json, Store } from "../../store/store.ts";
import type { FollowRequest, RowChange } from "../protocol.ts";
import { CURRENT_NEEDS, refuseLaterRows } from "../protocol-number.ts";
import { Replica } from "../replica.ts";
import {
  ADDRESS_PREFIX,
  CLUSTER_KEY,
  DELETIONS_GUARD,
  DEPLOY_KEY,
  ENDPOINT_PREFIX,
  FORMAT_KEY,
  GONE_PREFIX,
  IN_USE_PREFIX,
  NEEDS_KEY,
  NETWORK_CLAIM_PREFIX,
  type NodeId,
  OPENINGS_KEY,
  RANGE_PREFIX,
  REMOVED_PREFIX,
  readStoreMark,
  STORE_KEY,
  type StoreMark,
} from "../rows.ts";
import type { Changes } from "./changes.ts";
import { withDeployRule } from "./deploy-rule.ts";
import { withFormerNames } from "./former-names.ts";
import { type Changed, Journal } from "./journal.ts";
import { isPast, type Openings, opened, readOpenings } from "./store-openings.ts";

export interface Plan<T> extends Changes {
  /** What the change returns once it is committed. */
  readonly result: T;
}

interface Row {
  readonly value: Json;
  readonly revision: number;
}

const OF_HOSTS = [ADDRESS_PREFIX, ENDPOINT_PREFIX, RANGE_PREFIX, IN_USE_PREFIX, CLAIM_PREFIX, NETWORK_CLAIM_PREFIX];

/** This many failed plans in a row mean that something is wrong with the store's watch. */
const ATTEMPTS = 100;
/** See `withDeployRule`. */
const ATOMIC_ATTEMPTS = 20;

export class Ledger {
  readonly replica = new Replica();
  readonly #store: Store;
  /** The stored form, including fields that a later version has added. */
  readonly #rows = new Map<string, Row>();
  /** Keys of addresses, endpoints, ranges and what is in use, by host. */
  readonly #owned = new Map<NodeId, Set<string>>();
  readonly #listeners = new Set<(changes: readonly Changed[]) => void>();
  #journal = new Journal(0);
  /** Commits in progress. */
  readonly #committing = new Set<Promise<unknown>>();
  /** Errors of the store itself, not of the request. */
  readonly #failures = new WeakSet<object>();
  #openings: Openings = [];
  /** Whether other managers write to the store too. */
  readonly #isShared: boolean;
  /** Whether the store has what the migrations of several rows require. */
  #isMigrated = false;
  #isSealed = false;
  #mark: StoreMark = { id: "" };
  #stopWatching = (): void => {};

  private constructor(store: Store, isShared: boolean) {
    this.#store = store;
    this.#isShared = isShared;
  }

  /**
   * Throws FORBIDDEN if the rows are those of a later release than `version`, which is this host's. `opening`: see store-openings.ts. Null:
   * several managers share the store, which counts the revisions for all of them.
   */
  static async open(store: Store, version: string, opening: string | null = null): Promise<Ledger> {
    const ledger = new Ledger(store, opening === null);
    // Commits made while the rows are read must be neither missed nor overwritten by older rows.
    const early: (readonly Change[])[] = [];
    let receive = (changes: readonly Change[]): void => void early.push(changes);
    ledger.#stopWatching = store.watch("", (changes) => receive(changes));
    try {
      await ledger.#read(opening);
      refuseLaterRows(ledger.replica, version);
    } catch (error) {
      ledger.close();
      throw error;
    }
    receive = (changes) => ledger.#receive(changes);
    for (const changes of early) if (changes[0]!.revision > ledger.revision) receive(changes);
    // If this isn't stored, for example because the disk is full, hosts compare all rows at the next opening.
    if (opening !== null) await store.commit({ puts: [{ key: OPENINGS_KEY, value: ledger.#openings }] }).catch(() => {});
    // Otherwise the first change tries again.
    await ledger.#migrate().catch(() => {});
    return ledger;
  }

  /** The store's own description. */
  get mark(): StoreMark {
    return this.#mark;
  }

  get storeId(): string {
    return this.replica.store;
  }

  get revision(): number {
    return this.replica.revision;
  }

  close(): void {
    this.#stopWatching();
    this.#listeners.clear();
  }

  /** Reports whether the store has failed with this error. */
  hasFailedBy(error: unknown): error is Error {
    return error instanceof Error && this.#failures.has(error);
  }

  has(key: string): boolean {
    return this.#rows.has(key);
  }

  /** Reports whether the host, network or service neither exists nor was removed. */
  hasLost(key: string): boolean {
    const id = key.slice(key.indexOf("/") + 1);
    return ![key, GONE_PREFIX + id, REMOVED_PREFIX + id].some((one) => this.#rows.has(one));
  }

  /** The row in the stored form. Null: it is empty, or there is none. */
  valueOf(key: string): Json {
    return this.#rows.get(key)?.value ?? null;
  }

  revisionOf(key: string): number {
    return this.#rows.get(key)?.revision ?? 0;
  }

  *rows(): Generator<RowChange> {
    for (const [key, { value }] of this.#rows) yield { key, value };
  }

  /** The rows whose keys start with this. Only for rare requests. */
  withPrefix(prefix: string): (readonly [key: string, value: Json])[] {
    return [...this.#rows].flatMap(([key, { value }]) => (key.startsWith(prefix) ? [[key, value] as const] : []));
  }

  /** The keys of the host's addresses, endpoints and ranges, and of what it has in use. */
  ownedBy(node: NodeId): ReadonlySet<string> {
    return this.#owned.get(node) ?? new Set();
  }

  /** The hosts that have addresses or endpoints, whether they are members or not. */
  owners(): Iterable<NodeId> {
    return this.#owned.keys();
  }

  /** The listener is called after each commit, when the replica includes it. */
  onCommit(listener: (changes: readonly Changed[]) => void): void {
    this.#listeners.add(listener);
  }

  /** Returns the revision at which a copy has these rows. Null: it has others, or none. */
  knownBy({ store, revision }: Pick<FollowRequest, "store" | "revision">): number | null {
    if (store === this.storeId) return revision;
    const [id, opening = ""] = store.split("/");
    return id === this.storeId.split("/")[0] && isPast(this.#openings, opening, revision) ? revision : null;
  }

  /** Reports whether a copy may have changes that this store has since lost. */
  isSetBack({ store, revision }: Pick<FollowRequest, "store" | "revision">): boolean {
    const [id, opening] = store.split("/");
    return opening !== undefined && id === this.#mark.id && this.knownBy({ store, revision }) === null;
  }

  /** Returns the rows that have changed after this revision. Null: that is unknown, so a copy needs all rows. */
  changedSince(known: number): readonly Changed[] | null {
    return known > this.revision ? null : (this.#journal.since(known) ?? this.#writtenSince(known));
  }

  /** Refuses all changes from here on, until `unseal`. Resolves with the last revision when none is in progress. */
  async seal(): Promise<number> {
    this.#isSealed = true;
    await Promise.allSettled(this.#committing);
    return this.revision;
  }

  unseal(): void {
    this.#isSealed = false;
  }

  /** Commits the plan, and computes it again whenever another commit comes first. Errors thrown by `plan` are passed on. */
  async change<T>(plan: () => Plan<T>): Promise<T> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const current = plan();
      const changes = withFormerNames(this, withDeployRule(this.replica, current, attempt < ATOMIC_ATTEMPTS));
      if (!this.#isMigrated && [...changes.puts, ...changes.deletes].length > 0) await this.#migrate();
      else if (await this.commit(changes)) return current.result;
    }
    throw this.#tooBusy();
  }

  #tooBusy(): WeftError {
    return unavailable(`other hosts are changing the cluster state in ${this.#store.description} too quickly: try again`);
  }

  /** Stores the migrations that concern several rows. Those of single rows wait for the end of the upgrade (upgrade.ts). */
  async #migrate(): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const { format } = this.replica;
      const edits = format >= FORMAT ? [] : [...migrateRows(new Map(Array.from(this.#rows, ([key, { value }]) => [key, value])), format)];
      this.#isMigrated ||= edits.length === 0;
      if (this.#isMigrated) return;
      await this.commit({
        checks: edits.map(([key]) => key),
        puts: edits.flatMap(([key, value]) => (value === undefined ? [] : [[key, value] as const])),
        deletes: edits.flatMap(([key, value]) => (value === undefined ? key : [])),
      });
    }
    throw this.#tooBusy();
  }

  /** Returns false, and writes nothing, if a row that the plan read has changed. */
  async commit({ checks, puts, deletes }: Changes): Promise<boolean> {
    const transaction = { puts: Array.from(puts, ([key, value]) => ({ key, value })), deletes: [...deletes] };
    if (transaction.puts.length + transaction.deletes.length === 0) return true;
    if (transaction.deletes.length > 0) transaction.puts.push({ key: DELETIONS_GUARD, value: null });
    if (this.#isSealed || this.#mark.moving !== undefined || this.#mark.moved !== undefined) {
      throw new WeftError("ABORTED", "the cluster state is moving to another manager: try again");
    }
    // Another manager may take the rows away from a shared store.
    const keys = new Set([...checks, ...transaction.deletes, ...(this.#isShared ? [STORE_KEY] : [])]);
    const current = Array.from(keys, (key): Check => ({ key, revision: this.revisionOf(key) }));
    const commit = this.#store.commit({ ...transaction, checks: current });
    this.#committing.add(commit);
    const { committed } = await commit
      .catch((error: Error) => {
        this.#failures.add(error);
        throw error;
      })
      .finally(() => this.#committing.delete(commit));
    // A remote store may report the other change a little later.
    if (!committed) await new Promise(setImmediate);
    return committed;
  }

  /**
   * The journal is empty after a restart, but the rows give the same answer unless one was deleted. This doesn't hold for a shared store:
   * it may have been restored from a snapshot in between, and nothing in it shows that.
   */
  #writtenSince(known: number): RowChange[] | null {
    if (this.#isShared || known < this.revisionOf(DELETIONS_GUARD)) return null;
    const rows: RowChange[] = [];
    for (const [key, { value, revision }] of this.#rows) if (revision > known) rows.push({ key, value });
    return rows;
  }

  async #read(opening: string | null): Promise<void> {
    const { entries, damaged } = await this.#store.survey("");
    const { description } = this.#store;
    if (entries.length + damaged.length === 0) throw notFound(`${description} contains no cluster`);
    const store = entries.find(({ key }) => key === STORE_KEY);
    if (store === undefined || !entries.some(({ key }) => key === CLUSTER_KEY)) {
      const lost = store === undefined ? STORE_KEY : CLUSTER_KEY;
      throw new WeftError("DATA_LOSS", `row ${lost} of the cluster state is missing in ${description}: restore the store from a backup`);
    }
    this.#mark = readStoreMark(store.value);
    const revision = entries.reduce((newest, entry) => Math.max(newest, entry.revision), 0);
    this.#journal = new Journal(revision);
    const rows = [...entries, ...damaged.flatMap(({ key }) => this.#rebuilt(key, entries))];
    for (const row of rows) this.#set(row.key, row);
    // Other hosts would take a missing project for one without passwords and policies. So they get a text, which no reader accepts.
    for (const { key } of damaged) if (key.startsWith(PROJECT_PREFIX)) this.#set(key, { value: "damaged", revision: 0 });
    const before = readOpenings(entries.find(({ key }) => key === OPENINGS_KEY)?.value ?? null);
    if (opening !== null) this.#openings = opened(before, revision, opening);
    this.replica.apply({
      store: opening === null ? this.#mark.id : `${this.#mark.id}/${opening}`,
      revision,
      complete: true,
      rows,
      ring: null,
    });
    for (const { key } of damaged) this.replica.unreadable.set(key, { reason: "it isn't JSON", name: "", node: "" });
  }

  /** What a damaged row must have been, if its absence would admit hosts: to the cluster, or to sites that they may not deploy. */
  #rebuilt(key: string, entries: readonly Entry[]): Entry | [] {
    if (key === DEPLOY_KEY) return { key, value: {}, revision: 0 };
    const wasUpgraded = entries.some((one) => one.key === FORMAT_KEY);
    return key === NEEDS_KEY && wasUpgraded ? { key, value: CURRENT_NEEDS, revision: 0 } : [];
  }

  #receive(changes: readonly Change[]): void {
    // What happens to the rows after their move doesn't affect the hosts that still follow.
    if (this.#mark.moved !== undefined) return;
    const { revision } = changes[0]!;
    const rows = changes.map(({ key, value, deleted }) => ({ key, value: deleted ? null : value, before: this.valueOf(key) }));
    for (const { key, value, deleted } of changes) this.#set(key, deleted ? null : { value, revision });
    this.#journal.add(revision, rows);
    // Another manager that shares the store may have given the store a new id.
    const mark = this.#isShared ? changes.find(({ key, deleted }) => key === STORE_KEY && !deleted) : undefined;
    if (mark !== undefined) this.#mark = readStoreMark(mark.value);
    const store = mark === undefined ? this.storeId : this.#mark.id;
    this.replica.apply({ store, revision, complete: false, rows, ring: null });
    for (const listener of this.#listeners) listener(rows);
  }

  #set(key: string, row: Row | null): void {
    const before = this.#rows.get(key);
    if (row === null) this.#rows.delete(key);
    else this.#rows.set(key, { value: row.value, revision: row.revision });
    if (!OF_HOSTS.some((prefix) => key.startsWith(prefix))) return;
    const [old, owner] = [ownerOf(before?.value), ownerOf(row?.value)];
    if (old === owner) return;
    if (old !== null) {
      const keys = this.#owned.get(old)!;
      keys.delete(key);
      if (keys.size === 0) this.#owned.delete(old);
    }
    if (owner === null) return;
    this.#owned.getOrInsert(owner, new Set()).add(key);
  }
}

/** The host or service that a row names as its owner. */
export function ownerOf(value: Json | undefined): NodeId | null {
  const { node } = (value ?? {}) as { readonly node?: unknown };
  return typeof node === "string" ? node : null;
}
