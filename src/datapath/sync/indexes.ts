// The numbers by which the engine knows domains, ports, VTEPs and security associations. The control plane says "3f2a…/0", the engine says
// 7. A name keeps its number as long as its entry exists, so an entry that doesn't change has the same row. A number is reused as late as
// possible, so a trace or a capture that still names it isn't attributed to the new entry.
import { exhausted } from "../../base/errors.ts";
import type { Delta } from "../desired/delta.ts";
import { TABLES } from "../tables/all.ts";
import type { IndexRange } from "../tables/table.ts";

/** The engine reads VTEP 0 as "none". Domains and ports start at 1 as well, so that a zeroed field refers to nothing. */
const FIRST_INDEX = 1;

export class Indexes {
  readonly #range: IndexRange;
  readonly #byName = new Map<string, number>();
  readonly #byIndex = new Map<number, string>();
  #next = FIRST_INDEX;
  #end = FIRST_INDEX;

  constructor(range: IndexRange) {
    this.#range = range;
  }

  get size(): number {
    return this.#byName.size;
  }

  /** One more than the highest index ever assigned. */
  get end(): number {
    return this.#end;
  }

  indexOf(name: string): number | undefined {
    return this.#byName.get(name);
  }

  nameOf(index: number): string | undefined {
    return this.#byIndex.get(index);
  }

  /** Returns the name's index, and assigns one to a new name. */
  ensure(name: string): number {
    const known = this.#byName.get(name);
    if (known !== undefined) return known;
    const { plural, limit } = this.#range;
    const room = limit - FIRST_INDEX;
    if (this.#byName.size >= room) throw exhausted(`all ${room} ${plural} of this host are in use; remove some first`);
    while (this.#byIndex.has(this.#next)) this.#next = this.#after(this.#next);
    const index = this.#next;
    this.#next = this.#after(index);
    this.#end = Math.max(this.#end, index + 1);
    this.#byName.set(name, index);
    this.#byIndex.set(index, name);
    return index;
  }

  #after(index: number): number {
    return index + 1 < this.#range.limit ? index + 1 : FIRST_INDEX;
  }

  /** Frees the name's index, if it has one. */
  release(name: string): void {
    const index = this.#byName.get(name);
    if (index === undefined) return;
    this.#byName.delete(name);
    this.#byIndex.delete(index);
  }
}

export class IndexTables {
  readonly #tables = new Map<IndexRange, Indexes>();

  of(range: IndexRange): Indexes {
    return this.#tables.getOrInsertComputed(range, () => new Indexes(range));
  }

  /** Frees the indexes of entries that a change has removed from the engine. */
  release(delta: Delta): void {
    this.#free(delta, "after");
  }

  /** Frees the indexes of entries that a failed change would have added. */
  revoke(delta: Delta): void {
    this.#free(delta, "before");
  }

  /** Frees the indexes of entries that don't exist on this side of the change. */
  #free(delta: Delta, side: "before" | "after"): void {
    for (const table of TABLES) {
      if (table.indexes === undefined) continue;
      for (const [name, change] of delta.of(table)) if (change[side] === undefined) this.of(table.indexes).release(name);
    }
  }

  clear(): void {
    this.#tables.clear();
  }
}
