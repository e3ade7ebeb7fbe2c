// A rate limit whose caller passes the time. Asking and spending are separate, because some work only counts if it fails.

export class TokenBucket {
  readonly #perMs: number;
  readonly #burst: number;
  #tokens: number;
  #filledMs = Number.NEGATIVE_INFINITY;

  /** It starts full, with `burst` tokens. */
  constructor(perSecond: number, burst: number = perSecond) {
    this.#perMs = perSecond / 1000;
    this.#burst = burst;
    this.#tokens = burst;
  }

  /** Reports whether a token is left. `nowMs` is monotonic. */
  has(nowMs: number): boolean {
    if (nowMs > this.#filledMs) {
      this.#tokens = Math.min(this.#burst, this.#tokens + (nowMs - this.#filledMs) * this.#perMs);
      this.#filledMs = nowMs;
    }
    return this.#tokens >= 1;
  }

  /** Removes the token that `has` found. */
  spend(): void {
    this.#tokens--;
  }

  /** Makes it full again. */
  fill(): void {
    this.#tokens = this.#burst;
  }
}
