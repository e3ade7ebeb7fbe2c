// CPU time of the whole machine, and CPU time and memory of processes. The kernel's networking runs in softirqs that no process is charged
// for, so only the machine's figure compares the two fairly. A daemon's own figure shows Weft's share.
import { readdirSync, readFileSync } from "node:fs";
import { sum } from "./statistics.ts";

const TICKS_PER_SECOND = 100; // USER_HZ, a constant for user space

/** Returns the busy time of all cores since boot, in seconds. */
export function machineSeconds(): number {
  const [, ...fields] = (readFileSync("/proc/stat", "utf8").split("\n")[0] ?? "").trim().split(/\s+/).map(Number);
  // user nice system idle iowait irq softirq steal
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0] = fields;
  return (user + nice + system + irq + softirq) / TICKS_PER_SECOND;
}

/** Returns the CPU time of each thread of a process in seconds, with nanosecond resolution, by its id. */
export function threadSeconds(pid: number): Map<string, number> {
  const seconds = new Map<string, number>();
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      seconds.set(thread, Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[0]) / 1e9);
    } catch {
      // the thread has ended since the folder was read
    }
  }
  return seconds;
}

/** Returns the CPU time of all threads of a process in seconds. */
export const processSeconds = (pid: number): number => sum([...threadSeconds(pid).values()]);

/** Returns the resident memory of a process. */
export function residentBytes(pid: number): number {
  return 1024 * Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
}
