// The namespaces of Kubernetes whose policies allow nothing here, because they need more rules than there is room for (policy/shares.ts).

import { isDeepStrictEqual } from "node:util";
import { Tracked } from "../../base/tracked.ts";
import type { Need } from "../../policy/shares.ts";
import type { Id } from "../../records/records.ts";

export class OverShare {
  readonly #needs = new Map<Id, readonly Need[]>();
  readonly #namespaces = new Tracked<ReadonlySet<string>>(new Set(), isDeepStrictEqual);

  get namespaces(): ReadonlySet<string> {
    return this.#namespaces.get();
  }

  get needs(): readonly Need[] {
    return [...this.#needs.values()].flat();
  }

  /** Replaces what is known about the network's policies. */
  note(network: Id, needs: readonly Need[]): void {
    if (needs.length > 0) this.#needs.set(network, needs);
    else this.#needs.delete(network);
    this.#namespaces.set(new Set(this.needs.map(({ namespace }) => namespace)));
  }
}
