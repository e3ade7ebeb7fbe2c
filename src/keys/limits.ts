// Limits of the key service: how often a failure is logged, and which keys two peers can't share.

import { forbidden } from "../base/errors.ts";
import type { DatapathLog } from "../datapath/datapath-api.ts";
import type { PeerSecret } from "./key-service.ts";
import type { Peer } from "./peer.ts";

// ── failures ──

/**
 * Does work for a peer and logs its failure, so other peers aren't affected. Repeated work logs a failure once, then again only if the
 * reason changes or if it succeeded in between.
 */
export class FailureLog {
  readonly #log: DatapathLog;
  /** The last failure of each kind of work. */
  readonly #logged = new WeakMap<Peer, Map<string, string>>();

  constructor(log: DatapathLog) {
    this.#log = log;
  }

  async run({ address }: Peer, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      this.#write(address, (error as Error).message);
    }
  }

  async repeat(peer: Peer, what: "renew" | "tick"): Promise<void> {
    const logged = this.#logged.getOrInsert(peer, new Map());
    try {
      await peer[what]();
      logged.delete(what);
    } catch (error) {
      const { message } = error as Error;
      if (logged.get(what) !== message) this.#write(peer.address, message);
      logged.set(what, message);
    }
  }

  /** Why the peer has no keys. Undefined if it has some, or if nothing was tried yet. */
  renewalFailure(peer: Peer): string | undefined {
    return this.#logged.get(peer)?.get("renew");
  }

  #write(peer: string, reason: string): void {
    this.#log("error", `keys of peer ${peer}: ${reason}`, { peer });
  }
}

// ── keys that belong to one peer ──

/** The part of a peer that claims keys. A claim is a fingerprint and reveals nothing about the secret. */
export interface Claimant {
  readonly address: string;
  readonly view: { readonly kind: PeerSecret["kind"] };
  readonly claims: readonly string[];
}

const CONFLICTS = {
  hand: (address: string, other: string) =>
    `peer ${address} can't have the same key as peer ${other}, because both would use the same nonces: use a separate key for each peer and direction`,
  seed: (address: string, other: string) =>
    `peer ${address} can't have the same seed and names as peer ${other}, because their keys would be the same: remove that peer, or create a new seed with \`weft cluster keys new\``,
} as const;

/**
 * Keeps two peers of this host from having the same key. Each peer counts its own nonces, so both would use the same ones. That reveals the
 * contents of their packets and lets anyone forge more.
 *
 *   keyed by hand   the keys of both directions: no other peer may send or receive with them
 *   with a seed     the seed together with both names. Different names give different keys, so several pairs may share a seed
 *
 * It can't detect another host that uses the same key.
 */
export class KeyClaims {
  readonly #holders = new Map<string, string>();

  /** Throws FORBIDDEN if another peer holds one of the claims. */
  check({ address, view, claims }: Claimant): void {
    const other = claims.map((claim) => this.#holders.get(claim)).find((holder) => holder !== undefined && holder !== address);
    if (other !== undefined) throw forbidden(CONFLICTS[view.kind](address, other));
  }

  take({ address, claims }: Claimant): void {
    for (const claim of claims) this.#holders.set(claim, address);
  }

  release({ claims }: Claimant): void {
    for (const claim of claims) this.#holders.delete(claim);
  }
}
