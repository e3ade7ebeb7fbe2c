// The parts of an nftables table, as plain data and as text.
//
// nft's language has no quoting for the names of chains, sets and maps, and new versions add keywords: 1.1.7 rejects a chain `tunnel`. No
// keyword has an underscore, so the text has `weft_` before each name. Callers write names without it, also in rules.
import { addressBits, parseAddress } from "../net/address.ts";
import { type Prefix, parsePrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";

export const TABLE = "inet weft";

/** The name that nftables knows a chain, set or map by. */
export const prefixed = (name: string): string => `weft_${name}`;

/** A quoted string, or a name after `@`, `jump` or `goto`. `@th,64,32` is no set, but bits of the transport header. */
const REFERENCE = /"[^"]*"|(@(?!th,)|\b(?:jump|goto) )(\w+)/g;

/** A rule as a line of its chain. */
export const ruleLine = (rule: string): string =>
  `  ${rule.replace(REFERENCE, (whole, before?: string, name = "") => (before === undefined ? whole : before + prefixed(name)))}`;

/** A set or a map. Each element of a map ends with " : " and its value. */
export interface Collection {
  readonly kind: "set" | "map";
  readonly name: string;
  readonly type: string;
  /** In nft's language, without duplicates. */
  readonly elements: readonly string[];
  /** Whether elements can be ranges. */
  readonly interval: boolean;
}

export function collection(kind: "set" | "map", name: string, type: string, elements: readonly string[], interval = false): Collection {
  return { kind, name, type, elements, interval };
}

/**
 * A set of prefixes, each with whatever else has to match, in nft's language. nftables refuses overlapping intervals, so prefixes inside
 * others are left out. This depends on all prefixes of the set, so two such sets can only be compared if both are complete.
 */
export function prefixSet(name: string, type: string, elements: readonly (readonly [prefix: string, ...rest: string[]])[]): Collection {
  const prefixes = new Map<string, string[]>();
  for (const [prefix, ...others] of elements) {
    const rest = others.map((one) => ` . ${one}`).join("");
    prefixes.getOrInsert(rest, []).push(prefix);
  }
  const all = [...prefixes].flatMap(([rest, own]) => outermost(own).map((prefix) => prefix + rest));
  return collection("set", name, type, all, true);
}

/** Leaves out prefixes and addresses that are inside others. */
export function outermost(texts: readonly string[]): readonly string[] {
  if (texts.length < 2) return texts;
  const entries = texts.map((text) => ({ text, prefix: prefixOf(text) }));
  const all = new PrefixSet(entries);
  return entries.filter((one) => all.overlapping(one.prefix) === one).map(({ text }) => text);
}

function prefixOf(text: string): Prefix {
  if (text.includes("/")) return parsePrefix(text);
  const address = parseAddress(text);
  return { ...address, length: addressBits(address.family) };
}

export function collectionLines({ kind, name, type, interval, elements }: Collection): string[] {
  return [
    `${kind} ${prefixed(name)} {`,
    `  type ${type}`,
    ...(interval ? ["  flags interval"] : []),
    ...(elements.length > 0 ? [`  elements = { ${elements.join(", ")} }`] : []),
    "}",
  ];
}

/** `hook`: when the kernel runs the chain; absent: other chains jump to it. */
export function chain(name: string, rules: readonly string[], hook?: string): string[] {
  return [`chain ${prefixed(name)} {`, ...(hook === undefined ? [] : [`  ${hook}; policy accept`]), ...rules.map(ruleLine), "}"];
}

export const quoted = (text: string): string => `"${text}"`;
