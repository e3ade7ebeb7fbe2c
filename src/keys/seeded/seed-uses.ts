// Decides whether a peer that is added needs a new epoch. Others only recognise 4,096 epochs of a host that they meet for the first time
// (key-ring.ts), and in a cluster, pairs come and go with their sandboxes. So a pair of a cluster only takes an epoch if it could otherwise
// derive a key for the second time.
import type { Peer } from "../peer.ts";

/** Each short-lived host has its own seed. Forgetting so many of them costs one epoch. */
const RETIRED_MAX = 1000;

export class SeedUses {
  /** The address at which each seed was last used since the start, and the seed that was last used at each address. */
  readonly #addresses = new Map<string, string>();
  readonly #seeds = new Map<string, string>();
  /** The seeds of peers that aren't expected back. A restored backup can bring one back all the same. */
  readonly #retired = new Set<string>();

  /** Reports whether the seed is new since the start, or its stored ring continues at a higher index. */
  continues({ address, claims, seeker }: Peer): boolean {
    const seed = claims.join();
    const last = this.#addresses.get(seed);
    return seeker !== null && (last === undefined || (last === address && this.#seeds.get(address) === seed));
  }

  note({ address, claims }: Peer): void {
    this.#retired.delete(claims.join());
    this.#addresses.set(claims.join(), address);
    this.#seeds.set(address, claims.join());
  }

  /** The stored ring at this address is lost. */
  forgetRing(address: string): void {
    this.#seeds.delete(address);
  }

  /** The same, for a peer that is gone for good. */
  retire(address: string): void {
    const seed = this.#seeds.get(address);
    if (seed !== undefined && this.#addresses.get(seed) === address) this.#retired.add(seed);
    this.forgetRing(address);
  }

  /** Reports whether it is time for `forgetRetired`. */
  get isCrowded(): boolean {
    return this.#retired.size >= RETIRED_MAX;
  }

  /** Only call this after a new epoch has begun, in which these seeds have derived no key. */
  forgetRetired(): void {
    for (const seed of this.#retired) this.#addresses.delete(seed);
    this.#retired.clear();
  }
}
