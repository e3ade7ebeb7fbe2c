// Runs the trials of all pairs (trial.ts) in rounds: sends the pings that are due, and reports when a path changes. The pings of a network
// are one call, so a thousand hosts can be asked each second.
import { pause, type Timers } from "../base/clock.ts";
import type { Pair } from "./range-routes.ts";
import { begin, heard, isRefused, ROUND_MS, roundsToNext, type Trial } from "./trial.ts";

export interface TrialsOptions {
  readonly timers: Timers;
  /** Sends an echo request to each address, and returns those that answer within this time. */
  ping(from: string, to: readonly string[], limitMs: number): Promise<readonly string[]>;
  /** Called when a trial has reached another stage, or has found out that packets without VXLAN don't arrive. */
  changed(): void;
}

interface Running {
  readonly pair: Pair;
  trial: Trial;
  /** How many rounds remain until the next ping. */
  rounds: number;
}

export class Trials {
  readonly #options: TrialsOptions;
  #running: ReadonlyMap<string, Running> = new Map();
  #isAsking = false;

  constructor(options: TrialsOptions) {
    this.#options = options;
  }

  readonly of = (pair: Pair): Trial | undefined => this.#running.get(pair.id)?.trial;

  /**
   * Replaces the pairs. Existing pairs continue. `isDirect`: whether the kernel already has a direct route, as after a restart of the
   * daemon.
   */
  follow(pairs: readonly Pair[], isDirect: (pair: Pair) => boolean): void {
    const before = this.#running;
    const begun = (pair: Pair): Running => {
      const trial = begin(isDirect(pair) ? "direct" : "tried");
      return { pair, trial, rounds: roundsToNext(trial) };
    };
    this.#running = new Map(pairs.map((pair) => [pair.id, before.get(pair.id) ?? begun(pair)]));
    if (!this.#isAsking) void this.#ask();
  }

  async #ask(): Promise<void> {
    this.#isAsking = true;
    while (this.#running.size > 0) {
      const roundTime = pause(this.#options.timers, ROUND_MS);
      await this.#round();
      await roundTime;
    }
    this.#isAsking = false;
  }

  async #round(): Promise<void> {
    // A new pair isn't due in its first round, because the route for its ping is created after `follow`.
    const due = [...this.#running.values()].filter((one) => --one.rounds === 0);
    const answered = await this.#answered(due.map(({ pair }) => pair));
    // The kernel ignores an IPv6 route whose next hop hasn't answered. It only asks again after a minute, or for a packet to that hop.
    const silent = due.map(({ pair }) => pair).filter(({ to }) => to.includes(":") && !answered.has(to));
    void this.#answered(silent.flatMap((pair) => (pair.nextHop === undefined ? [] : { ...pair, to: pair.nextHop })));
    let isChanged = false;
    for (const one of due) {
      const { pair, trial } = one;
      one.trial = heard(trial, answered.has(pair.to));
      one.rounds = roundsToNext(one.trial);
      isChanged ||= one.trial.stage !== trial.stage || isRefused(one.trial) !== isRefused(trial);
    }
    if (isChanged) this.#options.changed();
  }

  async #answered(pairs: readonly Pair[]): Promise<ReadonlySet<string>> {
    const sources = new Map(pairs.map(({ from }) => [from, [] as string[]]));
    for (const { from, to } of pairs) sources.get(from)!.push(to);
    const calls = [...sources].map(([from, to]) => this.#options.ping(from, to, ROUND_MS).catch(() => []));
    return new Set((await Promise.all(calls)).flat());
  }

  end(): void {
    this.follow([], () => false);
  }
}
