// Background work. A job has a name, never runs twice at the same time, and runs periodically, after causes, or on request.
//
// Each run is reported on a channel, so a job needs no logger. The daemon listens (src/diagnostics/failing-jobs.ts): it logs failures,
// exports durations, and shows a diagnostic while a job keeps failing.

import { AsyncLocalStorage } from "node:async_hooks";
import { channel } from "node:diagnostics_channel";
import { backOff } from "./backoff.ts";
import { systemTimers, type Timers } from "./clock.ts";

export interface JobOptions {
  /** It runs now, and then at this interval. The timer doesn't keep the process alive. */
  readonly everyMs?: number;
  /** Causes during a run and this long after it lead to one more run. */
  readonly pauseMs?: number;
  /** For work that can wait for the end of a burst: while causes keep arriving, each pause doubles, up to two seconds. */
  readonly backsOff?: boolean;
  /** Handles failures that are expected, or that have their own diagnostic. The runner then doesn't report them. */
  readonly failed?: (error: Error) => void;
  readonly timers?: Timers | undefined;
}

export interface Job {
  /** Makes it run as soon as its pause allows. */
  cause(): void;
  /** Resolves after a run that started after this call. All requests that arrive before a run starts share it. */
  next(): Promise<void>;
  /** Runs `task` while the job doesn't. It mustn't wait for the job. */
  between<T>(task: () => Promise<T>): Promise<T>;
  /** Resolves when a run in progress has finished. No further one starts. */
  end(): Promise<void>;
}

/** Reports one run. A report without `ms` means that the job has ended. */
export interface JobReport {
  readonly name: string;
  readonly ms?: number;
  readonly error?: Error | undefined;
  readonly owner?: object | undefined;
}

export const jobReports = channel("weft:job");

/** Which host starts a job, if a process has several. Otherwise it is never set, and costs nothing. */
export const jobOwner = new AsyncLocalStorage<object>();

/** Pass this as `failed` if the next run retries, and users have nothing to do. */
export const ignore = (): void => {};

const SECOND_MS = 1000;
/** Limits a slow job to a small share of the time, however many causes arrive. */
const PAUSE_FOR_WORK = 10;
/** Some jobs are slow because they wait. The next cause is still handled within seconds. */
const LONGEST_PAUSE_MS = 5000;
const LONGEST_BACKOFF_MS = 2000;
/** A job without an interval runs again this long after it has failed. */
const RETRY_MS = 5000;

/** Rounds a wait of whole seconds, so that all such waits end together. An idle process spends more on waking up than on the work. */
function toWholeSecond(waitMs: number): number {
  if (waitMs === 0 || waitMs % SECOND_MS !== 0) return waitMs;
  const nowMs = performance.now();
  return Math.round(nowMs / SECOND_MS) * SECOND_MS + waitMs - Math.floor(nowMs);
}

/** `name` is shown to users, and is a label of metrics: "key-renewal". */
export function job(name: string, work: () => unknown, options: JobOptions = {}): Job {
  const { everyMs, pauseMs, backsOff = false, failed, timers = systemTimers } = options;
  const owner = jobOwner.getStore();
  let backoffMs = 0;
  let [isDue, isEnded] = [false, false];
  let busy: Promise<void> | null = null;
  let requested: Promise<void> | null = null;
  let cancelPause: (() => void) | null = null;
  let cancelTick = ignore;

  const between = <T>(task: () => Promise<T>): Promise<T> => {
    const result = busy === null ? task() : busy.then(task);
    const mine: Promise<void> = result.then(ignore, ignore).then(() => {
      if (busy === mine) busy = null;
    });
    busy = mine;
    return result;
  };
  const resume = (): void => {
    cancelPause = null;
    if (!isDue) backoffMs = 0;
    if (!isDue) return;
    cancelPause = ignore;
    void between(run);
  };
  const cause = (): void => {
    isDue = true;
    if (!isEnded) cancelPause ??= timers.after(0, resume);
  };
  const run = async (): Promise<void> => {
    if (isEnded) return;
    cancelPause?.();
    [isDue, cancelPause] = [false, ignore];
    const startedMs = performance.now();
    let error: Error | undefined;
    try {
      await work();
    } catch (thrown) {
      if (failed === undefined) error = thrown as Error;
      else failed(thrown as Error);
    }
    const ms = performance.now() - startedMs;
    if (isEnded) return;
    jobReports.publish({ name, ms, error, owner } satisfies JobReport);
    if (everyMs === undefined) {
      cancelTick();
      if (error !== undefined) cancelTick = timers.after(RETRY_MS, cause);
    }
    // Simulated time mustn't depend on the speed of the machine.
    const forWorkMs = timers === systemTimers ? Math.min(ms * PAUSE_FOR_WORK, LONGEST_PAUSE_MS) : 0;
    const waitMs = pauseMs === undefined ? 0 : Math.max(pauseMs, forWorkMs, backoffMs);
    if (backsOff) backoffMs = backOff(waitMs, LONGEST_BACKOFF_MS);
    cancelPause = pauseMs === undefined && !isDue ? null : timers.after(waitMs, resume);
  };
  const tick = (intervalMs: number): void => {
    cancelTick = timers.after(timers === systemTimers ? toWholeSecond(intervalMs) : intervalMs, () => tick(intervalMs));
    if (pauseMs !== undefined) cause();
    else if (busy === null) void between(run);
  };
  if (everyMs !== undefined) tick(everyMs);

  return {
    cause,
    between: (task) => between(() => Promise.resolve().then(task)),
    next() {
      requested ??= between(async () => {
        await null; // the caller's other changes come first
        requested = null;
        await run();
      });
      return requested;
    },
    async end() {
      isEnded = true;
      cancelTick();
      cancelPause?.();
      jobReports.publish({ name, owner } satisfies JobReport);
      await busy;
    },
  };
}
