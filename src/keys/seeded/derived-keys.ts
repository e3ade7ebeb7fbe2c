// Keys that two hosts derive from a common seed: how they are computed, how an SPI names one, and how to test a datagram against one.
//
//   HKDF-SHA256 (RFC 5869) of ikm = seed, salt = "weft esp v1",
//                             info = sender ‖ receiver ‖ ring index ‖ sender's epoch ‖ SPI ‖ algorithm, each after its length
//
// The output is the AEAD key and its salt. `info` contains everything that distinguishes two keys: the direction, the position in the ring
// and the sender's session. So a sender that starts counting packets from 1 again always has a new key.
import { type CipherGCMTypes, createDecipheriv } from "node:crypto";
import type { EspAlgorithm } from "../../datapath/declarations.ts";
import { keyBytes, SALT_BYTES } from "../../datapath/esp-algorithms.ts";
import { HKDF_SALT, hkdf, lengthPrefixed } from "../seeds.ts";

// ── derivation ──

export interface KeyInfo {
  readonly sender: string;
  readonly receiver: string;
  readonly index: number;
  readonly epoch: number;
  readonly spi: number;
  readonly algorithm: EspAlgorithm;
}

/** Returns the key followed by its salt. The caller overwrites it after use. */
export function deriveKey(seed: Uint8Array, info: KeyInfo): Uint8Array {
  const { sender, receiver, index, epoch, spi, algorithm } = info;
  const fields = lengthPrefixed([sender, receiver, String(index), String(epoch), String(spi), algorithm]);
  return hkdf(seed, HKDF_SALT, fields, keyBytes(algorithm) + SALT_BYTES);
}

// ── SPIs ──
//
// The SPI of a derived association tells the receiver which key to derive, without a handshake:
//
//    31  30 29        28      21 20                    0
//   ┌───┬────────────┬──────────┬───────────────────────┐
//   │ 1 │ index mod 4│ epoch    │ tag: random, chosen   │
//   │   │            │ mod 256  │ for each session      │
//   └───┴────────────┴──────────┴───────────────────────┘
//
// The tag tells apart two hosts that started from copies of one state directory, and the SPIs of different peers.
export const TAG_BITS = 21;
export const INDEX_MODULUS = 4;
export const EPOCH_MODULUS = 256;

export interface SpiParts {
  readonly index: number;
  readonly epoch: number;
  readonly tag: number;
}

export function encodeSpi({ index, epoch, tag }: SpiParts): number {
  return 2 ** 31 + (index % INDEX_MODULUS) * 2 ** 29 + (epoch % EPOCH_MODULUS) * 2 ** TAG_BITS + tag;
}

/** What the SPIs of all keys of a session have in common, with index 0. Relays identify the session by it. */
export const sessionSpi = ({ epoch, tag }: Pick<SpiParts, "epoch" | "tag">): number => encodeSpi({ epoch, tag, index: 0 });

/** Returns the index modulo 4 and the epoch modulo 256, or null for an SPI that Weft didn't choose. */
export function decodeSpi(spi: number): SpiParts | null {
  if (spi < 2 ** 31) return null;
  return { index: (spi >>> 29) & 3, epoch: (spi >>> TAG_BITS) & 255, tag: spi & (2 ** TAG_BITS - 1) };
}

// ── verification ──

const HEADER_BYTES = 8;
const IV_BYTES = 8;
const ICV_BYTES = 16;
const FRONT_BYTES = HEADER_BYTES + IV_BYTES;

/**
 * Reports whether an ESP datagram was sealed by a key; `material` is the key followed by its salt. Handles only what Weft sends: 16 bytes
 * of ICV, and an IV that contains the whole extended sequence number.
 */
export function isSealedBy(datagram: Uint8Array, algorithm: EspAlgorithm, material: Uint8Array): boolean {
  if (datagram.length < FRONT_BYTES + 4 + ICV_BYTES) return false;
  const saltAt = material.length - SALT_BYTES;
  const header = Buffer.from(datagram.buffer, datagram.byteOffset, FRONT_BYTES);
  if (header.readUInt32BE(4) !== header.readUInt32BE(12)) return false;
  const nonce = Buffer.concat([material.subarray(saltAt), header.subarray(HEADER_BYTES)]);
  const aad = Buffer.concat([header.subarray(0, 4), header.subarray(8, 12), header.subarray(4, 8)]);
  const text = datagram.subarray(FRONT_BYTES, -ICV_BYTES);
  // chacha20-poly1305 has the same interface, which Node's types don't declare.
  const decipher = createDecipheriv(algorithm as CipherGCMTypes, material.subarray(0, saltAt), nonce, { authTagLength: ICV_BYTES });
  decipher.setAAD(aad, { plaintextLength: text.length }).setAuthTag(datagram.subarray(-ICV_BYTES));
  try {
    decipher.update(text).fill(0);
    decipher.final();
    return true;
  } catch {
    return false;
  }
}
