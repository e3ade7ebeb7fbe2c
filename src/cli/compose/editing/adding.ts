// Edits that add entries to the end of a map, a list or the file, in the style of what is there.
import { isMap, isScalar, isSeq, type YAMLMap, type YAMLSeq } from "yaml";
import { isBlockScalar } from "./nodes.ts";
import {
  after,
  before,
  type Collection,
  commaAfter,
  endOf,
  endOfLine,
  indentAt,
  indentOf,
  isBlock,
  lastNodeOf,
  startOf,
  startsLine,
} from "./positions.ts";
import { blockEntry, type Entry, flowEntry, inline, jsonText } from "./printing.ts";
import type { Source } from "./source.ts";
import { deletion, type Edit, insertion } from "./splices.ts";

/** Returns how much deeper a collection is indented than its parent, or null if it doesn't show that. */
export function stepBetween({ text }: Source, parent: YAMLMap, node: unknown): string | null {
  return (isBlock(node) && indentOf(text, node).slice(indentOf(text, parent).length)) || null;
}

/** Returns the file's step of indentation. Maps are asked first, because a list is often indented less. */
export function stepOf(source: Source): string {
  const { root, text } = source;
  if (root === null || root.items.length === 0) return "  ";
  if (root.flow) return indentOf(text, root) || "  ";
  const values = root.items.map(({ value }) => value);
  const shown = [...values.filter(isMap), ...values.filter(isSeq)].find((one) => stepBetween(source, root, one) !== null);
  return stepBetween(source, root, shown) ?? "  ";
}

/** Returns lines for the end of another line, so that a file without a final line end stays so. */
export const following = ({ lineEnd }: Source, indent: string, lines: readonly string[]): string =>
  lines.map((line) => lineEnd + (line === "" ? "" : indent + line)).join("");

function addToBlock(source: Source, node: Collection, lines: readonly string[]): Edit[] {
  const { text } = source;
  const indent = indentOf(text, node);
  // Comments that are indented deeper belong to the last item.
  const end = after(text, endOfLine(text, endOf(text, node)), new RegExp(`(\\r?\\n${indent} +#[^\\r\\n]*)*`));
  return [insertion(end, following(source, indent, lines))];
}

/** `itemsAt`: prints the items for lines of their own with this indentation, or for null to follow others in a line. */
function addToFlow(source: Source, node: Collection, step: string, itemsAt: (indent: string | null) => string[]): Edit[] {
  const { text, lineEnd } = source;
  const ownLines = (indent: string): string => lineEnd + indent + itemsAt(indent).join(`,${lineEnd}${indent}`);
  const last = node.items.at(-1);
  if (last === undefined) {
    const start = startOf(node) + 1;
    const isTight = start === endOf(text, node) - 1;
    const indent = indentAt(text, start);
    if (source.isJson && text.trim().includes("\n")) return [insertion(start, ownLines(indent + step) + (isTight ? lineEnd + indent : ""))];
    const padding = isMap(node) ? " " : "";
    return [insertion(start, padding + itemsAt(null).join(", ") + (isTight ? padding : ""))];
  }
  const end = endOf(text, last);
  // A comma directly after a colon or tag would become a part of it.
  const comma = startOf(lastNodeOf(last)) >= end ? " ," : ",";
  if (!startsLine(text, startOf(last))) return [insertion(end, `${comma} ${itemsAt(null).join(", ")}`)];
  const lines = ownLines(indentAt(text, startOf(last)));
  const lineStop = endOfLine(text, end);
  const rest = text.slice(end, lineStop);
  if (/^\s*,\s*(#.*)?$/.test(rest)) return [insertion(lineStop, `${lines},`)];
  if (/^\s*(#.*)?$/.test(rest) && commaAfter(text, end) === null) return [insertion(end, comma), insertion(lineStop, lines)];
  return [insertion(end, comma + lines)];
}

/** Reports whether a blank line precedes some top-level key, or the comments above it. */
function separatesKeys(text: string, root: YAMLMap): boolean {
  return root.items.slice(1).some((pair, at) => /\n[ \t]*\r?\n/.test(text.slice(endOf(text, root.items[at]), startOf(pair))));
}

/** Reports whether blank lines after the map would become a part of its last value. */
function keepsBlankLines(text: string, map: YAMLMap): boolean {
  const last = lastNodeOf(map);
  return isBlockScalar(last) && after(text, startOf(last), /.\d?\+/) > startOf(last);
}

/** Adds top-level keys in block style after the last line that isn't blank, but before `...`. */
export function addToFile(source: Source, entries: readonly Entry[], step: string): Edit[] {
  const { text, root, document, lineEnd } = source;
  const marker = /(?<=^|\n)\.\.\.(?!\S)/.exec(text)?.index ?? text.length;
  const filled = before(text, marker, " \t\r\n");
  const gap = root !== null && separatesKeys(text, root) && !keepsBlankLines(text, root) ? [""] : [];
  const lines = entries.flatMap((entry) => [...gap, ...blockEntry(source, entry, step)]);
  if (filled === 0) return [insertion(0, lines.join(lineEnd) + lineEnd)];
  const end = endOfLine(text, Math.max(filled, root === null ? 0 : endOf(text, root)));
  const added = insertion(end, following(source, root === null ? "" : indentOf(text, root), lines));
  const { contents } = document;
  if (!isScalar(contents) || !contents.source) return [added];
  return [deletion(before(text, startOf(contents)), endOf(text, contents)), added];
}

/** Adds keys that the map doesn't have. */
export function addToMap(source: Source, map: YAMLMap, entries: readonly Entry[], step: string): Edit[] {
  if (entries.length === 0) return [];
  if (map.flow) {
    const printed = (entry: Entry, indent: string | null): string =>
      source.isJson && indent !== null
        ? `${inline(source, entry[0], true)}: ${jsonText(source, entry[1], indent, step)}`
        : flowEntry(source, entry);
    return addToFlow(source, map, step, (indent) => entries.map((entry) => printed(entry, indent)));
  }
  if (map === source.root) return addToFile(source, entries, step);
  const lines = entries.flatMap((entry) => blockEntry(source, entry, step));
  return addToBlock(source, map, lines);
}

/** Adds strings to a list. */
export function addToList(source: Source, list: YAMLSeq, items: readonly string[], step: string): Edit[] {
  if (items.length === 0) return [];
  if (list.flow) return addToFlow(source, list, step, () => items.map((item) => inline(source, item, true)));
  const lines = items.map((item) => `- ${inline(source, item, false)}`);
  return addToBlock(source, list, lines);
}
