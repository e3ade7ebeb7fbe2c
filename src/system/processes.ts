// Whether the process that listens on a lock still runs, where the lock's silence doesn't prove its end.
//
// macOS refuses a connection to a Unix socket whose backlog is full, just as if nothing listened. A daemon that has been stopped for a long
// time would then lose its lock. Linux answers with EAGAIN, and its pids may be those of another container.
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { orNull } from "../base/errors.ts";
import { IS_MACOS } from "./name.ts";

const pidFile = (lock: string): string => `${lock}.pid`;

/** Reports whether this user has a process with this pid. */
export function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // Windows also denies the access to this user's elevated processes.
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Returns NaN if ps doesn't say. It rounds down to a second. */
function startedAtMs(pid: number): number {
  const env = { PATH: `${process.env.PATH}:/bin`, LC_ALL: "C", TZ: "UTC" };
  const text = orNull(() => execFileSync("ps", ["-o", "lstart=", "-p", String(pid)], { env, encoding: "utf8", stdio: "pipe" }));
  return text === null ? Number.NaN : Date.parse(`${text.trim()} UTC`);
}

/** Records that this process is about to listen on the lock. */
export function noteOwner(lock: string, isNeeded = IS_MACOS): void {
  if (isNeeded) writeFileSync(pidFile(lock), `${process.pid}\n`);
}

export const forgetOwner = (lock: string): void => rmSync(pidFile(lock), { force: true });

/** Reports whether the process that has noted itself may still run. A later process with the same pid doesn't count. */
export function mayOwnerRun(lock: string): boolean {
  const noted = statSync(pidFile(lock), { throwIfNoEntry: false });
  if (noted === undefined) return false;
  const pid = Number(readFileSync(pidFile(lock), "utf8"));
  return pid > 0 && isRunning(pid) && !(startedAtMs(pid) > noted.mtimeMs);
}
