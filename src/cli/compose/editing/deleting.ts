// Edits that delete entries of a map or list. The comments in their lines stay. The text must end with a line end.
import {
  after,
  before,
  type Collection,
  commaAfter,
  commentsIn,
  endOf,
  endOfLine,
  indentAt,
  startOf,
  startOfLine,
  startsLine,
} from "./positions.ts";
import type { Source } from "./source.ts";
import { deletion, type Edit } from "./splices.ts";

/** Deletes all lines of a node or pair. Their comments get its indentation, so that they can't become part of a block scalar above. */
export function deleteLines({ text, lineEnd }: Source, item: unknown): Edit {
  const lines = { start: startOfLine(text, startOf(item)), end: after(text, endOfLine(text, endOf(text, item)), /\r?\n/) };
  const indent = indentAt(text, lines.start);
  const comments = commentsIn(text, lines, item);
  return { ...lines, inserted: comments.map((comment) => indent + comment + lineEnd).join("") };
}

/** Deletes the blank line that separates a top-level key from the one before it. */
function deleteGap({ text }: Source, items: readonly unknown[], item: unknown): Edit[] {
  const previous = items[items.indexOf(item) - 1];
  if (previous === undefined) return [];
  const end = startOfLine(text, startOf(item));
  const start = startOfLine(text, end - 1);
  return start > endOf(text, previous) && text.slice(start, end).trim() === "" ? [deletion(start, end)] : [];
}

/** Deletes an item with the comma after it. `isLast`: no item after it stays. */
function deleteFlowItem(source: Source, item: unknown, isLast: boolean): Edit[] {
  const { text, lineEnd } = source;
  const start = startOf(item);
  const end = endOf(text, item);
  const comma = commaAfter(text, end);
  const edits = comma === null ? [] : [deletion(comma, isLast ? comma + 1 : after(text, comma + 1, /[ \t]*(?=[^\s#])/))];
  const isFirstInLine = startsLine(text, start);
  if (isFirstInLine && /^\s*,?\s*(#.*)?$/.test(text.slice(end, endOfLine(text, end)))) return [deleteLines(source, item), ...edits];
  const comments = commentsIn(text, { start, end }, item).map((comment) => ` ${comment}${lineEnd}${indentAt(text, start)} `);
  return [{ start: isLast && !isFirstInLine ? before(text, start) : start, end, inserted: comments.join("") }, ...edits];
}

function deleteFromFlow(source: Source, node: Collection, doomed: ReadonlySet<unknown>): Edit[] {
  const { text } = source;
  const items: unknown[] = node.items;
  const lastKept = items.findLastIndex((item) => !doomed.has(item));
  const inside = { start: startOf(node) + 1, end: endOf(text, node) - 1 };
  if (lastKept === -1 && commentsIn(text, inside, node).length === 0) return [deletion(inside.start, inside.end)];
  const edits = items.flatMap((item, at) => (doomed.has(item) ? deleteFlowItem(source, item, at > lastKept) : []));
  // JSON allows no comma at the end, so one only stays if the collection had it.
  if (lastKept === -1 || commaAfter(text, endOf(text, items.at(-1))) !== null) return edits;
  const comma = commaAfter(text, endOf(text, items[lastKept]));
  return comma === null ? edits : [...edits, deletion(comma, comma + 1)];
}

/** Deletes these pairs or items. A block collection that loses all of them becomes null. */
export function deleteItems(source: Source, node: Collection, doomed: ReadonlySet<unknown>): Edit[] {
  if (doomed.size === 0) return [];
  if (node.flow) return deleteFromFlow(source, node, doomed);
  return [...doomed].flatMap((item) => [...(node === source.root ? deleteGap(source, node.items, item) : []), deleteLines(source, item)]);
}
