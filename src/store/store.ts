// The desired state of the control plane: a small ordered key-value store with transactions. The key determines the type of a value
// (keys.ts); values are JSON. Each entry has the revision of the commit that last wrote it. A transaction can name the revisions that it
// was computed from: if one of them has changed, nothing is written, and the caller starts again with the current entries.
//
// Every store must fulfil this contract (test/compliance/store.ts):
//   - A commit is written completely or not at all. When its promise resolves, the writes survive a crash of the process and of the
//     machine.
//   - Each commit that writes something increases the revision, by any number: other parts of the same store may count too (part.ts).
//   - Watchers are notified of commits in the order of their revisions, and before the promise of the commit resolves. So a cache that
//     is updated by a watch is never older than what its owner knows to be written.
//   - `list` is ordered by key (code units).
//
// lmdb.ts implements the store of one host in a file, and etcd/ one that several managers of a cluster share. memory.ts is for a host whose
// state ends with its process.
import type { Diagnostic } from "../diagnostics/diagnostic.ts";

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

export interface Entry {
  readonly key: string;
  readonly value: Json;
  readonly revision: number;
}

/** An entry whose value can't be read. */
export interface DamagedEntry {
  readonly key: string;
  /** What remains of its JSON. */
  readonly text: string;
}

/** Succeeds if the entry has this revision. 0: the entry doesn't exist. */
export interface Check {
  readonly key: string;
  readonly revision: number;
}

export interface Put {
  readonly key: string;
  /** Must not be modified later: watchers get the same object. */
  readonly value: Json;
}

export interface Transaction {
  readonly checks?: readonly Check[];
  readonly puts?: readonly Put[];
  /** Missing entries aren't errors. */
  readonly deletes?: readonly string[];
}

export type CommitResult =
  | { readonly committed: true; readonly revision: number }
  /** Nothing was written, because the entry with this key has a different revision from the one that the transaction named. */
  | { readonly committed: false; readonly conflict: string };

/** `value` is null if the key was deleted. */
export interface Change {
  readonly key: string;
  readonly value: Json;
  readonly deleted: boolean;
  readonly revision: number;
}

export interface Survey {
  readonly entries: readonly Entry[];
  readonly damaged: readonly DamagedEntry[];
}

export interface Store {
  /** The store's name in errors: the path of its file, or the addresses of its servers. */
  readonly description: string;
  /** Why changes can't be stored at the moment, or soon. Absent or null if they can. */
  readonly warning?: Diagnostic | null;
  /** What should be improved although the store works. Absent or null: nothing. */
  readonly advice?: Diagnostic | null;
  /**
   * Whether the store has lost something that this process has read there, for example because a backup was restored. Absent: it hasn't.
   */
  readonly hasLostRows?: boolean;
  get(key: string): Promise<Entry | null>;
  /** Returns all entries whose key starts with `prefix`; "" matches all. Rejects with DATA_LOSS if one is damaged. */
  list(prefix: string): Promise<Entry[]>;
  /** The same for callers that can handle damaged entries. */
  survey(prefix: string): Promise<Survey>;
  /** Rejects if nothing could be written: RESOURCE_EXHAUSTED (disk full), FORBIDDEN (read-only), UNAVAILABLE (closed). */
  commit(transaction: Transaction): Promise<CommitResult>;
  /** Calls `listener` with the changes of each later commit under `prefix`. Returns a function that stops this. */
  watch(prefix: string, listener: (changes: readonly Change[]) => void): () => void;
  /** Later calls reject with UNAVAILABLE. A second call has no effect. */
  close(): Promise<void>;
}

/** The listeners of a store. */
export class Watchers {
  readonly #listeners = new Set<{ prefix: string; listener: (changes: readonly Change[]) => void }>();

  add(prefix: string, listener: (changes: readonly Change[]) => void): () => void {
    const entry = { prefix, listener };
    this.#listeners.add(entry);
    return () => void this.#listeners.delete(entry);
  }

  notify(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    for (const { prefix, listener } of [...this.#listeners]) {
      const mine = changes.filter((change) => change.key.startsWith(prefix));
      if (mine.length > 0) listener(mine);
    }
  }

  clear(): void {
    this.#listeners.clear();
  }
}
