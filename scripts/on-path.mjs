// Finds programs in PATH.
import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";
import { IS_WINDOWS } from "./steps.mjs";

/** Returns the path of a program, if it is in one of the folders. @param {string} program @param {readonly string[]} [folders] */
export function programOnPath(program, folders = (process.env.PATH ?? "").split(delimiter)) {
  const file = IS_WINDOWS ? `${program}.exe` : program;
  for (const folder of folders) {
    if (!folder) continue;
    try {
      accessSync(join(folder, file), constants.X_OK);
      return join(folder, file);
    } catch {
      // not in this folder
    }
  }
  return undefined;
}

/** Reports whether a program is in PATH. @param {string} program */
export const onPath = (program) => programOnPath(program) !== undefined;
