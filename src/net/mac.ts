// MAC addresses as canonical text, "02:42:0a:00:00:02", because the control plane only compares and shows them. They are generated as in
// Docker: 02:42 (locally administered, unicast), followed by the IPv4 address on overlays, where an address must have the same MAC on every
// host, and by random bytes on bridges. An IPv6 address doesn't fit into a MAC, so its hash is used.
import { hash } from "node:crypto";
import { invalidArgument } from "../base/errors.ts";
import { type Address, addressBytes } from "./address.ts";

const MAC = /^[0-9a-f]{2}([:-])[0-9a-f]{2}(?:\1[0-9a-f]{2}){4}$/i;

const hex = (bytes: Iterable<number>): string => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(":");

/** Returns the canonical form. Throws INVALID_ARGUMENT if no interface can have this address. */
export function parseMac(text: string): string {
  if (!MAC.test(text)) throw invalidArgument(`invalid MAC address ${JSON.stringify(text)}: use six bytes, as in 02:42:0a:00:00:02`);
  const mac = text.toLowerCase().replaceAll("-", ":");
  if (Number.parseInt(mac.slice(0, 2), 16) & 1) {
    throw invalidArgument(`invalid MAC address ${mac}: it is a multicast address, but an interface's first byte must be even (02:...)`);
  }
  if (mac === "00:00:00:00:00:00") throw invalidArgument(`invalid MAC address ${mac}: all bytes are zero: omit it to get a generated one`);
  return mac;
}

/** Null: no interface can have this address. */
export function tryParseMac(text: string): string | null {
  try {
    return parseMac(text);
  } catch {
    return null;
  }
}

export const macBytes = (mac: string): Buffer => Buffer.from(mac.replaceAll(":", ""), "hex");

export const macToNumber = (mac: string): number => Number.parseInt(mac.replaceAll(":", ""), 16);

/**
 * Returns the same MAC for an address on every host. For IPv4 it is 02:42 and the address's four bytes. For IPv6 it is 46 bits of the
 * address's SHA-256, as many as fit into a locally administered MAC. Part of the address wouldn't be enough, because hosts may share a
 * network with prefixes of any length.
 */
export function macFromAddress(address: Address): string {
  const bytes = addressBytes(address);
  if (address.family === 4) return hex([0x02, 0x42, ...bytes]);
  const [first = 0, ...rest] = hash("sha256", bytes, "buffer").subarray(0, 6);
  return hex([(first & 0xfc) | 0x02, ...rest]);
}

/** Returns the MAC address for a 48-bit number. */
export const macFromNumber = (value: number): string =>
  value
    .toString(16)
    .padStart(12, "0")
    .replace(/..(?=.)/g, "$&:");

/** Returns 02:42 followed by four random bytes, but never one of `taken`. */
export function randomMac(randomBytes: (count: number) => Uint8Array, taken: ReadonlySet<string> = new Set()): string {
  let mac: string;
  do mac = hex([0x02, 0x42, ...randomBytes(4)]);
  while (taken.has(mac));
  return mac;
}
