// Corrects the rows that the rule of deploy-rule.ts hasn't seen: those from before its start, and those that a busy cluster kept it from
// correcting together with their cause.
import { isDeepStrictEqual } from "node:util";
import type { Timers } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import { isConcerned, permissionOf, Rule } from "./deploy-rule.ts";
import type { Ledger } from "./ledger.ts";

const REVIEW_PAUSE_MS = 100;

export class DeployReview {
  readonly #ledger: Ledger;
  readonly #reviews: Job;

  constructor(ledger: Ledger, timers: Timers) {
    this.#ledger = ledger;
    this.#reviews = job("deploy-review", () => this.#check(), { pauseMs: REVIEW_PAUSE_MS, timers });
    ledger.replica.onChange(({ nodes, services, endpoints }) => {
      const rule = new Rule(ledger.replica);
      const isDue =
        services.size > 0 ||
        [...nodes.values()].some(({ before, after }) => before && after && permissionOf(before) !== permissionOf(after)) ||
        endpoints.some(({ after }) => after !== null && isConcerned(after) && !isDeepStrictEqual(rule.judge(after), after));
      if (isDue) this.#reviews.cause();
    });
  }

  /** Call this before the manager serves, and from time to time. Never rejects. */
  check(): Promise<void> {
    return this.#reviews.next();
  }

  async #check(): Promise<void> {
    await this.#ledger.change(() => {
      const puts = [...new Rule(this.#ledger.replica).corrections()];
      return { checks: puts.map(([key]) => key), puts, deletes: [], result: undefined };
    });
  }

  end(): Promise<void> {
    return this.#reviews.end();
  }
}
