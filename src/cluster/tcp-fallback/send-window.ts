// How many bytes a stream may have in flight. TCP would queue megabytes, in which the sandboxes' own TCP sees no loss, and all packets
// wait. So the window is a multiple of what the path delivers in one round trip, as in BBR. The multiple is large while packets don't
// wait, because a loss during slow start costs seconds. It shrinks as they do, and settles near three round trips.
//
// The window covers all queues on the way: Node's, the kernel's, the network's and the receiver's. It is pure: the caller passes the time.

/** The gain is `most` without a queue, and falls by `perRoundTrip` for each RTT of queueing delay. */
const GAIN = { most: 4, perRoundTrip: 0.5, least: 1 } as const;
/** Two full batches, so that a slow stream can speed up. */
const LEAST_BYTES = 128 * 1024;
export const WINDOW_MAX_BYTES = 8 * 1024 * 1024;
/** On a short link, the two hosts' threads take longer than the network. */
const ROUND_MIN_MS = 2;
/** The best rate of so many rounds counts, because a sender pauses after a loss. */
const ROUNDS_KEPT = 10;
/** 8 Mbit/s, until a load has shown the path's rate. */
const ASSUMED_BYTES_PER_MS = 1000;
/** A write up to this size on an empty stream measures the base RTT. Its sample replaces the minimum, because routes change. */
const SHORT_WRITE_BYTES = 2048;
/** So little in flight causes no queue. */
const LIGHT_BYTES = LEAST_BYTES / 2;
/** On a stream that is never empty, the minimum expires after this long. The next write behind a short queue replaces it. */
const SHORTEST_KEPT_MS = 10_000;
/** A retransmission takes at least one more round trip, and jitter and a delayed acknowledgement usually less than this. */
const LATE = { roundTrips: 1.5, extraMs: 15 } as const;

interface Write {
  /** In the stream. */
  readonly end: number;
  readonly atMs: number;
  /** The bytes that were in flight with it. */
  readonly inFlight: number;
}

/** `rate`: its best sample, in bytes per ms. */
interface Round {
  readonly begunMs: number;
  rate: number;
  mostInFlight: number;
}

export class SendWindow {
  /** Whether a write has been acknowledged late without a load, which means that TCP has lost a segment, or that the route has changed. */
  wasLate = false;
  #sent = 0;
  #acknowledged = 0;
  /** Those that aren't acknowledged, oldest first. */
  readonly #writes: Write[] = [];
  #shortest: { readonly ms: number; readonly atMs: number } | null = null;
  #gain: number = GAIN.most;
  #round: Round = { begunMs: 0, rate: 0, mostInFlight: 0 };
  /** Of the last rounds that have tested the path, and the best of them. */
  #rates: readonly number[] = [ASSUMED_BYTES_PER_MS];
  #bestRate = ASSUMED_BYTES_PER_MS;

  get unacknowledged(): number {
    return this.#sent - this.#acknowledged;
  }

  /** The base RTT. */
  get roundMs(): number {
    return Math.max(ROUND_MIN_MS, this.#shortest?.ms ?? 0);
  }

  /** Negative if the last write went beyond the window. */
  get room(): number {
    const window = LEAST_BYTES + this.#gain * Math.max(this.#bestRate, this.#round.rate) * this.roundMs;
    return Math.round(Math.min(WINDOW_MAX_BYTES, window)) - this.unacknowledged;
  }

  sent(bytes: number, nowMs: number): void {
    this.#sent += bytes;
    this.#writes.push({ end: this.#sent, atMs: nowMs, inFlight: this.unacknowledged });
  }

  acknowledged(bytes: number, nowMs: number): void {
    this.#acknowledged += Math.min(bytes, this.unacknowledged);
    while (this.#writes.length > 0 && this.#writes[0]!.end <= this.#acknowledged) this.#measure(this.#writes.shift()!, nowMs);
    if (nowMs - this.#round.begunMs >= this.roundMs) this.#endRound(nowMs);
  }

  #measure({ atMs, inFlight }: Write, nowMs: number): void {
    const ms = nowMs - atMs;
    const shortest = this.#shortest ?? { ms, atMs: nowMs };
    const isLight = inFlight <= LIGHT_BYTES;
    if (isLight && ms > LATE.roundTrips * shortest.ms + LATE.extraMs) this.wasLate = true;
    const isOutdated = isLight && nowMs - shortest.atMs >= SHORTEST_KEPT_MS;
    this.#shortest = ms < shortest.ms || inFlight <= SHORT_WRITE_BYTES || isOutdated ? { ms, atMs: nowMs } : shortest;
    const waitedRoundTrips = Math.max(0, ms / this.roundMs - 1);
    this.#gain = Math.max(GAIN.least, GAIN.most - GAIN.perRoundTrip * waitedRoundTrips);
    // All that was in flight with the write has arrived in its time.
    this.#round.rate = Math.max(this.#round.rate, inFlight / Math.max(ms, this.roundMs));
    this.#round.mostInFlight = Math.max(this.#round.mostInFlight, inFlight);
  }

  /** A round that had too little in flight to reach the best rate doesn't show that the path has become slower. */
  #endRound(nowMs: number): void {
    const { rate, mostInFlight } = this.#round;
    this.#round = { begunMs: nowMs, rate: 0, mostInFlight: 0 };
    if (mostInFlight < this.#bestRate * this.roundMs) return;
    this.#rates = [...this.#rates, rate].slice(-ROUNDS_KEPT);
    this.#bestRate = Math.max(...this.#rates);
  }
}
