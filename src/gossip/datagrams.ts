// Datagrams from and to this host: what each contains apart from its message, and which are accepted.
//
// Replayed datagrams change nothing, for four reasons:
//
//   to another member      a datagram names its addressee, and its key the sender. One that comes back to its sender is dropped as well
//   within a life of ours  a sender's datagrams are numbered. One that isn't newer than the newest is dropped, even if it was only
//                          overtaken: the protocol treats it as lost
//   from an earlier life   a datagram names the life of ours that its sender knows. If it is a different one, only a ping is answered, and
//                          nothing in it is believed. The answer to a ping of ours names our life, and so proves that it is new
//   held back              this is like a slow network: claims are compared by incarnation, whenever they arrive (claims.ts)
//
// Answers go to an address in the member's row, not to wherever a datagram came from, so nobody can direct them at a third host. Members
// behind a NAT are the exception. An attacker who delays one of their datagrams and forwards it from elsewhere gets one answer, and pings
// until their next datagram arrives.

import type { SocketAddress } from "../net/socket-address.ts";
import { compareIncarnations, type Incarnation } from "./claims.ts";
import type { Health } from "./health.ts";
import type { GossipMember, Members } from "./members.ts";
import { type News, repeatsFor } from "./news.ts";
import { type Seal, senderOf } from "./seal.ts";
import type { Tuning } from "./tuning.ts";
import type { Verdicts } from "./verdicts.ts";
import { CLAIMS_MAX, decodeMessage, encodeMessage, type Kind, type Message } from "./wire.ts";

/** Why datagrams were dropped. */
export const DROPS = [
  "version", // a version that this host doesn't know
  "unknown", // a kind that this version doesn't know
  "malformed",
  "reflected", // sent by this host itself
  "stranger", // from a host that isn't a member
  "position", // sealed with a key that isn't in the ring
  "forged", // forged: not sealed with that key
  "misdirected", // addressed to another member
  "replayed", // not newer than the previous ones
  "outdated", // addressed to an earlier life of this host
] as const;
export type Drop = (typeof DROPS)[number];

/** Where a datagram has come from: a UDP port, or its sender's TCP stream. */
export type Source = SocketAddress | "stream";

/** The TCP streams that carry datagrams where UDP is blocked. */
export interface GossipStreams {
  isOpen(member: number): boolean;
  /** The members to which one is open. */
  open(): readonly number[];
  send(datagram: Uint8Array, member: number): void;
  /** Gets a stream to the member if that is possible, and keeps it for a while. */
  need(member: number): void;
}

export const NO_STREAMS: GossipStreams = { isOpen: () => false, open: () => [], send: () => {}, need: () => {} };

export interface Incoming {
  readonly member: GossipMember;
  readonly message: Message;
  /** Whether the sender knows this life of ours. If not, this is a ping, to be answered but not believed. */
  readonly isProven: boolean;
}

export interface Purpose {
  readonly sequence?: number;
  readonly target?: number;
  /** Where to send it, instead of the member's best address. */
  readonly address?: string;
  /** The only way to use. For an answer, that is where the member's datagram has come from. */
  readonly place?: Source;
  /** The incarnation that the member reports for itself; otherwise the last known one. */
  readonly claimed?: Incarnation;
}

export interface DatagramParts {
  readonly self: number;
  readonly tuning: Tuning;
  readonly members: Members;
  readonly news: News;
  readonly health: Health;
  readonly verdicts: Verdicts;
  readonly seal: Seal;
  readonly send: (datagram: Uint8Array, address: string, port: number) => void;
  readonly streams: GossipStreams;
}

export class Datagrams {
  revision = 0;
  readonly drops: Record<Drop, number>;
  readonly #parts: DatagramParts;
  #count = 0;

  constructor(parts: DatagramParts) {
    this.#parts = parts;
    this.drops = Object.fromEntries(DROPS.map((reason) => [reason, 0])) as Record<Drop, number>;
  }

  /**
   * Sends a message by UDP, and also through the member's stream if it has one. An answer only goes back the way its question came, so
   * that the member finds out whether UDP works.
   */
  post(kind: Kind, member: GossipMember, purpose: Purpose = {}): void {
    const { members, streams, send } = this.#parts;
    const source = purpose.place;
    const usesStream = source === "stream" || (source === undefined && streams.isOpen(member.number));
    if (usesStream) streams.send(this.#compose(kind, member, purpose, true), member.number);
    if (source === "stream") return;
    const known = members.peek(member);
    const address = purpose.address ?? known.address ?? member.addresses[0]!;
    const own = { address, port: member.ports?.[address] ?? member.port };
    const place = member.isRoaming ? (source ?? known.place) : own;
    if (place !== null) send(this.#compose(kind, member, purpose, false), place.address, place.port);
  }

  /** Adds as much news as fits. A member that this host doesn't consider alive is told so first, so that it can refute that. */
  #compose(kind: Kind, member: GossipMember, purpose: Purpose, isForStream: boolean): Uint8Array {
    const { self, tuning, members, news, verdicts } = this.#parts;
    const known = members.peek(member);
    const claimed = purpose.claimed ?? known;
    const isWrong = known.state !== "alive" || compareIncarnations(known, claimed) > 0;
    const { life, refutations, state } = known;
    const told = isWrong ? [{ member: member.number, life, refutations, state, accuser: self }] : [];
    const room = CLAIMS_MAX - told.length;
    // Streams must not use up the repeats that spread the news by UDP.
    const others = isForStream ? news.peek(room) : news.take(room, repeatsFor(members.size, tuning.newsRepeats));
    const text = encodeMessage({
      kind,
      health: this.#parts.health.score,
      count: ++this.#count,
      ...verdicts.own,
      to: member.number,
      toLife: claimed.life,
      sequence: purpose.sequence ?? 0,
      target: purpose.target ?? 0,
      revision: this.revision,
      claims: [...told, ...others],
    });
    return this.#parts.seal.seal(self, text);
  }

  /** Returns null for a datagram that is dropped. */
  open(datagram: Uint8Array, source: Source): Incoming | null {
    const opened = this.#read(Buffer.from(datagram.buffer, datagram.byteOffset, datagram.length), source);
    if (typeof opened !== "string") return opened;
    this.drops[opened]++;
    return null;
  }

  #read(datagram: Buffer, source: Source): Incoming | Drop {
    const { self, members, seal, verdicts } = this.#parts;
    const sender = senderOf(datagram);
    if (typeof sender === "string") return sender;
    if (sender === self) return "reflected";
    const member = members.find(sender);
    if (member === undefined) return "stranger";
    const text = seal.open(datagram);
    if (typeof text === "string") return text;
    const message = decodeMessage(text);
    if (typeof message === "string") return message;
    if (message.to !== self) return "misdirected";
    const known = members.of(member);
    const { life, count } = message;
    // TLS allows no replays, and UDP may have overtaken the stream.
    const isCounted = source !== "stream";
    if (life < known.newest.life || (isCounted && life === known.newest.life && count <= known.newest.count)) return "replayed";
    if (isCounted) known.newest = { life, count };
    const isProven = message.toLife === verdicts.own.life;
    return isProven || message.kind === "ping" ? { member, message, isProven } : "outdated";
  }
}
