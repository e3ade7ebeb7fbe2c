// Splits a template into tokens, by the rules of Go's text/template: text, and between {{ and }} words, literals and marks. White space
// within an action is a token too, because it separates arguments: `.A .B` is two arguments, `.A.B` is one path. Comments, and the white
// space that {{- and -}} trim, are left out.
import { UsageError } from "../errors.ts";

export type TokenKind =
  | "text"
  | "open"
  | "close"
  | "space"
  /** if, else, end, range, with, define, template, block, break, continue, nil */
  | "keyword"
  | "identifier"
  /** `.Name`, with its dot */
  | "field"
  | "variable"
  | "dot"
  | "string"
  | "number"
  | "bool"
  /** `:=` `=` `|` `(` `)` `,` */
  | "mark"
  | "end of template";

export interface Token {
  readonly kind: TokenKind;
  /** The text in the source. */
  readonly text: string;
  /** The value of a literal. */
  readonly value?: string | number | boolean;
}

const KEYWORDS = new Set(["if", "else", "end", "range", "with", "define", "template", "block", "break", "continue", "nil"]);

const PATTERNS: readonly (readonly [kind: TokenKind | "character" | "raw", pattern: RegExp])[] = [
  ["space", /[ \t\r\n]+/uy],
  ["string", /"(?:[^"\\\n]|\\[^\n])*"/uy],
  ["raw", /`[^`]*`/uy],
  ["character", /'(?:[^'\\\n]|\\[^\n])+'/uy],
  ["number", /[+-]?(?:0[xX][\da-fA-F_]+|0[oO]?[0-7_]+(?![\d.])|0[bB][01_]+|(?:\d[\d_]*\.?[\d_]*|\.\d+)(?:[eE][+-]?\d+)?)/uy],
  ["variable", /\$[\p{L}\p{Nd}_]*/uy],
  ["field", /\.[\p{L}\p{Nd}_]+/uy],
  ["dot", /\./uy],
  ["identifier", /[\p{L}\p{Nd}_]+/uy],
  ["mark", /:=|[=|(),]/uy],
];
/** What may follow a word. `$x+2` is an error, not a sum. */
const AFTER_WORD = /[\s.,|:()]|-?\}\}|$/uy;

const TRIMMED = /[ \t\r\n]*/y;

const fail = (reason: string): UsageError => new UsageError(`template: ${reason}`);

/** Throws UsageError. */
export function tokenize(source: string): Token[] {
  const tokens: Token[] = [];
  let at = 0;
  while (at < source.length) {
    const open = source.indexOf("{{", at);
    const trimsBefore = open >= 0 && /^-[ \t\r\n]/.test(source.slice(open + 2, open + 4));
    const text = source.slice(at, open < 0 ? undefined : open);
    const kept = trimsBefore ? text.replace(/[ \t\r\n]+$/, "") : text;
    if (kept !== "") tokens.push({ kind: "text", text: kept });
    if (open < 0) break;
    at = open + (trimsBefore ? 4 : 2);
    at = source.startsWith("/*", at) ? afterComment(source, at) : action(source, at, tokens);
  }
  tokens.push({ kind: "end of template", text: "end of template" });
  return tokens;
}

/** Returns the position after the end of an action, if there is one at `at`; otherwise null. */
function afterAction(source: string, at: number): number | null {
  if (source.startsWith("}}", at)) return at + 2;
  if (!/^[ \t\r\n]-\}\}/.test(source.slice(at, at + 4))) return null;
  TRIMMED.lastIndex = at + 4;
  return at + 4 + TRIMMED.exec(source)![0].length;
}

function afterComment(source: string, start: number): number {
  const end = source.indexOf("*/", start);
  if (end < 0) throw fail("unclosed comment");
  const next = afterAction(source, end + 2);
  if (next === null) throw fail("comment ends before closing delimiter");
  return next;
}

/** Adds the tokens of the action that starts at `start`, and returns the position after it. */
function action(source: string, start: number, tokens: Token[]): number {
  tokens.push({ kind: "open", text: "{{" });
  let depth = 0;
  for (let at = start; ;) {
    const next = afterAction(source, at);
    if (next !== null) {
      if (depth > 0) throw fail("unclosed left paren");
      tokens.push({ kind: "close", text: "}}" });
      return next;
    }
    if (at >= source.length) throw fail(`unclosed action in ${JSON.stringify(source.slice(start - 2))}`);
    const token = tokenAt(source, at);
    if (token.text === "(") depth += 1;
    if (token.text === ")" && --depth < 0) throw fail("unexpected right paren");
    tokens.push(token);
    at += token.text.length;
  }
}

function tokenAt(source: string, at: number): Token {
  for (const [kind, pattern] of PATTERNS) {
    pattern.lastIndex = at;
    const text = pattern.exec(source)?.[0];
    if (text === undefined) continue;
    if (kind === "space") return { kind, text: beforeTrim(text, source, at) };
    if (kind === "string") return { kind, text, value: unquote(text) };
    if (kind === "raw") return { kind: "string", text, value: text.slice(1, -1) };
    if (kind === "character") return { kind: "number", text, value: unquote(text).codePointAt(0)! };
    if (kind === "dot" || kind === "mark") return { kind, text };
    AFTER_WORD.lastIndex = at + text.length;
    if (!AFTER_WORD.test(source)) throw fail(`unexpected ${JSON.stringify(source[at + text.length])} after ${JSON.stringify(text)}`);
    if (kind === "number") return { kind, text, value: numberOf(text) };
    if (kind !== "identifier") return { kind, text };
    if (text === "true" || text === "false") return { kind: "bool", text, value: text === "true" };
    return { kind: KEYWORDS.has(text) ? "keyword" : kind, text };
  }
  if (source[at] === '"' || source[at] === "'" || source[at] === "`") throw fail(`unterminated quoted string ${source.slice(at)}`);
  throw fail(`unexpected ${JSON.stringify(source[at])} in an action`);
}

