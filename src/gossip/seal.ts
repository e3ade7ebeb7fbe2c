// Encrypts and authenticates gossip datagrams with the cluster's ring of keys.
//
//    0  version         1   1
//    1  ring position   1   modulo 256
//    2  sender          4   its number
//    6  nonce          12   HMAC-SHA256(random bytes, text), truncated
//   18  text                AES-256-GCM; the first six bytes are authenticated too
//       tag            16
//
// Each sender has its own key, HKDF-SHA256(ring key, sender): random nonces would repeat too soon if all hosts shared a key. Hosts turn
// their rings at different moments. So the middle one of three keys seals, and all three open: a host understands others that are one
// position ahead or behind.
//
// A virtual machine that is reverted to a memory snapshot draws the same random bytes again. The text is part of the nonce, so that two
// different texts still don't share one.
import { createCipheriv, createDecipheriv, createHmac, randomFillSync } from "node:crypto";
import { invalidArgument } from "../base/errors.ts";

export const VERSION = 1;
const POSITIONS = 256;
const KEY_BYTES = 32;
const HEAD_BYTES = 6;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const TEXT_AT = HEAD_BYTES + NONCE_BYTES;
const SALT = Buffer.from("weft gossip v1");

export interface Ring {
  /** Grows by one each time the ring turns. */
  readonly position: number;
  /** The previous, the current and the next key, of 32 bytes each. */
  readonly keys: readonly [Uint8Array, Uint8Array, Uint8Array];
}

interface RingKey {
  readonly key: Buffer;
  /** HKDF's intermediate key. */
  readonly extracted: Buffer;
  /** The senders' keys derived so far. */
  readonly bySender: Map<number, Buffer>;
}

const hmac = (key: Uint8Array, text: Uint8Array): Buffer => createHmac("sha256", key).update(text).digest();

export class Seal {
  #position = 0;
  #keys: RingKey[] = [];
  readonly #random = new RandomPool();

  constructor(ring: Ring) {
    this.setRing(ring);
  }

  /** Keeps copies of the keys. Keys that left the ring are overwritten. */
  setRing({ position, keys }: Ring): void {
    if (keys.length !== 3 || keys.some((key) => key.length !== KEY_BYTES)) {
      const given = keys.map((key) => key.length).join(", ");
      throw invalidArgument(`invalid gossip ring with keys of ${given} bytes: a ring has three keys of ${KEY_BYTES} bytes each`);
    }
    const before = this.#keys;
    this.#keys = keys.map(
      (key) => before.find((one) => one.key.equals(key)) ?? { key: Buffer.from(key), extracted: hmac(SALT, key), bySender: new Map() },
    );
    this.#position = position % POSITIONS;
    for (const old of before) {
      if (this.#keys.includes(old)) continue;
      for (const key of [old.key, old.extracted, ...old.bySender.values()]) key.fill(0);
    }
  }

  /** Forgets a sender's keys. */
  forget(sender: number): void {
    for (const { bySender } of this.#keys) {
      bySender.get(sender)?.fill(0);
      bySender.delete(sender);
    }
  }

  seal(sender: number, text: Uint8Array): Buffer {
    const key = this.#keyOf(sender, this.#position)!;
    const datagram = Buffer.allocUnsafe(TEXT_AT + text.length + TAG_BYTES);
    datagram[0] = VERSION;
    datagram[1] = this.#position;
    datagram.writeUInt32BE(sender, 2);
    const nonce = hmac(this.#random.next(), text).subarray(0, NONCE_BYTES);
    datagram.set(nonce, HEAD_BYTES);
    const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(datagram.subarray(0, HEAD_BYTES));
    datagram.set(cipher.update(text), TEXT_AT);
    cipher.final();
    datagram.set(cipher.getAuthTag(), TEXT_AT + text.length);
    return datagram;
  }

  /**
   * Returns the text, "position" if the ring has no key for it, or "forged". The caller has read the sender with senderOf() and knows that
   * it is a member, so strangers can't make us derive keys.
   */
  open(datagram: Buffer): Buffer | "position" | "forged" {
    const key = this.#keyOf(datagram.readUInt32BE(2), datagram.readUInt8(1));
    if (key === null) return "position";
    const decipher = createDecipheriv("aes-256-gcm", key, datagram.subarray(HEAD_BYTES, TEXT_AT), { authTagLength: TAG_BYTES })
      .setAAD(datagram.subarray(0, HEAD_BYTES))
      .setAuthTag(datagram.subarray(-TAG_BYTES));
    try {
      const text = decipher.update(datagram.subarray(TEXT_AT, -TAG_BYTES));
      decipher.final();
      return text;
    } catch {
      return "forged";
    }
  }

  #keyOf(sender: number, position: number): Buffer | null {
    const key = this.#keys[(position - this.#position + 1 + POSITIONS) % POSITIONS];
    if (key === undefined) return null;
    return key.bySender.getOrInsertComputed(sender, () => {
      // HKDF's second half (RFC 5869 section 2.3) for an output of one block. node:crypto's hkdfSync takes ten times as long, and in large
      // clusters almost every datagram has another sender.
      const info = Buffer.from([0, 0, 0, 0, 1]);
      info.writeUInt32BE(sender);
      return hmac(key.extracted, info);
    });
  }
}

/** Random bytes for nonces, read from the system in batches. */
class RandomPool {
  readonly #drawn = Buffer.alloc(NONCE_BYTES * 128);
  #at = this.#drawn.length;

  /** The result is valid until the next call. */
  next(): Buffer {
    if (this.#at === this.#drawn.length) {
      randomFillSync(this.#drawn);
      this.#at = 0;
    }
    this.#at += NONCE_BYTES;
    return this.#drawn.subarray(this.#at - NONCE_BYTES, this.#at);
  }
}

/** Returns the sender's number, "version" for a version other than ours, or "malformed" for a datagram that is too short. */
export function senderOf(datagram: Buffer): number | "version" | "malformed" {
  if (datagram.length > 0 && datagram[0] !== VERSION) return "version";
  return datagram.length < TEXT_AT + TAG_BYTES ? "malformed" : datagram.readUInt32BE(2);
}
