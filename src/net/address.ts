// IP addresses of both families as values: a family and a number. parseAddress reads text, and formatAddress writes it in the form of
// ipaddr.js ("10.0.0.2", "fd00::2"). Two spellings of one address are therefore equal everywhere inside the daemon.
//
// Numbers are bigint, so calculations such as the n-th address of a /64 lose no bits. Two forms aren't supported: zones ("fe80::1%eth0"),
// which have a meaning on one host only, and the short IPv4 forms of inet_aton ("10.1", "0x7f.1", "010.0.0.1"), which programs interpret
// differently.
import ipaddr from "ipaddr.js";
import { invalidArgument, orNull } from "../base/errors.ts";
import { bareAddress } from "./text.ts";

export type Family = 4 | 6;

export interface Address {
  readonly family: Family;
  readonly value: bigint;
}

const FOUR_DECIMALS = /^(?:0|[1-9]\d{0,2})(?:\.(?:0|[1-9]\d{0,2})){3}$/;

/** The number of bits: 32 or 128. */
export const addressBits = (family: Family): number => (family === 4 ? 32 : 128);

/** Returns null if `text` isn't an address. */
export function tryParseAddress(text: string): Address | null {
  if (text.includes(":")) {
    const parsed = text.includes("%") ? null : orNull(() => ipaddr.IPv6.parse(text));
    return parsed && { family: 6, value: fromGroups(parsed.parts) };
  }
  if (!FOUR_DECIMALS.test(text)) return null;
  // Not with ipaddr.js, which also accepts other forms, and is slow: stores with thousands of objects have tens of thousands of addresses.
  const [a = 0, b = 0, c = 0, d = 0] = text.split(".").map(Number);
  if (Math.max(a, b, c, d) > 255) return null;
  return { family: 4, value: BigInt(((a * 256 + b) * 256 + c) * 256 + d) };
}

/** Throws INVALID_ARGUMENT, naming `what` ("gateway") and the value. */
export function parseAddress(text: string, what = "address"): Address {
  const address = tryParseAddress(text);
  if (address === null) {
    const plain = withoutLeadingZeros(text);
    const remedy = plain === text ? "use an IPv4 (10.0.0.2) or IPv6 (fd00::2) address" : `write numbers without leading zeros: ${plain}`;
    throw invalidArgument(`invalid ${what} ${JSON.stringify(text)}: ${remedy}`);
  }
  return address;
}

/**
 * Removes leading zeros from the numbers of an IPv4 address and from a prefix length. They are refused because some programs read such
 * numbers as octal. Returns `text` itself if the result isn't an address.
 */
export function withoutLeadingZeros(text: string): string {
  const [address = "", ...lengths] = text.split("/");
  const plain = address.includes(":") ? address : address.replace(/(^|\.)0+(?=\d)/g, "$1");
  return tryParseAddress(plain) === null ? text : [plain, ...lengths.map((length) => length.replace(/^0+(?=\d)/, ""))].join("/");
}

/** Reports whether two texts are the same address, with or without prefix lengths. Null: there is none. */
export function isSameAddress(one: string | null, other: string): boolean {
  const [a, b] = [one, other].map((text) => (text === null ? null : tryParseAddress(bareAddress(text))));
  return a != null && a.family === b?.family && a.value === b.value;
}

/** Parses an address of a particular family, for `--ip` and `--ip6`. */
export function parseFamilyAddress(text: string, family: 4 | 6): Address {
  const address = tryParseAddress(text);
  const plain = withoutLeadingZeros(text);
  const example = plain === text ? (family === 4 ? "10.0.0.2" : "fd00::2") : `${plain}, without leading zeros`;
  if (address === null) throw invalidArgument(`invalid IPv${family} address ${JSON.stringify(text)}: use an address such as ${example}`);
  if (address.family === family) return address;
  throw invalidArgument(`invalid IPv${family} address: ${text}: it is IPv${address.family}, so use --ip${family === 4 ? "6" : ""}`);
}

export function formatAddress(address: Address): string {
  return ipaddr.fromByteArray([...addressBytes(address)]).toString();
}

/** The 4 or 16 bytes in network order. */
export function addressBytes(address: Address): Uint8Array {
  const bytes = new Uint8Array(addressBits(address.family) / 8);
  let rest = address.value;
  for (let index = bytes.length - 1; index >= 0; index--) {
    bytes[index] = Number(rest & 0xffn);
    rest >>= 8n;
  }
  return bytes;
}

const MAPPED = 0xffffn;

/** Converts an IPv4-mapped address such as ::ffff:192.0.2.1 to IPv4 (RFC 4291 section 2.5.5.2). Returns other addresses unchanged. */
export function unmapped(address: Address): Address {
  if (address.family === 4 || address.value >> 32n !== MAPPED) return address;
  return { family: 4, value: address.value & 0xffffffffn };
}

/** Reports whether a single host can have this address. IPv4-mapped addresses never appear in packets. */
export function isUnicast({ family, value }: Address): boolean {
  if (family === 4) return value >> 24n !== 0n && value >> 28n < 14n;
  return value !== 0n && value >> 120n !== 0xffn && value >> 32n !== 0xffffn;
}

export const sameAddress = (a: Address, b: Address): boolean => a.family === b.family && a.value === b.value;

/** Returns the canonical spelling of an address. Throws like parseAddress. */
export const canonicalAddress = (text: string, what?: string): string => formatAddress(parseAddress(text, what));

/** The kind of an address as in ipaddr.js: "unicast", "private", "uniqueLocal", "multicast", "loopback", "unspecified", "linkLocal", ... */
export function addressRange(address: Address): string {
  return ipaddr.fromByteArray([...addressBytes(address)]).range();
}

/** Reports whether the internet routes the address. Private ones and those for documentation aren't routed. */
export const isGlobalAddress = (text: string): boolean => addressRange(parseAddress(text)) === "unicast";

/** `groups`: of 16 bits each. */
function fromGroups(groups: readonly number[]): bigint {
  return groups.reduce((value, group) => (value << 16n) | BigInt(group), 0n);
}

/** Reports whether the address is only valid within one network: RFC 1918, RFC 6598 and RFC 4193. */
export const isPrivateAddress = (address: string): boolean =>
  ["private", "carrierGradeNat", "uniqueLocal"].includes(addressRange(parseAddress(address)));
