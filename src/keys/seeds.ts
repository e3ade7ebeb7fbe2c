// A pair's seed is the secret that both hosts have stored. This has what all uses of it share: the hosts' names, HKDF and fingerprints.
import { hkdfSync } from "node:crypto";
import { unavailable } from "../base/errors.ts";
import type { KeyMaterial } from "../datapath/key-material.ts";
import { parseAddress } from "../net/address.ts";
import type { SeedSecret } from "./key-service.ts";

/** Stored entries have fingerprints in their names, so this never changes. */
const FINGERPRINT_SALT = Buffer.from("weft esp v1");
const FINGERPRINT_BYTES = 16;

/** Puts a 16-bit length before each field, so different lists never give the same bytes. */
export function lengthPrefixed(fields: readonly string[]): Buffer {
  const parts = fields.flatMap((field) => {
    const bytes = Buffer.from(field);
    const length = Buffer.alloc(2);
    length.writeUInt16BE(bytes.length);
    return [length, bytes];
  });
  return Buffer.concat(parts);
}

/** RFC 5869 with SHA-256. */
export function hkdf(ikm: Uint8Array, salt: Uint8Array, info: Uint8Array, lengthBytes: number): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", ikm, salt, info, lengthBytes));
}

/** Equal for equal secrets; reveals nothing else about them. */
export function fingerprint(secret: KeyMaterial): string {
  const copy = secret.copy();
  try {
    return Buffer.from(hkdf(copy, FINGERPRINT_SALT, Buffer.from("fingerprint"), FINGERPRINT_BYTES)).toString("hex");
  } finally {
    copy.fill(0);
  }
}

type Names = Pick<SeedSecret, "localId" | "peerId">;

function ownName({ localId }: Names, address: string, ownAddresses: readonly string[]): string | undefined {
  const { family } = parseAddress(address);
  return localId ?? ownAddresses.find((one) => parseAddress(one).family === family);
}

/** `address` is the peer's, `ownAddresses` are this host's. Throws UNAVAILABLE if this host has no address of the peer's family. */
export function pairNames(names: Names, address: string, ownAddresses: readonly string[]): { own: string; peer: string } {
  const own = ownName(names, address, ownAddresses);
  if (own === undefined)
    throw unavailable(`peer ${address} can't have keys: this host has no IPv${parseAddress(address).family} underlay address`);
  return { own, peer: names.peerId ?? address };
}

/** Reports whether `pairNames` returns the same name twice. */
export const hasEqualNames = (names: Names, address: string, ownAddresses: readonly string[]): boolean =>
  ownName(names, address, ownAddresses) === (names.peerId ?? address);

/** The seed with both names in alphabetical order, because either host may be the sender (KeyClaims). */
export function seedClaims(secret: SeedSecret, address: string, ownAddresses: readonly string[]): readonly string[] {
  const names = [ownName(secret, address, ownAddresses) ?? "", secret.peerId ?? address];
  return [JSON.stringify([fingerprint(secret.seed), ...names.sort()])];
}
