// Passes one region of the engine's events (wasm/esp/event.ts) on to the main thread, at a limited rate.
import type { Views } from "../memory.ts";
import type { Notify } from "../messages.ts";

/** The average time between two reads, which keeps a flood away from the main thread. */
export const EVENTS_MS = 10;
/** After a pause, a few reads may follow immediately: hosts measure round trips with notes. */
export const EVENTS_AT_ONCE = 10;
/** Length of the region's own header. */
const EVENTS_EMPTY = 8;

export class ShardEvents {
  readonly #views: Views;
  readonly #region: number;
  readonly #notify: Notify;
  #nextMs = 0;

  /** `region`: its address in the engine's memory. */
  constructor(views: Views, region: number, notify: Notify) {
    this.#views = views;
    this.#region = region;
    this.#notify = notify;
  }

  /** Sends the events if the rate allows it. Reports whether some have to wait. */
  drain(nowMs: number): boolean {
    if (this.#views.data.getUint32(this.#region, true) <= EVENTS_EMPTY) return false;
    if (nowMs < this.#nextMs) return true;
    this.#nextMs = Math.max(this.#nextMs, nowMs - EVENTS_AT_ONCE * EVENTS_MS) + EVENTS_MS;
    this.flush();
    return false;
  }

  /** Sends the events now, and empties the region. */
  flush(): void {
    const { data, bytes } = this.#views;
    const used = data.getUint32(this.#region, true);
    if (used <= EVENTS_EMPTY) return;
    const events = bytes.slice(this.#region, this.#region + used);
    data.setUint32(this.#region, EVENTS_EMPTY, true);
    data.setUint32(this.#region + 4, 0, true);
    this.#notify({ notice: "esp-events", events }, [events.buffer]);
  }
}
