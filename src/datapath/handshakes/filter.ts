// Decides which messages of handshakes reach the key service. It is pure: the caller passes the time.
//
//   sender id known? ─> may its time pass? ─> may a MAC fail? ─> MAC valid? ─> message whole? ─> passes
//   one lookup          limits of replays     limits of forgeries  one HMAC    part-buffer.ts
//
// Anyone who has seen a message knows its sender id, and can replay it or forge others. Replays have a valid MAC, so only their time tells
// them apart. They are limited and not refused, because a sender uses several paths at once, and its clock may go back.
// These limits count messages, so the part that completes one is free.
//
// Only MACs that fail are charged. When forgeries have used up the common budget, each sender and each source address still has a small
// one of its own. So a flood only competes with a real message if it has that sender's id, and that sender's address or very many others.
import { classicMessageIn, type HandshakeMessage, type HandshakeSender, isAuthentic, kindOf, senderIdOf, timeOf } from "./envelope.ts";
import { PartBuffer } from "./part-buffer.ts";
import { TokenBucket } from "./token-bucket.ts";

export const FORGERIES_PER_S = 20_000;
/** Traffic waits while these are checked in a row. */
export const FORGERIES_AT_ONCE = 200;
export const FORGERIES_PER_SENDER_S = 5;
/** Within this time, at most SOURCES_MAX addresses may each cause one more failure. */
export const SOURCES_MS = 100;
export const SOURCES_MAX = 250;

/** Messages with the sender's latest time. */
export const REPEATS_PER_SENDER_S = 40;
export const REPEATS_PER_S = 1000;
/** Copies on other paths arrive within this time. They don't count for REPEATS_PER_S, so replays of other senders can't stop them. */
export const COPIES_MS = 1000;

/** Messages with a time before the sender's latest. */
export const EARLIER_PER_SENDER_S = 10;
export const EARLIER_PER_S = 100;

interface Expected {
  readonly peer: string;
  readonly sender: HandshakeSender;
  readonly forgeries: TokenBucket;
  readonly repeats: TokenBucket;
  readonly earlier: TokenBucket;
  readonly parts: PartBuffer;
  /** The latest time in a valid message, by the sender's clock. */
  latestMs: number;
  /** When that message first arrived, by this host's clock. */
  arrivedMs: number;
}

export interface Admitted {
  readonly peer: string;
  readonly senderId: string;
  readonly message: HandshakeMessage;
}

export class HandshakeFilter {
  readonly #byPeer = new Map<string, Expected>();
  readonly #byId = new Map<string, Expected>();
  readonly #forgeries = new TokenBucket(FORGERIES_PER_S, FORGERIES_AT_ONCE);
  readonly #repeats = new TokenBucket(REPEATS_PER_S);
  readonly #earlier = new TokenBucket(EARLIER_PER_S);
  /** Sources that have used their own budget since `#sourcesSinceMs`. */
  readonly #failedSources = new Set<number>();
  #sourcesSinceMs = Number.NEGATIVE_INFINITY;

  /** Sets the peer's sender, or removes it. Setting the same one again keeps its limits. If peers share an id, the last one set has it. */
  expect(peer: string, sender: HandshakeSender | null): void {
    const former = this.#byPeer.get(peer);
    if (former !== undefined) {
      if (sender !== null && isSameSender(former.sender, sender)) return;
      this.#remove(former);
    }
    if (sender === null) return;
    const expected: Expected = {
      peer,
      sender,
      forgeries: new TokenBucket(FORGERIES_PER_SENDER_S),
      repeats: new TokenBucket(REPEATS_PER_SENDER_S),
      earlier: new TokenBucket(EARLIER_PER_SENDER_S),
      parts: new PartBuffer(),
      latestMs: -1,
      arrivedMs: 0,
    };
    this.#byPeer.set(peer, expected);
    this.#byId.set(sender.id, expected);
  }

  #remove({ peer, sender }: Expected): void {
    this.#byPeer.delete(peer);
    this.#byId.delete(sender.id);
    for (const other of this.#byPeer.values()) if (other.sender.id === sender.id) this.#byId.set(sender.id, other);
  }

  /**
   * Returns the message that a datagram has or completes. Null: it is refused, or the other part is missing. `nowMs` is monotonic.
   * `source`: any number for the source address.
   */
  admit(datagram: Uint8Array, nowMs: number, source: number = 0): Admitted | null {
    const senderId = senderIdOf(datagram);
    const expected = senderId === null ? undefined : this.#byId.get(senderId);
    if (expected === undefined) return null;
    // The time isn't authentic yet, so it changes nothing until the MAC is checked.
    const timeMs = timeOf(datagram);
    const isFree = timeMs <= expected.latestMs && expected.parts.awaits(datagram);
    if (!isFree && !this.#mayPass(expected, timeMs, nowMs)) return null;
    if (!this.#mayFail(expected, source, nowMs)) return null;
    if (!isAuthentic(expected.sender.macKey, datagram)) {
      this.#failed(expected, source, nowMs);
      return null;
    }
    if (!isFree) this.#passed(expected, timeMs, nowMs);
    const message = kindOf(datagram) === "classic" ? classicMessageIn(datagram) : expected.parts.add(datagram, nowMs);
    return message === null ? null : { peer: expected.peer, senderId: expected.sender.id, message };
  }

  #mayPass(expected: Expected, timeMs: number, nowMs: number): boolean {
    if (timeMs > expected.latestMs) return true;
    if (timeMs < expected.latestMs) return expected.earlier.has(nowMs) && this.#earlier.has(nowMs);
    return expected.repeats.has(nowMs) && (isRecent(expected, nowMs) || this.#repeats.has(nowMs));
  }

  #passed(expected: Expected, timeMs: number, nowMs: number): void {
    if (timeMs > expected.latestMs) {
      expected.latestMs = timeMs;
      expected.arrivedMs = nowMs;
      expected.repeats.fill();
    } else if (timeMs < expected.latestMs) {
      expected.earlier.spend();
      this.#earlier.spend();
    } else {
      expected.repeats.spend();
      if (!isRecent(expected, nowMs)) this.#repeats.spend();
    }
  }

  #mayFail(expected: Expected, source: number, nowMs: number): boolean {
    if (this.#forgeries.has(nowMs) || expected.forgeries.has(nowMs)) return true;
    if (nowMs - this.#sourcesSinceMs >= SOURCES_MS) {
      this.#failedSources.clear();
      this.#sourcesSinceMs = nowMs;
    }
    return this.#failedSources.size < SOURCES_MAX && !this.#failedSources.has(source);
  }

  #failed(expected: Expected, source: number, nowMs: number): void {
    if (this.#forgeries.has(nowMs)) this.#forgeries.spend();
    else if (expected.forgeries.has(nowMs)) expected.forgeries.spend();
    else this.#failedSources.add(source);
  }
}

const isRecent = ({ arrivedMs }: Expected, nowMs: number): boolean => nowMs - arrivedMs < COPIES_MS;

const isSameSender = (a: HandshakeSender, b: HandshakeSender): boolean => a.id === b.id && Buffer.compare(a.macKey, b.macKey) === 0;
