// Disk space that the daemon holds back for the small files that a restart needs, such as those of the front door. Other programs can fill
// the disk, but not this file. It is given up in small steps, because whatever has filled the disk takes the rest of each step.
//
// The store has a reserve of its own (src/store/lmdb-reserve.ts).
import { randomBytes } from "node:crypto";
import { appendFileSync, statfsSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { orNull } from "./errors.ts";

const RESERVE_BYTES = 2 ** 20;
const STEP_BYTES = 16 * 1024;

const pathIn = (stateDir: string): string => join(stateDir, "reserve");
const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** The space that is free for programs without privileges. */
export function freeBytes(path: string): number {
  const { bavail, bsize } = statfsSync(path);
  return bavail * bsize;
}

/** Lengthens the file, unless that would take the last free space. The bytes are random, because some file systems compress. */
export function growTo(path: string, bytes: number, folder: string): void {
  const missing = bytes - sizeOf(path);
  if (missing > 0 && freeBytes(folder) >= 2 * missing) appendFileSync(path, randomBytes(missing), { mode: 0o600 });
}

/** Call this from time to time. If it fails, the store reports what is wrong with the disk. */
export const refillReserve = (stateDir: string): void => void orNull(() => growTo(pathIn(stateDir), RESERVE_BYTES, stateDir));

/** Runs `write`. As long as it finds the disk full, gives up more of the reserve and runs it again. */
export function withReserve<T>(stateDir: string, write: () => T): T {
  for (;;) {
    try {
      return write();
    } catch (error) {
      const left = sizeOf(pathIn(stateDir));
      if (left === 0 || !["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
      truncateSync(pathIn(stateDir), Math.max(0, left - STEP_BYTES));
    }
  }
}
