// What this host has apart from Weft's networks, as last seen (apply/overlaps.ts). Each part is an input of the plan.
import { isDeepStrictEqual } from "node:util";
import { Tracked } from "../../base/tracked.ts";
import type { Prefix } from "../../net/prefix.ts";

export interface Attached {
  readonly subnets: readonly Prefix[];
  /** The host's addresses in them. */
  readonly addresses: readonly string[];
  /** Of the parents of ipvlan networks, by their names. */
  readonly macs: ReadonlyMap<string, string>;
}

export class TrackedAttached implements Attached {
  readonly #subnets = new Tracked<Attached["subnets"]>([], isDeepStrictEqual);
  readonly #addresses = new Tracked<Attached["addresses"]>([], isDeepStrictEqual);
  readonly #macs = new Tracked<Attached["macs"]>(new Map(), isDeepStrictEqual);

  get subnets(): Attached["subnets"] {
    return this.#subnets.get();
  }

  get addresses(): Attached["addresses"] {
    return this.#addresses.get();
  }

  get macs(): Attached["macs"] {
    return this.#macs.get();
  }

  set({ subnets, addresses, macs }: Attached): void {
    this.#subnets.set(subnets);
    this.#addresses.set(addresses);
    this.#macs.set(macs);
  }
}
