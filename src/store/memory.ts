// The store of a host whose state ends with its process. It fulfils the contract of store.ts, except that nothing survives a crash.
//
// Values are kept as JSON, so callers get the same copies as from a file.
import { unavailable } from "../base/errors.ts";
import { type Change, type CommitResult, type Entry, type Store, type Survey, type Transaction, Watchers } from "./store.ts";

interface Stored {
  readonly json: string;
  readonly revision: number;
}

const entryOf = (key: string, { json, revision }: Stored): Entry => ({ key, value: JSON.parse(json), revision });

export class MemoryStore implements Store {
  readonly description = "memory";
  protected entries = new Map<string, Stored>();
  protected revision = 0;
  readonly #watchers = new Watchers();
  /** The changes of each commit that watchers haven't all heard of. */
  readonly #untold: Change[][] = [];
  #isClosed = false;

  async get(key: string): Promise<Entry | null> {
    this.#refuseClosed();
    const stored = this.entries.get(key);
    return stored === undefined ? null : entryOf(key, stored);
  }

  async list(prefix: string): Promise<Entry[]> {
    this.#refuseClosed();
    const keys = [...this.entries.keys()].filter((key) => key.startsWith(prefix)).sort();
    return keys.map((key) => entryOf(key, this.entries.get(key)!));
  }

  async survey(prefix: string): Promise<Survey> {
    return { entries: await this.list(prefix), damaged: [] };
  }

  async commit({ checks = [], puts = [], deletes = [] }: Transaction): Promise<CommitResult> {
    this.#refuseClosed();
    const failed = checks.find(({ key, revision }) => (this.entries.get(key)?.revision ?? 0) !== revision);
    if (failed !== undefined) return { committed: false, conflict: failed.key };
    const revision = this.revision + 1;
    // This can throw, so it comes before the first write.
    const written = puts.map(({ key, value }) => {
      const stored = { json: JSON.stringify(value), revision };
      return { stored, entry: entryOf(key, stored) };
    });
    const changes: Change[] = [];
    for (const key of deletes) {
      if (this.entries.delete(key)) changes.push({ key, value: null, deleted: true, revision });
    }
    for (const { stored, entry } of written) {
      this.entries.set(entry.key, stored);
      changes.push({ ...entry, deleted: false });
    }
    if (changes.length === 0) return { committed: true, revision: this.revision };
    this.revision = revision;
    this.#tell(changes);
    return { committed: true, revision };
  }

  watch(prefix: string, listener: (changes: readonly Change[]) => void): () => void {
    return this.#watchers.add(prefix, listener);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#watchers.clear();
  }

  /** A watcher may commit. The others still have to hear of the earlier commit first. */
  #tell(changes: Change[]): void {
    if (this.#untold.push(changes) > 1) return;
    try {
      for (const next of this.#untold) this.#watchers.notify(next);
    } finally {
      this.#untold.length = 0;
    }
  }

  #refuseClosed(): void {
    if (this.#isClosed) throw unavailable("the store in memory is closed");
  }
}
