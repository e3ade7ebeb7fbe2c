// Text files of users: settings, keys, security associations, plugin descriptions, variables. They are UTF-8, with or without a byte order
// mark, and with any line endings. Errors never quote a line, because it may contain a secret.
import { type ParseError, type ParseErrorCode, parse, visit } from "jsonc-parser";

const LINE_END = /\r\n?|\n/;

/** The message names the cause and the remedy. It follows the file's name and a colon. */
export class TextInputError extends Error {}

/** Follows the file's name and a colon. */
export const NOT_UTF8 =
  "it is not UTF-8: save it as UTF-8 (in Windows PowerShell 5, write it with `| Set-Content -Encoding utf8 FILE` instead of `> FILE`)";

/** Returns the text without a byte order mark. Throws TextInputError. */
export function decodeText(bytes: Uint8Array): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new TextInputError(NOT_UTF8);
  }
}

/** Splits a text into lines without their ends. An end after the last line doesn't start another line. */
export function textLines(text: string): string[] {
  const lines = text.split(LINE_END);
  return lines.at(-1) === "" ? lines.slice(0, -1) : lines;
}

/** Messages for the parser's errors. */
const MISTAKES: Readonly<Partial<Record<ParseErrorCode, string>>> = {
  1: "unexpected word: put names and strings in double quotes; the only other words in JSON are true, false and null",
  2: "invalid number: JSON has numbers such as 1, -2 and 0.5",
  3: 'a name in double quotes is missing ("name": value); JSON allows no comma after the last entry',
  4: "a value is missing: JSON allows no comma after the last one, and strings need double quotes",
  5: "a colon is missing between a name and its value",
  6: "a comma is missing, or this text doesn't belong here",
  7: "a closing } is missing",
  8: "a closing ] is missing",
  9: "unexpected text after the end",
  10: "JSON doesn't allow comments: remove this one",
  12: "a string has no closing double quote",
  13: "a number is incomplete",
  14: "\\u needs four hexadecimal digits",
  15: "this \\ isn't allowed in JSON: write \\\\ for a backslash",
  16: "a string contains a tab or another control character: write \\t or a similar escape",
};

/** Throws TextInputError, which names the line and the column. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new TextInputError(jsonMistake(text));
  }
}

/** Describes the names that a valid JSON text has twice, of which parsers only keep the last. "a.b" is the same as "b" within "a". */
export function repeatedNames(text: string): string[] {
  const lines = new Map<string, number>();
  const found: string[] = [];
  visit(text, {
    onObjectProperty(name, _offset, _length, line, _column, parents) {
      const path = [...parents(), name].join(".");
      const before = lines.get(path);
      if (before !== undefined) found.push(`line ${line + 1} has ${JSON.stringify(path)} again, after line ${before + 1}`);
      lines.set(path, line);
    },
  });
  return found;
}

/** Like `parseJson`, but refuses a name that occurs twice. */
export function parseUniqueJson(text: string): unknown {
  const value = parseJson(text);
  const [repeated] = repeatedNames(text);
  if (repeated !== undefined) throw new TextInputError(`${repeated}: remove one of them`);
  return value;
}

function jsonMistake(text: string): string {
  if (text.trim() === "") return "it is empty";
  const errors: ParseError[] = [];
  parse(text, errors, { disallowComments: true, allowTrailingComma: false });
  const [first] = errors.sort((a, b) => a.offset - b.offset);
  if (first === undefined) return "it isn't valid JSON";
  const before = text.slice(0, first.offset).split(LINE_END);
  return `line ${before.length}, column ${before.at(-1)!.length + 1}: ${MISTAKES[first.error] ?? "this isn't valid JSON"}`;
}
