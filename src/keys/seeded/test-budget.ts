// How much work datagrams with unknown keys may cause. Anyone can send them, and each may cost hundreds of key derivations on the main
// thread, which also serves DNS and the API. So all peers share one budget.
//
//   near keys   those next to what was last received. A peer that has restarted is found after one to three derivations, and one that
//               was never seen after 16 at most
//   far keys    the others. A host needs them if it or the peer was restored from a backup. They are tried rarely

import { RateLimit } from "../rate-limit.ts";

/** A derivation takes 20 to 100 us. */
const NEAR_PER_SECOND = 500;
/** Covers rotations and starts up to 32 away. */
const NEAR_KEYS = 16;
/** Time between two searches among far keys, and between two for the same sender and SPI. */
const FAR_PAUSE_MS = 5000;
const FAR_REPEAT_MS = 300_000;
/** Time between two searches among near keys for the same sender and SPI. It is short, because a replay may have the peer's SPI. */
const NEAR_REPEAT_MS = 500;
const REMEMBERED_MAX = 1024;

interface Failure {
  readonly nearMs: number;
  readonly farMs: number;
}

export class TestBudget {
  readonly #near = new RateLimit(NEAR_PER_SECOND);
  #farMs = Number.NEGATIVE_INFINITY;
  /** By peer, sender and SPI, the latest last. */
  readonly #failures = new Map<string, Failure>();

  /** Reports whether the `nth` key may be tried, counted from 0, after the earlier ones failed. `whose` names peer, sender and SPI. */
  allows(nth: number, whose: string, nowMs: number): boolean {
    const last = this.#failures.get(whose);
    if (nth === 0 && last !== undefined && nowMs - last.nearMs < NEAR_REPEAT_MS) return false;
    if (nth < NEAR_KEYS) return this.#near.take(nowMs);
    if (nth > NEAR_KEYS) return true;
    const isFar = nowMs - this.#farMs >= FAR_PAUSE_MS && (last === undefined || nowMs - last.farMs >= FAR_REPEAT_MS);
    if (isFar) this.#farMs = nowMs;
    this.#failures.delete(whose);
    this.#failures.set(whose, { nearMs: nowMs, farMs: isFar ? nowMs : (last?.farMs ?? Number.NEGATIVE_INFINITY) });
    if (this.#failures.size > REMEMBERED_MAX) this.#failures.delete(this.#failures.keys().next().value!);
    return isFar;
  }
}
