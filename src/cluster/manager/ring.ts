// The ring of gossip keys. Hosts accept all of its keys and seal with the middle one: the newest is known everywhere before its first use,
// and the oldest still opens datagrams that are in transit.
//
// Replacing all keys at once interrupts the probes of hosts that haven't got the new ones yet. Short-lived hosts leave too often for that,
// so the ring only turns faster until the keys that they know are gone.
import type { Clock } from "../../base/clock.ts";
import type { RandomBytes } from "../random-id.ts";
import { EXPOSED_RING_GUARD, GOSSIP_KEYS, RING_KEY, type RingRow } from "../rows.ts";
import type { Ledger } from "./ledger.ts";

const KEY_BYTES = 32;
const TURN_MS = 12 * 60 * 60 * 1000;
const EXPOSED_TURN_MS = 60 * 60 * 1000;
/** If the wall clock jumps ahead, it turns the ring at most this often. */
const SEEN_MS = 10 * 60 * 1000;

/** Returns the ring with its oldest `keys` replaced by new ones at its end. */
export function turned(ring: RingRow | null, keys: number, turnedAt: string, randomBytes: RandomBytes): RingRow {
  const added = Array.from({ length: keys }, () => Buffer.from(randomBytes(KEY_BYTES)).toString("base64"));
  return { position: (ring?.position ?? -keys) + keys, turnedAt, keys: [...(ring?.keys ?? []), ...added].slice(-GOSSIP_KEYS) };
}

/** Turns the ring when it is old enough. To be called about once a minute. */
export class RingRotator {
  readonly #ledger: Ledger;
  readonly #clock: Clock;
  readonly #randomBytes: RandomBytes;
  #seen: { readonly position: number; readonly sinceMs: number } | null = null;

  constructor(ledger: Ledger, clock: Clock, randomBytes: RandomBytes) {
    this.#ledger = ledger;
    this.#clock = clock;
    this.#randomBytes = randomBytes;
  }

  async check(): Promise<void> {
    const [now, monotonicMs] = [this.#clock.nowIso(), this.#clock.monotonicMs()];
    await this.#ledger.change(() => {
      const { ring } = this.#ledger.replica;
      if (ring !== null && ring.position !== this.#seen?.position) this.#seen = { position: ring.position, sinceMs: monotonicMs };
      const exposed = this.#ledger.valueOf(EXPOSED_RING_GUARD);
      const isExposed = ring !== null && typeof exposed === "number" && ring.position < exposed + GOSSIP_KEYS;
      const turnMs = isExposed ? EXPOSED_TURN_MS : TURN_MS;
      const isDue =
        ring === null || (Date.parse(now) - Date.parse(ring.turnedAt) >= turnMs && monotonicMs - this.#seen!.sinceMs >= SEEN_MS);
      const next = ring === null ? turned(null, GOSSIP_KEYS, now, this.#randomBytes) : turned(ring, 1, now, this.#randomBytes);
      return { checks: [RING_KEY], puts: isDue ? [[RING_KEY, next]] : [], deletes: [], result: undefined };
    });
  }
}
