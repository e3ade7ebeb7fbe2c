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
