// Seals and opens ESP with Node's own ciphers, for the operations of wasm/shared/aead.ts. They use the CPU's AES instructions, which
// WebAssembly can't, and they keep the keys out of the engine's memory. The shard tests them before they get a key.
import { type CipherGCMTypes, createCipheriv, createDecipheriv, createSecretKey, type KeyObject } from "node:crypto";
import * as aead from "../../../wasm/shared/aead.ts";
import type { Aead } from "../../ports/native.ts";

const IV_BYTES = 8;
const ICV_BYTES = [8, 12, 16];

interface Slot {
  /** ChaCha20-Poly1305 has the same methods. */
  readonly algorithm: CipherGCMTypes;
  readonly key: KeyObject;
  /** The salt, followed by the IV of the current operation. */
  readonly nonce: Buffer;
}

export class NodeCiphers implements Aead {
  readonly locked = false;
  /** Node doesn't say. Its cost for each packet hides the difference on a CPU that has it. */
  readonly hasFastAes = false;
  readonly #slots = new Map<number, Slot>();
  #memory: Buffer = Buffer.alloc(0);

  attach(memory: Uint8Array): void {
    this.#memory = Buffer.from(memory.buffer, memory.byteOffset, memory.byteLength);
  }

  setKey(slot: number, algorithm: number, material: Uint8Array): void {
    const nonce = Buffer.alloc(aead.AEAD_SALT_BYTES + IV_BYTES);
    nonce.set(material.subarray(-aead.AEAD_SALT_BYTES));
    const key = createSecretKey(material.subarray(0, -aead.AEAD_SALT_BYTES));
    this.#slots.set(slot, { algorithm: aead.AEAD_ALGORITHM_NAMES[algorithm] as CipherGCMTypes, key, nonce });
  }

  removeKey(slot: number): void {
    this.#slots.delete(slot);
  }

  run(ring: number, count: number): number {
    let failed = 0;
    for (let i = 0; i < count; i++) {
      const operation = ring + i * aead.AEAD_OP_LENGTH;
      if (this.#memory[operation + aead.AEAD_KIND] === aead.AEAD_NONE) continue;
      const status = this.#runOne(operation);
      this.#memory.writeUInt32LE(status, operation + aead.AEAD_STATUS);
      if (status !== aead.AEAD_DONE) failed++;
    }
    return failed;
  }

  #runOne(operation: number): number {
    const memory = this.#memory;
    const slot = this.#slots.get(memory.readUInt16LE(operation + aead.AEAD_KEY));
    const offset = memory.readUInt32LE(operation + aead.AEAD_OFFSET);
    const plaintextLength = memory.readUInt32LE(operation + aead.AEAD_BYTES);
    const authTagLength = memory[operation + aead.AEAD_ICV_BYTES]!;
    const aadBytes = memory[operation + aead.AEAD_AAD_BYTES]!;
    const end = offset + plaintextLength;
    const isPossible = ICV_BYTES.includes(authTagLength) && aadBytes <= aead.AEAD_AAD_MAX && plaintextLength <= aead.AEAD_BYTES_MAX;
    if (slot === undefined || !isPossible || end + authTagLength > memory.length) return aead.AEAD_REFUSED;
    const { algorithm, key, nonce } = slot;
    memory.copy(nonce, aead.AEAD_SALT_BYTES, operation + aead.AEAD_IV, operation + aead.AEAD_IV + IV_BYTES);
    const aad = memory.subarray(operation + aead.AEAD_AAD, operation + aead.AEAD_AAD + aadBytes);
    const text = memory.subarray(offset, end);
    if (memory[operation + aead.AEAD_KIND] === aead.AEAD_SEAL) {
      if (!this.#copyPayload(operation, text)) return aead.AEAD_REFUSED;
      const cipher = createCipheriv(algorithm, key, nonce, { authTagLength }).setAAD(aad, { plaintextLength });
      text.set(cipher.update(text));
      cipher.final();
      memory.set(cipher.getAuthTag(), end);
      return aead.AEAD_DONE;
    }
    const decipher = createDecipheriv(algorithm, key, nonce, { authTagLength }).setAAD(aad, { plaintextLength });
    const plain = decipher.setAuthTag(memory.subarray(end, end + authTagLength)).update(text);
    try {
      decipher.final();
    } catch {
      return aead.AEAD_FORGED;
    }
    text.set(plain);
    return aead.AEAD_DONE;
  }

  /** Reports false if the payload doesn't fit. */
  #copyPayload(operation: number, text: Buffer): boolean {
    const memory = this.#memory;
    const bytes = memory.readUInt16LE(operation + aead.AEAD_COPY_BYTES);
    if (bytes === 0) return true;
    const from = memory.readUInt32LE(operation + aead.AEAD_COPY_FROM);
    const to = memory.readUInt16LE(operation + aead.AEAD_COPY_TO);
    if (to + bytes > text.length || from + bytes > memory.length) return false;
    memory.copyWithin(text.byteOffset - memory.byteOffset + to, from, from + bytes);
    return true;
  }
}
