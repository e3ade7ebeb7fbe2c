// Tells whether the host has booted since the last daemon started. A boot ends all namespaces, so missing ones are no surprise then.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { namespaceLifetime } from "../base/lifetime.ts";
import { readText } from "../base/read-text.ts";
import { withReserve } from "../base/reserve.ts";
import { processOf } from "../netns/process.ts";

const BOOT_FILE = "boot";

/** A system container reboots without its kernel, and may get a namespace with the same number. */
export const thisBoot = (): string => `${namespaceLifetime()} ${processOf(1)?.start}`;

/** Stores this boot, and reports whether another one was stored. */
export function noteBoot(stateDir: string): boolean {
  const path = join(stateDir, BOOT_FILE);
  const now = `${thisBoot()}\n`;
  // The first daemon of this directory, or of this version, finds no file.
  const before = readText(path) ?? now;
  try {
    withReserve(stateDir, () => writeFileSync(path, now));
  } catch {
    // The daemon has already warned about the disk.
  }
  return before !== now;
}
