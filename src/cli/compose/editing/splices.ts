// Changes to a text. An edit is planned against the parser's positions, and a splice records it, so that it can be taken back to the byte.

export interface Splice {
  /** In the text as it was when the splice was made. */
  readonly offset: number;
  readonly removed: string;
  readonly inserted: string;
}

export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Replaces a span of the parsed text. */
export interface Edit extends Span {
  readonly inserted: string;
}

/** Returns an edit that only adds text. */
export const insertion = (offset: number, inserted: string): Edit => ({ start: offset, end: offset, inserted });

/** Returns an edit that only removes text. */
export const deletion = (start: number, end: number): Edit => ({ start, end, inserted: "" });

/** Makes all edits at once. Those at the same offset keep their order, and deletions may overlap. */
export function applied(text: string, edits: readonly Edit[]): { text: string; splices: Splice[] } {
  const splices: Splice[] = [];
  let result = "";
  let done = 0;
  for (const { start, end, inserted } of edits.toSorted((one, other) => one.start - other.start)) {
    result += text.slice(done, start);
    const removed = text.slice(Math.max(done, start), end);
    if (removed !== inserted) splices.push({ offset: result.length, removed, inserted });
    result += inserted;
    done = Math.max(done, end);
  }
  return { text: result + text.slice(done), splices };
}

/** Returns the text before the splices, which are in the order in which they were made. Nothing else may have changed it since. */
export function reverted(text: string, splices: readonly Splice[]): string {
  return splices.reduceRight(
    (later, { offset, removed, inserted }) => later.slice(0, offset) + removed + later.slice(offset + inserted.length),
    text,
  );
}
