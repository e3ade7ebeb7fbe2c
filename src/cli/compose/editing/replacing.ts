// Edits that replace a key's value or a list's item. Its tag, its anchor and the comment in its line stay.
import { isPair, isScalar, type Pair, Scalar, type YAMLSeq } from "yaml";
import { UsageError } from "../../errors.ts";
import { following } from "./adding.ts";
import { isBlockScalar, isNull } from "./nodes.ts";
import { afterKey, before, endOf, endOfLine, indentAt, isBlock, partsOfBlock, startOf, startOfLine, startsLine } from "./positions.ts";
import { block, inline, jsonText, type Printed, stringText, UNPRINTABLE } from "./printing.ts";
import type { Source } from "./source.ts";
import { type Edit, insertion, type Span } from "./splices.ts";

/** `item`: here and below, a map's pair or a list's node. */
const nodeOf = (item: unknown): unknown => (isPair(item) ? item.value : item);

function spanOf(text: string, item: unknown): Span {
  const node = nodeOf(item);
  const end = endOf(text, item);
  if (isPair(item) && isBlock(node)) return { start: endOfLine(text, afterKey(text, item)), end };
  return { start: node === null ? end : Math.min(startOf(node), end), end };
}

/** Returns a value as the file spells it. That of a block collection starts with the line end after its key. */
export function spelling({ text }: Source, item: unknown): string {
  const { start, end } = spanOf(text, item);
  return text.slice(start, end);
}

/** Returns the part of a value before the comment in its line, and the lines below. */
function partsOf(text: string, item: unknown): { header: Span; body: Span } {
  const span = spanOf(text, item);
  if (isBlockScalar(nodeOf(item))) return partsOfBlock(text, span.start, span.end);
  if (isPair(item) && isBlock(item.value)) return { header: { start: afterKey(text, item), end: afterKey(text, item) }, body: span };
  return { header: span, body: { start: endOfLine(text, span.end), end: endOfLine(text, span.end) } };
}

/** `head` takes the value's place, and `lines` follow the end of that line. */
function replace({ text }: Source, item: unknown, head: string, lines = ""): Edit[] {
  const { header, body } = partsOf(text, item);
  const colon = nodeOf(item) === null ? ":" : "";
  const space = header.start === header.end && head !== "" ? " " : "";
  const first = { start: head === "" ? before(text, header.start) : header.start, end: header.end, inserted: colon + space + head };
  return lines === "" && body.start === body.end ? [first] : [first, { ...body, inserted: lines }];
}

/** Puts back what `spelling` has returned. */
export function restore(source: Source, item: unknown, spelt: string, isFlow: boolean): Edit[] {
  if (/^[\r\n]/.test(spelt)) return replace(source, item, "", spelt);
  if (!/^[|>]/.test(spelt)) return replace(source, item, spelt === "" && isFlow ? "null" : spelt);
  const { header, body } = partsOfBlock(spelt, 0, spelt.length);
  return replace(source, item, spelt.slice(0, header.end), spelt.slice(body.start));
}

/** Null: a block scalar can't have this value without further indicators. */
function blockScalar(source: Source, old: Scalar, value: string): Printed | null {
  const lines = value.replace(/\n$/, "").split("\n");
  const indent = /\n( +)\S/.exec(spelling(source, old))?.[1];
  if (indent === undefined || !/^\S/.test(value) || !/\S/.test(lines.at(-1)!) || lines.some((line) => UNPRINTABLE.test(line))) return null;
  const style = old.type === Scalar.BLOCK_FOLDED && lines.length === 1 ? ">" : "|";
  return { head: value.endsWith("\n") ? style : `${style}-`, lines: lines.map((line) => line && indent + line) };
}

/** Writes a new value. A string keeps the style of the old one if it can. */
export function replaceValue(source: Source, item: unknown, value: unknown, isFlow: boolean, step: string): Edit[] {
  const old = nodeOf(item);
  if (typeof value === "string" && isScalar(old) && !isNull(old)) {
    const kept = isBlockScalar(old) ? blockScalar(source, old, value) : null;
    if (kept !== null) return replace(source, item, kept.head, following(source, "", kept.lines));
    return replace(source, item, stringText(source, value, isFlow, old.type));
  }
  const key = isPair(item) && isScalar(item.key) ? item.key.value : undefined;
  const indent = indentAt(source.text, startOf(item));
  if (source.isJson && startsLine(source.text, startOf(item))) return replace(source, item, jsonText(source, value, indent, step));
  if (isFlow || !isPair(item)) return replace(source, item, inline(source, value, isFlow, key));
  const { head, lines } = block(source, value, step, key);
  return replace(source, item, head, following(source, indent, lines));
}

/** Replaces an alias of a map with a map that merges it. */
export function mergeAlias(source: Source, pair: Pair): Edit[] {
  return replace(source, pair, `{ <<: ${spelling(source, pair)} }`);
}

/** Turns a list of names into a map of nulls, which means the same for a service's networks. */
export function listToMap(source: Source, pair: Pair, path: readonly string[], step: string): Edit[] {
  const { text } = source;
  const list = pair.value as YAMLSeq;
  const keyIndent = indentAt(text, startOf(pair));
  const edits = list.items.flatMap((item): Edit[] => {
    const start = startOf(item);
    const end = endOf(text, item);
    const lineStart = startOfLine(text, start);
    // Compose replaces no variables in keys.
    const isName = isScalar(item) && /^[^\s$=]+$/.test(String(item.value)) && !isBlockScalar(item) && !source.shared.has(item);
    if (!isName || !(list.flow || /^ *-[ \t]+$/.test(text.slice(lineStart, start))))
      throw new UsageError(
        `${path.join(".")} in ${source.name} is a list with more than plain names: write it as a map, and run this again`,
      );
    const key = stringText(source, String(item.value), list.flow === true, item.type);
    if (list.flow) return [{ start, end, inserted: `${key}: null` }];
    const indent = indentAt(text, start);
    return [{ start: lineStart, end, inserted: (indent === keyIndent ? indent + step : indent) + key }, insertion(end, ":")];
  });
  if (!list.flow) return edits;
  const start = startOf(list);
  const end = endOf(text, list);
  const padding = (inner: number): string => (edits.length > 0 && /\S/.test(text[inner]!) ? " " : "");
  return [
    { start, end: start + 1, inserted: `{${padding(start + 1)}` },
    ...edits,
    { start: end - 1, end, inserted: `${padding(end - 2)}}` },
  ];
}
