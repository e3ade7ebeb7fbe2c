// Notices a peer that misreads our SPIs.

/** How long a peer may ignore answers. */
const PATIENCE_MS = 5000;

/**
 * Detects a peer that keeps sending at an old ring index although it was answered. An SPI contains the index modulo 4, so the peer may
 * assume an older key of our session for our datagrams, drop them as forged, and never learn the new index. Only SPIs of another session
 * make it search for the key.
 *
 * Replays look the same, so a peer only counts as stuck if nothing else arrives from it in the meantime.
 */
export class StuckPeerDetector {
  readonly #monotonicMs: () => number;
  readonly #received: () => Promise<bigint>;
  #since: { readonly atMs: number; readonly received: bigint } | null = null;

  /** `received` returns how many authentic, new datagrams have arrived from the peer so far. */
  constructor(monotonicMs: () => number, received: () => Promise<bigint>) {
    this.#monotonicMs = monotonicMs;
    this.#received = received;
  }

  /** Call this for each datagram at an old index. Reports whether the peer is stuck, once in 5 s. */
  async isStuck(): Promise<boolean> {
    const now = { atMs: this.#monotonicMs(), received: await this.#received() };
    const since = this.#since;
    if (since !== null && since.received === now.received) {
      if (now.atMs - since.atMs < PATIENCE_MS) return false;
      this.#since = now;
      return true;
    }
    this.#since = now;
    return false;
  }

  /** Call this when a datagram from the peer had a current index. */
  reset(): void {
    this.#since = null;
  }
}
