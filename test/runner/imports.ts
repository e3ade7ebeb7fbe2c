// Follows the imports of a test file through the checkout. What a test needs, and which changes can alter its result, follow from these
// files. This module uses only modules of Node, because it runs before node_modules exists.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { ROOT, withSlashes } from "../../scripts/steps.mjs";

/** Imports of types load nothing. Biome has formatted all files, so each static import starts a line. */
const IMPORT = /^(?:import|export) (?!type )(?:[^";]*? from )?"(\.[^"]+)";|\bawait import\("(\.[^"]+)"\)/gm;
const TAG = /^\/\/ @(.*)/gm;

const known: Map<string, { text: string; imports: string[]; tags: string[][] }> = new Map();

/**
 * A generated file is empty until it has been built.
 * @param path below ROOT
 */
function read(path: string) {
  let file = known.get(path);
  if (file === undefined) {
    const text = existsSync(join(ROOT, path)) ? readFileSync(join(ROOT, path), "utf8") : "";
    const tags = [...text.matchAll(TAG)].map(([, words = ""]) => words.trim().split(/\s+/));
    file = { text, imports: [...text.matchAll(IMPORT)].map((match) => posix.join(posix.dirname(path), match[1] ?? match[2] ?? "")), tags };
    known.set(path, file);
  }
  return file;
}

/**
 * Returns the text of a file and of all that it imports, directly or not, by path.
 * @param path below ROOT
 */
export function sourcesOf(path: string): ReadonlyMap<string, string> {
  const paths = new Set([path]);
  for (const one of paths) for (const imported of read(one).imports) paths.add(imported);
  return new Map([...paths].map((one) => [one, read(one).text]));
}

/** Returns the words of the comments `// @TAG WORD...` in a file and in all that it imports. */
export function declared(path: string, tag: "needs" | "reads"): string[] {
  const tags = [...sourcesOf(path).keys()].flatMap((one) => read(one).tags);
  return [...new Set(tags.flatMap(([name, ...words]) => (name === tag ? words : [])))];
}

/** @returns below ROOT */
export const testFiles = (): string[] =>
  readdirSync(join(ROOT, "test"), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".test.ts"))
    .map((path) => `test/${withSlashes(path)}`)
    .sort();
