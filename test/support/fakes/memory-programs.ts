// Simulated processes: those in `living`, which the test ends.
import type { ProgramExit, ProgramHost } from "../../../src/netns/programs.ts";
import type { ProcessId } from "../../../src/records/records.ts";

/** Above all real pids. Weft looks up a program's listening sockets in /proc, and mustn't find those of this machine. */
export const FIRST_PID = 5_000_000;

export class MemoryPrograms implements ProgramHost {
  readonly living = new Set<number>();
  readonly watches: { readonly pid: number; readonly onEnd: () => void }[] = [];
  /** Everything started by `sandbox exec`. */
  readonly executed: ProcessId[] = [];
  /** What the supervisor has stored. */
  exited: ProgramExit | null = null;
  /** The error of pidfd_open(2) if it should fail. */
  failure: Error | null = null;

  alive({ pid }: ProcessId): boolean {
    return this.living.has(pid);
  }

  watch({ pid }: ProcessId, onEnd: () => void): boolean {
    if (this.failure !== null) throw this.failure;
    if (this.living.has(pid)) this.watches.push({ pid, onEnd });
    return this.living.has(pid);
  }

  end(pid: number): void {
    this.living.delete(pid);
    for (const watch of this.watches.filter((one) => one.pid === pid)) watch.onEnd();
  }

  find = async () => this.executed.filter((one) => this.alive(one));
  inUse = async (ids: readonly string[]) => new Set(this.executed.some((one) => this.alive(one)) ? ids : []);
  stopJobs = async () => {};
  kill = async () => {};
  stop = async () => {};
  exit = () => this.exited;
  forget = () => {};
}
