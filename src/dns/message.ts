// DNS messages as bytes (RFC 1035 section 4, RFC 6891 for EDNS): the format, the parser of queries, and framing on TCP. answer.ts encodes
// answers; forwarded.ts adapts those of other servers.
//
//   header, 12 bytes: id · flags · counts of question, answer, authority, additional
//   question: name · type · class          record: name · type · class · ttl · length · data
//
// Answers from other servers are forwarded as bytes and never decoded and encoded again, because that would lose record types that are
// unknown here. That is also why no package is used: none returns the positions of fields, or compresses names.
//
// A question is returned byte for byte. This preserves upper and lower case (RFC 1035 section 2.3.3), which programs that randomise it
// insist on.
import { encodeName, LABEL_BYTES_MAX, NAME_BYTES_MAX } from "../net/dns-name.ts";

export const HEADER_BYTES = 12;
/** The largest message over UDP without EDNS (RFC 1035 section 4.2.1). */
export const UDP_BYTES_MIN = 512;
/** The size that we announce: a datagram of this size passes every link without fragmentation. */
export const EDNS_BYTES = 1232;
export const MESSAGE_BYTES_MAX = 65535;
/** The most that an IPv4 datagram can carry, whatever size the client announces. */
export const UDP_BYTES_MAX = 65507;

export const RCODE = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5, BADVERS: 16 } as const;
export const TYPE = {
  A: 1,
  CNAME: 5,
  SOA: 6,
  PTR: 12,
  MX: 15,
  AAAA: 28,
  SRV: 33,
  OPT: 41,
  DS: 43,
  DNSKEY: 48,
  SVCB: 64,
  HTTPS: 65,
  IXFR: 251,
  AXFR: 252,
  ANY: 255,
} as const;
export const CLASS = { IN: 1, ANY: 255 } as const;

export const FLAG_RESPONSE = 0x8000;
export const FLAG_TRUNCATED = 0x0200;
export const FLAG_RECURSION_DESIRED = 0x0100;
export const FLAG_RECURSION_AVAILABLE = 0x0080;
export const FLAG_AUTHENTIC_DATA = 0x0020;
export const FLAG_CHECKING_DISABLED = 0x0010;
export const OPCODE_MASK = 0x7800;
export const RCODE_MASK = 0x000f;
export const DNSSEC_OK = 0x8000;

export const NOTHING = new Uint8Array(0);
export const POINTER = 0xc0;
/** A pointer to the question's name, which always follows the header. */
export const POINTER_TO_QUESTION = 0xc000 | HEADER_BYTES;
export const RECORD_FIXED_BYTES = 10;
export const OPT_BYTES = 11;

export interface Edns {
  /** The largest answer that the client accepts over UDP. */
  readonly size: number;
  readonly version: number;
  readonly dnssecOk: boolean;
}

export interface Query {
  readonly id: number;
  readonly flags: number;
  /** Name, type and class as received. */
  readonly question: Uint8Array;
  /** In lower case, without the final dot. Bytes that could be mistaken for a separator are escaped (`\046`). */
  readonly name: string;
  readonly type: number;
  readonly class: number;
  readonly edns: Edns | null;
}

/** A query that only gets an error. `question` is empty if it couldn't be read. */
export interface BadQuery {
  readonly id: number;
  readonly flags: number;
  readonly question: Uint8Array;
  readonly edns: Edns | null;
  readonly rcode: number;
}

export interface Resource {
  /** The encoded name. Absent: the question's name. */
  readonly owner?: Uint8Array;
  readonly type: number;
  readonly data: Uint8Array;
}

export const u16 = (bytes: Uint8Array, at: number): number => (bytes[at]! << 8) | bytes[at + 1]!;
export const u32 = (bytes: Uint8Array, at: number): number => u16(bytes, at) * 0x10000 + u16(bytes, at + 2);

export function putU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 8;
  bytes[at + 1] = value;
}

