// Prefixes (subnets, pools, routes) as values: the number of the first address and a length. All bits after the length are 0. An address
// with a prefix length, such as "10.0.0.2/24" on an interface, is an InterfaceAddress.
import { invalidArgument } from "../base/errors.ts";
import { type Address, addressBits, type Family, formatAddress, tryParseAddress, withoutLeadingZeros } from "./address.ts";

export interface Prefix {
  readonly family: Family;
  /** The number of the first address. */
  readonly value: bigint;
  readonly length: number;
}

export interface InterfaceAddress {
  readonly address: Address;
  readonly prefix: Prefix;
}

const LENGTH = /^(?:0|[1-9]\d{0,2})$/;

/** Parses an address with a length, such as "10.0.0.2/24". Returns null if `text` isn't one. */
export function tryParseInterfaceAddress(text: string): InterfaceAddress | null {
  const slash = text.indexOf("/");
  if (slash < 0) return null;
  const address = tryParseAddress(text.slice(0, slash));
  const lengthText = text.slice(slash + 1);
  if (address === null || !LENGTH.test(lengthText)) return null;
  const length = Number(lengthText);
  if (length > addressBits(address.family)) return null;
  return { address, prefix: prefixOf(address, length) };
}

/** Returns null if `text` isn't a prefix, or has bits set after its length. */
export function tryParsePrefix(text: string): Prefix | null {
  const parsed = tryParseInterfaceAddress(text);
  return parsed !== null && parsed.address.value === parsed.prefix.value ? parsed.prefix : null;
}

/** Throws INVALID_ARGUMENT, naming `what` ("subnet") and the value. If bits are set after the length, it also names the correct prefix. */
export function parsePrefix(text: string, what = "subnet"): Prefix {
  const parsed = tryParseInterfaceAddress(text);
  if (parsed === null) {
    const plain = withoutLeadingZeros(text);
    const remedy = plain === text ? "use an address and a length: 10.0.0.0/24" : `write numbers without leading zeros: ${plain}`;
    throw invalidArgument(`invalid ${what} ${text}: invalid CIDR block notation, ${remedy}`);
  }
  if (parsed.address.value !== parsed.prefix.value) {
    throw invalidArgument(`invalid ${what} ${text}: it should be ${formatPrefix(parsed.prefix)}, because host bits are set`);
  }
  return parsed.prefix;
}

/** Throws INVALID_ARGUMENT if `text` isn't an address with a prefix length. */
export function parseInterfaceAddress(text: string, what = "address"): InterfaceAddress {
  const parsed = tryParseInterfaceAddress(text);
  if (parsed === null) throw invalidArgument(`invalid ${what} ${text}: use an address and a length: 10.0.0.2/24`);
  return parsed;
}

export const formatPrefix = (prefix: Prefix): string => `${formatAddress(prefix)}/${prefix.length}`;

/** The prefix of this length that contains `address`. */
export function prefixOf(address: Address, length: number): Prefix {
  const hostBits = BigInt(addressBits(address.family) - length);
  return { family: address.family, value: (address.value >> hostBits) << hostBits, length };
}

/** The number of addresses. */
export const prefixSize = (prefix: Prefix): bigint => 1n << BigInt(addressBits(prefix.family) - prefix.length);

export const firstAddress = (prefix: Prefix): Address => ({ family: prefix.family, value: prefix.value });

export const lastAddress = (prefix: Prefix): Address => ({ family: prefix.family, value: prefix.value + prefixSize(prefix) - 1n });

export function containsAddress(prefix: Prefix, address: Address): boolean {
  return prefix.family === address.family && address.value >= prefix.value && address.value < prefix.value + prefixSize(prefix);
}

/** Reports whether `outer` contains all addresses of `inner`. */
export function containsPrefix(outer: Prefix, inner: Prefix): boolean {
  return inner.length >= outer.length && containsAddress(outer, firstAddress(inner));
}

/** Reports whether two prefixes overlap, which means that one contains the other. */
export const prefixesOverlap = (a: Prefix, b: Prefix): boolean => containsPrefix(a, b) || containsPrefix(b, a);

/** IPv4 before IPv6, then by first address, then the larger prefix first. */
export function comparePrefixes(a: Prefix, b: Prefix): number {
  if (a.family !== b.family) return a.family - b.family;
  return a.value < b.value ? -1 : a.value > b.value ? 1 : a.length - b.length;
}

/** The n-th prefix of `length` in `base`. n must be less than 2^(length - base.length). */
export function subPrefix(base: Prefix, length: number, n: bigint): Prefix {
  return { family: base.family, value: base.value + (n << BigInt(addressBits(base.family) - length)), length };
}

/** The fewest prefixes that cover all addresses of this one except those of `holes`. */
export function prefixWithout(prefix: Prefix, holes: readonly Prefix[]): Prefix[] {
  const inside = holes.filter((hole) => prefixesOverlap(prefix, hole));
  if (inside.length === 0) return [prefix];
  if (inside.some((hole) => containsPrefix(hole, prefix))) return [];
  const length = prefix.length + 1;
  const half = prefixSize(prefix) / 2n;
  return [prefix.value, prefix.value + half].flatMap((value) => prefixWithout({ family: prefix.family, value, length }, inside));
}

const within = (inner: readonly string[], outer: readonly string[]): string[] =>
  inner.filter((one) => outer.some((other) => containsPrefix(parsePrefix(other), parsePrefix(one))));

/** The subnets that are in both lists. */
export const commonSubnets = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...within(a, b), ...within(b, a)])];
