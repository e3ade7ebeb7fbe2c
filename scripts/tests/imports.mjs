// Follows the imports of a test file through the checkout. What a test needs, and which changes can alter its result, follow from these
// files. This module uses only modules of Node, because it runs before node_modules exists.
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../steps.mjs";

/** Imports of types load nothing. Biome has formatted all files, so each static import starts a line. */
const IMPORT = /^(?:import|export) (?!type )(?:[^";]*? from )?"(\.[^"]+)";|\bimport\("(\.[^"]+)"\)/gm;

/** @type {Map<string, { text: string, imports: string[] }>} */
const known = new Map();

/** A generated file is empty until it has been built. @param {string} path below ROOT */
function read(path) {
  let file = known.get(path);
  if (file === undefined) {
    const text = existsSync(join(ROOT, path)) ? readFileSync(join(ROOT, path), "utf8") : "";
    file = { text, imports: [...text.matchAll(IMPORT)].map((match) => join(dirname(path), match[1] ?? match[2] ?? "")) };
    known.set(path, file);
  }
  return file;
}

/**
 * Returns the text of a file and of all that it imports, directly or not, by path.
 * @param {string} path below ROOT
 * @returns {ReadonlyMap<string, string>}
 */
export function sourcesOf(path) {
  const paths = new Set([path]);
  for (const one of paths) for (const imported of read(one).imports) paths.add(imported);
  return new Map([...paths].map((one) => [one, read(one).text]));
}
