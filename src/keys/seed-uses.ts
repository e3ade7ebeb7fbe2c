// Decides whether a peer that is added needs a new epoch. Others only recognise 4,096 epochs of a host that they meet for the first time
// (key-ring.ts), and in a cluster, pairs come and go with their sandboxes. So a pair of a cluster only takes an epoch if it could otherwise
// derive a key for the second time.
import type { Peer } from "./peer.ts";

export class SeedUses {
  /** The address at which each seed was last used since the start, and the seed that was last used at each address. */
  readonly #addresses = new Map<string, string>();
  readonly #seeds = new Map<string, string>();

  /** Reports whether the seed is new since the start, or its stored ring continues at a higher index. */
  continues({ address, claims, seeker }: Peer): boolean {
    const seed = claims.join();
    const last = this.#addresses.get(seed);
    return seeker !== null && (last === undefined || (last === address && this.#seeds.get(address) === seed));
  }

  note({ address, claims }: Peer): void {
    this.#addresses.set(claims.join(), address);
    this.#seeds.set(address, claims.join());
  }

  /** The stored ring at this address is lost. */
  forgetRing(address: string): void {
    this.#seeds.delete(address);
  }
}
