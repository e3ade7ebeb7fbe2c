// Prints new values, and copies of nodes, as YAML or JSON. A value is JSON-like, a Map, or a node of the file, which keeps its spelling
// and tags, but not its anchors.
import { isAlias, isMap, isNode, isScalar, isSeq, Scalar } from "yaml";
import { isBlockScalar, isNull, tagOf } from "./nodes.ts";
import type { Source } from "./source.ts";

export type Entry = readonly [key: unknown, value: unknown];

/** A value's text in the line of its key, and the lines below it. */
export interface Printed {
  readonly head: string;
  readonly lines: readonly string[];
}

/** Without quotes, some version of YAML may read such text as a number, a date, a boolean or null. */
const AMBIGUOUS = /^(y|n|yes|no|on|off|true|false|null|~|=|<<)?$|^[-+.\d]/i;
const SYNTAX = /^[\s?:,[\]{}#&*!|>'"%@`]|[\s:]$|: | #/;
/** Compose 1 also refuses a colon or question mark there. */
const FLOW_SYNTAX = /[,[\]{}:?]/;
/** Line ends, and other characters that only an escape can spell. */
export const UNPRINTABLE = /[\p{Cc}\p{Cs}\u2028\u2029\ufeff\ufffe\uffff]/u;

const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
const doubleQuoted = (text: string): string => JSON.stringify(text).replace(new RegExp(UNPRINTABLE, "gu"), escaped);

/** Returns a string in the wanted style if it can be written so, and otherwise in double quotes. */
export function stringText({ isJson }: Source, text: string, isFlow: boolean, style: Scalar["type"] = Scalar.PLAIN): string {
  if (isJson || style === Scalar.QUOTE_DOUBLE || UNPRINTABLE.test(text)) return doubleQuoted(text);
  if (style === Scalar.QUOTE_SINGLE) return `'${text.replaceAll("'", "''")}'`;
  return AMBIGUOUS.test(text) || SYNTAX.test(text) || (isFlow && FLOW_SYNTAX.test(text)) ? doubleQuoted(text) : text;
}

function entriesOf(value: unknown): Entry[] | null {
  if (isMap(value)) return value.items.map((pair) => [pair.key, pair.value]);
  if (value instanceof Map) return [...value];
  return typeof value !== "object" || value === null || isNode(value) || Array.isArray(value) ? null : Object.entries(value);
}

function itemsOf(value: unknown): readonly unknown[] | null {
  if (isSeq(value)) return value.items;
  return Array.isArray(value) ? value : null;
}

function scalarText(source: Source, value: unknown, isFlow: boolean, key: unknown): string {
  if (typeof value === "string") return stringText(source, value, isFlow, key === "weft.egress" ? Scalar.QUOTE_DOUBLE : Scalar.PLAIN);
  if (isAlias(value)) return `*${value.source}`;
  if (isNull(value)) return "null";
  if (!isScalar(value)) return String(value);
  const spelt = source.text.slice(value.range![0], value.range![1]);
  const isPlain = value.type === Scalar.PLAIN;
  const isUnfit = isBlockScalar(value) || spelt.includes("\n") || (isPlain && isFlow && FLOW_SYNTAX.test(spelt));
  return isUnfit || value.tag === "tag:yaml.org,2002:str" ? doubleQuoted(value.source ?? "") : spelt;
}

/** Returns a value in one line, with brackets for its maps and lists. `isFlow`: it will stand between brackets. */
export function inline(source: Source, value: unknown, isFlow: boolean, key?: unknown): string {
  const entries = entriesOf(value)?.map((entry) => flowEntry(source, entry));
  const items = itemsOf(value)?.map((item) => inline(source, item, true));
  const tag = tagOf(value) === undefined ? "" : `${tagOf(value)} `;
  if (entries !== undefined) return entries.length === 0 ? `${tag}{}` : `${tag}{ ${entries.join(", ")} }`;
  return tag + (items === undefined ? scalarText(source, value, isFlow, key) : `[${items.join(", ")}]`);
}

/** Returns an entry of a flow map, in one line. */
export const flowEntry = (source: Source, [key, value]: Entry): string =>
  `${inline(source, key, true)}: ${inline(source, value, true, key)}`;

/** Returns a value as JSON in several lines, of which all but the first get the indentation. */
export function jsonText({ lineEnd }: Source, value: unknown, indent: string, step: string): string {
  const plain = (_: string, one: unknown): unknown => (one instanceof Map ? Object.fromEntries(one) : (one ?? null));
  return JSON.stringify(value, plain, step)
    .split("\n")
    .map((line) => line.replace(/(?!\t)./gsu, (one) => (UNPRINTABLE.test(one) ? escaped(one) : one)))
    .join(lineEnd + indent);
}

/** Returns a value in block style. Its lines are indented relative to its key. */
export function block(source: Source, value: unknown, step: string, key?: unknown): Printed {
  const lines =
    entriesOf(value)?.flatMap((entry) => blockEntry(source, entry, step)) ??
    itemsOf(value)?.flatMap((item) => blockItem(source, item, step)) ??
    [];
  if (lines.length === 0) return { head: inline(source, value, false, key), lines };
  return { head: tagOf(value) ?? "", lines: lines.map((line) => step + line) };
}

/** Returns the lines of an entry of a block map, without the map's indentation. */
export function blockEntry(source: Source, [key, value]: Entry, step: string): string[] {
  const { head, lines } = block(source, value, step, key);
  return [`${inline(source, key, false)}: ${head}`.trimEnd(), ...lines];
}

function blockItem(source: Source, item: unknown, step: string): string[] {
  const entries = tagOf(item) === undefined ? entriesOf(item) : null;
  const lines = entries?.flatMap((entry) => blockEntry(source, entry, step)) ?? [];
  return lines.length === 0 ? [`- ${inline(source, item, false)}`] : lines.map((line, at) => (at === 0 ? "- " : "  ") + line);
}
