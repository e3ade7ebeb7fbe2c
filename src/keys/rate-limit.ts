// A limit for work that strangers can cause.

/** Allows an action this many times a second. */
export class RateLimit {
  readonly #perSecond: number;
  #left = 0;
  #sinceMs = Number.NEGATIVE_INFINITY;

  constructor(perSecond: number) {
    this.#perSecond = perSecond;
  }

  /** Reports whether the action is allowed once more, and counts it. */
  take(nowMs: number): boolean {
    if (nowMs - this.#sinceMs >= 1000) {
      this.#left = this.#perSecond;
      this.#sinceMs = nowMs;
    }
    return this.#left-- > 0;
  }
}
