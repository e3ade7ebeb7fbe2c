// The envelopes in which messages of handshakes travel (docs/handshake.md). They look like ESP with an unknown SPI, so relays of all
// versions pass them on, and they let a receiver refuse forgeries with one lookup or one HMAC.
//
//   0      4      8         9      10       11     12         20      28     -16
//   ┌──────┬──────┬─────────┬──────┬────────┬──────┬──────────┬───────┬──────┬─────┐
//   │ SPI  │ 0    │ version │ type │ cipher │ part │ sender   │ time  │ body │ MAC │
//   └──────┴──────┴─────────┴──────┴────────┴──────┴──────────┴───────┴──────┴─────┘
//
// The body of a classic message is the whole Noise message. A hybrid one is too long for some paths, and so has two parts. The body of each
// is the message's id, and one half of the message.
import { createHmac, timingSafeEqual } from "node:crypto";
import {
  HANDSHAKE_CLASSIC_LENGTH,
  HANDSHAKE_CLASSIC_VERSION,
  HANDSHAKE_HYBRID_LENGTH,
  HANDSHAKE_HYBRID_VERSION,
  HANDSHAKE_SPI_MIN,
} from "../../../wasm/shared/protocol.ts";

export const VERSION_AT = 8;
const TYPE_AT = 9;
const CIPHER_AT = 10;
const PART_AT = 11;
const SENDER_AT = 12;
const TIME_AT = 20;
const BODY_AT = 28;
/** A message's id is the start of its ephemeral key. */
const ID_BYTES = 8;
const HALF_AT = BODY_AT + ID_BYTES;
const MAC_BYTES = 16;
const HALF_BYTES = HANDSHAKE_HYBRID_LENGTH - HALF_AT - MAC_BYTES;
export const SENDER_BYTES = 8;

const TYPES = ["initiation", "response"] as const;
const CIPHERS = ["aes", "either", "chacha"] as const;

/** Classic: X25519. Hybrid: X25519 and ML-KEM-768. */
export type HandshakeKind = "classic" | "hybrid";

/** In an initiation, what its sender wants for ESP. In a response, the result. */
export type CipherWish = (typeof CIPHERS)[number];

/** One direction of a pair. Both values come from its seed. */
export interface HandshakeSender {
  /** SENDER_BYTES in hexadecimal. */
  readonly id: string;
  readonly macKey: Uint8Array;
}

export interface HandshakeMessage {
  readonly kind: HandshakeKind;
  readonly type: (typeof TYPES)[number];
  /** The sender's wall clock. It only decides which messages go first, and never whether one is valid. */
  readonly timeMs: number;
  readonly cipher: CipherWish;
  /** The Noise message. */
  readonly body: Uint8Array;
}

/** The lengths of the Noise messages. A hybrid response is padded to the length of an initiation. */
export const BODY_BYTES: Readonly<Record<HandshakeKind, Readonly<Record<HandshakeMessage["type"], number>>>> = {
  classic: { initiation: 52, response: 52 },
  hybrid: { initiation: 1252, response: 1156 },
};

/** Returns the length of the datagrams with this version. Null: it is unknown. */
export function envelopeBytesOf(version: number): number | null {
  if (version === HANDSHAKE_CLASSIC_VERSION) return HANDSHAKE_CLASSIC_LENGTH;
  return version === HANDSHAKE_HYBRID_VERSION ? HANDSHAKE_HYBRID_LENGTH : null;
}

const macOf = (macKey: Uint8Array, datagram: Uint8Array): Buffer =>
  createHmac("sha256", macKey).update(datagram.subarray(0, -MAC_BYTES)).digest().subarray(0, MAC_BYTES);

