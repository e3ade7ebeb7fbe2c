// What Weft uses of node:timers/promises, on the real timers. Fake timers replace that module's functions, and those fakes don't lead to
// the originals.
import type { TimerOptions } from "node:timers";
import { onAbort } from "../../base/waiting.ts";
import { timers } from "./clocks.ts";

/** As Node's. */
function abortError(signal: AbortSignal | undefined): Error {
  return Object.assign(new Error("The operation was aborted", { cause: signal?.reason }), { name: "AbortError", code: "ABORT_ERR" });
}

function wait<Timer extends { unref(): unknown }, T>(
  start: (done: () => void) => Timer,
  clear: (timer: Timer) => void,
  value: T,
  { signal, ref = true }: TimerOptions = {},
): Promise<T> {
  if (signal?.aborted) return Promise.reject(abortError(signal));
  return new Promise((resolve, reject) => {
    const timer = start(() => {
      detach();
      resolve(value);
    });
    if (!ref) timer.unref();
    const detach = onAbort(signal, () => {
      clear(timer);
      reject(abortError(signal));
    });
  });
}

export const timerPromises = {
  setTimeout: <T>(ms?: number, value?: T, options?: TimerOptions): Promise<T | undefined> =>
    wait<NodeJS.Timeout, T | undefined>((done) => timers.setTimeout(done, ms), timers.clearTimeout, value, options),
  setImmediate: <T>(value?: T, options?: TimerOptions): Promise<T | undefined> =>
    wait<NodeJS.Immediate, T | undefined>((done) => timers.setImmediate(done), timers.clearImmediate, value, options),
};
