// Which prefixes the host itself needs, and what that means for the subnets of its networks. This is a pure function of the host's routing
// (rules, the routes of all tables that they use, addresses), its name servers, and the peers of its overlays.
//
//   claim       meaning                                                     subnets that Weft chooses       subnets that the user names
//   used        a host of the cluster uses it, and the network would be     overlap if nothing else is free are refused
//               on all of them
//   attached    the host has an address or neighbours there                 never overlap                   are refused
//   needed      a single address: a name server or a peer                   never overlap                   are allowed, with a warning
//   diverted    another routing table directs packets elsewhere first       overlap if nothing else is free are allowed, with a warning
//   routed      the host reaches it through a router or tunnel              overlap if nothing else is free are allowed
//
// A route doesn't show which of its addresses are in use. Companies route 172.16.0.0/12 as a whole, and a VPN for all traffic has 0.0.0.0/1
// and 128.0.0.0/1. So routed prefixes are avoided as long as another subnet is free, and the widest are given up first. Routes without a
// destination (blackhole, unreachable, prohibit, throw) don't count.
import { addressBits, type Family, formatAddress, tryParseAddress } from "../net/address.ts";
import { containsAddress, containsPrefix, formatPrefix, type Prefix, parsePrefix, tryParsePrefix } from "../net/prefix.ts";
import { isIpv6 } from "../net/text.ts";

export interface HostRule {
  readonly family: number;
  readonly priority: number;
  readonly table: number;
  /** Null if the rule applies to all destinations. */
  readonly destination: string | null;
  /** Whether the rule depends on anything other than the destination. */
  readonly selective: boolean;
  /** Routes with a prefix of this length or less are ignored. */
  readonly suppressedLength: number | null;
}

export interface HostRoute {
  readonly destination: string;
  readonly gateway: string | null;
  readonly table: number;
  /** "unicast", "blackhole", "unreachable", "prohibit" or "throw" */
  readonly kind: string;
  /** Null or absent: the route has none. */
  readonly metric?: number | null;
  /** The interface that it leads through. Absent: none, or its name isn't known. */
  readonly interfaceName?: string;
}

export interface HostRouting {
  /** In the order in which the kernel evaluates them, by family. */
  readonly rules: readonly HostRule[];
  /** Without the routes to attached subnets. */
  readonly routes: readonly HostRoute[];
  /** Subnets in which the host has an address or resolves neighbours directly. */
  readonly attached: readonly string[];
  readonly addresses: readonly string[];
}

export interface HostNeeds extends HostRouting {
  /** All routes that don't lead to Weft's networks, including those to attached subnets. */
  readonly elsewhere: readonly HostRoute[];
  readonly nameServers: readonly string[];
  /** Other hosts, which overlays reach over the host's network. */
  readonly peers: readonly string[];
}

export type Claim = "used" | "attached" | "needed" | "diverted" | "routed";

export interface ReservedPrefix {
  readonly prefix: Prefix;
  readonly claim: Claim;
  /** Follows the prefix in a message: `, which ${who} is attached to`. */
  readonly what: string;
}

export const MAIN_TABLE = 254;

/** `who`: "host b" in messages of other hosts. */
export function reservedPrefixes(host: HostNeeds, who = "this host"): ReservedPrefix[] {
  const reserved: ReservedPrefix[] = [];
  const add = (text: string, claim: Claim, what: string): void => {
    const { prefix, isShared } = read(text);
    if (prefix !== null && isShared) reserved.push({ prefix, claim, what });
  };
  for (const text of host.attached) add(text, "attached", ", which this host is attached to");
  for (const text of host.addresses) add(text, "attached", `, an address of ${who}`);
  for (const text of host.nameServers) add(text, "needed", `, a name server of ${who}`);
  for (const text of host.peers) add(text, "needed", ", a peer");
  const early = { 4: tablesBeforeMain(host.rules, 4), 6: tablesBeforeMain(host.rules, 6) };
  for (const { destination, gateway, table, kind } of host.routes) {
    if (kind === "throw") continue;
    if (gateway !== null) add(gateway, "attached", `, through which ${who} reaches ${destination}`);
    if (early[isIpv6(destination) ? 6 : 4].has(table)) {
      add(destination, "diverted", `, which routing table ${table} of ${who} routes elsewhere`);
    } else if (kind === "unicast") {
      add(destination, "routed", `, which ${who} reaches through ${gateway ?? "a tunnel"}`);
    }
  }
  return reserved;
}

