// One host's stream of changes (followers.ts): when it continues, and which networks it still gets.
import type { Clock, Timers } from "../../base/clock.ts";
import { onAbort } from "../../base/waiting.ts";
import type { Id } from "../../records/records.ts";
import { BEAT_MS } from "../protocol.ts";
import { isSamePart, type Part } from "./parts.ts";

/** A network stays in a host's part for this long after its last sandbox there, because the next one often follows soon. */
const LINGER_MS = 60_000;

export interface Time {
  readonly clock: Clock;
  readonly timers: Timers;
}

export class Stream {
  readonly #time: Time;
  readonly #signal: AbortSignal;
  /** When the host last needed each network of its part. */
  readonly #neededMs: Map<Id, number>;
  #beatMs = Number.NEGATIVE_INFINITY;
  /** When changes were last sent. */
  #sentMs = Number.NEGATIVE_INFINITY;
  /** When it has to look for changes. */
  #dueMs = Number.POSITIVE_INFINITY;
  /** Whether a heartbeat has woken it. */
  #isBeat = false;
  /** Null: it isn't asleep. */
  #wake: (() => void) | null = null;
  #cancel = (): void => {};

  constructor(time: Time, signal: AbortSignal, part: Part) {
    this.#time = time;
    this.#signal = signal;
    this.#neededMs = new Map(Array.from(part ?? [], (id) => [id, time.clock.monotonicMs()]));
    void onAbort(signal, () => this.#wake?.());
  }

  /** The part with the networks that the host has needed a moment ago. Returns `had` itself if nothing has changed. */
  partWith(needed: Part, had: Part): Part {
    if (needed === null) return null;
    const nowMs = this.#time.clock.monotonicMs();
    for (const id of needed) this.#neededMs.set(id, nowMs);
    for (const [id, atMs] of this.#neededMs) if (nowMs - atMs >= LINGER_MS) this.#neededMs.delete(id);
    const part = new Set(this.#neededMs.keys());
    return isSamePart(part, had) ? had : part;
  }

  /** Notes that the stream has looked for changes, and reports whether its batch is sent. An empty one is sent as a heartbeat. */
  sends(isEmpty: boolean): boolean {
    const nowMs = this.#time.clock.monotonicMs();
    const isFirst = this.#beatMs === Number.NEGATIVE_INFINITY;
    const isBeat = this.#isBeat;
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#isBeat = false;
    if (isEmpty && !isBeat) return false;
    if (!isEmpty && !isFirst) this.#sentMs = nowMs;
    this.#beatMs = nowMs + BEAT_MS;
    return true;
  }

  /** Has the stream look for changes within `waitMs`, but not sooner than `pauseMs` after the last ones. */
  hurry(waitMs: number, pauseMs: number): void {
    const atMs = Math.max(this.#time.clock.monotonicMs() + waitMs, this.#sentMs + pauseMs);
    if (atMs >= this.#dueMs) return;
    this.#dueMs = atMs;
    if (this.#wake !== null) this.#arm();
  }

  sleep(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#cancel();
        this.#wake = null;
        resolve();
      };
      this.#arm();
    });
  }

  #arm(): void {
    this.#cancel();
    const isBeat = this.#beatMs <= this.#dueMs;
    const ms = Math.min(this.#dueMs, this.#beatMs) - this.#time.clock.monotonicMs();
    const wake = (): void => {
      this.#isBeat = isBeat;
      this.#wake?.();
    };
    if (ms <= 0 || this.#signal.aborted) wake();
    else this.#cancel = this.#time.timers.after(ms, wake);
  }
}
