// The values of `--egress` and `--ingress`: a list of words that each allow something.
//
//   github.com              a name, on all ports and with all protocols
//   *.example.com:443       all names below example.com, but not example.com itself
//   *.example.com+private   the same with their private addresses, which a wildcard otherwise doesn't open
//   db:5432                 a sandbox or service
//   shop/db:5432            a service of a Compose project
//   10.1.0.0/16             a subnet, or a single address
//   [2001:db8::1]:53/udp    an IPv6 address with a port has brackets
//   internet                everything except private addresses and the host's own
//   none                    nothing; it can't be combined with other words
//
// Commas, spaces or lines separate the words. A port may be a range, and may be followed by a protocol.
// Without a protocol, it means TCP, UDP and SCTP.
//
// For `--ingress`, the words are clients, and the ports are the sandbox's own. A client is recognised by its address, so only names of
// sandboxes and services can be used.
import { domainToASCII } from "node:url";
import { invalidArgument } from "../base/errors.ts";
import { memo } from "../base/memo.ts";
import { remedy, say } from "../base/phrase.ts";
import { listWords } from "../base/text.ts";
import { addressBits, tryParseAddress } from "../net/address.ts";
import { isEncodable } from "../net/dns-name.ts";
import { isPrivateName } from "../net/domain.ts";
import { PORT_MAX, PROTOCOLS, type Protocol } from "../net/port-spec.ts";
import { containsAddress, formatPrefix, parsePrefix, prefixOf } from "../net/prefix.ts";
import { bracketed } from "../net/text.ts";
import { parseComposeReference } from "../records/compose-references.ts";

/** Destination ports. All from 0 on: protocols without ports are allowed as well. */
export interface Ports {
  readonly protocol: Protocol | "any";
  readonly first: number;
  readonly last: number;
}

/** `internet` with `isWidened` allows all lookups, whatever its ports are. */
export type Allowed = Ports &
  ({ readonly kind: "prefix"; readonly prefix: string } | NameEntry | { readonly kind: "internet"; readonly isWidened?: true });

interface NameEntry {
  readonly kind: "name";
  /** In lower case. */
  readonly name: string;
  /** It means the names that end with `name`, but not that name itself. */
  readonly below: boolean;
  /** It has several labels and ends with a dot, so it means the name outside even if a container has had it as an alias. */
  readonly isAbsolute?: true;
  /** A wildcard that also opens private addresses. */
  readonly isWidened?: true;
}

/** Follows a wildcard and its ports. */
export const PRIVATE_OPTION = "+private";
export const DNS_PORT = 53;

export const ANY_PORT: Ports = { protocol: "any", first: 0, last: PORT_MAX };

/** Reports whether it has the form "shop/db". */
export const isComposeName = (name: string): boolean => name.includes("/") && parseComposeReference(name) !== null;

/** Starts messages. */
export const DIRECTIONS = ["egress", "ingress"] as const;
type ListName = (typeof DIRECTIONS)[number];

const EXAMPLES: Readonly<Record<ListName, string>> = {
  egress: "a name (github.com, *.example.com:443, db:5432), an address (10.1.0.0/16), internet or none",
  ingress: "a sandbox or service (web, web:5432), an address (10.1.0.0/16), internet or none",
};

