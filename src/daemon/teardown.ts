// How to stop everything that the daemon has started so far.
import { systemClock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { endsWithin } from "../base/waiting.ts";

/** How long a step may take. */
const STEP_MS = 10_000;
/** How long all steps together may take. `weft daemon --replace` and systemd (TimeoutStopSec) wait longer. */
export const STOP_MS = 30_000;

/** Steps are undone in reverse order. */
export class Teardown {
  readonly #log: Logger;
  readonly #steps: { readonly name: string; readonly stop: () => unknown }[] = [];

  constructor(log: Logger) {
    this.#log = log;
  }

  push(name: string, stop: () => unknown): void {
    this.#steps.push({ name, stop });
  }

  /** If a step fails or doesn't end, the others still run. */
  async run(): Promise<void> {
    const deadlineMs = systemClock.monotonicMs() + STOP_MS;
    for (let step = this.#steps.pop(); step !== undefined; step = this.#steps.pop()) {
      // Half of the remaining time, so the last step has some time too.
      const limitMs = Math.min(STEP_MS, (deadlineMs - systemClock.monotonicMs()) / 2);
      try {
        if (await endsWithin(limitMs, step.stop)) continue;
        this.#log.error(`cannot stop ${step.name} within ${(limitMs / 1000).toFixed(1)} s: ending without waiting for it`);
      } catch (error) {
        this.#log.error({ err: error }, `cannot stop ${step.name}`);
      }
    }
  }
}
