// Splits IP packets into fragments, and reassembles them. smoltcp can't do that for IPv6. Incomplete packets are bounded in number and
// size, and need no timer: they expire when another fragment arrives.
import { randomInt } from "node:crypto";
import type { Clock } from "../base/clock.ts";
import { composeFrame, familyOf, type Header, IP_HEADER_BYTES, IPV6_FRAGMENT, type Packet } from "../net/packets.ts";

const MOST_INCOMPLETE = 64;
/** Enough for 64 KiB at an MTU of 576. */
const MOST_FRAGMENTS = 128;
const LIFETIME_MS = 30_000;

/** Returns the frames of a packet: one, or its fragments. */
export function framesOf(header: Header, payload: Buffer, mtuBytes: number): Buffer[] {
  const family = familyOf(header.source);
  const room = mtuBytes - IP_HEADER_BYTES[family];
  // Routers may fragment IPv4 further, so it always needs an id.
  const id = randomInt(family === 4 ? 2 ** 16 : 2 ** 32);
  if (payload.length <= room) return [composeFrame(family === 4 ? { ...header, fragmentWord: id * 2 ** 16 } : header, payload)];
  const step = (family === 4 ? room : room - 8) & ~7;
  const frames: Buffer[] = [];
  for (let offset = 0; offset < payload.length; offset += step) {
    const part = payload.subarray(offset, offset + step);
    const more = offset + step < payload.length ? 1 : 0;
    if (family === 4) {
      frames.push(composeFrame({ ...header, fragmentWord: id * 2 ** 16 + more * 0x2000 + offset / 8 }, part));
    } else {
      const extension = Buffer.alloc(8);
      extension[0] = header.protocol;
      extension.writeUInt16BE(offset + more, 2);
      extension.writeUInt32BE(id, 4);
      frames.push(composeFrame({ ...header, protocol: IPV6_FRAGMENT }, Buffer.concat([extension, part])));
    }
  }
  return frames;
}

interface Incomplete {
  readonly startedMs: number;
  readonly parts: { readonly offset: number; readonly end: number }[];
  readonly payload: Buffer;
  /** The start of the first fragment. */
  quote: Buffer | undefined;
  length: number | undefined;
}

export class Reassembly {
  readonly #clock: Clock;
  readonly #incomplete = new Map<string, Incomplete>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the whole packet once it is complete. Overlapping fragments discard it (RFC 5722). */
  add(packet: Packet): Packet | undefined {
    if (packet.fragment === undefined) return packet;
    const { id, offset, isLast } = packet.fragment;
    const end = offset + packet.payload.length;
    if (end === offset || end > 0xffff) return undefined;
    const key = `${id} ${packet.protocol} ${packet.addresses.toString("latin1")}`;
    const whole = this.#find(key);
    if (whole.parts.some((part) => part.offset === offset && part.end === end)) return undefined;
    if (whole.parts.length === MOST_FRAGMENTS || whole.parts.some((part) => part.offset < end && offset < part.end)) {
      this.#incomplete.delete(key);
      return undefined;
    }
    whole.parts.push({ offset, end });
    whole.payload.set(packet.payload, offset);
    if (offset === 0) whole.quote = Buffer.from(packet.bytes.subarray(0, 128));
    if (isLast) whole.length = end;
    const { parts, length, quote } = whole;
    if (parts.reduce((total, part) => total + part.end - part.offset, 0) !== length) return undefined;
    this.#incomplete.delete(key);
    if (quote === undefined || parts.some((part) => part.end > length)) return undefined;
    return { ...packet, payload: whole.payload.subarray(0, length), bytes: quote, fragment: undefined };
  }

  #find(key: string): Incomplete {
    const nowMs = this.#clock.monotonicMs();
    for (const [oldKey, { startedMs }] of this.#incomplete) {
      const needsRoom = this.#incomplete.size >= MOST_INCOMPLETE && !this.#incomplete.has(key);
      if (!needsRoom && nowMs - startedMs < LIFETIME_MS) break;
      this.#incomplete.delete(oldKey);
    }
    const known = this.#incomplete.get(key);
    if (known !== undefined) return known;
    const created = { startedMs: nowMs, parts: [], payload: Buffer.alloc(0xffff), quote: undefined, length: undefined };
    this.#incomplete.set(key, created);
    return created;
  }
}
