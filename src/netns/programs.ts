// The processes of sandboxes: what `weft run` and `weft sandbox exec` have started, and all its descendants, in whichever namespace they
// are by now (native/src/process/find.rs). Processes that entered a sandbox's namespace in any other way aren't ended.
import { readFileSync, rmSync, statSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../base/clock.ts";
import { shortId } from "../base/text.ts";
import { sandboxExitPath, sandboxLogPath } from "../config/defaults.ts";
import type { Native } from "../ports/native.ts";
import type { ProcessId } from "../records/records.ts";

export interface ProgramExit {
  /** 128 + n if signal n ended the program. */
  readonly code: number;
  readonly endedAt: string;
}

/** The processes of sandboxes, as the controller needs them. */
export interface ProgramHost {
  alive(process: ProcessId): boolean;
  /** Calls `onEnd` once when the process has ended. Returns false if it had already ended. */
  watch(process: ProcessId, onEnd: () => void): boolean;
  /** Returns the processes that `weft run` and `weft sandbox exec` started in this sandbox, and their descendants. */
  find(sandboxId: string): Promise<readonly ProcessId[]>;
  /** Returns those of the sandboxes in which a process is running. Shims don't count. */
  inUse(sandboxIds: readonly string[]): Promise<ReadonlySet<string>>;
  /** Kills the sandbox's processes and the `known` ones. Waits until these and `waitFor` have ended. */
  kill(sandboxId: string, known: readonly ProcessId[], waitFor: ProcessId | null): Promise<void>;
  /**
   * Sends `signal` to the program, and kills it if it is still running after `timeoutMs`. Waits for its supervisor, which stores the exit
   * code, and kills the sandbox's remaining processes.
   */
  stop(sandboxId: string, program: ProcessId, supervisor: ProcessId | null, signal: number, timeoutMs: number): Promise<void>;
  /** For a sandbox whose program isn't running: sends `signal` to all its processes, and kills what is left after `timeoutMs`. */
  stopJobs(sandboxId: string, signal: number, timeoutMs: number): Promise<void>;
  /** How the sandbox's program ended. Null if it hasn't, or if its supervisor couldn't store it. */
  exit(sandboxId: string): ProgramExit | null;
  /** Deletes the exit code and the output of the sandbox's program. Call this when the sandbox is removed. */
  forget(sandboxId: string): void;
}

const KILL_WAIT_MS = 3000;
const CHECK_MS = 5;
/** The longest time that a timer can wait. Longer timeouts count as infinite. */
const TIMER_MS_MAX = 2 ** 31;

export class Programs implements ProgramHost {
  readonly #native: Pick<Native, "processStart" | "watchProcess" | "findProcesses">;
  readonly #stateDir: string;

  constructor(native: Pick<Native, "processStart" | "watchProcess" | "findProcesses">, stateDir: string) {
    this.#native = native;
    this.#stateDir = stateDir;
  }

  alive({ pid, start }: ProcessId): boolean {
    return this.#native.processStart(pid) === start;
  }

  watch({ pid, start }: ProcessId, onEnd: () => void): boolean {
    return this.#native.watchProcess(pid, start, onEnd);
  }

  async find(sandboxId: string): Promise<readonly ProcessId[]> {
    const found = await this.#processesOf(sandboxId);
    return found.map(({ pid, start }) => ({ pid, start }));
  }

  /**
   * The oldest come first, so that a parent is signalled before its children. Otherwise a shell that waits for its child could end before
   * its own signal arrives, without running its trap.
   */
  async #processesOf(sandboxId: string): ReturnType<Native["findProcesses"]> {
    const all = await this.#native.findProcesses();
    return all.filter(({ sandbox }) => sandbox === shortId(sandboxId)).sort((a, b) => a.start - b.start || a.pid - b.pid);
  }

  async inUse(sandboxIds: readonly string[]): Promise<ReadonlySet<string>> {
    if (sandboxIds.length === 0) return new Set();
    const used = new Set((await this.#native.findProcesses()).flatMap(({ sandbox, isShim }) => (isShim ? [] : sandbox)));
    return new Set(sandboxIds.filter((id) => used.has(shortId(id))));
  }

  async kill(sandboxId: string, known: readonly ProcessId[], waitFor: ProcessId | null): Promise<void> {
    let left = [...known, ...(await this.find(sandboxId))];
    const deadline = systemClock.monotonicMs() + KILL_WAIT_MS;
    // Repeated until no process is left, because a process may have started a child in the meantime.
    while (left.length > 0) {
      for (const one of left) if (this.alive(one)) signalQuietly(one.pid, constants.signals.SIGKILL);
      if (systemClock.monotonicMs() >= deadline) return;
      while (left.some((one) => this.alive(one)) && systemClock.monotonicMs() < deadline) await pause(CHECK_MS);
      left = [...(await this.find(sandboxId))];
    }
    while (waitFor !== null && this.alive(waitFor) && systemClock.monotonicMs() < deadline) await pause(CHECK_MS);
  }

  async stop(sandboxId: string, program: ProcessId, supervisor: ProcessId | null, signal: number, timeoutMs: number): Promise<void> {
    // Some can only be recognised while their parent runs.
    const before = await this.find(sandboxId);
    if (this.alive(program)) signalQuietly(program.pid, signal);
    await this.#ended(program, timeoutMs);
    if (this.alive(program)) signalQuietly(program.pid, constants.signals.SIGKILL);
    await this.#ended(program, KILL_WAIT_MS);
    if (supervisor !== null) await this.#ended(supervisor, KILL_WAIT_MS);
    await this.kill(sandboxId, before, supervisor);
  }

  async stopJobs(sandboxId: string, signal: number, timeoutMs: number): Promise<void> {
    const found = await this.#processesOf(sandboxId);
    // A shim would pass the signal on, and its job would get it twice.
    const jobs = found.filter(({ isShim }) => !isShim);
    for (const job of jobs) if (this.alive(job)) signalQuietly(job.pid, signal);
    const deadline = systemClock.monotonicMs() + timeoutMs;
    for (const job of jobs) {
      const leftMs = deadline - systemClock.monotonicMs();
      if (leftMs > 0) await this.#ended(job, leftMs);
    }
    await this.kill(sandboxId, found, null);
  }

  /** Resolves when the process has ended, or after `timeoutMs`. */
  async #ended(process: ProcessId, timeoutMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      if (timeoutMs < TIMER_MS_MAX) timer = setTimeout(resolve, timeoutMs);
      if (!this.watch(process, resolve)) resolve();
    });
    clearTimeout(timer);
  }

  exit(sandboxId: string): ProgramExit | null {
    const path = sandboxExitPath(this.#stateDir, sandboxId);
    try {
      const code = Number(readFileSync(path, "utf8"));
      return { code, endedAt: statSync(path).mtime.toISOString() };
    } catch {
      return null;
    }
  }

  forget(sandboxId: string): void {
    const log = sandboxLogPath(this.#stateDir, sandboxId);
    const exit = sandboxExitPath(this.#stateDir, sandboxId);
    for (const path of [log, `${log}.1`, exit, `${exit}.woken`]) removeQuietly(path);
  }
}

function removeQuietly(path: string): void {
  try {
    rmSync(path, { force: true });
  } catch {
    // The next daemon removes files that belong to no sandbox.
  }
}

export function signalQuietly(pid: number, signal: number): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has ended.
  }
}
