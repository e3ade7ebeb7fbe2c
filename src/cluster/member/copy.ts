// Keeps a host's copy of the rows on its disk, so it has all networks, names and addresses after a restart without a manager. The copy is
// written immediately while little changes, and once a second while much changes; a manager that stands by writes more often. The manager
// that serves sends again what the copy lacks. So a worker writes the labels of hosts, on which nothing depends, only with other changes.
import { isDeepStrictEqual } from "node:util";
import type { Timers } from "../../base/clock.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { Id } from "../../records/records.ts";
import type { Entry, Json, Store } from "../../store/store.ts";
import type { Batch } from "../protocol.ts";
import type { Replica, ReplicaChanges } from "../replica.ts";
import { RING_KEY } from "../rows.ts";

/** The host's own records wait for these writes, because both are in the same file. */
const WRITE_PAUSE_MS = 1000;
/** For a standby manager. What its disk lacks is lost if it dies together with the serving manager. */
const STANDBY_PAUSE_MS = 20;
/** Stored separately, because it isn't a row. */
export const PLACE_KEY = "copy";

interface CopyPosition {
  readonly store: string;
  readonly revision: number;
  /** The networks whose endpoints the copy has. Absent: all. */
  readonly part?: readonly Id[];
}

/** Reports whether the batch changes nothing but the labels of hosts. */
export const hasOnlyLabels = ({ rows }: Batch, { nodes }: ReplicaChanges): boolean =>
  nodes.size === rows.length &&
  [...nodes.values()].every(({ before, after }) => before && after && isDeepStrictEqual({ ...before, labels: after.labels }, after));

export class StoredCopy {
  readonly #store: Store;
  #due = new Map<string, Json>();
  /** Whether rows that aren't due are to be deleted. */
  #isComplete = false;
  /** Whether something is due that can't wait. */
  #isUrgent = false;
  #place: CopyPosition | null = null;
  #part: readonly Id[] | null;
  readonly #timers: Timers;
  readonly #writes = new SerialQueue();
  readonly #failed: (error: Error) => void;
  /** Whether this copy may become the store. */
  isStandby = false;
  /** Runs from one write until the next is allowed. */
  #pause: (() => void) | null = null;

  /** Fills the replica with what is stored. `store` contains only the copy. */
  static async open(store: Store, replica: Replica, timers: Timers, failed: (error: Error) => void): Promise<StoredCopy> {
    const { entries, damaged } = await store.survey("");
    const place = entries.find(({ key }) => key === PLACE_KEY)?.value as CopyPosition | undefined;
    const rows = entries.filter(({ key }) => key !== PLACE_KEY);
    const part = place?.part ?? null;
    if (place !== undefined) {
      // With revision 0, the manager sends all rows again.
      const revision = damaged.length > 0 ? 0 : place.revision;
      replica.apply({ store: place.store, revision, complete: true, rows, ring: null, part });
      for (const { key } of damaged) replica.unreadable.set(key, { reason: "its checksum is wrong", name: "", node: "" });
    }
    return new StoredCopy(store, part, timers, failed);
  }

  private constructor(store: Store, part: readonly Id[] | null, timers: Timers, failed: (error: Error) => void) {
    this.#part = part;
    this.#store = store;
    this.#timers = timers;
    this.#failed = failed;
  }

  /** `canWait`: the batch needs no write of its own. */
  add({ store, revision, complete, rows, ring, part }: Batch, canWait = false): void {
    if (complete) {
      this.#due.clear();
      this.#isComplete = true;
    }
    for (const { key, value } of rows) this.#due.set(key, value);
    if (ring !== null) this.#due.set(RING_KEY, { ...ring });
    const networks = part !== undefined ? part : complete ? null : this.#part;
    // An empty batch changes nothing that matters after a restart.
    const isMore = complete || ring !== null || !isDeepStrictEqual(networks, this.#part);
    if (rows.length > 0 || isMore) this.#place = networks === null ? { store, revision } : { store, revision, part: networks };
    this.#part = networks;
    this.#isUrgent ||= isMore || (rows.length > 0 && !canWait);
    if (this.#pause === null) this.#writeSoon();
  }

  #writeSoon(): void {
    if (this.#place === null || !this.#isUrgent) return;
    this.writeNow();
    this.#pause = this.#timers.after(this.isStandby ? STANDBY_PAUSE_MS : WRITE_PAUSE_MS, () => {
      this.#pause = null;
      this.#writeSoon();
    });
  }

  /** To be called when no manager answers: if this host dies too, nobody can send what its disk lacks. */
  writeNow(): void {
    void this.write().catch(this.#failed);
  }

  /** One write at a time: otherwise, what a failed write puts back would replace what a later write has stored. */
  write(): Promise<void> {
    return this.#writes.run(() => this.#write());
  }

  /** Writes what has changed, with the revision that the copy then has. */
  async #write(): Promise<void> {
    const place = this.#place;
    if (place === null) return;
    const [due, isComplete] = [this.#due, this.#isComplete];
    this.#due = new Map();
    this.#isComplete = false;
    this.#isUrgent = false;
    this.#place = null;
    try {
      const puts = [...due].filter(([, value]) => value !== null).map(([key, value]) => ({ key, value }));
      const deletes = [...due].filter(([, value]) => value === null).map(([key]) => key);
      if (isComplete) for (const key of await keysIn(this.#store)) if (key !== PLACE_KEY && !due.has(key)) deletes.push(key);
      await this.#store.commit({ puts: [...puts, { key: PLACE_KEY, value: place as unknown as Json }], deletes });
    } catch (error) {
      if (!this.#isComplete) for (const [key, value] of due) if (!this.#due.has(key)) this.#due.set(key, value);
      this.#isComplete ||= isComplete;
      this.#isUrgent = true;
      this.#place ??= place;
      throw error;
    }
  }

  /** Reports whether the disk has all changes. */
  get isWritten(): boolean {
    return this.#place === null;
  }

  async end(): Promise<void> {
    this.#pause?.();
    await this.write().catch(() => {}); // the next session sends the rest
  }
}

/** Starts a copy with these rows. */
export async function writeCopy(store: Store, rows: readonly Entry[], place: Omit<CopyPosition, "part">): Promise<void> {
  await store.commit({ puts: [...rows.map(({ key, value }) => ({ key, value })), { key: PLACE_KEY, value: { ...place } }] });
}

async function keysIn(store: Store): Promise<string[]> {
  const { entries, damaged } = await store.survey("");
  return [...entries, ...damaged].map(({ key }) => key);
}

/** `atOnce`: how many rows the store can delete in one transaction. */
export async function deleteRows(store: Store, atOnce = Number.POSITIVE_INFINITY): Promise<void> {
  const keys = await keysIn(store);
  do await store.commit({ deletes: keys.splice(0, atOnce) });
  while (keys.length > 0);
}