/** People separate entries by spaces too. "53 udp" stays one invalid word, because two would allow TCP. */
const SEPARATOR = /\s*;\s*|\s+(?!(?:tcp|udp|sctp)(?:\s|$))/i;
const URL_FORM = /^http(s?):\/\/([^/?#@]+?)(:\d+)?\/?$/i;

/** "https://example.com" is "example.com:443". A URL with a path stays as it is, because no list can restrict paths. */
const plainWord = (word: string): string =>
  word
    .replace(/^(["'])(.*)\1$/, "$2")
    .replace(URL_FORM, (_, secure: string, host: string, port?: string) => host + (port ?? (secure ? ":443" : ":80")))
    .replace(/(?<=:[\d-]+\/)(?:tcp|udp|sctp)$/i, (protocol) => protocol.toLowerCase());

/** The entries of a list as people write it, in the spelling in which they are stored. A text without any has one empty word. */
export function allowlistWords(text: string): string[] {
  // A block of text may look like a list of YAML.
  const words = listWords(text).flatMap((part) => part.replace(/^-\s+/, "").split(SEPARATOR));
  const entries = words.filter((word) => word !== "").map(plainWord);
  return entries.length === 0 ? [""] : entries;
}

/** Reads stored words, so it accepts whatever an earlier version accepted. */
export const readEgress = (words: readonly string[]): readonly Allowed[] => readList("egress", words.flatMap(allowlistWords));

/** The same for clients. */
export function readIngress(given: readonly string[]): readonly Allowed[] {
  const words = given.flatMap(allowlistWords);
  const callers = readList("ingress", words);
  for (const [index, one] of callers.entries()) {
    if (one.kind !== "name" || !(one.below || one.name.includes(".")) || isComposeName(one.name)) continue;
    throw invalidArgument(
      `invalid ingress "${words[index]}": clients outside can only be identified by address, so use ${EXAMPLES.ingress}`,
    );
  }
  return callers;
}

/** Returns the words of a request in the form that is stored. Throws INVALID_ARGUMENT even for names that can't exist. */
export function requestedWords(list: ListName, given: readonly string[]): string[] {
  const words = given.flatMap(allowlistWords).map((word) => word.replace(RESERVED, (reserved) => reserved.toLowerCase()));
  if (words.length > ENTRIES_MAX)
    throw invalidArgument(`${list} has ${words.length} entries, but a list can have at most ${ENTRIES_MAX}: use subnets, or *.DOMAIN`);
  for (const word of words) refuseMistaken(list, word);
  if (list === "egress") readEgress(words);
  else readIngress(words);
  return words;
}

const ENTRIES_MAX = 10_000;
const RESERVED = /^(?:internet|none)(?=:|$)/i;
const EVERYTHING = ["*", "0.0.0.0", "::", "all", "any", "everything"];
const HOST = ["host-gateway", "localhost"];
const LOOPBACK = [parsePrefix("127.0.0.0/8"), parsePrefix("::1/128")];
/**
 * Characters that no name has. Converting a non-ASCII name would silently drop what can't be part of a URL's host, such as the path of
 * münchen.de/path.
 */
const NO_NAME = /[^\w.*\x80-\uffff-]/;

/** Reports whether the user typed this to mean everything, not a sandbox. */
export const meansEverything = (target: string): boolean => EVERYTHING.includes(target.toLowerCase());

function refuseMistaken(list: ListName, word: string): void {
  const { target } = splitPorts(list, withoutOption(word));
  const refuse = (why: string): never => {
    throw invalidArgument(say`${list} "${word}": ${remedy`${why}`}`);
  };
  if (/^https?:\/\//i.test(word)) refuse("an allowlist can't restrict paths or users: write only the server, as in example.com:443");
  if (target.startsWith("!")) refuse("an allowlist has no deny entries: list only what is allowed");
  if (meansEverything(target))
    refuse("omit the allowlist to allow everything, or use internet, which allows everything except private addresses and this host's own");
  const address = tryParseAddress(target.replace(/\/.*$/, ""));
  if (HOST.includes(target.toLowerCase()) || (address !== null && LOOPBACK.some((prefix) => containsAddress(prefix, address))))
    refuse(
      "a sandbox can always reach itself. For programs on this host, use the host's address on the sandbox's network: its gateway, which `weft network inspect` shows. Unless the host is portable, they must also listen on that address",
    );
  if (address !== null) return;
  if (tryParseAddress(target.replace(/-.*$/, "")) !== null)
    refuse("write a range of addresses as subnets, such as 192.0.2.0/28 or 2001:db8::/124");
  if (NO_NAME.test(target) && !isComposeName(target)) throw invalidWord(list, word);
}

const invalidWord = (list: ListName, word: string): Error => invalidArgument(`invalid ${list} "${word}": use ${EXAMPLES[list]}`);

function readList(list: ListName, words: readonly string[]): readonly Allowed[] {
  const others = words.filter((word) => word.toLowerCase() !== "none");
  if (others.length === words.length) return words.map((word) => readWord(list, word));
  if (words.length > 1)
    throw invalidArgument(`${list} "none" allows nothing, so it can't be combined with ${others.join(", ") || "itself"}`);
  return [];
}

const withoutOption = (word: string): string => (word.endsWith(PRIVATE_OPTION) ? word.slice(0, -PRIVATE_OPTION.length) : word);

function readWord(list: ListName, word: string): Allowed {
  const plain = withoutOption(word);
  const read = readTarget(list, plain);
  if (plain === word) return read;
  if (read.kind === "name" && read.below) return { ...read, isWidened: true };
  throw invalidArgument(
    say`${list} "${word}": ${remedy`only a wildcard takes ${PRIVATE_OPTION}: write ${plain}. A name without * opens its private addresses anyway, and others need their subnet`}`,
  );
}

function readTarget(list: ListName, word: string): Allowed {
  const { target, ports } = splitPorts(list, word);
  if (target.toLowerCase() === "internet") return { kind: "internet", ...ports };
  const address = tryParseAddress(target);
  if (address !== null) return { kind: "prefix", prefix: formatPrefix(prefixOf(address, addressBits(address.family))), ...ports };
  if (tryParseAddress(target.replace(/\/.*$/, "")) !== null)
    return { kind: "prefix", prefix: formatPrefix(parsePrefix(target, `${list} "${word}": subnet`)), ...ports };
  return { kind: "name", ...readName(list, target, word), ...ports };
}

const PORTS = /^(.*):(\d{1,5})(?:-(\d{1,5}))?(?:\/(\w+))?$/;

/** An IPv6 address without brackets has no port. */
function splitPorts(list: ListName, word: string): { readonly target: string; readonly ports: Ports } {
  const bare = (target: string): string => target.replace(/^\[(.*)\]$/, "$1");
  const isIpv6 = !word.startsWith("[") && word.indexOf(":") !== word.lastIndexOf(":");
  const [, target, first, last = first, protocol] = (isIpv6 ? null : PORTS.exec(word)) ?? [];
  if (target === undefined) return { target: bare(word), ports: ANY_PORT };
  const range = { first: Number(first), last: Number(last) };
  if (range.first < 1 || range.last > PORT_MAX || range.last < range.first)
    throw invalidArgument(say`${list} "${word}": ${remedy`use a port from 1 to ${PORT_MAX}, or a range such as 8000-8010`}`);
  const known = PROTOCOLS.find((one) => one === protocol);
  if (protocol !== undefined && known === undefined)
    throw invalidArgument(say`${list} "${word}": ${remedy`the protocol must be ${PROTOCOLS.join(", ")}`}`);
  return { target: bare(target), ports: { protocol: known ?? "any", ...range } };
}

const LABEL = /^[a-z0-9_](?:[a-z0-9_-]*[a-z0-9_])?$/;

function readName(list: ListName, target: string, word: string): Omit<NameEntry, "kind"> {
  if (isComposeName(target)) return { name: target.toLowerCase(), below: false };
  const below = target.startsWith("*.");
  const plain = (below ? target.slice(2) : target).replace(/\.$/, "");
  const name = /^[\x21-\x7e]*$/.test(plain) ? plain.toLowerCase() : domainToASCII(plain);
  const isName = name !== "" && isEncodable(name) && name.split(".").every((label) => LABEL.test(label)) && !/(^|\.)\d+$/.test(name);
  if (!isName) throw invalidWord(list, word);
  return { name, below, ...(target.endsWith(".") && name.includes(".") && { isAbsolute: true }) };
}

/** An entry as users write it, without `PRIVATE_OPTION`. */
export function entryText(entry: Allowed): string {
  const { protocol, first, last } = entry;
  const target = entry.kind === "name" ? `${entry.below ? "*." : ""}${entry.name}` : entry.kind === "prefix" ? entry.prefix : entry.kind;
  if (first === 0) return target;
  return `${bracketed(target)}:${first === last ? first : `${first}-${last}`}${protocol === "any" ? "" : `/${protocol}`}`;
}

/**
 * Reports whether the entry opens the private addresses of its names. Strangers may control subdomains of a wildcard, as at a cloud
 * provider, and could point them to the router or the VPC. Nobody outside controls a name below .internal or .lan.
 */
export const opensPrivate = (entry: Allowed): boolean =>
  entry.kind === "name" && (!entry.below || entry.isWidened === true || isPrivateName(entry.name));

/** What the list allows for this name, given in lower case and without the trailing dot. `isLocal`: it is one of Weft's own. */
export function allowedFor(allowed: readonly Allowed[], name: string, isLocal: boolean): readonly Ports[] {
  return allowed.filter((one) => {
    if (one.kind !== "name") return false;
    // No query is for such a name, and other servers must not open anything with it.
    if (isComposeName(one.name)) return isLocal && name === one.name;
    if (one.below) return name.endsWith(`.${one.name}`);
    // A sandbox can also be looked up with the name of its network: db.shop.
    return name === one.name || (isLocal && !one.name.includes(".") && name.startsWith(`${one.name}.`));
  });
}

/**
 * Reports whether the entry lets a sandbox look up every name. Where all addresses are allowed, there is no reason to hide one. But a UDP
 * port alone is a tunnel's, and lookups would leave outside of it.
 */
export const allowsAllLookups = (entry: Allowed): boolean =>
  entry.kind === "internet" &&
  (entry.protocol !== "udp" || (entry.first <= DNS_PORT && DNS_PORT <= entry.last) || entry.isWidened === true);

/** Reports whether a sandbox with this list can look up the name. */
export const mayAsk = (allowed: readonly Allowed[], name: string): boolean =>
  allowed.some(allowsAllLookups) || allowedFor(allowed, name, false).length > 0;

/** The list with the meaning that it had before version 0.8.0, which older containers keep. */
export const widened = memo((allowed: readonly Allowed[]): readonly Allowed[] =>
  allowed.map((one) => (one.kind === "prefix" ? one : { ...one, isWidened: true })),
);
