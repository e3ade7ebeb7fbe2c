// Reduces a file to what can change a test's result: code loses its comments. Files of other kinds, and code that doesn't parse, stay as
// they are, so a doubt repeats a test rather than skipping it.
import { createRequire } from "node:module";

/** Strings and comments of Rust, C, Go, protobuf and AssemblyScript, none of which has literals for regular expressions. */
const C_TOKEN = /\b[bc]?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|`(?:\\.|[^`\\])*`|'(?:\\.|[^'\\])'|(?<comment>\/\/(?!go:)[^\n]*|\/\*.*?\*\/)/gs;
/** In Python, shell scripts and settings, only whole lines count as comments. */
const HASH_LINE = /^[ \t]*#(?: .*)?\n/gm;

export interface Span {
  start: number;
  end: number;
}

const cComments = (text: string): Span[] =>
  [...text.matchAll(C_TOKEN)].flatMap(({ index, groups }) =>
    groups?.comment ? [{ start: index, end: index + groups.comment.length }] : [],
  );

function scriptComments(path: string, text: string): Span[] {
  // Scripts import this module before they have installed node_modules.
  const { parseSync }: typeof import("rolldown/utils") = createRequire(import.meta.url)("rolldown/utils");
  const { errors, comments } = parseSync(path, text);
  return errors.length === 0 ? comments : [];
}

/** Removes the comments with the spaces before them, and with their lines if they have these to themselves. */
function without(text: string, comments: Span[]) {
  const parts = [];
  let from = 0;
  for (const { start, end } of comments) {
    parts.push(text.slice(from, start).replace(/[ \t]+$/, ""));
    const isAlone = text[end] === "\n" && text.slice(text.lastIndexOf("\n", start) + 1, start).trim() === "";
    from = isAlone ? end + 1 : end;
  }
  return parts.join("") + text.slice(from);
}

/** @param path below the checkout */
export function substanceOf(path: string, bytes: Buffer): string {
  const text = bytes.toString();
  if (/^wasm\/.*\.ts$|\.(rs|c|h|go|proto)$/.test(path)) return without(text, cComments(text));
  if (/\.(ts|mjs|cjs|js)$/.test(path)) return without(text, scriptComments(path, text));
  if (/\.(py|sh|toml|service|socket)$|^bin\/weft$|^packaging\/debian\/(pre|post)/.test(path)) return text.replaceAll(HASH_LINE, "");
  return bytes.toString("latin1");
}