/** Returns the message's datagrams. `sessionSpi`: with the index 0, as relays know it. */
export function sealEnvelopes(sender: HandshakeSender, sessionSpi: number, message: HandshakeMessage): Uint8Array[] {
  const { kind, type, timeMs, cipher, body } = message;
  const version = kind === "classic" ? HANDSHAKE_CLASSIC_VERSION : HANDSHAKE_HYBRID_VERSION;
  const bodies = kind === "classic" ? [body] : halvesOf(body);
  return bodies.map((content, part) => {
    const datagram = Buffer.alloc(envelopeBytesOf(version)!);
    datagram.writeUInt32BE((sessionSpi | HANDSHAKE_SPI_MIN) >>> 0);
    datagram.writeUInt8(version, VERSION_AT);
    datagram.writeUInt8(TYPES.indexOf(type) + 1, TYPE_AT);
    datagram.writeUInt8(CIPHERS.indexOf(cipher), CIPHER_AT);
    datagram.writeUInt8(part, PART_AT);
    datagram.write(sender.id, SENDER_AT, "hex");
    datagram.writeBigUInt64BE(BigInt(timeMs), TIME_AT);
    datagram.set(content, BODY_AT);
    datagram.set(macOf(sender.macKey, datagram), datagram.length - MAC_BYTES);
    return datagram;
  });
}

function halvesOf(body: Uint8Array): Uint8Array[] {
  const id = body.subarray(0, ID_BYTES);
  return [body.subarray(0, HALF_BYTES), body.subarray(HALF_BYTES)].map((half) => Buffer.concat([id, half]));
}

const bufferOf = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, byteLength);

/** Returns the id that a datagram claims to come from. Null: it is no handshake. The functions below only take the other datagrams. */
export function senderIdOf(datagram: Uint8Array): string | null {
  if (datagram.length !== envelopeBytesOf(datagram[VERSION_AT] ?? 0)) return null;
  const bytes = bufferOf(datagram);
  const isHandshake = bytes.readUInt32BE(0) >= HANDSHAKE_SPI_MIN && bytes.readUInt32BE(4) === 0;
  return isHandshake ? bytes.toString("hex", SENDER_AT, SENDER_AT + SENDER_BYTES) : null;
}

/** Returns the time that a datagram claims. */
export function timeOf(datagram: Uint8Array): number {
  let timeMs = 0;
  for (let at = TIME_AT; at < BODY_AT; at++) timeMs = timeMs * 256 + datagram[at]!;
  return timeMs;
}

/** Returns the kind of handshake that a datagram claims. */
export const kindOf = (datagram: Uint8Array): HandshakeKind => (datagram[VERSION_AT] === HANDSHAKE_CLASSIC_VERSION ? "classic" : "hybrid");

/** Reports whether a datagram has a known type and part, and a valid MAC. */
export function isAuthentic(macKey: Uint8Array, datagram: Uint8Array): boolean {
  if (TYPES[datagram[TYPE_AT]! - 1] === undefined) return false;
  if (kindOf(datagram) === "hybrid" && datagram[PART_AT]! > 1) return false;
  return timingSafeEqual(macOf(macKey, datagram), datagram.subarray(-MAC_BYTES));
}

/** Reports whether a datagram claims to be the other part of a hybrid message. The two may come from different repetitions of it. */
export function isOtherPart(part: Uint8Array, datagram: Uint8Array): boolean {
  const isSame = (from: number, to: number): boolean => Buffer.compare(part.subarray(from, to), datagram.subarray(from, to)) === 0;
  return part[PART_AT] !== datagram[PART_AT] && isSame(VERSION_AT, PART_AT) && isSame(BODY_AT, HALF_AT);
}

function messageWith(datagram: Uint8Array, body: Uint8Array): HandshakeMessage {
  const kind = kindOf(datagram);
  const type = TYPES[datagram[TYPE_AT]! - 1]!;
  // Every host has AES, so that is the answer to a wish of a later version.
  const cipher = CIPHERS[datagram[CIPHER_AT]!] ?? "aes";
  return { kind, type, timeMs: timeOf(datagram), cipher, body: new Uint8Array(body.subarray(0, BODY_BYTES[kind][type])) };
}

/** Returns the message in an authentic datagram of a classic handshake. */
export const classicMessageIn = (datagram: Uint8Array): HandshakeMessage => messageWith(datagram, datagram.subarray(BODY_AT));

/** Returns the message in two authentic parts. It has the time of the one that arrived last, which also gives it its source. */
export function hybridMessageIn(earlier: Uint8Array, last: Uint8Array): HandshakeMessage {
  const parts = last[PART_AT] === 0 ? [last, earlier] : [earlier, last];
  return messageWith(last, Buffer.concat(parts.map((part) => part.subarray(HALF_AT, -MAC_BYTES))));
}
