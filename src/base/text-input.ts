// Text files of users: settings, keys, security associations, plugin descriptions, variables. Editors save them with or without a byte
// order mark, in UTF-8 or UTF-16, and with different line endings. All of these can be read. Errors name the line but never quote it,
// because it may contain a secret.
import { type ParseError, type ParseErrorCode, parse, visit } from "jsonc-parser";

const UTF8_MARK = "\ufeff";
const LINE_END = /\r\n?|\n/;

/** The message names the cause and the remedy. It follows the file's name and a colon. */
export class TextInputError extends Error {}

const decode = (bytes: Uint8Array, encoding: string): string => new TextDecoder(encoding, { fatal: true }).decode(bytes);

function isText(bytes: Uint8Array, encoding: string): boolean {
  try {
    decode(bytes, encoding);
    return true;
  } catch {
    return false;
  }
}

/** Returns the text without a byte order mark. Throws TextInputError. */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes;
  const encoding = first === 0xff && second === 0xfe ? "utf-16le" : first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
  // In plain text encoded as UTF-16, every second byte is zero.
  if (encoding === "utf-8" && bytes.length > 1 && (first === 0 || second === 0)) {
    throw new TextInputError("it looks like UTF-16 without a byte order mark: save the file as UTF-8");
  }
  if (!isText(bytes, encoding)) {
    const name = encoding === "utf-8" ? "UTF-8" : "UTF-16";
    throw new TextInputError(`${encoding === "utf-8" ? `line ${badLine(bytes)}` : "it"} is not ${name}: save the file as UTF-8`);
  }
  const text = decode(bytes, encoding);
  return text.startsWith(UTF8_MARK) ? text.slice(1) : text;
}

/** The number of the first line that isn't UTF-8, counted from 1. */
function badLine(bytes: Uint8Array): number {
  const lines = Buffer.from(bytes).toString("latin1").split("\n");
  return lines.findIndex((line) => !isText(Buffer.from(line, "latin1"), "utf-8")) + 1;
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
