// What a change adds to the desired state, removes or modifies. TAPs, indexes and the engine's tables are updated from it, so the cost
// depends only on the size of the change.
import type { Table } from "../tables/table.ts";

/** An entry before and after a change; undefined: it doesn't exist. */
export interface Change<Entry> {
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
}

const NO_CHANGES: ReadonlyMap<string, Change<never>> = new Map<string, Change<never>>();

export class Delta {
  readonly #changes = new Map<Table, Map<string, Change<object>>>();

  /** The tables that change. */
  get tables(): Iterable<Table> {
    return this.#changes.keys();
  }

  /** The changes of a table, by key. */
  of<Entry extends object>(table: Table<string, Entry>): ReadonlyMap<string, Change<Entry>> {
    return (this.#changes.get(table) as ReadonlyMap<string, Change<Entry>> | undefined) ?? NO_CHANGES;
  }

  add(table: Table, key: string, change: Change<object>): void {
    this.#changes.getOrInsertComputed(table, () => new Map()).set(key, change);
  }
}
