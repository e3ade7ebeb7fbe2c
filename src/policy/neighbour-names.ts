// Remembers the names that have led a sandbox to its neighbours. While a neighbour is being replaced, its name leads nowhere, and a lookup
// of it isn't an attempt to reach the outside.
import type { Id } from "../records/records.ts";

/** For each sandbox. */
const NAMES_MAX = 200;

export class NeighbourNames {
  /** The latest last. */
  readonly #sandboxes = new Map<Id, Set<string>>();

  /** Reports whether the name is new. */
  note(sandbox: Id, name: string): boolean {
    const names = this.#sandboxes.get(sandbox) ?? new Set();
    this.#sandboxes.set(sandbox, names);
    const isNew = !names.delete(name);
    names.add(name);
    if (names.size > NAMES_MAX) names.delete(names.values().next().value!);
    return isNew;
  }

  has(sandbox: Id, name: string): boolean {
    return this.#sandboxes.get(sandbox)?.has(name) === true;
  }

  forget(sandbox: Id): void {
    this.#sandboxes.delete(sandbox);
  }
}
