// Starts, finds and ends the processes of DNS helpers. These files in the state directory are all that two releases must agree on:
//
//   dns-helpers/PID         is empty, and exists for each helper. A helper without a daemon ends when its file is gone
//   dns-helpers/successor   has the pid of the last daemon that started, as the file `lock` has it. If another process takes the lock, it
//                           is of a release without a helper, which can't end this one. So the helper ends by itself
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { orNull } from "../../base/errors.ts";
import { SHIM_PATH } from "../../base/paths.ts";
import { withReserve } from "../../base/reserve.ts";
import type { Native } from "../../ports/native.ts";

const END_MS = 5000;
const CHECK_MS = 10;

const folderIn = (stateDir: string): string => join(stateDir, "dns-helpers");

/** Tells a running helper that this process will take over. Call this before the state directory is locked. */
export function announceSuccessor(stateDir: string): void {
  try {
    withReserve(stateDir, () => writeFileSync(join(folderIn(stateDir), "successor"), `${process.pid}\n`));
  } catch {
    // There was never a helper, or the disk is read-only: then it ends a little early.
  }
}

/** The number may belong to another process by now. */
function isHelper(pid: number, stateDir: string): boolean {
  try {
    const [program = "", mode, folder] = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    return program.endsWith("/weft-shim") && mode === "dns" && folder === realpathSync(stateDir);
  } catch {
    return false;
  }
}

/** Returns the pids of the running helpers, and removes the files of others. */
export function findHelpers(stateDir: string): number[] {
  // If the folder is damaged, a helper's file is gone too, and it ends by itself.
  const names = orNull(() => readdirSync(folderIn(stateDir))) ?? [];
  const pids = names.flatMap((name) => (/^\d+$/.test(name) ? Number(name) : []));
  const running = pids.filter((pid) => isHelper(pid, stateDir));
  for (const pid of pids) if (!running.includes(pid)) forgetHelper(stateDir, pid);
  return running;
}

export function forgetHelper(stateDir: string, pid: number): void {
  try {
    rmSync(join(folderIn(stateDir), String(pid)), { force: true });
  } catch {
    // The disk is read-only.
  }
}

/** After SIGTERM, a helper still finishes the queries that it has read. */
export function signalHelper(stateDir: string, pid: number, signal: NodeJS.Signals): void {
  try {
    if (isHelper(pid, stateDir)) process.kill(pid, signal);
  } catch {
    // It has just ended.
  }
}

/** Kills all helpers, and waits until they have ended. Reports whether there were any. */
export async function endHelpers(stateDir: string): Promise<boolean> {
  const pids = findHelpers(stateDir);
  for (const pid of pids) signalHelper(stateDir, pid, "SIGKILL");
  for (const endMs = performance.now() + END_MS; findHelpers(stateDir).length > 0; await wait(CHECK_MS)) {
    if (performance.now() > endMs) throw new Error(`process ${pids.join(", ")} doesn't end`);
  }
  return pids.length > 0;
}

export interface HelperProcess {
  readonly child: ChildProcess;
  /** For frames.ts. */
  readonly stream: Socket;
  /** For `sendDescriptors`. The caller closes it. */
  readonly channel: number;
}

/** Throws if it can't be started. Neither the process nor its stream keeps the daemon alive. */
export function startHelper(native: Pick<Native, "openDescriptorChannel">, stateDir: string, outageS: number): HelperProcess {
  mkdirSync(folderIn(stateDir), { recursive: true, mode: 0o700 });
  const [channel, other] = native.openDescriptorChannel();
  let child: ChildProcess | undefined;
  try {
    const argv = ["dns", realpathSync(stateDir), String(outageS)];
    child = spawn(SHIM_PATH, argv, { detached: true, cwd: "/", stdio: ["ignore", "ignore", "ignore", "pipe", other] });
    child.on("error", () => {}).unref();
    if (child.pid === undefined) throw new Error(`${SHIM_PATH} can't be run`);
    writeFileSync(join(folderIn(stateDir), String(child.pid)), "");
    return { child, channel, stream: (child.stdio[3] as Socket).on("error", () => {}).unref() };
  } catch (error) {
    child?.kill("SIGKILL");
    closeSync(channel);
    throw error;
  } finally {
    closeSync(other);
  }
}
