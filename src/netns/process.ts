// Runs programs in a network namespace, for `weft run` and `weft sandbox exec`. The CLI's own process starts them, not the daemon, so they
// keep running when the daemon stops.

import { readdirSync, readFileSync } from "node:fs";
import { orNull } from "../base/errors.ts";
import { SHIM_PATH } from "../base/paths.ts";
import { type ChildExit, native } from "../ports/native.ts";
import type { ProcessId } from "../records/records.ts";

export type { ChildExit } from "../ports/native.ts";

/** The environment variable that shows which sandbox a process belongs to. */
export const SANDBOX_ID_VARIABLE = "WEFT_SANDBOX_ID";

export interface ProcessOptions {
  readonly namespacePath: string;
  readonly argv: readonly string[];
  /** The program's whole environment. */
  readonly env: Readonly<Record<string, string>>;
  /** A hostname for the program only, in a UTS namespace. */
  readonly hostname?: string;
  /** The domain name of that UTS namespace; empty for the host's. */
  readonly domainname?: string;
  /** Files that the program sees at `target` instead of the host's. */
  readonly files?: readonly { readonly source: string; readonly target: string }[];
  /** Whether the program gets this process's standard input. If not, its reads return end of file. */
  readonly input?: boolean;
  /** Absent: this process's. */
  readonly user?: { readonly uid: number; readonly gid: number };
  /**
   * For a program that must not get around the limits of its sandbox: sockets to hide, apart from those in /run. It has no capabilities
   * either.
   */
  readonly hidden?: readonly string[];
  /** The slave of a pseudo-terminal, which the program's streams are connected to. */
  readonly terminal?: number;
  /** A descriptor that the program gets as number 3, such as one end of `openChannel`. */
  readonly channel?: number;
  readonly onSpawn: (pid: number) => void;
}

/** Returns the descriptors of two connected sockets: one for this process, and one for a program. */
export const openChannel = (): readonly [near: number, far: number] => native().openChannel();

/** Identifies a process to others; null if it has ended. */
export function processOf(pid: number): ProcessId | null {
  const start = native().processStart(pid);
  return start === null ? null : { pid, start };
}

/**
 * Runs a program with this process's output streams, and resolves when it has ended. If it can't be started, rejects with the `.code`
 * ENOENT or others.
 */
export function runProcess(options: ProcessOptions): Promise<ChildExit> {
  const { env, hostname, domainname, files, user, hidden, input = false, terminal, channel } = options;
  const own = {
    input,
    ...(hostname === undefined ? {} : { hostname }),
    ...(domainname === undefined ? {} : { domainname }),
    ...(files === undefined ? {} : { files: [...files], guard: SHIM_PATH }),
    ...user,
    ...(hidden === undefined ? {} : { hidden: [...hidden] }),
    ...(terminal === undefined ? {} : { terminal }),
    ...(channel === undefined ? {} : { channel }),
  };
  return native().runInNamespace(options.namespacePath, [...options.argv], { env, ...own }, options.onSpawn);
}

/** Reports whether any thread of the process is running, or waits for the CPU or the disk. If that can't be read, it may be. */
export function isWorking(pid: number): boolean {
  const isBusy = (id: string): boolean => /\) [RD] /.test(readFileSync(`/proc/${pid}/task/${id}/stat`, "utf8"));
  return orNull(() => readdirSync(`/proc/${pid}/task`).some(isBusy)) ?? true;
}
