import { systemTimers, type Timers } from "./clock.ts";

/** A function that is called periodically until it is stopped. */
export interface Repeated {
  /** Stops the calls. Resolves when a call in progress has finished. */
  end(): Promise<void>;
}

const SECOND_MS = 1000;

/** Rounds a wait of whole seconds, so that all such waits end together. An idle process spends more on waking up than on the work. */
function toWholeSecond(waitMs: number): number {
  if (waitMs === 0 || waitMs % SECOND_MS !== 0) return waitMs;
  const nowMs = performance.now();
  return Math.round(nowMs / SECOND_MS) * SECOND_MS + waitMs - Math.floor(nowMs);
}

/**
 * Calls `work` now and then periodically, but never twice at the same time. `failed` is called with each failure, and the next call tries
 * again. The timer doesn't keep the process alive.
 */
export function repeat(
  work: () => Promise<unknown>,
  intervalMs: number,
  failed: (error: Error) => void,
  timers: Timers = systemTimers,
): Repeated {
  let busy: Promise<void> | null = null;
  const run = (): void => {
    busy ??= work()
      .then(
        () => {},
        (error: unknown) => failed(error as Error),
      )
      .finally(() => {
        busy = null;
      });
  };
  const again = (): (() => void) =>
    timers.after(timers === systemTimers ? toWholeSecond(intervalMs) : intervalMs, () => {
      cancel = again();
      run();
    });
  let cancel = again();
  run();
  return {
    async end() {
      cancel();
      await busy;
    },
  };
}

/** A function that is called after causes until it is stopped. */
export interface Caused extends Repeated {
  cause(): void;
}

/** Limits a slow function to a small share of the time, however many causes arrive. */
const PAUSE_FOR_WORK = 10;
/** Some functions are slow because they wait. The next cause is still handled within seconds. */
const LONGEST_PAUSE_MS = 5000;

/**
 * Calls `work` immediately after a cause, but never twice at the same time. Causes during the call and the `pauseMs` after it lead to one
 * more call. `failed` is called with each failure.
 */
export function paced(
  work: () => Promise<unknown>,
  pauseMs: number,
  failed: (error: Error) => void,
  timers: Timers = systemTimers,
): Caused {
  let isDue = false;
  let isEnded = false;
  let busy: Promise<void> | null = null;
  let cancel: (() => void) | null = null;
  const run = (): void => {
    cancel = null;
    if (!isDue) return;
    isDue = false;
    const startedMs = performance.now();
    busy = work()
      .then(
        () => {},
        (error: unknown) => failed(error as Error),
      )
      .finally(() => {
        busy = null;
        const forWorkMs = Math.min((performance.now() - startedMs) * PAUSE_FOR_WORK, LONGEST_PAUSE_MS);
        if (!isEnded) cancel = timers.after(Math.max(pauseMs, forWorkMs), run);
      });
  };
  return {
    cause() {
      isDue = true;
      if (!isEnded && busy === null) cancel ??= timers.after(0, run);
    },
    async end() {
      isEnded = true;
      cancel?.();
      await busy;
    },
  };
}
