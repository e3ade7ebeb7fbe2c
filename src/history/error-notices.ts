// Decides when notify.url is told about an error, and about its end. Most errors of a reboot or a redeploy end by themselves, so both have
// to last a while first. What was posted is stored: a restart repeats nothing, and the next daemon reports the errors that it has cured.
import { z } from "zod";
import type { Store } from "../store/store.ts";

const KEY = "notices/errors";
const LASTING_MS = 120_000;
/** It also gives a new daemon the time to find an error again. */
const ENDED_MS = 60_000;
/** These only end when a person acts. */
const FINAL = ["settings-refused", "restart-failed", "unit-broken"];
/** ntfy turns more than 4,096 bytes into an attachment. */
const [LINES_MAX, LINE_MAX] = [6, 500];

/** Errors with the same code and subject count as one, because a sentence may change while its cause stays. */
export interface Trouble {
  readonly code: string;
  readonly subject: string;
  readonly text: string;
  readonly message: string;
}

export interface ErrorNotice {
  readonly hasEnded: boolean;
  readonly count: number;
  readonly text: string;
  /** Call this when the server has accepted it. */
  posted(): Promise<void>;
}

export class ErrorNotices {
  readonly #store: Pick<Store, "commit">;
  readonly #current: () => readonly Trouble[] | null;
  /** The texts of the errors that were posted, and whose end wasn't. */
  readonly #posted: Map<string, string>;
  /** Since when an error differs from what was posted. */
  #sinceMs = new Map<string, number>();
  #isStored = true;

  /** `current` returns null while the errors are unknown. */
  static async open(store: Pick<Store, "get" | "commit">, current: () => readonly Trouble[] | null): Promise<ErrorNotices> {
    const entry = await store.get(KEY).catch(() => null);
    return new ErrorNotices(store, current, z.record(z.string(), z.string()).catch({}).parse(entry?.value));
  }

  private constructor(store: Pick<Store, "commit">, current: () => readonly Trouble[] | null, posted: Record<string, string>) {
    this.#store = store;
    this.#current = current;
    this.#posted = new Map(Object.entries(posted));
  }

  /** Call this every few seconds. Null: there is nothing to post. */
  async due(monotonicMs = performance.now()): Promise<ErrorNotice | null> {
    if (!this.#isStored) await this.#save();
    const troubles = this.#current();
    if (troubles === null) return null;
    const present = new Map(troubles.map((one) => [`${one.code} ${one.subject}`, one]));
    const changed = [...present.keys(), ...this.#posted.keys()].filter((key) => present.has(key) !== this.#posted.has(key));
    this.#sinceMs = new Map(changed.map((key) => [key, this.#sinceMs.get(key) ?? monotonicMs]));
    const hasLasted = (key: string, ms: number): boolean => monotonicMs - this.#sinceMs.get(key)! >= ms;
    const begun = changed.filter((key) => present.has(key) && (FINAL.includes(present.get(key)!.code) || hasLasted(key, LASTING_MS)));
    const keys = begun.length > 0 ? begun : changed.filter((key) => !present.has(key) && hasLasted(key, ENDED_MS));
    if (keys.length === 0) return null;
    const lines = keys
      .slice(0, LINES_MAX)
      .map((key) => (present.get(key)?.message ?? `ended: ${this.#posted.get(key)}`).slice(0, LINE_MAX));
    const more = keys.length > LINES_MAX ? [`and ${keys.length - LINES_MAX} more: weft status`] : [];
    const posted = async (): Promise<void> => {
      for (const key of keys) {
        if (present.has(key)) this.#posted.set(key, present.get(key)!.text);
        else this.#posted.delete(key);
        this.#sinceMs.delete(key);
      }
      await this.#save();
    };
    return { hasEnded: begun.length === 0, count: keys.length, text: [...lines, ...more].join("\n"), posted };
  }

  /** The disk may be what is wrong. */
  async #save(): Promise<void> {
    this.#isStored = await this.#store.commit({ puts: [{ key: KEY, value: Object.fromEntries(this.#posted) }] }).then(Boolean, () => false);
  }
}
