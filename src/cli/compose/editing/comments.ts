// Writes a setting's comment at the end of the setting's line, and takes it out again. In flow style, that line may have other settings
// too, or a comment of the user's, which stays in front. A comment is only a hint, so it is left out where it would change a value.
import { isMap, isSeq } from "yaml";
import { orNull } from "../../../base/errors.ts";
import { itemOf, pairOf } from "./nodes.ts";
import { before, endOfLine, startOf } from "./positions.ts";
import { parsed, type Source } from "./source.ts";
import { applied, deletion, type Edit, insertion, type Span, type Splice } from "./splices.ts";
import { isSame, valueAt } from "./values.ts";

interface Commented {
  readonly path: readonly string[];
  readonly value: unknown;
  readonly comment?: string | undefined;
}

interface Edited {
  readonly source: Source;
  readonly splices: readonly Splice[];
}

/** Returns the pair or list item that the file itself has at a path. Undefined: it has none, or only through an alias. */
function itemAt({ document, root }: Source, path: readonly string[]): unknown {
  let node: unknown = root;
  let item: unknown;
  for (const key of path) {
    const pair = isMap(node) ? pairOf(node, key) : undefined;
    item = isSeq(node) ? itemOf(document, node, key) : pair;
    node = pair?.value;
  }
  return item;
}

/** Returns the text from a setting's key to the last word of that line. Null: the file doesn't have the setting with this value. */
function lineOf(source: Source, { path, value }: Commented): Span | null {
  const item = itemAt(source, path);
  if (item === undefined || !isSame(valueAt(source.value, path), value)) return null;
  const start = startOf(item);
  return { start, end: before(source.text, endOfLine(source.text, start)) };
}

/** The line may end within a scalar that has several lines. The file then stays as it is. */
function harmlessly(source: Source, edit: Edit): Edited {
  const { text, splices } = applied(source.text, [edit]);
  const next = orNull(() => parsed(source.name, text));
  return next !== null && isSame(next.value, source.value) ? { source: next, splices } : { source, splices: [] };
}

/** Adds the comment of a setting that the file has. A JSON file gets none. */
export function withComment(source: Source, setting: Commented): Edited {
  const line = setting.comment === undefined || source.isJson ? null : lineOf(source, setting);
  const comment = `# ${setting.comment}`;
  if (line === null || source.text.slice(line.start, line.end).includes(comment)) return { source, splices: [] };
  return harmlessly(source, insertion(line.end, ` ${comment}`));
}

/** Removes the comment of a setting that still has its value. A comment that the user has changed or continued stays. */
export function withoutComment(source: Source, setting: Commented): Source {
  const line = setting.comment === undefined ? null : lineOf(source, setting);
  if (line === null) return source;
  const comment = `# ${setting.comment}`;
  const found = `${source.text.slice(line.start, line.end)} #`.indexOf(`${comment} #`);
  if (found === -1) return source;
  const start = line.start + found;
  return harmlessly(source, deletion(before(source.text, start), start + comment.length)).source;
}
