// Converts failures of LMDB and of the host's file system into store errors with a code and a remedy.
import { DISK_ERRORS, WeftError } from "../base/errors.ts";
import { remedy, say } from "../base/phrase.ts";

/** Errnos caused by the host, not by a damaged file. */
const HOST_ERRORS: Readonly<Record<number, string>> = {
  1: "EPERM",
  2: "ENOENT",
  5: "EIO",
  11: "EAGAIN",
  12: "ENOMEM",
  13: "EACCES",
  20: "ENOTDIR",
  21: "EISDIR",
  24: "EMFILE",
  28: "ENOSPC",
  30: "EROFS",
  122: "EDQUOT",
};

/** From lmdb.h. */
const MDB_MAP_FULL = -30792;

/** Remedies that are more specific than those in DISK_ERRORS. */
const REMEDIES: Readonly<Record<string, string>> = {
  EACCES: "allow the daemon's user to read and write it",
  EPERM: "allow the daemon's user to read and write it",
  ENOENT: "create its folder, restore what was moved away, or choose another state directory",
  EISDIR: "there is a folder in its place: move it away",
};

/** The error for a damaged file. */
export function corrupt(path: string, reason: string): WeftError {
  return new WeftError(
    "DATA_LOSS",
    `the store ${path} is corrupt: ${reason}; restore it from a backup, or move it away to start without networks and sandboxes`,
  );
}

/** The error for a failure caused by the host. `name` is the errno's. */
export function hostFailure(path: string, verb: string, name: string, reason: string, cause?: unknown): WeftError {
  const [code, advice] = DISK_ERRORS[name] ?? ["UNAVAILABLE"];
  const fix = REMEDIES[name] ?? advice;
  const text = `cannot ${verb} the store ${path}: ${reason} (${name})`;
  return new WeftError(code, fix === undefined ? text : say`${text}; ${remedy`${fix}`}`, { cause });
}

/** Converts an error of LMDB. */
export function lmdbFailure(path: string, verb: string, error: unknown): WeftError {
  const { code, message } = error as { code?: unknown; message: string };
  const reason = message.split(":")[0]!.toLowerCase();
  if (code === MDB_MAP_FULL) {
    return new WeftError(
      "RESOURCE_EXHAUSTED",
      `cannot ${verb} the store ${path}: no room for a larger map (MDB_MAP_FULL): raise the daemon's limit of virtual memory (ulimit -v)`,
      {
        cause: error,
      },
    );
  }
  // Node's own words: "EROFS: read-only file system, open '/...'".
  if (typeof code === "string" && message.startsWith(`${code}: `))
    return hostFailure(path, verb, code, message.slice(code.length + 2).split(",")[0]!, error);
  if (typeof code === "number" && code > 0) return hostFailure(path, verb, HOST_ERRORS[code] ?? `errno ${code}`, reason, error);
  return corrupt(path, message);
}
