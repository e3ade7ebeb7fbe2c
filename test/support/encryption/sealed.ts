// Tests a captured ESP datagram against a key, with node:crypto.
import { createDecipheriv } from "node:crypto";

const KEY_BYTES = 32;
const ICV_BYTES = 16;

/** Reports whether AES-256-GCM with this key and its salt has sealed the datagram (RFC 4106). Its extended sequence number is below 2^32. */
export function isSealedBy(datagram: Buffer, material: Uint8Array): boolean {
  const spi = datagram.subarray(0, 4);
  const sequence = datagram.subarray(4, 8);
  const nonce = Buffer.concat([material.subarray(KEY_BYTES), datagram.subarray(8, 16)]);
  const decipher = createDecipheriv("aes-256-gcm", material.subarray(0, KEY_BYTES), nonce);
  decipher.setAAD(Buffer.concat([spi, Buffer.alloc(4), sequence])).setAuthTag(datagram.subarray(-ICV_BYTES));
  try {
    decipher.update(datagram.subarray(16, -ICV_BYTES));
    decipher.final();
    return true;
  } catch {
    return false;
  }
}
