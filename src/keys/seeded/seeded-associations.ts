// Turns a seed and the names of two hosts into the security associations for the datapath. The seed is copied only for the duration of a
// call.

import type { AssociationDeclaration } from "../../datapath/declarations.ts";
import { KeyMaterial } from "../../datapath/key-material.ts";
import type { SeedSecret } from "../key-service.ts";
import { type AssociationTerms, associationWith } from "../peer.ts";
import { pairNames } from "../seeds.ts";
import { DEFAULT_ALGORITHM } from "../stored.ts";
import { type KeyId, type KeySource, keyOf } from "./key-ring.ts";

/**
 * Calls `use` with what the pair's keys are derived from. `address` is the peer's, `ownAddresses` are this host's. Throws UNAVAILABLE if
 * this host has no address of the peer's family.
 */
export function withKeySource<T>(secret: SeedSecret, address: string, ownAddresses: readonly string[], use: (source: KeySource) => T): T {
  const { algorithm = DEFAULT_ALGORITHM } = secret;
  const { own, peer } = pairNames(secret, address, ownAddresses);
  const copy = secret.seed.copy();
  try {
    return use({ seed: copy, algorithm, localId: own, peerId: peer });
  } finally {
    copy.fill(0);
  }
}

export const associationId = (peer: string, { direction, epoch, index, tag }: KeyId): string =>
  `${peer}/${direction}/${epoch}.${tag}/${index}`;

export function associationOf(source: KeySource, key: KeyId, terms: AssociationTerms): AssociationDeclaration {
  const { direction, spi } = key;
  const id = associationId(terms.peer, key);
  return associationWith({ id, direction, spi, algorithm: source.algorithm, key: new KeyMaterial(keyOf(source, key)) }, terms);
}
