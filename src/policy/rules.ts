// Turns a list of allowed words into the engine's rules. Names outside lead to rules when they are looked up (open-names.ts).
import { RULE_LIST_CALLERS, RULE_LISTS } from "../../wasm/shared/abi.ts";
import type { RuleDeclaration } from "../datapath/declarations.ts";
import { type Address, addressBits, addressRange, parseAddress, unmapped } from "../net/address.ts";
import { containsAddress, type Prefix, parsePrefix } from "../net/prefix.ts";
import { isCloudService, PUBLIC_CLOUD_SERVICES } from "./clouds.ts";
import { type Allowed, ANY_PORT, type Ports } from "./words.ts";

/** The numbers of a port's first lists: what its sandbox can connect to, and who can connect to it. */
export const SENDER_LISTS = 0;
export const CALLER_LISTS = RULE_LIST_CALLERS;
/** In each direction. */
export const LISTS_MAX = RULE_LISTS - RULE_LIST_CALLERS;

const portsOf = ({ protocol, first, last }: Ports): Ports => ({ protocol, first, last });

/** The rules of one port that follow from the list itself. */
export function staticRules(port: string, list: number, allowed: readonly Allowed[]): RuleDeclaration[] {
  return allowed.flatMap((one): RuleDeclaration[] => {
    if (one.kind === "prefix") return [{ port, list, prefix: one.prefix, ...portsOf(one), outside: false }];
    if (one.kind === "name") return [];
    return ["0.0.0.0/0", "::/0"].map((prefix) => ({ port, list, prefix, ...portsOf(one), outside: true }));
  });
}

/** Rules that allow everything. */
export const everywhere = (port: string, list: number): RuleDeclaration[] =>
  ["0.0.0.0/0", "::/0"].map((prefix) => ({ port, list, prefix, ...ANY_PORT, outside: false }));

/** The rule that lets a port's sandbox connect to an address of a name, or accept connections from it. */
export const addressRule = (port: string, list: number, address: string, ports: Ports): RuleDeclaration => ({
  ...{ port, list, prefix: `${address}/${addressBits(parseAddress(address).family)}`, outside: false },
  ...portsOf(ports),
});

/** The rule that lets the sandbox of one isolated port connect to another one. */
export const linkRule = (client: string, port: string, ports: Ports): RuleDeclaration => ({
  ...{ port, client, list: CALLER_LISTS, prefix: "", outside: false },
  ...portsOf(ports),
});

/**
 * Addresses that aren't on the internet: those that the registries of special addresses list as not globally reachable (RFC 6890 and its
 * successors), and ranges mapped to IPv4 addresses.
 */
const SPECIAL = [
  ...["0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24"],
  ...["192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3"],
  ...["::/3", "2001::/23", "2001:db8::/32", "2002::/16", "4000::/2", "8000::/1"],
] as const;

const SPECIAL_PREFIXES = SPECIAL.map((prefix) => parsePrefix(prefix));
const TRANSLATED = parsePrefix("64:ff9b::/96");

/**
 * The address that decides whether this one is on the internet, as in the engine: a NAT64 address leads to the IPv4 address in its last
 * bits (RFC 6052).
 */
export function placeOf(text: string): Address {
  const address = parseAddress(text);
  return containsAddress(TRANSLATED, address) ? { family: 4, value: address.value & 0xffffffffn } : address;
}

/** Reports whether no name outside opens this address on any host, because it is local, or a service of the host's cloud. */
export function isNeverOpened(text: string): boolean {
  const address = unmapped(placeOf(text));
  return ["loopback", "linkLocal", "unspecified"].includes(addressRange(address)) || isCloudService(address);
}

/** Reports whether the address is private or reserved, or in one of the host's `subnets`, such as a LAN with global IPv6 addresses. */
export function isOffInternet(text: string, subnets: readonly Prefix[]): boolean {
  const address = placeOf(text);
  return [SPECIAL_PREFIXES, subnets].some((prefixes) => prefixes.some((prefix) => containsAddress(prefix, address)));
}

/** The rules for what isn't on the internet. `own`: the host's subnets and addresses, as prefixes. */
export const insideRules = (own: readonly string[]): RuleDeclaration[] =>
  [...new Set([...SPECIAL, ...PUBLIC_CLOUD_SERVICES, ...own])].map((prefix) => ({
    ...{ port: null, list: 0, prefix, protocol: "any", first: 0, last: 65535, outside: false },
  }));
