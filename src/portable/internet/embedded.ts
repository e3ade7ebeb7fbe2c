// The IPv4 addresses within IPv6 addresses. A translator or a tunnel delivers the packets there, so the guards judge them too.
import type { Address } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";

const NAT64 = parsePrefix("64:ff9b::/96");
const SIX_TO_FOUR = parsePrefix("2002::/16");
const TEREDO = parsePrefix("2001::/32");
/** The first half of ISATAP's interface identifiers, without the bit for global addresses (RFC 5214). */
const ISATAP = 0x5efen;

const ipv4 = (bits: bigint): Address => ({ family: 4, value: bits & 0xffffffffn });

/** Reports whether the address stands for nothing but an IPv4 address (RFC 6052). */
export const isNat64 = (address: Address): boolean => containsAddress(NAT64, address);

/** Returns none for an ordinary address. */
export function embeddedAddresses(address: Address): Address[] {
  const { family, value } = address;
  if (family === 4) return [];
  return [
    ...(isNat64(address) || ((value >> 32n) & 0xfdffffffn) === ISATAP ? [ipv4(value)] : []),
    ...(containsAddress(SIX_TO_FOUR, address) ? [ipv4(value >> 80n)] : []),
    // The server, and the client with its bits inverted (RFC 4380).
    ...(containsAddress(TEREDO, address) ? [ipv4(value >> 64n), ipv4(~value)] : []),
  ];
}
