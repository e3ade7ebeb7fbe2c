// The SPIs of keys from a handshake. The sender chooses them, because a relay finds the receiver by the session's part.
//
//    31  30   29 28                                    0
//   ┌───┬───────┬───────────────────────────────────────┐
//   │ 1 │ index │ random, for each session              │    index 0 to 2: a key. 3: a message of a handshake
//   └───┴───────┴───────────────────────────────────────┘

const FIRST_BIT = 0x8000_0000;
const INDEX_STEP = 2 ** 29;
const KEY_INDEXES = [0, 1, 2];

/** Returns a session's SPI with the index 0. `random`: at least four bytes. */
export const sessionSpiFrom = (random: Buffer): number => FIRST_BIT + (random.readUInt32BE() % INDEX_STEP);

/** Returns the SPIs that the session's keys can have. */
export const keySpisOf = (sessionSpi: number): number[] => KEY_INDEXES.map((index) => sessionSpi + index * INDEX_STEP);

/** Returns the payload of a handshake's message. */
export function spiPayload(spi: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(spi);
  return payload;
}

/** Null: the payload isn't the SPI of a key. */
export function spiIn(payload: Buffer): number | null {
  const spi = payload.length === 4 ? payload.readUInt32BE() : 0;
  return spi >= FIRST_BIT && spi < FIRST_BIT + KEY_INDEXES.length * INDEX_STEP ? spi : null;
}

/** The sessions under which peers send to this host. Anyone can see one, so another peer could otherwise take the SPIs of its next keys. */
export class PeerSessions {
  readonly #peers = new Map<number, string>();
  readonly #sessions = new Map<string, readonly number[]>();

  isFreeFor(peer: string, spi: number): boolean {
    return (this.#peers.get(spi % INDEX_STEP) ?? peer) === peer;
  }

  /** Replaces the peer's sessions with those of these SPIs. */
  hold(peer: string, spis: readonly number[]): void {
    for (const session of this.#sessions.get(peer) ?? []) this.#peers.delete(session);
    const sessions = spis.map((spi) => spi % INDEX_STEP);
    for (const session of sessions) this.#peers.set(session, peer);
    if (sessions.length > 0) this.#sessions.set(peer, sessions);
    else this.#sessions.delete(peer);
  }
}