export function putU32(bytes: Uint8Array, at: number, value: number): void {
  putU16(bytes, at, Math.floor(value / 0x10000));
  putU16(bytes, at + 2, value % 0x10000);
}

/** Reads the name at `at`. It is uncompressed, because the first name of a message has nothing to point to. */
export function readName(bytes: Uint8Array, at: number): { text: string; end: number } | null {
  let text = "";
  for (let next = at; ;) {
    const length = bytes[next];
    if (length === undefined || length > LABEL_BYTES_MAX || next + 1 + length - at > NAME_BYTES_MAX) return null;
    next += 1;
    if (length === 0) return { text, end: next };
    if (next + length > bytes.length) return null;
    if (text !== "") text += ".";
    for (const end = next + length; next < end; next++) text += character(bytes[next]!);
  }
}

/** Reads a name that may end with a pointer to an earlier one, as in the data of records. Null: it is malformed. */
export function readPointedName(bytes: Uint8Array, at: number): string | null {
  const labels: Uint8Array[] = [];
  for (let [next, limit] = [at, at]; labels.length < NAME_BYTES_MAX;) {
    const length = bytes[next];
    if (length === undefined) return null;
    if (length >= POINTER) {
      if (next + 1 >= bytes.length) return null;
      const place = u16(bytes, next) & 0x3fff;
      // Each pointer leads to an earlier place, so there can't be a loop.
      if (place >= limit) return null;
      next = limit = place;
      continue;
    }
    labels.push(bytes.subarray(next, next + 1 + length));
    if (length === 0) return readName(Buffer.concat(labels), 0)?.text ?? null;
    next += 1 + length;
  }
  return null;
}

function character(byte: number): string {
  if (byte >= 0x41 && byte <= 0x5a) return String.fromCharCode(byte + 0x20);
  if (byte > 0x20 && byte < 0x7f && byte !== 0x2e && byte !== 0x5c) return String.fromCharCode(byte);
  return `\\${String(byte).padStart(3, "0")}`;
}

/** Returns the position after the name at `at`, or -1 if the name exceeds the message. */
export function skipName(bytes: Uint8Array, at: number): number {
  for (let next = at; next < bytes.length;) {
    const length = bytes[next]!;
    if (length >= POINTER) return next + 2;
    if (length === 0) return next + 1;
    next += 1 + length;
  }
  return -1;
}

export interface RecordPosition {
  readonly type: number;
  /** Position after the record's name, where type, class, ttl, length and data follow. */
  readonly at: number;
  readonly section: "answer" | "authority" | "additional";
}

/** Calls `visit` for each record. Returns false if the message is cut off or malformed. */
export function eachRecord(bytes: Uint8Array, start: number, counts: readonly number[], visit: (record: RecordPosition) => void): boolean {
  const sections = ["answer", "authority", "additional"] as const;
  let next = start;
  for (const [index, section] of sections.entries()) {
    for (let count = counts[index]!; count > 0; count--) {
      const at = skipName(bytes, next);
      if (at < 0 || at + RECORD_FIXED_BYTES > bytes.length) return false;
      next = at + RECORD_FIXED_BYTES + u16(bytes, at + 8);
      if (next > bytes.length) return false;
      visit({ type: u16(bytes, at), at, section });
    }
  }
  return true;
}

export function putOpt(bytes: Uint8Array, at: number, size: number, extendedRcode: number, dnssecOk: boolean): void {
  bytes.fill(0, at, at + OPT_BYTES);
  putU16(bytes, at + 1, TYPE.OPT);
  putU16(bytes, at + 3, size);
  bytes[at + 5] = extendedRcode;
  putU16(bytes, at + 7, dnssecOk ? DNSSEC_OK : 0);
}

/** A message that asks for records of one type. Its id is 0, because the question doesn't leave the process. */
export function encodeQuestion(name: string, type: number): Uint8Array {
  const bytes = Buffer.alloc(HEADER_BYTES);
  putU16(bytes, 2, FLAG_RECURSION_DESIRED);
  putU16(bytes, 4, 1);
  return Buffer.concat([bytes, encodeName(name), Buffer.of(type >>> 8, type & 0xff, 0, CLASS.IN)]);
}

