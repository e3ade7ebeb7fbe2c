// Turns a seed and the names of two hosts into the security associations for the datapath. The seed is copied only for the duration of a
// call.

import { unavailable } from "../../base/errors.ts";
import type { AssociationDeclaration } from "../../datapath/declarations.ts";
import { KeyMaterial } from "../../datapath/key-material.ts";
import { parseAddress } from "../../net/address.ts";
import type { SeedSecret } from "../key-service.ts";
import { DEFAULT_ALGORITHM } from "../stored.ts";
import { fingerprint } from "./derived-keys.ts";
import { type KeyId, type KeySource, keyOf } from "./key-ring.ts";

type Names = Pick<SeedSecret, "localId" | "peerId">;

function namesOf({ localId, peerId }: Names, address: string, ownAddresses: readonly string[]): { own: string | undefined; peer: string } {
  const { family } = parseAddress(address);
  return { own: localId ?? ownAddresses.find((one) => parseAddress(one).family === family), peer: peerId ?? address };
}

/**
 * Calls `use` with what the pair's keys are derived from. `address` is the peer's, `ownAddresses` are this host's. Throws UNAVAILABLE if
 * this host has no address of the peer's family.
 */
export function withKeySource<T>(secret: SeedSecret, address: string, ownAddresses: readonly string[], use: (source: KeySource) => T): T {
  const { algorithm = DEFAULT_ALGORITHM } = secret;
  const { own, peer } = namesOf(secret, address, ownAddresses);
  if (own === undefined)
    throw unavailable(`peer ${address} can't have keys: this host has no IPv${parseAddress(address).family} underlay address`);
  const copy = secret.seed.copy();
  try {
    return use({ seed: copy, algorithm, localId: own, peerId: peer });
  } finally {
    copy.fill(0);
  }
}

/** The seed with both names in alphabetical order, because either host may be the sender (KeyClaims). */
export function seededClaims(secret: SeedSecret, address: string, ownAddresses: readonly string[]): readonly string[] {
  const { own = "", peer } = namesOf(secret, address, ownAddresses);
  return [JSON.stringify([fingerprint(secret.seed), ...[own, peer].sort()])];
}

/** The properties of an association, apart from its keys. */
export interface AssociationTerms {
  readonly peer: string;
  readonly vxlanPort: number;
  /** Null for ESP over IP protocol 50. */
  readonly udpPort: number | null;
  readonly packetLimit: number;
  readonly byteLimit: number;
}

export const associationId = (peer: string, { direction, epoch, index, tag }: KeyId): string =>
  `${peer}/${direction}/${epoch}.${tag}/${index}`;

/** Inbound associations have no limits, because the sender enforces its own. */
export function associationOf(source: KeySource, key: KeyId, terms: AssociationTerms): AssociationDeclaration {
  const { peer, vxlanPort, udpPort, packetLimit, byteLimit } = terms;
  const isIn = key.direction === "in";
  return {
    id: associationId(peer, key),
    direction: key.direction,
    peer,
    vxlanPort,
    spi: key.spi,
    algorithm: source.algorithm,
    icvBytes: 16,
    esn: true,
    udpPort,
    innerChecksum: false,
    marksChecksums: true,
    packetLimit: isIn ? Number.MAX_SAFE_INTEGER : packetLimit,
    byteLimit: isIn ? Number.MAX_SAFE_INTEGER : byteLimit,
    firstSequence: 0,
    notify: isIn,
    current: !isIn,
    key: new KeyMaterial(keyOf(source, key)),
  };
}