/** Leaves the last space to a trimming `-}}` that follows. */
function beforeTrim(space: string, source: string, at: number): string {
  return space.length > 1 && source.startsWith("-}}", at + space.length) ? space.slice(0, -1) : space;
}

function numberOf(text: string): number {
  const digits = text.replace(/_/g, "").replace(/^([+-]?)0(?=[0-7]+$)/, "$10o");
  const sign = digits.startsWith("-") ? -1 : 1;
  const value = Number(digits.replace(/^[+-]/, ""));
  if (Number.isNaN(value)) throw fail(`bad number syntax: ${text}`);
  return value === 0 ? 0 : sign * value;
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
  '"': '"',
  "'": "'",
};
const ESCAPE = /\\(?:x([\da-fA-F]{2})|([0-7]{3})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|(.))/gu;

/** Parses a quoted literal by Go's rules. `\xNN` and `\NNN` are UTF-8 bytes. */
function unquote(text: string): string {
  const parts: Buffer[] = [];
  const body = text.slice(1, -1);
  let at = 0;
  for (const match of body.matchAll(ESCAPE)) {
    const [whole, hex, octal, short, long, letter] = match;
    parts.push(Buffer.from(body.slice(at, match.index)));
    at = match.index + whole.length;
    if (hex !== undefined) parts.push(Buffer.of(Number.parseInt(hex, 16)));
    else if (octal !== undefined) parts.push(Buffer.of(Number.parseInt(octal, 8) & 0xff));
    else if (letter === undefined) parts.push(Buffer.from(String.fromCodePoint(Number.parseInt((short ?? long)!, 16))));
    else if (Object.hasOwn(ESCAPES, letter) && letter !== (text.startsWith('"') ? "'" : '"')) parts.push(Buffer.from(ESCAPES[letter]!));
    else throw fail(`invalid escape ${whole} in ${text}`);
  }
  parts.push(Buffer.from(body.slice(at)));
  return Buffer.concat(parts).toString();
}
