// The last changes of the rows, from which a host that was away for a moment gets the difference instead of all rows. All followers read
// from this one list, each from its own revision, so a slow one needs no memory here.
import type { Json } from "../../store/store.ts";
import type { RowChange } from "../protocol.ts";

/** Sending more changes than this costs as much as sending all rows of an ordinary cluster. */
const CHANGES_MAX = 10_000;

export interface Changed extends RowChange {
  /** The row's earlier value. Null: there was no row. Absent: unknown. */
  readonly before?: Json;
}

interface Commit {
  readonly revision: number;
  readonly changes: readonly Changed[];
}

export class Journal {
  readonly #commits: Commit[] = [];
  /** Changes up to this revision aren't in the list. */
  #start: number;
  #count = 0;

  constructor(start: number) {
    this.#start = start;
  }

  add(revision: number, changes: readonly Changed[]): void {
    this.#commits.push({ revision, changes });
    this.#count += changes.length;
    while (this.#count > CHANGES_MAX) {
      const oldest = this.#commits.shift()!;
      this.#count -= oldest.changes.length;
      this.#start = oldest.revision;
    }
  }

  /** Returns the rows that have changed since, as they were then and are now. Null: not all of these changes are known. */
  since(revision: number): Changed[] | null {
    if (revision < this.#start) return null;
    const rows = new Map<string, Changed>();
    for (let at = this.#after(revision); at < this.#commits.length; at++) {
      for (const change of this.#commits[at]!.changes) {
        const first = rows.get(change.key);
        rows.set(change.key, first === undefined ? change : { ...first, value: change.value });
      }
    }
    return [...rows.values()];
  }

  /** The position of the first commit after the revision. */
  #after(revision: number): number {
    let [low, high] = [0, this.#commits.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#commits[middle]!.revision > revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
