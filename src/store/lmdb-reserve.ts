// Lets the store be written while its disk is full. The file is longer than the pages that LMDB uses, so new pages go into blocks that it
// already has. LMDB doesn't mind the length.
//
// A file system that copies on write, such as btrfs or ZFS, may need new blocks all the same. A trial write finds that out.
import { randomBytes } from "node:crypto";
import { closeSync, fdatasyncSync, openSync, statSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { growTo } from "../base/reserve.ts";

/** LMDB reuses its pages, so restarts need almost none of it. */
const RESERVE_BYTES = 2 ** 20;
const TRIAL_BYTES = 4096;

/** What is left of the reserve. */
export const reservedBytes = (path: string, usedBytes: number): number => statSync(path).size - usedBytes;

/** Lengthens the file if a quarter of the reserve is used. */
export function refill(path: string, usedBytes: number): void {
  if (reservedBytes(path, usedBytes) < 0.75 * RESERVE_BYTES) growTo(path, usedBytes + RESERVE_BYTES, dirname(path));
}

/** Throws unless the end of the reserve can be overwritten. Only call this if there is a reserve. */
export function tryReserve(path: string): void {
  const fd = openSync(path, "r+");
  try {
    writeSync(fd, randomBytes(TRIAL_BYTES), 0, TRIAL_BYTES, statSync(path).size - TRIAL_BYTES);
    fdatasyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
