// The times in this host's messages. Peers put a message first if it is newer than all before it, so replays could crowd out one with an
// earlier time. These times therefore keep growing when the wall clock goes back, also across a restart.
import { z } from "zod";
import type { Clock } from "../../base/clock.ts";
import { ESP_TIME_KEY } from "../../store/keys.ts";
import type { Store } from "../../store/store.ts";

/** The stored time may be behind by this much, so that retries to an absent peer rarely write to the disk. */
const BEHIND_MS = 600_000;

export class MessageClock {
  readonly #store: Store;
  readonly #clock: Clock;
  #lastMs = 0;
  #storedMs = 0;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Continues from the stored time. Without one, handshakes still work. */
  async start(): Promise<void> {
    const entry = await this.#store.get(ESP_TIME_KEY).catch(() => null);
    this.#storedMs = z.int().min(0).safeParse(entry?.value).data ?? 0;
    if (this.#wallMs() < this.#storedMs) this.#lastMs = this.#storedMs + BEHIND_MS;
  }

  next(): number {
    this.#lastMs = Math.max(this.#wallMs(), this.#lastMs + 1);
    return this.#lastMs;
  }

  /** Call this once a second. A failure is left to the next call. */
  async store(): Promise<void> {
    const value = this.#lastMs;
    if (value < this.#storedMs + BEHIND_MS) return;
    await this.#store.commit({ puts: [{ key: ESP_TIME_KEY, value }] });
    this.#storedMs = value;
  }

  #wallMs(): number {
    return Date.parse(this.#clock.nowIso());
  }
}
