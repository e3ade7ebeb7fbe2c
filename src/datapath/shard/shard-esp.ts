// ESP in a shard: runs the cipher before the engine's run and before each flush, stores the keys that belong to rows, and passes events and
// handshakes on to the main thread.
import { TX_DESCRIPTOR_LENGTH, TX_ERRNO } from "../../../wasm/shared/abi.ts";
import { ESP_EVENTS, OPEN_OPS, SEAL_OPS, TX_RING, UNKNOWN_SPIS } from "../../../wasm/shared/layout.ts";
import type { EngineExports } from "../engine.ts";
import type { Views } from "../memory.ts";
import type { ExpectedSender, Notify, SlotKey } from "../messages.ts";
import { SA_DELETE, SA_SET } from "../tables/associations.ts";
import { ROW_WORDS } from "../tables/row.ts";
import type { Cipher } from "./aead.ts";
import { EVENTS_MS, ShardEvents } from "./shard-events.ts";
import { ShardHandshakes } from "./shard-handshakes.ts";

/** "Key was rejected by service": the errno for packets that couldn't be sealed. */
const EKEYREJECTED = 129;

export class ShardEsp {
  readonly #views: Views;
  readonly #cipher: Cipher;
  readonly #notify: Notify;
  readonly #events: ShardEvents;
  readonly #unknownSpis: ShardEvents;
  readonly #handshakes: ShardHandshakes;
  #eventsWait = false;

  constructor(views: Views, cipher: Cipher, notify: Notify, nowMs: () => number) {
    this.#views = views;
    this.#cipher = cipher;
    this.#notify = notify;
    this.#events = new ShardEvents(views, ESP_EVENTS, notify);
    this.#unknownSpis = new ShardEvents(views, UNKNOWN_SPIS, notify);
    this.#handshakes = new ShardHandshakes(views, nowMs);
  }

  /** Before the run: decrypts the batch's ESP. The status of an operation shows whether it was authentic. */
  open(engine: EngineExports, count: number): void {
    const toOpen = engine.espPrepare(count);
    if (toOpen === 0) return;
    this.#cipher.run(OPEN_OPS, toOpen);
    this.#handshakes.check();
  }

  /**
   * Before a flush: encrypts outbound ESP. Returns false if that failed for any packet. These packets are still plaintext, so none of the
   * descriptors may be sent, and all are counted as refused.
   */
  seal(engine: EngineExports, filled: number): boolean {
    const toSeal = engine.sealCount();
    if (toSeal === 0) return true;
    if (this.#cipher.run(SEAL_OPS, toSeal) === 0) {
      engine.sealed();
      return true;
    }
    const { data } = this.#views;
    for (let i = 0; i < filled; i++) data.setUint16(TX_RING + i * TX_DESCRIPTOR_LENGTH + TX_ERRNO, EKEYREJECTED, true);
    engine.settle(filled);
    return false;
  }

  /** How long the poller can sleep at most: events that wait must not wait for other traffic. */
  sleepMs(timeoutMs: number): number {
    return this.#eventsWait ? Math.min(timeoutMs, EVENTS_MS) : timeoutMs;
  }

  /** Sends events to the main thread at a limited rate, and handshakes immediately. */
  drainEvents(nowMs: number): void {
    if (this.#handshakes.areWaiting) {
      // A handshake may replace a key whose first use is still waiting.
      this.#events.flush();
      this.#notify({ notice: "handshakes", handshakes: this.#handshakes.take() });
    }
    const eventsWait = this.#events.drain(nowMs);
    const unknownSpisWait = this.#unknownSpis.drain(nowMs);
    this.#eventsWait = eventsWait || unknownSpisWait;
  }

  /** Before tables change: an event names its association by index and SPI, and a later association may get both. */
  flushEvents(): void {
    this.#events.flush();
  }

  expectHandshakes(senders: readonly ExpectedSender[]): void {
    this.#handshakes.expect(senders);
  }

  /** Puts keys into their slots, before the rows that refer to them. */
  setKeys(keys: readonly SlotKey[]): void {
    for (const { slot, algorithm, material } of keys) {
      this.#cipher.setKey(slot, algorithm, material);
      material.fill(0);
    }
  }

  /** Removes keys whose rows were refused. */
  dropKeys(keys: readonly SlotKey[]): void {
    for (const { slot } of keys) this.#cipher.removeKey(slot);
  }

  /** Removes the keys of associations that the first `count` rows have deleted and not set again. */
  removeKeys(rows: Uint32Array, count: number): void {
    const gone = new Set<number>();
    for (let i = 0; i < count; i++) {
      const at = i * ROW_WORDS;
      if (rows[at] === SA_DELETE) gone.add(rows[at + 1]!);
      else if (rows[at] === SA_SET) gone.delete(rows[at + 1]!);
    }
    for (const slot of gone) this.#cipher.removeKey(slot);
  }

  /** Removes all keys. The main thread sends them again with the tables of the next engine. */
  clear(): void {
    this.#cipher.clear();
  }
}
