// The clients that `from=lan` and private names admit, at the front door and at published ports.
import { addressBits, addressRange, tryParseAddress } from "../net/address.ts";
import { containsPrefix, formatPrefix, type Prefix, parsePrefix, prefixOf, tryParsePrefix } from "../net/prefix.ts";
import { LOCAL_VISITORS } from "./doors.ts";

/** RFC 1918, RFC 6598 (which Tailscale uses) and RFC 4193, with loopback and link-local addresses. */
const PRIVATE = [
  ...["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16"],
  ...["fc00::/7", "::1/128", "fe80::/10"],
].map((text) => parsePrefix(text));
/** No LAN is larger, whatever a host reports. */
const LAN_LENGTH_MIN = { 4: 8, 6: 48 };

export interface LocalSubnets {
  /** The subnets that the hosts are attached to. */
  readonly attached: readonly string[];
  /** Addresses and subnets that count in any case: those of the hosts, and of the door's networks. */
  readonly own: readonly string[];
}

function read(text: string): Prefix[] {
  const address = tryParseAddress(text);
  const prefix = address === null ? tryParsePrefix(text) : prefixOf(address, addressBits(address.family));
  return prefix === null ? [] : [prefix];
}

/** Returns the addresses and subnets among the words of a setting. */
export const prefixesIn = (words: readonly string[]): Prefix[] => words.flatMap(read);

/** LANs have public IPv6 addresses. A public IPv4 subnet usually belongs to a hoster, and has its other customers. */
const isLan = (subnet: Prefix): boolean =>
  subnet.length >= LAN_LENGTH_MIN[subnet.family] && (subnet.family === 6 || addressRange(subnet) !== "unicast");

/**
 * The subnets that may visit private names. `words`: the setting `door.private`. Subnets within others are left out, so that a new
 * temporary address or another engine's bridge doesn't reload the door.
 */
export function privateVisitors(words: readonly string[], { attached, own }: LocalSubnets): string[] {
  const local = words.includes(LOCAL_VISITORS) ? [...PRIVATE, ...attached.flatMap(read).filter(isLan), ...own.flatMap(read)] : [];
  const kept: Prefix[] = [];
  for (const one of [...local, ...words.flatMap(read)].sort((a, b) => a.length - b.length))
    if (!kept.some((outer) => containsPrefix(outer, one))) kept.push(one);
  return kept.map(formatPrefix).sort();
}
