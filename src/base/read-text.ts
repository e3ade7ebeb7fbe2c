// Reads files that may be absent: those of processes that have ended, of modules that aren't loaded, or of an earlier daemon.
import { readFileSync } from "node:fs";

/** Returns null if the file can't be read, for whatever reason. */
export function readText(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return null;
  }
}

/** Returns null only if there is no such file, and throws other errors. For files whose absence would remove a protection. */
export function readIfPresent(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}
