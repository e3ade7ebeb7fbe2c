// Virtual time for simulations of several processes: timers fire in the order of their times, and between two of them everything that can go
// on does. A process that has crashed has no timers.
import { setImmediate as turn } from "node:timers/promises";
import type { Timers } from "../../../src/base/clock.ts";

interface Due {
  readonly atMs: number;
  /** Of two timers that are due at the same time, the one set first fires first. */
  readonly order: number;
  readonly run: () => void;
}

const isBefore = (a: Due, b: Due): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

export class SimTime {
  nowMs = 0;
  #order = 0;
  /** A binary heap with the next timer on top. */
  readonly #due: Due[] = [];

  after(ms: number, run: () => void): void {
    const due = { atMs: this.nowMs + Math.max(0, ms), order: this.#order++, run };
    let at = this.#due.length;
    while (at > 0 && isBefore(due, this.#due[(at - 1) >> 1]!)) {
      this.#due[at] = this.#due[(at - 1) >> 1]!;
      at = (at - 1) >> 1;
    }
    this.#due[at] = due;
  }

  timersOf(process: { readonly isAlive: boolean }): Timers {
    return {
      after: (ms, run) => {
        let isSet = true;
        this.after(ms, () => {
          if (isSet && process.isAlive) run();
        });
        return () => {
          isSet = false;
        };
      },
    };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.nowMs + ms;
    await turn();
    while (this.#due.length > 0 && this.#due[0]!.atMs <= untilMs) {
      const { atMs, run } = this.#next();
      this.nowMs = atMs;
      run();
      await turn();
    }
    this.nowMs = untilMs;
  }

  #next(): Due {
    const [first] = this.#due;
    const last = this.#due.pop()!;
    const count = this.#due.length;
    if (count === 0) return last;
    for (let at = 0; ;) {
      let child = 2 * at + 1;
      if (child + 1 < count && isBefore(this.#due[child + 1]!, this.#due[child]!)) child++;
      if (child >= count || !isBefore(this.#due[child]!, last)) {
        this.#due[at] = last;
        return first!;
      }
      this.#due[at] = this.#due[child]!;
      at = child;
    }
  }
}
