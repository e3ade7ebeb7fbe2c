// Waiting for the first of several promises or signals, without leaving anything behind on the others.
//
// JavaScript's own ways cost memory or time when one of them outlives the wait, as the signal for the daemon's end does:
//
//   Promise.race        a promise keeps about 250 bytes for each race that it was part of, until it settles
//   AbortSignal.any     a signal keeps each derived one that has a listener; on Node 26.0, also an entry for each of the others
//   addEventListener    `once` only removes the listener if the signal aborts
//   addAbortListener    adding and removing search all listeners, and each socket of a TCP stack waits for the same signal
//
// The caller can rarely tell how long a parameter lives, so src only uses these functions (test/unit/repository/waiting.test.ts).

/** The races that wait for a promise. Null: it has settled. */
const races = new WeakMap<Promise<unknown>, Set<() => void> | null>();

/** Separate from `race`, because a closure in there would keep the first race alive. */
function racesOf(promise: Promise<unknown>): Set<() => void> | null {
  return races.getOrInsertComputed(promise, () => {
    const waiting = new Set<() => void>();
    const settled = (): void => {
      races.set(promise, null);
      for (const finish of waiting) finish();
    };
    promise.then(settled, settled);
    return waiting;
  });
}

/** Like `Promise.race`, but the promises that lose don't keep the race. */
export function race<T extends readonly unknown[] | []>(promises: T): Promise<Awaited<T[number]>> {
  return new Promise((resolve, reject) => {
    const entries = promises.map((given) => {
      const promise = Promise.resolve(given as T[number]);
      const finish = (): void => {
        for (const entry of entries) entry.waiting?.delete(entry.finish);
        promise.then(resolve, reject);
      };
      const waiting = racesOf(promise);
      if (waiting === null) queueMicrotask(finish);
      else waiting.add(finish);
      return { waiting, finish };
    });
  });
}

/** One listener for each signal, because any number of calls may wait for the daemon's end. */
const listeners = new WeakMap<AbortSignal, Set<() => void>>();

function listenersOf(signal: AbortSignal): Set<() => void> {
  return listeners.getOrInsertComputed(signal, () => {
    const waiting = new Set<() => void>();
    const aborted = (): void => {
      for (const run of waiting) run();
      waiting.clear();
    };
    signal.addEventListener("abort", aborted, { once: true });
    return waiting;
  });
}

/**
 * Calls `run` when the signal aborts, or immediately if it has. Call the returned function when that no longer matters. Write
 * `void onAbort(...)` if the signal doesn't outlive the work.
 */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted) run();
  if (signal === undefined || signal.aborted) return () => {};
  const waiting = listenersOf(signal);
  const own = (): void => run();
  waiting.add(own);
  return () => void waiting.delete(own);
}

/** Returns a controller that also aborts with any of the signals. Abort it when the work has ended: that detaches it from them. */
export function linkedController(...signals: readonly (AbortSignal | undefined)[]): AbortController {
  const controller = new AbortController();
  const detach = signals.map((signal) => onAbort(signal, () => controller.abort(signal?.reason)));
  void onAbort(controller.signal, () => {
    for (const one of detach) one();
  });
  return controller;
}

/** Resolves like `work`, or with null when the signal aborts first. */
export async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T | null> {
  const aborted = Promise.withResolvers<null>();
  const detach = onAbort(signal, () => aborted.resolve(null));
  try {
    return await race([aborted.promise, work]);
  } finally {
    detach();
  }
}

/** Resolves when one of the signals aborts. */
export function untilAborted(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => void onAbort(linkedController(...signals).signal, resolve));
}

/** Reports whether the step ends in time. Unlike `within` of clock.ts, it keeps the process alive while it waits. */
export async function endsWithin(limitMs: number, step: () => unknown): Promise<boolean> {
  const late = Promise.withResolvers<boolean>();
  const timer = setTimeout(late.resolve, limitMs, false);
  try {
    return await race([Promise.resolve(step()).then(() => true), late.promise]);
  } finally {
    clearTimeout(timer);
  }
}
