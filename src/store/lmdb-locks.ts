// Keeps LMDB within the system's limits for its locks (src/system/semaphores.ts). A store has only one user, but it can't do without them:
// the package lmdb doesn't support MDB_NOLOCK, and keeps its read transactions open during a write.
import { execFile } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { forbidden, orNull } from "../base/errors.ts";
import { LMDB_PATH } from "../base/paths.ts";
import { freeBytes } from "../base/reserve.ts";
import { BUSY_STORES_MAX, MAY_FORBID_STORE_LOCKS } from "../system/semaphores.ts";

const TRIAL = "require(process.argv[1]).open({ path: process.argv[2], noSubdir: true, overlappingSync: false }).close()";
const TRIAL_MS = 10_000;
const TRIAL_BYTES = 2 ** 20;

let busyStores = 0;
const waiting: (() => void)[] = [];

/** Runs a request to a store's thread, when few enough other requests of this process are under way. They start in order. */
export async function inTurn<T>(request: () => Promise<T>): Promise<T> {
  if (busyStores < BUSY_STORES_MAX) busyStores++;
  else await new Promise<void>((start) => waiting.push(start));
  try {
    return await request();
  } finally {
    const next = waiting.shift();
    if (next === undefined) busyStores--;
    else next();
  }
}

/** Reports whether LMDB is refused, or crashes, when it opens the empty file. */
function isRefused(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    execFile(process.execPath, ["-e", TRIAL, LMDB_PATH, path], { timeout: TRIAL_MS }, (error, _stdout, stderr) => {
      resolve(error !== null && !error.killed && (Boolean(error.signal) || stderr.includes("Operation not permitted")));
    });
  });
}

/**
 * Throws FORBIDDEN if the system refuses LMDB's locks. LMDB would abort the process, and its probe would take that for damage. So a child
 * process tries an empty file beside the store.
 */
export async function requireLocks(path: string): Promise<void> {
  if (!MAY_FORBID_STORE_LOCKS) return;
  const trial = `${path}-trial`;
  try {
    // On a full or read-only disk, a failure would have another cause. Opening the store reports that.
    if (orNull(() => writeFileSync(trial, "", { mode: 0o600 })) === null || freeBytes(dirname(path)) < TRIAL_BYTES) return;
    if (!(await isRefused(trial))) return;
  } finally {
    for (const file of [trial, `${trial}-lock`]) orNull(() => rmSync(file, { force: true }));
  }
  throw forbidden(
    `cannot open the store ${path}, because it needs System V semaphores, which this process seems to be denied: run Weft outside of macOS's sandbox, or allow ipc-sysv-sem there. In a program, you can also leave out stateDir`,
  );
}
