// Messages of handshakes for tests of their transport. Their bodies mean nothing.
import { BODY_BYTES, type HandshakeMessage, type HandshakeSender, sealEnvelopes } from "../../../src/datapath/handshakes/envelope.ts";

export const SESSION_SPI = 0x8123_4567;

/** A sender whose id and key follow from a number. */
export const senderOf = (number: number): HandshakeSender => ({
  id: number.toString(16).padStart(16, "0"),
  macKey: new Uint8Array(Buffer.alloc(32, `key ${number} `)),
});

/** Somebody who knows the sender's id, but not its key. */
export const forgerOf = ({ id }: HandshakeSender): HandshakeSender => ({ id, macKey: new Uint8Array(32) });

export const messageAt = (timeMs: number): HandshakeMessage => ({
  kind: "classic",
  type: "initiation",
  cipher: "either",
  timeMs,
  body: new Uint8Array(BODY_BYTES.classic.initiation).fill(7),
});

/** The message with this time, in its envelope. */
export const datagramAt = (sender: HandshakeSender, timeMs: number): Uint8Array =>
  sealEnvelopes(sender, SESSION_SPI, messageAt(timeMs))[0]!;

/** Messages with different numbers have different ids. */
export const hybridMessageAt = (timeMs: number, number = 0, type: HandshakeMessage["type"] = "initiation"): HandshakeMessage => ({
  kind: "hybrid",
  type,
  cipher: "either",
  timeMs,
  body: Uint8Array.from({ length: BODY_BYTES.hybrid[type] }, (_, at) => (at + number) % 251),
});

export type HybridParts = [Uint8Array, Uint8Array];

/** The two datagrams of a hybrid initiation. */
export const partsAt = (sender: HandshakeSender, timeMs: number, number = 0): HybridParts =>
  sealEnvelopes(sender, SESSION_SPI, hybridMessageAt(timeMs, number)) as HybridParts;
