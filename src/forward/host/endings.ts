// Makes `weft grant --end` hold against ssh connections that are already open. sshd reads authorized_keys only at the login, and a client
// can start sessions over that connection for as long as it lasts.
//
// So the command writes a file with the time, and a session is refused if its connection is older. Times are those of /proc, in clock ticks
// since boot, which setting the clock doesn't change.
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { bootId } from "../../base/lifetime.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import { processOf } from "../../netns/process.ts";

const FOLDER = "ended-grants";
/** OpenSSH has sshd, and sshd-session since 9.8. */
const SERVER = /^(sshd|dropbear)/;

export function noteEnd(stateDir: string, user: string): void {
  const path = join(stateDir, FOLDER, user);
  mkdirSync(join(stateDir, FOLDER), { recursive: true, mode: 0o700 });
  replaceFileSync(path, `${bootId()} ${processOf(process.pid)!.start}\n`, { draft: `${path}.${process.pid}` });
}

/** Returns when the server's process for this login started. 0: there is none. */
function loginStart(): number {
  for (let pid = process.ppid; pid > 1;) {
    // proc(5): pid (name) state ppid ...
    const [, name = "", parent] = /^\d+ \((.*)\) \S+ (\d+) /s.exec(readFileSync(`/proc/${pid}/stat`, "utf8")) ?? [];
    if (SERVER.test(name)) return Number(processOf(pid)?.start ?? 0);
    pid = Number(parent);
  }
  return 0;
}

/** Reports whether the user's sessions were ended after the login that has started this process. */
export function isLoginEnded(stateDir: string, user: string): boolean {
  try {
    const [boot, ticks] = readFileSync(join(stateDir, FOLDER, user), "utf8").split(" ");
    return boot === bootId() && !(loginStart() > Number(ticks));
  } catch (error) {
    const { code, path = "" } = error as NodeJS.ErrnoException;
    return code !== "ENOENT" || path.startsWith("/proc/");
  }
}
