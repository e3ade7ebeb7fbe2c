// Which tests `npm test` runs on Windows: the files of on-windows.txt. Each of them has passed under Wine, and
// test/nightly/windows-commands.test.ts keeps that true. Many others expect Unix's paths, file modes, sockets or signals, which no header
// declares. So a new file stays out until somebody has seen it pass, and adds it.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";
import { needsOf, packagesFor } from "./needs.ts";

const LIST = "test/runner/on-windows.txt";

/** Below ROOT. */
export const ON_WINDOWS: readonly string[] = readFileSync(join(ROOT, LIST), "utf8").match(/\S+/g) ?? [];

/**
 * Returns why a file doesn't run on Windows, or null.
 * @param file below ROOT
 * @param choice whether the user has named the file, which is how to try one that isn't listed
 */
export function whyNotOnWindows(file: string, { isNamed }: { isNamed: boolean }) {
  const needs = needsOf(file);
  if (needs.includes("linux")) return "they need Linux";
  if (needs.includes("cargo") || Object.keys(packagesFor(needs)).length > 0)
    return "they need other programs, such as openssl, git or cargo";
  if (isNamed || ON_WINDOWS.includes(file)) return null;
  return `they assume Unix, or haven't been tried on Windows: \`npm test -- FILE\` tries one, and ${LIST} lists those that pass`;
}
