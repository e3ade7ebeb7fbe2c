// Time as a parameter. Code that decides by time takes a Clock, so tests can advance it. Code that only measures a duration for a message
// may read performance.now().
import { onAbort, race } from "./waiting.ts";

export interface Clock {
  /** Wall clock, for records that people read: "2026-01-31T12:00:00.000Z". */
  nowIso(): string;
  /** Milliseconds that never decrease. Only differences are meaningful. */
  monotonicMs(): number;
}

/** Waiting as a parameter, for code whose waits are simulated in tests. No timer keeps the process alive. */
export interface Timers {
  /** Calls `run` once, unless the returned function is called first. */
  after(ms: number, run: () => void): () => void;
}

export const systemTimers: Timers = {
  after(ms, run) {
    const timer = setTimeout(run, ms);
    timer.unref();
    return () => clearTimeout(timer);
  },
};

/** Resolves after this time, or as soon as `signal` aborts. */
export function pause(timers: Timers, ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      detach();
      resolve();
    };
    const cancel = timers.after(ms, done);
    const detach = onAbort(signal, done);
  });
}

const POLL_MS = 10;

/** Resolves when the test passes. Rejects with what `late` returns if that takes longer than `limitMs`. */
export async function waitUntil(
  { clock, timers }: { readonly clock: Clock; readonly timers: Timers },
  test: () => boolean | Promise<boolean>,
  limitMs: number,
  late: () => Error,
): Promise<void> {
  const startedMs = clock.monotonicMs();
  while (!(await test())) {
    if (clock.monotonicMs() - startedMs > limitMs) throw late();
    await pause(timers, POLL_MS);
  }
}

/**
 * Returns a clock with the nanoseconds since 1970, which is finer than a Date's milliseconds. Unlike performance.timeOrigin, it follows
 * changes of the system time.
 */
export function wallClockNs(dateMs: () => number, monotonicMs: () => number, firstOriginMs = Number.NaN): () => bigint {
  let originMs = firstOriginMs;
  return () => {
    const [date, monotonic] = [dateMs(), monotonicMs()];
    // A Date is rounded down to milliseconds, and another may pass between the two readings.
    if (!(Math.abs(date - originMs - monotonic) < 2)) originMs = date - monotonic;
    return BigInt(Math.round((originMs + monotonic) * 1000)) * 1000n;
  };
}

/** Monotonic time that is the same in all threads. */
export const threadsMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** The date when `threadsMs` was 0, for threads that order events with `wallClockNs`: their Dates could differ by a millisecond. */
export const threadsOriginMs = (): number => performance.timeOrigin + performance.now() - threadsMs();

export const systemClock: Clock = {
  nowIso: () => new Date().toISOString(),
  monotonicMs: () => performance.now(),
};

/** Resolves like `work`, or with null if that takes longer than `ms`. */
export async function within<T>(timers: Timers, ms: number, work: Promise<T>): Promise<T | null> {
  const over = new AbortController();
  try {
    return await race([work, pause(timers, ms, over.signal).then(() => null)]);
  } finally {
    over.abort();
  }
}
