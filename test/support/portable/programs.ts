// What tests need to run a user's program with the built library, on every system.
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { ROOT } from "../../../src/base/paths.ts";
import { IS_WINDOWS } from "../../../src/system/name.ts";

/** How `execFile` rejects for a program that has killed itself. Windows has no signals. */
export const KILLED = IS_WINDOWS ? { code: 1 } : { signal: "SIGKILL" };

/** The variable that `os.tmpdir()` reads first. */
export const TMPDIR = IS_WINDOWS ? "TEMP" : "TMPDIR";

/** Returns the text with which `import` names a file of the checkout. A path that starts with a drive would be taken for a URL. */
export const importOf = (path: string): string => JSON.stringify(pathToFileURL(join(ROOT, path)).href);

/** Gives a folder the files of the package weft, except for those that match. They are copies on Windows, where links need privileges. */
export function installPackage(folder: string, except?: RegExp): void {
  const { files } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { files: readonly string[] };
  for (const path of ["package.json", ...files].filter((one) => existsSync(join(ROOT, one)) && !except?.test(one))) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    // The library looks for the other files next to its own.
    if (IS_WINDOWS || path.startsWith("build/library")) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
    else symlinkSync(join(ROOT, path), join(folder, path));
  }
}
