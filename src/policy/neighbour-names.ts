// Remembers the names that have led a sandbox to its neighbours. While a neighbour is being replaced, its name leads nowhere, and a lookup
// of it isn't an attempt to reach the outside.
import type { Id } from "../records/records.ts";

/** For each sandbox. */
const NAMES_MAX = 200;

export class NeighbourNames {
  /** The latest last, each with all names of its neighbour. */
  readonly #sandboxes = new Map<Id, Map<string, readonly string[]>>();

  /** Reports whether the name is new. Only then is `synonyms` called. */
  note(sandbox: Id, name: string, synonyms: () => readonly string[]): boolean {
    const names = this.#sandboxes.getOrInsert(sandbox, new Map());
    const known = names.get(name);
    names.delete(name);
    names.set(name, known ?? synonyms());
    if (names.size > NAMES_MAX) names.delete(names.keys().next().value!);
    return known === undefined;
  }

  /** A list may have another name of a neighbour than the program uses, such as git/db for git-database. */
  synonymsOf(sandbox: Id, name: string): readonly string[] {
    return this.#sandboxes.get(sandbox)?.get(name) ?? [];
  }

  has(sandbox: Id, name: string): boolean {
    return this.#sandboxes.get(sandbox)?.has(name) === true;
  }

  forget(sandbox: Id): void {
    this.#sandboxes.delete(sandbox);
  }
}
