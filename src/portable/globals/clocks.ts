// Node's real timers and clocks, even if a test has installed fake ones before it imports the library.
//
// jest only fakes the globals of its sandbox, so those of the main context are real. vitest and sinon fake these too, and node:timers, but
// each of their fakes leads to a clock that keeps the original.
import { performance as nodePerformance } from "node:perf_hooks";
import nodeTimers from "node:timers";
import { runInNewContext, runInThisContext } from "node:vm";

function original<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const found = owner[name] as Owner[Name] & { readonly clock?: Readonly<Record<string, Owner[Name]>> };
  const replaced = found.clock?.[`_${name}`];
  return replaced === undefined ? found : original({ [name]: replaced } as Owner, name);
}

const main: typeof globalThis = runInThisContext("globalThis");

export const timers = {
  setTimeout: original(nodeTimers, "setTimeout"),
  clearTimeout: original(nodeTimers, "clearTimeout"),
  setInterval: original(nodeTimers, "setInterval"),
  clearInterval: original(nodeTimers, "clearInterval"),
  setImmediate: original(nodeTimers, "setImmediate"),
  clearImmediate: original(nodeTimers, "clearImmediate"),
};

export const nextTick = original(main.process, "nextTick");
export const hrtime = original(main.process, "hrtime");

/** A fake `now` is a property of the object, and hides the prototype's. */
const now: () => number = Object.getPrototypeOf(nodePerformance).now ?? nodePerformance.now;

export const globals = {
  ...timers,
  queueMicrotask: original(main, "queueMicrotask"),
  // vi.setSystemTime() installs a Date without a clock.
  Date: runInNewContext("Date") as DateConstructor,
  performance: {
    now: now.bind(nodePerformance),
    timeOrigin: nodePerformance.timeOrigin,
    // For undici.
    markResourceTiming: Reflect.get(nodePerformance, "markResourceTiming"),
  },
};

/** Runs `load` while node:timers has the real functions. */
export function withRealTimers(load: () => void): void {
  const installed = Object.fromEntries(Object.keys(timers).map((name) => [name, nodeTimers[name as keyof typeof timers]]));
  if (Object.entries(timers).every(([name, real]) => installed[name] === real)) {
    load();
    return;
  }
  Object.assign(nodeTimers, timers);
  try {
    load();
  } finally {
    Object.assign(nodeTimers, installed);
  }
}
