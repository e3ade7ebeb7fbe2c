// Reports each diagnostic when it appears and when it clears. Most are computed on demand, so this compares one reading with the last.
//
// A sentence may change while its cause stays, for example with the time of the next attempt. So diagnostics are the same if they have the
// same code and subject, and only their number can change.

import type { Timers } from "../base/clock.ts";
import { DerivedMap } from "../base/derived-map.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Diagnostic } from "./diagnostic.ts";
import type { Shown } from "./shown.ts";

/** Some changes have no event, such as a program that stops listening, so the monitor also polls. */
const READ_MS = 30_000;
/** Reading takes long with thousands of sandboxes. */
const PAUSE_MS = 5000;

/** Holds diagnostics that can't be computed from the state, such as a failed step. The code that sets one chooses its key. */
export class HeldWarnings extends DerivedMap<string, Diagnostic> {
  added = (): void => {};

  override set(key: string, value: Diagnostic): this {
    if (!this.has(key)) this.added();
    return super.set(key, value);
  }
}

export interface MonitorOptions {
  readonly read: () => Promise<readonly Shown[]>;
  readonly report: (action: "raise" | "clear", diagnostic: Shown) => void;
  readonly timers?: Timers;
}

/** Objects have warnings for a moment while they start, and Docker and firewalld load their rules in steps. */
const mayBeTransient = ({ severity, code }: Shown): boolean => severity === "warning" || code.startsWith("firewall-blocks-");

const keyOf = ({ code, subjectKind, subject }: Shown): string => `${code} ${subjectKind} ${subject}`;

/** Returns as many diagnostics as `some` has more than `others`. It picks those whose sentence `others` lacks. */
const surplus = (some: readonly Shown[], others: readonly Shown[] = []): Shown[] =>
  some.filter(({ message }) => !others.some((one) => one.message === message)).slice(0, Math.max(0, some.length - others.length));

export class Monitor {
  readonly #options: MonitorOptions;
  readonly job: Job;
  /** The last reading. Null: there was none. */
  last: readonly Shown[] | null = null;
  #reported = new Map<string, Shown[]>();
  #unconfirmed = new Set<string>();

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.job = job("diagnostics", () => this.#compare(false), { everyMs: READ_MS, pauseMs: PAUSE_MS, timers: options.timers });
  }

  /** Reads the diagnostics now. What a user has seen is also in the journal. */
  current(): Promise<readonly Shown[]> {
    return this.job.between(() => this.#compare(true));
  }

  /** A diagnostic that may be transient is only reported at its second reading, unless a user has asked for this one. */
  async #compare(isAsked: boolean): Promise<readonly Shown[]> {
    const { read, report } = this.#options;
    const all = await read();
    this.last = all;
    const [now, unconfirmed] = [new Map<string, Shown[]>(), new Set<string>()];
    for (const one of all) {
      const key = keyOf(one);
      if (isAsked || !mayBeTransient(one) || this.#reported.has(key) || this.#unconfirmed.has(key)) now.getOrInsert(key, []).push(one);
      else unconfirmed.add(key);
    }
    for (const [key, before] of this.#reported) for (const one of surplus(before, now.get(key))) report("clear", one);
    for (const [key, present] of now) for (const one of surplus(present, this.#reported.get(key))) report("raise", one);
    [this.#reported, this.#unconfirmed] = [now, unconfirmed];
    if (unconfirmed.size > 0) this.job.cause();
    return all;
  }
}
