// How many bytes a stream may have in flight. TCP would queue megabytes, in which the sandboxes' own TCP sees no loss, and all packets
// wait. So the window is a multiple of what the other host has recently acknowledged in one round trip, as in BBR. The multiple is large
// while packets don't wait, because a loss during slow start costs seconds. It shrinks as they do, and settles near three round trips.
//
// The window covers all queues on the way: Node's, the kernel's, the network's and the receiver's. It is pure: the caller passes the time.

/** The gain is `most` without a queue, and falls by `perRoundTrip` for each RTT of queueing delay. */
const GAIN = { most: 4, perRoundTrip: 0.5, least: 1 } as const;
/** Two full batches, so that a new or idle stream can speed up. */
const LEAST_BYTES = 128 * 1024;
export const WINDOW_MAX_BYTES = 8 * 1024 * 1024;
/** On a short link, the two hosts' threads take longer than the network. */
const ROUND_MIN_MS = 2;
/** The best of so many rounds counts, because a sender pauses after a loss. */
const ROUNDS_KEPT = 10;
/** A write up to this size on an empty stream measures the base RTT. Its sample replaces the minimum, because routes change. */
const SHORT_WRITE_BYTES = 2048;
/** On a stream that is never empty, the minimum expires after this long. The next write behind a short queue replaces it. */
const SHORTEST_KEPT_MS = 10_000;

interface Write {
  /** In the stream. */
  readonly end: number;
  readonly atMs: number;
  /** The bytes that were in flight with it. */
  readonly inFlight: number;
}

export class SendWindow {
  #sent = 0;
  #acknowledged = 0;
  /** Those that aren't acknowledged, oldest first. */
  readonly #writes: Write[] = [];
  #shortest = { ms: Number.POSITIVE_INFINITY, atMs: 0 };
  #gain: number = GAIN.most;
  #round = { begunMs: 0, acknowledged: 0 };
  /** The bytes that each of the last rounds has delivered. */
  #delivered: readonly number[] = [];

  get unacknowledged(): number {
    return this.#sent - this.#acknowledged;
  }

  /** Negative if the last write went beyond the window. */
  get room(): number {
    const window = LEAST_BYTES + this.#gain * Math.max(0, ...this.#delivered);
    return Math.round(Math.min(WINDOW_MAX_BYTES, window)) - this.unacknowledged;
  }

  sent(bytes: number, nowMs: number): void {
    this.#sent += bytes;
    this.#writes.push({ end: this.#sent, atMs: nowMs, inFlight: this.unacknowledged });
  }

  acknowledged(bytes: number, nowMs: number): void {
    this.#acknowledged += Math.min(bytes, this.unacknowledged);
    while (this.#writes.length > 0 && this.#writes[0]!.end <= this.#acknowledged) this.#measure(this.#writes.shift()!, nowMs);
    const elapsedMs = nowMs - this.#round.begunMs;
    if (elapsedMs < this.#roundMs) return;
    const delivered = ((this.#acknowledged - this.#round.acknowledged) * this.#roundMs) / elapsedMs;
    this.#delivered = [...this.#delivered, delivered].slice(-ROUNDS_KEPT);
    this.#round = { begunMs: nowMs, acknowledged: this.#acknowledged };
  }

  get #roundMs(): number {
    return Math.max(ROUND_MIN_MS, this.#shortest.ms);
  }

  #measure({ atMs, inFlight }: Write, nowMs: number): void {
    const ms = nowMs - atMs;
    const isOutdated = nowMs - this.#shortest.atMs >= SHORTEST_KEPT_MS && inFlight <= LEAST_BYTES / 2;
    if (ms < this.#shortest.ms || inFlight <= SHORT_WRITE_BYTES || isOutdated) this.#shortest = { ms, atMs: nowMs };
    const waitedRoundTrips = Math.max(0, ms / this.#roundMs - 1);
    this.#gain = Math.max(GAIN.least, GAIN.most - GAIN.perRoundTrip * waitedRoundTrips);
  }
}
