// Some commands need more than the daemon's socket: `run` and `exec` enter namespaces, and `logs` reads the state directory. A user who may
// only call the API, such as a member of the group docker, learns that before anything is created.
import { readFileSync, statSync } from "node:fs";
import { WeftError } from "../base/errors.ts";

/** - `enters`: starts a program in a sandbox. - `reads`: only reads files of the daemon. */
export type RootNeed = "enters" | "reads";

/** linux/capability.h */
const CAPABILITIES: Readonly<Record<RootNeed, bigint>> = { enters: 1n << 21n, reads: (1n << 1n) | (1n << 2n) };
const REASONS: Readonly<Record<RootNeed, string>> = {
  enters: "only root can enter a sandbox",
  reads: "only root can read the daemon's files",
};

/** Reports whether the daemon is root's, and this process lacks the privilege. Without a daemon, the command has a better error. */
export function lacksRoot(need: RootNeed, socketPath: string): boolean {
  if (process.getuid?.() === 0) return false;
  try {
    const [, effective = "0"] = /^CapEff:\s*(\w+)$/m.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
    return statSync(socketPath).uid === 0 && (BigInt(`0x${effective}`) & CAPABILITIES[need]) === 0n;
  } catch {
    return false;
  }
}

/** `command`: its name, such as "run". */
export function needsRootError(need: RootNeed, command: string): WeftError {
  return new WeftError("PERMISSION_DENIED", `weft ${command} needs root, because ${REASONS[need]}: run it with sudo`);
}
