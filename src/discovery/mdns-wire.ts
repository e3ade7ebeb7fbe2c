// Reads and writes the messages of mDNS (RFC 1035 section 4.1), with a limit on the work that one can cause.
//
// Names aren't written with dots, because an instance's label may contain dots and any other bytes (RFC 6763 section 4.1.1). Two bytes can
// point to a name of 127 labels, so the size of a message says little about the work: labels and pointers are counted.

/** RFC 6762 section 17 */
export const MESSAGE_BYTES_MAX = 9000;
export const HEADER_BYTES = 12;
/** Questions and records of one message, and the labels and pointers in all its names. */
const ENTRIES_MAX = 256;
const STEPS_MAX = 2048;
const NAME_BYTES_MAX = 255;
const LABEL_BYTES_MAX = 63;
/** Names that differ only share their ends up to this length, such as `_http._tcp.local`. Longer ones would cost more than they save. */
const SHARED_LABELS_MAX = 4;
const POINTER = 0xc0;
/** Priority, weight and port come before the target. */
const SRV_BYTES = 6;

export const TYPE = { A: 1, PTR: 12, TXT: 16, AAAA: 28, SRV: 33 } as const;

/** As on the wire, without pointers and the last zero: each label follows its length. Each character is one byte. */
export type Name = string;

export interface Question {
  readonly name: Name;
  readonly type: number;
  /** With the top bit, which asks for a unicast answer, or flushes caches in a record. */
  readonly class: number;
}

export interface ResourceRecord extends Question {
  readonly ttlS: number;
  /** Up to the target. */
  readonly data: Buffer;
  /** Of PTR and SRV records. */
  readonly target?: Name;
}

export interface Message {
  readonly id: number;
  readonly flags: number;
  readonly questions: readonly Question[];
  readonly answers: readonly ResourceRecord[];
  readonly additionals: readonly ResourceRecord[];
}

/** Null: it is damaged, or exceeds a limit. `withRecords` false: only the questions are read. */
export function readMessage(datagram: Buffer, withRecords: boolean): Message | null {
  if (datagram.length < HEADER_BYTES || datagram.length > MESSAGE_BYTES_MAX) return null;
  const [questionCount = 0, ...recordCounts] = [4, 6, 8, 10].map((at) => (withRecords || at === 4 ? datagram.readUInt16BE(at) : 0));
  if (recordCounts.reduce((all, count) => all + count, questionCount) > ENTRIES_MAX) return null;
  const text = datagram.toString("latin1");
  let [at, steps] = [HEADER_BYTES, 0];

  const readName = (): Name | null => {
    let [name, from, next, hasJumped] = ["", at, at, false];
    while (++steps <= STEPS_MAX && next < datagram.length) {
      const length = datagram[next]!;
      if (length >= POINTER && next + 2 <= datagram.length) {
        if (!hasJumped) at = next + 2;
        name += text.slice(from, next);
        next = datagram.readUInt16BE(next) & 0x3fff;
        from = next;
        hasJumped = true;
        continue;
      }
      if (length === 0) {
        if (!hasJumped) at = next + 1;
        return name + text.slice(from, next);
      }
      next += 1 + length;
      if (length > LABEL_BYTES_MAX || name.length + next - from >= NAME_BYTES_MAX) return null;
    }
    return null;
  };
  const readQuestion = (): Question | null => {
    const name = readName();
    if (name === null || at + 4 > datagram.length) return null;
    at += 4;
    return { name, type: datagram.readUInt16BE(at - 4), class: datagram.readUInt16BE(at - 2) };
  };
  const readRecord = (): ResourceRecord | null => {
    const head = readQuestion();
    if (head === null || at + 6 > datagram.length) return null;
    const [ttlS, start] = [datagram.readUInt32BE(at), at + 6];
    const end = start + datagram.readUInt16BE(at + 4);
    if (end > datagram.length) return null;
    const hasTarget = head.type === TYPE.PTR || head.type === TYPE.SRV;
    at = hasTarget ? start + (head.type === TYPE.SRV ? SRV_BYTES : 0) : end;
    const record = { name: head.name, type: head.type, class: head.class, ttlS, data: datagram.subarray(start, at) };
    if (!hasTarget) return record;
    const target = readName();
    return target === null || at !== end ? null : { ...record, target };
  };
  const readAll = <T>(count: number, read: () => T | null): T[] | null => {
    const all: T[] = [];
    while (all.length < count) {
      const one = read();
      if (one === null) return null;
      all.push(one);
    }
    return all;
  };

  const questions = readAll(questionCount, readQuestion);
  const [answerCount = 0, authorityCount = 0, additionalCount = 0] = recordCounts;
  const records = questions && readAll(answerCount + authorityCount + additionalCount, readRecord);
  if (questions === null || records === null) return null;
  const [answers, additionals] = [records.slice(0, answerCount), records.slice(answerCount + authorityCount)];
  return { id: datagram.readUInt16BE(0), flags: datagram.readUInt16BE(2), questions, answers, additionals };
}

/** Equal for equal names. Only ASCII letters have a case (RFC 6762 section 16). */
export const keyOf = (name: Name): Name =>
  /[\x80-\xff]/.test(name) ? name.replace(/[A-Z]+/g, (text) => text.toLowerCase()) : name.toLowerCase();

export const nameOf = (...labels: readonly string[]): Name => labels.map((label) => String.fromCharCode(label.length) + label).join("");

/** The name without its first label. */
export const parentOf = (name: Name): Name => name.slice(1 + name.charCodeAt(0));

const u16 = (value: number): string => String.fromCharCode(value >>> 8, value & 0xff);

/** Compresses names. Null: it would be too long. */
export function writeMessage({ id, flags, questions, answers, additionals }: Message): Buffer | null {
  let text = [id, flags, questions.length, answers.length, 0, additionals.length].map(u16).join("");
  const places = new Map<string, number>();
  const compressed = (name: Name, at: number): string => {
    const starts: number[] = [];
    for (let from = 0; from < name.length; from += 1 + name.charCodeAt(from)) starts.push(from);
    for (const from of starts.length > SHARED_LABELS_MAX ? [0, ...starts.slice(-SHARED_LABELS_MAX)] : starts) {
      const place = places.get(name.slice(from));
      if (place !== undefined) return name.slice(0, from) + u16((POINTER << 8) | place);
      places.set(name.slice(from), at + from);
    }
    return `${name}\0`;
  };
  for (const entry of [...questions, ...answers, ...additionals] as (Question | ResourceRecord)[]) {
    text += compressed(entry.name, text.length) + u16(entry.type) + u16(entry.class);
    if ("data" in entry) {
      const { type, ttlS, data, target } = entry;
      // Simple resolvers don't expect a compressed target in SRV (RFC 6762 section 18.14).
      const end = target === undefined ? "" : type === TYPE.SRV ? `${target}\0` : compressed(target, text.length + 6);
      text += u16(ttlS >>> 16) + u16(ttlS & 0xffff) + u16(data.length + end.length) + data.toString("latin1") + end;
    }
    if (text.length > MESSAGE_BYTES_MAX) return null;
  }
  return Buffer.from(text, "latin1");
}
