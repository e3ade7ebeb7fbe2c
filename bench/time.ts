// Clocks and waiting, for benchmarks and the programs that they start.
import { setTimeout as wait } from "node:timers/promises";

const SOON_MS = 15_000;

/** Returns the machine's monotonic clock in milliseconds, which is the same in all processes. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Returns how many milliseconds the work takes. */
export async function durationMs(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

/** Retries failing work, such as until the hosts know about each other's changes. */
export async function soon<T>(work: () => Promise<T>, limitMs = SOON_MS): Promise<T> {
  for (const deadline = AbortSignal.timeout(limitMs); ; await wait(100)) {
    try {
      return await work();
    } catch (error) {
      if (deadline.aborted) throw error;
    }
  }
}
