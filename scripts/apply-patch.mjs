// Applies a unified diff, on systems that have neither `patch` nor git. It is for pinned sources: each hunk must match exactly once.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { StepError } from "./steps.mjs";

/** Returns one side of a hunk. @param {string[]} lines @param {"-" | "+"} sign */
const sideOf = (lines, sign) => lines.flatMap((line) => (line[0] === " " || line[0] === sign ? `${line.slice(1)}\n` : [])).join("");

/** Returns the files that it has changed, below the folder. @param {string} patch @param {string} folder */
export function applyPatch(patch, folder) {
  const [, ...sections] = patch.split(/^--- a\/.*\n\+\+\+ b\//m);
  return sections.map((section) => {
    const [header = "", ...hunks] = section.split(/^@@ .*\n/m);
    const file = header.trim();
    let text = readFileSync(join(folder, file), "utf8");
    for (const hunk of hunks) {
      const lines = hunk.split("\n");
      const around = text.split(sideOf(lines, "-"));
      if (around.length !== 2)
        throw new StepError(`a hunk of the patch matches ${file} ${around.length - 1} times: update the patch`, hunk);
      text = around.join(sideOf(lines, "+"));
    }
    writeFileSync(join(folder, file), text);
    return file;
  });
}
