// Finds which of many selectors select a sandbox. A cluster has thousands of both, so a selector is only evaluated if the sandbox has one
// of its labels.
import type { Selector } from "../records/policies.ts";
import { isSelected, type Station } from "./stations.ts";

type Indexes = number[];

export class Selection<T> {
  readonly #all: readonly T[];
  readonly #selectorOf: (one: T) => Selector;
  /** By key and value of one of the selector's labels. */
  readonly #byLabel = new Map<string, Map<string, Indexes>>();
  /** Selectors without labels. */
  readonly #others: Indexes = [];

  constructor(all: readonly T[], selectorOf: (one: T) => Selector) {
    this.#all = all;
    this.#selectorOf = selectorOf;
    const labelsOf = (one: T): [string, string][] => Object.entries(selectorOf(one).labels ?? {});
    const uses = new Map<string, number>();
    const usesOf = (label: readonly string[]): number => uses.get(label.join("=")) ?? 0;
    for (const label of all.flatMap(labelsOf)) uses.set(label.join("="), usesOf(label) + 1);
    for (const [index, one] of all.entries()) {
      const [rarest] = labelsOf(one).sort((a, b) => usesOf(a) - usesOf(b));
      if (rarest === undefined) this.#others.push(index);
      else this.#indexesOf(...rarest).push(index);
    }
  }

  /** Returns the selectors that match the sandbox, in their order. */
  of(station: Pick<Station, "names" | "label">): T[] {
    const indexes = [...this.#others];
    for (const [key, byValue] of this.#byLabel) indexes.push(...(byValue.get(station.label(key) ?? "") ?? []));
    return indexes
      .sort((a, b) => a - b)
      .map((index) => this.#all[index]!)
      .filter((one) => isSelected(this.#selectorOf(one), station));
  }

  #indexesOf(key: string, value: string): Indexes {
    const byValue = this.#byLabel.getOrInsert(key, new Map());
    return byValue.getOrInsert(value, []);
  }
}
