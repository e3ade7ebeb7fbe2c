// Remembers the static peers that may not make handshakes. With a key file that lacks the prefix, 0.7.0 and earlier make none, and don't
// answer one. Such a peer can't be told from one that is down, so it stays in doubt until the pair's first handshake has succeeded.
import type { Clock } from "../base/clock.ts";
import { ESP_OLD_FILE_PREFIX, espOldFileKey } from "../store/keys.ts";
import type { Store } from "../store/store.ts";

/** Twice the pause between the initiations of a peer that has waited for this host, and that this host can't reach first. */
const PATIENCE_MS = 10_000;

export class OldKeyFiles {
  readonly #store: Store;
  readonly #clock: Clock;
  /** Since when this process has been waiting, by the peer's address. */
  readonly #sinceMs = new Map<string, number>();
  /** The peers that have made a handshake, while the store doesn't know that yet. */
  readonly #answered = new Set<string>();

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  async start(): Promise<void> {
    const { entries, damaged } = await this.#store.survey(ESP_OLD_FILE_PREFIX);
    for (const { key } of [...entries, ...damaged]) this.add(key.slice(ESP_OLD_FILE_PREFIX.length));
  }

  /** The caller has stored the peer's entry, together with its secret. */
  add(address: string): void {
    this.#answered.delete(address);
    this.#sinceMs.set(address, this.#clock.monotonicMs());
  }

  /** The caller has deleted it, likewise. */
  forget(address: string): void {
    this.#sinceMs.delete(address);
  }

  has(address: string): boolean {
    return this.#sinceMs.has(address);
  }

  /** Reports whether the peer is in doubt, and has had the time to answer. */
  isOverdue(address: string): boolean {
    const sinceMs = this.#sinceMs.get(address);
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs >= PATIENCE_MS;
  }

  /** Notes that a handshake with the peer has succeeded. */
  async answered(address: string): Promise<void> {
    this.#sinceMs.delete(address);
    this.#answered.add(address);
    await this.store();
  }

  /** Call this once a second. A failure is left to the next call. */
  async store(): Promise<void> {
    if (this.#answered.size === 0) return;
    try {
      await this.#store.commit({ deletes: [...this.#answered].map(espOldFileKey) });
      this.#answered.clear();
    } catch {
      // The daemon reports a full disk by itself.
    }
  }
}