export interface Diversion {
  readonly rule: HostRule;
  readonly route: HostRoute;
  /** Whether the route only leads part of the subnet elsewhere. */
  readonly isPart: boolean;
}

/** The metrics of the routes that the kernel creates for an interface's addresses. */
const OWN_METRICS = { 4: 0, 6: 256 } as const;

/**
 * Returns the route that directs packets for `subnet`, or for part of it, elsewhere. The network's own route is in the main table, where a
 * longer prefix or a lower metric wins, and other tables may take precedence. `routes`: those that lead elsewhere.
 */
export function diversionOf(subnet: Prefix, { rules, routes }: Pick<HostRouting, "rules" | "routes">): Diversion | null {
  const near = routes.flatMap((route) => {
    const { prefix } = read(route.destination);
    const overlaps = prefix !== null && (containsPrefix(prefix, subnet) || containsPrefix(subnet, prefix));
    return overlaps ? { route, length: prefix.length } : [];
  });
  if (near.length === 0) return null;
  for (const rule of rules) {
    if (rule.family !== subnet.family || rule.selective || !covers(rule.destination, subnet)) continue;
    const shortest = (rule.suppressedLength ?? -1) + 1;
    const hasOwn = rule.table === MAIN_TABLE && subnet.length >= shortest;
    const inTable = near.filter(({ route, length }) => route.table === rule.table && length >= shortest);
    const whole = inTable.filter(({ length }) => length <= subnet.length).sort((a, b) => b.length - a.length)[0];
    const isFirst = !hasOwn || (whole?.length === subnet.length && (whole.route.metric ?? 0) <= OWN_METRICS[subnet.family]);
    if (whole !== undefined && isFirst && whole.route.kind !== "throw") return { rule, route: whole.route, isPart: false };
    const parts = inTable.filter(({ route, length }) => length > subnet.length && route.kind !== "throw");
    const [part] = parts.sort((a, b) => a.length - b.length);
    if (part !== undefined) return { rule, route: part.route, isPart: true };
    if (hasOwn) return null;
  }
  return null;
}

/** The route as `ip route` shows it: "172.18.0.0/24 via 10.8.0.1 dev tun0". */
export function describeRoute({ destination, gateway, kind, interfaceName }: HostRoute): string {
  const type = kind === "unicast" ? "" : `${kind} `;
  return `${type}${destination}${gateway === null ? "" : ` via ${gateway}`}${interfaceName === undefined ? "" : ` dev ${interfaceName}`}`;
}

/** "10.0.0.0/8, which this host is attached to". A single address is shown without its length. */
export function describeReserved({ prefix, what }: Pick<ReservedPrefix, "prefix" | "what">): string {
  return (prefix.length === addressBits(prefix.family) ? formatAddress(prefix) : formatPrefix(prefix)) + what;
}

/** Tables that take precedence over the main one, for all packets to some addresses. */
function tablesBeforeMain(rules: readonly HostRule[], family: Family): Set<number> {
  const tables = new Set<number>();
  for (const rule of rules) {
    if (rule.family !== family || rule.selective) continue;
    if (rule.table === MAIN_TABLE && rule.destination === null) break;
    if (rule.table !== MAIN_TABLE) tables.add(rule.table);
  }
  return tables;
}

function covers(destination: string | null, subnet: Prefix): boolean {
  if (destination === null) return true;
  const { prefix } = read(destination);
  return prefix !== null && containsPrefix(prefix, subnet);
}

interface Known {
  /** Null if the text isn't a prefix. */
  readonly prefix: Prefix | null;
  /** False for default routes and for link-local, multicast and loopback prefixes, which don't conflict with networks. */
  readonly isShared: boolean;
}

/** Parsed texts: a host's routes hardly change between two calls. */
const known = new Map<string, Known>();
const FAST_MAX = 50_000;
/** Unspecified, loopback, link-local and multicast addresses. */
const APART = ["0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "::/127", "fe80::/10", "ff00::/8"].map((text) =>
  parsePrefix(text),
);

/** `text` is a prefix or a single address. Only link-local addresses have a zone ("fe80::1%eth0"), and these don't matter here. */
function read(text: string): Known {
  let found = known.get(text);
  if (found === undefined) {
    const address = tryParseAddress(text);
    const prefix = address === null ? tryParsePrefix(text) : { ...address, length: addressBits(address.family) };
    const isShared = prefix !== null && prefix.length > 0 && !APART.some((apart) => containsAddress(apart, prefix));
    found = { prefix, isShared };
    if (known.size >= FAST_MAX) known.clear();
    known.set(text, found);
  }
  return found;
}
