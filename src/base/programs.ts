// Finds programs that the host has, as a shell does.
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Reports whether a path names a file that can be run. */
export function isProgram(path: string): boolean {
  try {
    // The door searches PATH every few seconds, and an exception costs more than the call.
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return false;
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns the path of a program in PATH, or null. */
export const findProgram = (name: string): string | null =>
  (process.env.PATH ?? "")
    .split(delimiter)
    .map((folder) => join(folder, name))
    .find(isProgram) ?? null;