export const isTruncated = (bytes: Uint8Array): boolean => (u16(bytes, 2) & FLAG_TRUNCATED) !== 0;
export const rcodeOf = (bytes: Uint8Array): number => u16(bytes, 2) & RCODE_MASK;

// ── queries ──

/** Returns null for messages that get no answer at all: those too short to have an id, and those that are themselves answers. */
export function parseQuery(bytes: Uint8Array): Query | BadQuery | null {
  if (bytes.length < HEADER_BYTES) return null;
  const id = u16(bytes, 0);
  const flags = u16(bytes, 2);
  if (flags & FLAG_RESPONSE) return null;
  const bad = (rcode: number, question: Uint8Array = NOTHING, edns: Edns | null = null): BadQuery => ({ id, flags, question, edns, rcode });
  if (flags & OPCODE_MASK) return bad(RCODE.NOTIMP);
  if (u16(bytes, 4) !== 1) return bad(RCODE.FORMERR);
  const name = readName(bytes, HEADER_BYTES);
  if (name === null || name.end + 4 > bytes.length) return bad(RCODE.FORMERR);
  const question = bytes.subarray(HEADER_BYTES, name.end + 4);
  const edns = readEdns(bytes, name.end + 4, u16(bytes, 6) + u16(bytes, 8) + u16(bytes, 10));
  if (edns === undefined) return bad(RCODE.FORMERR, question);
  if (edns !== null && edns.version > 0) return bad(RCODE.BADVERS, question, edns);
  return { id, flags, question, name: name.text, type: u16(bytes, name.end), class: u16(bytes, name.end + 2), edns };
}

export const isBad = (query: Query | BadQuery): query is BadQuery => "rcode" in query;

/** Returns null if there is none, and undefined if it is malformed. Records of other types, such as TSIG, are ignored. */
function readEdns(bytes: Uint8Array, start: number, count: number): Edns | null | undefined {
  let edns: Edns | null | undefined = null;
  const whole = eachRecord(bytes, start, [count, 0, 0], ({ type, at }) => {
    if (type !== TYPE.OPT) return;
    const size = Math.max(u16(bytes, at + 2), UDP_BYTES_MIN);
    edns = edns === null ? { size, version: bytes[at + 5]!, dnssecOk: (u16(bytes, at + 6) & DNSSEC_OK) !== 0 } : undefined;
  });
  return whole ? edns : undefined;
}

// ── TCP ──
//
// On a stream each message follows its length in two bytes (RFC 1035 section 4.2.2). A message is collected in one buffer of its full
// length, so a client that sends it in single bytes causes no extra work.

const LENGTH_BYTES = 2;

export function lengthFramed(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(LENGTH_BYTES + message.length);
  framed.writeUInt16BE(message.length);
  framed.set(message, LENGTH_BYTES);
  return framed;
}

export class LengthReader {
  #lengthBytes = 0;
  #length = 0;
  #message: Buffer | null = null;
  #filled = 0;

  /** Returns the messages that this chunk completes. */
  push(chunk: Uint8Array): Buffer[] {
    const messages: Buffer[] = [];
    for (let at = 0; at < chunk.length;) {
      if (this.#message === null) {
        this.#length = (this.#length << 8) | chunk[at++]!;
        this.#lengthBytes++;
        if (this.#lengthBytes === LENGTH_BYTES) this.#message = Buffer.allocUnsafe(this.#length);
      } else {
        const part = chunk.subarray(at, at + this.#length - this.#filled);
        this.#message.set(part, this.#filled);
        this.#filled += part.length;
        at += part.length;
      }
      if (this.#message === null || this.#filled < this.#length) continue;
      messages.push(this.#message);
      this.#message = null;
      this.#lengthBytes = 0;
      this.#length = 0;
      this.#filled = 0;
    }
    return messages;
  }
}
