// Which tests `npm test` runs on Windows: the files of on-windows.txt. Each of them has passed under Wine, and
// test/nightly/windows-commands.test.ts keeps that true. Many others expect Unix's paths, file modes, sockets or signals, which no header
// declares. So a new file stays out until somebody has seen it pass, and adds it.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../steps.mjs";
import { needsOf, packagesFor } from "./needs.mjs";

const LIST = "scripts/tests/on-windows.txt";

/** Below ROOT. @type {readonly string[]} */
export const ON_WINDOWS = readFileSync(join(ROOT, LIST), "utf8").match(/\S+/g) ?? [];

/**
 * Returns why a file doesn't run on Windows, or null.
 * @param {string} file below ROOT
 * @param {{ isNamed: boolean }} choice whether the user has named the file, which is how to try one that isn't listed
 */
export function whyNotOnWindows(file, { isNamed }) {
  const needs = needsOf(file);
  if (needs.includes("linux")) return "they need Linux";
  if (needs.includes("cargo") || Object.keys(packagesFor(needs)).length > 0)
    return "they need other programs, such as openssl, git or cargo";
  if (isNamed || ON_WINDOWS.includes(file)) return null;
  return `they assume Unix, or haven't been tried on Windows: \`npm test -- FILE\` tries one, and ${LIST} lists those that pass`;
}
