// The envelope around each message of a handshake (docs/handshake.md). It looks like ESP with an unknown SPI, so relays of all versions
// pass it on, and it lets a receiver refuse forgeries with one lookup or one HMAC.
//
//   0      4      8         9      10       11    12         20      28              -16
//   ┌──────┬──────┬─────────┬──────┬────────┬─────┬──────────┬───────┬───────────────┬─────┐
//   │ SPI  │ 0    │ version │ type │ cipher │ 0   │ sender   │ time  │ Noise message │ MAC │
//   └──────┴──────┴─────────┴──────┴────────┴─────┴──────────┴───────┴───────────────┴─────┘
import { createHmac, timingSafeEqual } from "node:crypto";

const VERSION = 1;
const CIPHER_AT = 10;
const SENDER_AT = 12;
const TIME_AT = 20;
const BODY_AT = 28;
const MAC_BYTES = 16;
export const SENDER_BYTES = 8;
/** An ephemeral key, the sender's SPI, and a tag. */
export const BODY_BYTES = 32 + 4 + 16;
export const ENVELOPE_BYTES = BODY_AT + BODY_BYTES + MAC_BYTES;
/** The highest bit, and the index 3, which no key of a handshake has. */
export const HANDSHAKE_SPI_BITS = 0xe000_0000;

const TYPES = ["initiation", "response"] as const;
const CIPHERS = ["aes", "either", "chacha"] as const;

/** In an initiation, what its sender wants for ESP. In a response, the result. */
export type CipherWish = (typeof CIPHERS)[number];

/** One direction of a pair. Both values come from its seed. */
export interface HandshakeSender {
  /** SENDER_BYTES in hexadecimal. */
  readonly id: string;
  readonly macKey: Uint8Array;
}

export interface HandshakeMessage {
  readonly type: (typeof TYPES)[number];
  /** The sender's wall clock. It only decides which messages go first, and never whether one is valid. */
  readonly timeMs: number;
  readonly cipher: CipherWish;
  readonly body: Uint8Array;
}

const macOf = (macKey: Uint8Array, datagram: Uint8Array): Buffer =>
  createHmac("sha256", macKey).update(datagram.subarray(0, -MAC_BYTES)).digest().subarray(0, MAC_BYTES);

/** `sessionSpi`: with the index 0, as relays know it. */
export function sealEnvelope(sender: HandshakeSender, sessionSpi: number, { type, timeMs, cipher, body }: HandshakeMessage): Uint8Array {
  const datagram = Buffer.alloc(ENVELOPE_BYTES);
  datagram.writeUInt32BE((sessionSpi | HANDSHAKE_SPI_BITS) >>> 0);
  datagram.writeUInt8(VERSION, 8);
  datagram.writeUInt8(TYPES.indexOf(type) + 1, 9);
  datagram.writeUInt8(CIPHERS.indexOf(cipher), CIPHER_AT);
  datagram.write(sender.id, SENDER_AT, "hex");
  datagram.writeBigUInt64BE(BigInt(timeMs), TIME_AT);
  datagram.set(body, BODY_AT);
  datagram.set(macOf(sender.macKey, datagram), ENVELOPE_BYTES - MAC_BYTES);
  return datagram;
}

const bufferOf = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, byteLength);

/** Returns the id that a datagram claims to come from. Null: it is no handshake. */
export function senderIdOf(datagram: Uint8Array): string | null {
  if (datagram.length !== ENVELOPE_BYTES) return null;
  const bytes = bufferOf(datagram);
  const isHandshake = bytes.readUInt32BE(0) >= HANDSHAKE_SPI_BITS && bytes.readUInt32BE(4) === 0 && bytes[8] === VERSION;
  return isHandshake ? bytes.toString("hex", SENDER_AT, SENDER_AT + SENDER_BYTES) : null;
}

/** Returns the time that a datagram claims, which `senderIdOf` has accepted. */
export function timeOf(datagram: Uint8Array): number {
  let timeMs = 0;
  for (let at = TIME_AT; at < BODY_AT; at++) timeMs = timeMs * 256 + datagram[at]!;
  return timeMs;
}

/** For a datagram that `senderIdOf` has accepted. Null: it is forged. */
export function openEnvelope(macKey: Uint8Array, datagram: Uint8Array): HandshakeMessage | null {
  const type = TYPES[datagram[9]! - 1];
  if (type === undefined || !timingSafeEqual(macOf(macKey, datagram), datagram.subarray(-MAC_BYTES))) return null;
  return {
    type,
    timeMs: timeOf(datagram),
    // Every host has AES, so that is the answer to a wish of a later version.
    cipher: CIPHERS[datagram[CIPHER_AT]!] ?? "aes",
    body: Uint8Array.from(datagram.subarray(BODY_AT, -MAC_BYTES)),
  };
}
