// Where nodes and lines begin and end in a text. The parser's ranges of block collections include later comments, and these don't.
import { isCollection, isMap, isNode, isPair, isScalar, type Node, type Pair, visit, type YAMLMap, type YAMLSeq } from "yaml";
import { isBlockScalar } from "./nodes.ts";
import type { Span } from "./splices.ts";

export type Collection = YAMLMap | YAMLSeq;

/** Returns the offset after what the pattern matches at this offset, or the offset itself. */
export function after(text: string, offset: number, pattern: RegExp): number {
  const sticky = new RegExp(pattern, "y");
  sticky.lastIndex = offset;
  return sticky.test(text) ? sticky.lastIndex : offset;
}

/** Returns the offset at which the run of these characters before `offset` starts. */
export function before(text: string, offset: number, characters = " \t"): number {
  let at = offset;
  while (at > 0 && characters.includes(text[at - 1]!)) at--;
  return at;
}

/** Returns the offset of the line's first character. */
export const startOfLine = (text: string, offset: number): number => (offset === 0 ? 0 : text.lastIndexOf("\n", offset - 1) + 1);

/** Returns the offset of the line's CR or LF, or the end of the text. */
export const endOfLine = (text: string, offset: number): number => after(text, offset, /[^\r\n]*/);

/** Returns the white space that the line starts with. */
export function indentAt(text: string, offset: number): string {
  const start = startOfLine(text, offset);
  return text.slice(start, after(text, start, /[ \t]*/));
}

/** Reports whether only white space precedes the offset in its line. */
export function startsLine(text: string, offset: number): boolean {
  const start = before(text, offset);
  return start === 0 || text[start - 1] === "\n";
}

/** Returns the offset of the comma after an item of a flow collection, or null. */
export function commaAfter(text: string, end: number): number | null {
  const next = after(text, end, /(\s|#[^\n]*)*/);
  return text[next] === "," ? next : null;
}

/** Returns where a node or pair starts, after its tag and anchor. */
export const startOf = (item: unknown): number => ((isPair(item) ? item.key : item) as Node).range![0];

/** Reports whether a node is a map or list without brackets. */
export const isBlock = (node: unknown): node is Collection => isCollection(node) && !node.flow;

/** Returns the node that an item's text ends with. */
export function lastNodeOf(item: unknown): Node {
  if (isPair(item)) return lastNodeOf(item.value ?? item.key);
  return isBlock(item) ? lastNodeOf(item.items.at(-1)) : (item as Node);
}

/** Returns where a node or pair ends, before any comment or line end. */
export function endOf(text: string, item: unknown): number {
  const node = lastNodeOf(item);
  const [start, end] = node.range!;
  if (start === end) return before(text, end);
  if (!isBlockScalar(node) || text[end - 1] !== "\n") return end;
  return end - (text[end - 2] === "\r" ? 2 : 1);
}

/** Returns the offset after a pair's colon, and after the tag and anchor in that line. */
export const afterKey = (text: string, pair: Pair): number => after(text, endOf(text, pair.key), /\s*:([ \t]+[!&]\S*)*/);

/** Returns the indentation of a block collection's keys or dashes. */
export const indentOf = (text: string, node: Collection): string => indentAt(text, startOf(isMap(node) ? node.items[0] : node));

/** Returns a block scalar's indicators, such as `|-`, and its lines with the line end before them. A comment may lie between them. */
export function partsOfBlock(text: string, start: number, end: number): { header: Span; body: Span } {
  return { header: { start, end: after(text, start, /[|>][-+\d]*/) }, body: { start: Math.min(end, endOfLine(text, start)), end } };
}

/** Returns the comments in a span, which has no other scalars than the item's. */
export function commentsIn(text: string, { start, end }: Span, item: unknown): string[] {
  const gaps: string[] = [];
  let at = start;
  for (const node of (isPair(item) ? [item.key, item.value] : [item]).filter(isNode))
    visit(node, (_, one) => {
      if (!isScalar(one)) return;
      const scalar = { start: startOf(one), end: endOf(text, one) };
      const skipped = isBlockScalar(one) ? partsOfBlock(text, scalar.start, scalar.end).body : scalar;
      gaps.push(text.slice(at, skipped.start));
      at = skipped.end;
    });
  gaps.push(text.slice(at, end));
  return gaps.flatMap((gap) => gap.match(/(?<!\S)#[^\r\n]*/g) ?? []);
}
