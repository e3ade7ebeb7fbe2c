// Gives the host's rules, the nftables table `inet weft`, to one daemon at a time. Two daemons in one network namespace would remove each
// other's published ports with every change. The first daemon holds a lock as long as its process lives, and the lock file names it. A
// second daemon works without egress and published ports, reports the reason, and takes over when the first one ends.
//
// The lock is always next to the default socket, whatever the daemon's settings are, so daemons find each other. Its name contains the
// inode of the network namespace.
import { closeSync, fstatSync, mkdirSync, statSync, unlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { readText } from "../base/read-text.ts";
import { DEFAULT_SOCKET } from "../config/defaults.ts";
import type { Native } from "../ports/native.ts";

export class HostClaim {
  /** The lock file. */
  readonly path: string;
  readonly #native: Pick<Native, "lockFile">;
  readonly #nodeName: string;
  #lock: number | null = null;
  #isSigned = false;

  constructor(native: Pick<Native, "lockFile">, nodeName: string, folder = dirname(DEFAULT_SOCKET)) {
    this.#native = native;
    this.#nodeName = nodeName;
    this.path = join(folder, `rules-${statSync("/proc/self/ns/net").ino}.lock`);
  }

  /** Takes the host's rules and returns null, or returns which other daemon has them. */
  take(): string | null {
    while (this.#lock === null) {
      let lock: number | null;
      try {
        mkdirSync(dirname(this.path), { recursive: true });
        lock = this.#native.lockFile(this.path);
      } catch {
        return null; // without a writable /run, other daemons can't be detected
      }
      if (lock === null) {
        return `${this.#owner()} has this host's rules`;
      }
      // The previous owner may have removed the file after this process opened it.
      if (this.#isCurrent(lock)) this.#lock = lock;
      else closeSync(lock);
    }
    this.#sign();
    return null;
  }

  #sign(): void {
    if (this.#isSigned) return;
    this.#isSigned = true;
    try {
      writeFileSync(this.path, `${this.#nodeName} (pid ${process.pid})`);
    } catch {
      // The file system is full: the lock works without a name too.
    }
  }

  release(): void {
    if (this.#lock === null) return;
    try {
      unlinkSync(this.path);
    } catch {
      // Another program has removed the file.
    }
    closeSync(this.#lock);
    this.#lock = null;
    this.#isSigned = false;
  }

  #isCurrent(lock: number): boolean {
    return statSync(this.path, { throwIfNoEntry: false })?.ino === fstatSync(lock).ino;
  }

  #owner(): string {
    const name = readText(this.path);
    return name === null ? "another daemon" : `the daemon ${name || "that just started"}`;
  }
}
