// Reads chains as nft lists them. A rule is read from the left, up to the first expression that isn't known here. Whatever follows that
// could be a part of it, as in `ct original ip saddr`, so only the verdict is taken from the rest.
import { type BaseChain, type Condition, FIELDS, type Field, NOT_UNDERSTOOD, type Rule } from "./rule.ts";

const KEY = FIELDS.flatMap(({ field, nft }) => (nft === null ? [] : `(?<${field}>${nft})`)).join("|");
/** A set in braces, or a word. nft and iptables-nft mean different things by `!= a,b`, so that isn't one. */
const VALUE = String.raw`\{[^}]*\}|(?!(?:set|map|vmap) )(?:(?<!!= )[\w,]+|[\w"@:][^\s,]*)`;
const CONDITION = new RegExp(`^(?:${KEY}) (?<not>!= )?(?<value>${VALUE}) (?![/&|.])`);
const VERDICT_MAP = new RegExp(`^(?<start>(?:.* )?(?:${KEY})) vmap \\{ (?<entries>.*) \\}$`);
const VERDICT = /(?:^| )(?:(accept|drop|return)|reject(?: with (\w+).*)?|(jump|goto) (\S+)|xt target "?REJECT"?)$/;
/** Statements that have no say in the verdict. */
const REMARKS =
  /\bcomment ".*"$|\blog(?: prefix "[^"]*"| (?:level|group|flags) \w+)*(?= |$)|(?<!\S)counter(?: packets \d+ bytes \d+)?(?= |$)/g;
const UNKNOWN_VERDICT = /\b(?:vmap|queue|synproxy|xt target (?!"?(?:LOG|NFLOG|MARK|TCPMSS)\b))|#/;

const having = (field: Field, value: string): Condition => ({ field, isNegated: false, values: [value] });

/** A header's field only matches packets that have this header, even if it is negated. */
function impliedBy(expression: string): Condition[] {
  const [header = ""] = expression.split(" ");
  if (header === "ip" || header === "ip6") return [having("family", header === "ip" ? "ipv4" : "ipv6")];
  return /^(tcp|udp|icmp|icmpv6|sctp|dccp|igmp|esp|ah)$/.test(header) ? [having("protocol", header)] : [];
}

/** nft doesn't list the condition that a kind of reject needs. */
const REJECT_NEEDS: Readonly<Record<string, Condition>> = {
  icmp: having("family", "ipv4"),
  icmpv6: having("family", "ipv6"),
  tcp: having("protocol", "tcp"),
};

function conditionsOf(text: string): Condition[] {
  if (text === "") return [];
  const found = CONDITION.exec(`${text} `);
  if (found === null) return [...impliedBy(text), NOT_UNDERSTOOD];
  const { field } = FIELDS.find((one) => found.groups![one.field] !== undefined)!;
  const { not, value = "" } = found.groups!;
  const values = value.split(/[{}",\s]+/).filter((one) => one !== "");
  return [...impliedBy(text), { field, isNegated: not !== undefined, values }, ...conditionsOf(text.slice(found[0].length))];
}

/** A verdict map becomes one rule for each of its entries. */
function rulesOf(line: string): Rule[] {
  const { start, entries } = VERDICT_MAP.exec(line)?.groups ?? {};
  if (entries !== undefined) return entries.split(", ").flatMap((entry) => rulesOf(`${start} ${entry.replace(" : ", " ")}`));
  const verdict = VERDICT.exec(line);
  const conditions = conditionsOf(line.slice(0, verdict?.index));
  if (verdict === null) return [{ conditions, action: UNKNOWN_VERDICT.test(line) ? "unknown" : "continue" }];
  const [, plain, rejection = "", jump, target = ""] = verdict;
  return [{ conditions: conditions.concat(REJECT_NEEDS[rejection] ?? []), action: (plain ?? jump ?? "drop") as Rule["action"], target }];
}

/** The rules in the listing of a chain. A chain that is written into its jump counts as an unknown verdict. */
export const nftRules = (listing: string): Rule[] =>
  listing
    .replace(/(?:jump|goto) \{\n[\s\S]*?\n\t\t\}/g, "queue")
    .split("\n")
    .map((line) => line.replace(REMARKS, "").replace(/\s+/g, " ").trim())
    .filter((line) => !/^($|table |chain |type |\}|#)/.test(line))
    .flatMap(rulesOf);

/** The chains of other programs that filter packets at this hook. `listing`: of all chains. */
export function nftBaseChains(listing: string, hook: string): Omit<BaseChain, "rules">[] {
  const header = new RegExp(`chain (\\S+) \\{\\s+type filter hook ${hook} [^;]*;(?: policy (\\w+);)?`, "g");
  return [...listing.matchAll(/^table ((?:ip|ip6|inet) \S+) \{(?: #.*)?\n([\s\S]*?)^\}/gm)]
    .filter(([, table = ""]) => !/^inet weft(_anchor|_guard|_closed)?$/.test(table))
    .flatMap(([, table = "", body = ""]) =>
      [...body.matchAll(header)].map(([, name = "", policy]) => ({ table, name, policy: policy === "drop" ? "drop" : "accept" })),
    );
}
