// Finds the fake timers that a test leaves, and where they were created.
//
// `vi.getTimerCount()` can't tell that. Files of unit tests share a process, where the controllers of earlier files still repeat their
// announcements and reports. Their next timers land on whichever clock is installed. The async context tells them from the test's own.
import { AsyncLocalStorage } from "node:async_hooks";
import { vi } from "vitest";

const CREATORS = ["setTimeout", "setInterval", "setImmediate"] as const;

type FakeClock = Record<(typeof CREATORS)[number], (...given: unknown[]) => unknown> & {
  /** The pending ones. */
  readonly timerHeap?: { readonly timers: readonly { readonly id: number }[] };
};

const isOwnWork = new AsyncLocalStorage<true>();

/** Returns the stack of each fake timer that `work` has left pending. `work` calls `install` in place of `vi.useFakeTimers`. */
export async function timersLeftBy(work: (install: () => void) => Promise<void>): Promise<string[]> {
  const stacks = new Map<number, string>();
  const foreign = new Set<number>();
  const install = (): void => {
    vi.useFakeTimers({ now: 0 });
    const clock = installedClock();
    for (const name of CREATORS) {
      const create = clock[name];
      clock[name] = (...given) => {
        const timer = create(...given);
        const stack = new Error(name).stack!;
        stacks.set(Number(timer), stack);
        // The bundle's listeners for events of the whole process run in any context.
        if (!isOwnWork.getStore() && !stack.includes("library.cjs")) foreign.add(Number(timer));
        return timer;
      };
    }
  };
  await isOwnWork.run(true, work, install);
  const pending = installedClock().timerHeap?.timers ?? [];
  return pending.filter(({ id }) => !foreign.has(id)).map(({ id }) => stacks.get(id) ?? "a timer of unknown origin");
}

const installedClock = (): FakeClock => Reflect.get(setTimeout, "clock");
