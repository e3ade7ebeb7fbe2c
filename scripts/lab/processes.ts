// Ends processes that may have ended long ago, or that an earlier run started. The kernel reuses pids, so a process is identified by its
// pid and its start time, and a signal is only sent while both match.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";

const TERMINATE_MS = 5000;
const POLL_MS = 20;
/** Fields of /proc/PID/stat, counted from the one after the program's name. */
const STATE = 0;
const START_TIME = 19;

export interface ProcessId {
  readonly pid: number;
  /** In ticks since the boot. */
  readonly startTime: string;
}

/** Returns no fields if there is no such process. */
function statOf(pid: number): string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    return text.slice(text.lastIndexOf(") ") + 2).split(" ");
  } catch (error) {
    if (isGone(error)) return [];
    throw error;
  }
}

const isGone = (error: unknown): boolean => ["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "");

/** Returns the process that has this pid now, or null. */
export function identify(pid: number): ProcessId | null {
  const startTime = statOf(pid)[START_TIME];
  return startTime === undefined ? null : { pid, startTime };
}

/** Reports whether the process still runs. A zombie doesn't. */
export function isRunning({ pid, startTime }: ProcessId): boolean {
  const fields = statOf(pid);
  return fields.length > 0 && fields[START_TIME] === startTime && fields[STATE] !== "Z";
}

/** Sends a signal to a process, or with a negative number to a group, unless that has just ended. */
export function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}

/** Kills the process, and its group if it leads one. */
export function kill(target: ProcessId): void {
  if (identify(target.pid)?.startTime !== target.startTime) return;
  send(-target.pid, "SIGKILL");
  send(target.pid, "SIGKILL");
}

/** Resolves when the process has ended, or `signal` is aborted. */
export async function ended(target: ProcessId, signal?: AbortSignal): Promise<void> {
  while (isRunning(target) && !signal?.aborted) await wait(POLL_MS);
}

/** Ends the process with SIGTERM, and if necessary with SIGKILL. */
export async function end(target: ProcessId): Promise<void> {
  if (isRunning(target)) send(target.pid, "SIGTERM");
  await ended(target, AbortSignal.timeout(TERMINATE_MS));
  if (isRunning(target)) send(target.pid, "SIGKILL");
  await ended(target);
}

/** Retries until `attempt` reports success, and reports whether it has. It blocks, so it also works at exit. */
export function retryBlocking(attempt: () => boolean): boolean {
  const deadlineMs = performance.now() + TERMINATE_MS;
  while (!attempt()) {
    if (performance.now() > deadlineMs) return false;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
  }
  return true;
}

/** Returns what identifies the namespace at a path. Null: there is none, or it belongs to a process that may not be examined. */
function namespaceAt(path: string): string | null {
  try {
    const { dev, ino } = statSync(path);
    return `${dev}:${ino}`;
  } catch {
    return null;
  }
}

/** Returns the processes in these network namespaces. That of this process never counts, even if it is mounted at one of the paths. */
export function processesInside(paths: readonly string[]): ProcessId[] {
  const wanted = new Set(paths.map(namespaceAt)).difference(new Set([null, namespaceAt("/proc/self/ns/net")]));
  if (wanted.size === 0) return [];
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  return pids.filter((pid) => wanted.has(namespaceAt(`/proc/${pid}/ns/net`))).flatMap((pid) => identify(Number(pid)) ?? []);
}
