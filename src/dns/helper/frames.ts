// The stream between the daemon and its DNS helper (native/src/programs/shim/dns/frames.rs). Both are always of the same version.
//
// A frame is its length, a byte for its kind, and its fields. Numbers and lengths have 32 bits in network order. `key` names the sockets of
// a resolver, which are sent on another channel.
//
//   from the helper   QUERY      key · tag · over TCP · the message
//                     PING       asks for any frame
//   to the helper     ANSWER     tag · seconds for which it may be repeated · the message, which is empty if the query gets none
//                     ALIVE
//                     CHANGED    no answer may be repeated any more, and the names that were sent may be outdated
//                     CURRENT    they are up to date again
//                     ZONE       a network's id · its name · its names (snapshot.ts)
//                     DROP_ZONE  its id
//                     VIEW       key · flags · the number and ids of its zones · upstream servers
//                     OWN_NAMES  key · names that differ from those of its zones
//                     REMOVE     key
//                     CHECK      asks for any frame
//                     OUTAGE     seconds for which it goes on without a daemon

export const FROM_HELPER = { QUERY: 1, PING: 2 } as const;
export const TO_HELPER = {
  ANSWER: 1,
  ALIVE: 2,
  CHANGED: 3,
  CURRENT: 4,
  ZONE: 5,
  DROP_ZONE: 6,
  VIEW: 7,
  OWN_NAMES: 8,
  REMOVE: 9,
  CHECK: 10,
  OUTAGE: 11,
} as const;

const NUMBER_BYTES = 4;
const FIRST_BYTES = 128;

export class Frame {
  #bytes = Buffer.allocUnsafe(FIRST_BYTES);
  #length = NUMBER_BYTES + 1;

  constructor(kind: (typeof TO_HELPER)[keyof typeof TO_HELPER]) {
    this.#bytes[NUMBER_BYTES] = kind;
  }

  /** Returns where `count` more bytes go. */
  #grow(count: number): number {
    const at = this.#length;
    this.#length += count;
    if (this.#length > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * this.#length);
    return at;
  }

  number(value: number): this {
    const at = this.#grow(NUMBER_BYTES);
    this.#bytes.writeUInt32BE(value, at);
    return this;
  }

  /** Adds bytes without their length. */
  raw(bytes: Uint8Array): this {
    const at = this.#grow(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  text(text: string): this {
    const length = Buffer.byteLength(text);
    const at = this.number(length).#grow(length);
    this.#bytes.write(text, at);
    return this;
  }

  /** Puts the length in front of what `fill` adds. */
  counted(fill: () => void): this {
    const at = this.#grow(NUMBER_BYTES);
    fill();
    this.#bytes.writeUInt32BE(this.#length - at - NUMBER_BYTES, at);
    return this;
  }

  finish(): Buffer {
    this.#bytes.writeUInt32BE(this.#length - NUMBER_BYTES);
    return this.#bytes.subarray(0, this.#length);
  }
}

export interface RelayedQuery {
  readonly key: number;
  readonly tag: number;
  readonly overTcp: boolean;
  readonly bytes: Uint8Array;
}

const QUERY_HEAD_BYTES = 1 + 3 * NUMBER_BYTES;
/** The helper sends far less. It has no privileges, so the daemon doesn't rely on that. */
const FRAME_BYTES_MAX = 65536;

export class QueryReader {
  #rest: Buffer = Buffer.alloc(0);

  /** Returns the queries that this chunk completes. Null: the stream is malformed. */
  push(chunk: Buffer): RelayedQuery[] | null {
    const queries: RelayedQuery[] = [];
    let rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    while (rest.length >= NUMBER_BYTES) {
      const end = NUMBER_BYTES + rest.readUInt32BE();
      if (end > FRAME_BYTES_MAX) return null;
      if (end > rest.length) break;
      const frame = rest.subarray(NUMBER_BYTES, end);
      rest = rest.subarray(end);
      if (frame[0] === FROM_HELPER.PING) continue;
      if (frame[0] !== FROM_HELPER.QUERY || frame.length < QUERY_HEAD_BYTES) return null;
      const field = (index: number): number => frame.readUInt32BE(1 + index * NUMBER_BYTES);
      queries.push({ key: field(0), tag: field(1), overTcp: field(2) !== 0, bytes: frame.subarray(QUERY_HEAD_BYTES) });
    }
    this.#rest = rest;
    return queries;
  }
}
