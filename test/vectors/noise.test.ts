// The Noise handshake against the vector of Cacophony, a Noise library in Haskell, and against changed and forged messages.
//
// cacophony.json has that one vector, with its source and licence.
import { createCipheriv, createHash, createPrivateKey, createPublicKey, diffieHellman, hkdfSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Initiator, type NoiseResult, type NoiseTerms, Responder } from "../../src/keys/handshake/noise.ts";

interface Message {
  readonly payload: string;
  readonly ciphertext: string;
}

/** All bytes are in hexadecimal. */
interface Vector {
  readonly protocol_name: string;
  readonly init_prologue: string;
  readonly init_psks: readonly [string];
  readonly init_ephemeral: string;
  readonly resp_prologue: string;
  readonly resp_psks: readonly [string];
  readonly resp_ephemeral: string;
  readonly handshake_hash: string;
  readonly messages: readonly [Message, Message, ...Message[]];
}

const KEY_BYTES = 32;
const EMPTY: Buffer = Buffer.alloc(0);
const hex = (text: string): Buffer => Buffer.from(text, "hex");

const VECTOR: Vector = JSON.parse(readFileSync(join(import.meta.dirname, "cacophony.json"), "utf8")).vector;
const INITIATOR_TERMS: NoiseTerms = { psk: hex(VECTOR.init_psks[0]), prologue: hex(VECTOR.init_prologue) };
const RESPONDER_TERMS: NoiseTerms = { psk: hex(VECTOR.resp_psks[0]), prologue: hex(VECTOR.resp_prologue) };
const INITIATION: Buffer = hex(VECTOR.messages[0].ciphertext);
const INITIATION_PAYLOAD: Buffer = hex(VECTOR.messages[0].payload);
const RESPONSE: Buffer = hex(VECTOR.messages[1].ciphertext);
const RESPONSE_PAYLOAD: Buffer = hex(VECTOR.messages[1].payload);

const newInitiator = (terms: NoiseTerms = INITIATOR_TERMS): Initiator =>
  new Initiator(terms, hex(VECTOR.init_ephemeral), INITIATION_PAYLOAD);
const readInitiation = (message: Buffer): Responder | null => Responder.read(RESPONDER_TERMS, message);
const respond = (responder: Responder): ReturnType<Responder["respond"]> => responder.respond(hex(VECTOR.resp_ephemeral), RESPONSE_PAYLOAD);

/** Noise's ENCRYPT for AESGCM (section 12.4). */
function encrypt(key: Buffer, counter: number, aad: Buffer, plaintext: Buffer): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64BE(BigInt(counter), 4);
  const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(aad);
  return Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

/** Checks the hash, and the keys by the transport messages. The initiator sends the first of them, and then the sides alternate. */
function expectPublished(result: NoiseResult | null | undefined, payload: Buffer): void {
  expect(result).toMatchObject({ payload, handshakeHash: hex(VECTOR.handshake_hash) });
  const transport = VECTOR.messages.slice(2);
  expect(transport).toHaveLength(4);
  for (const [at, message] of transport.entries()) {
    const key = at % 2 === 0 ? result!.initiatorKey : result!.responderKey;
    expect(encrypt(key, Math.floor(at / 2), EMPTY, hex(message.payload)).toString("hex")).toBe(message.ciphertext);
  }
}

function flipped(bytes: Uint8Array, bit: number): Buffer {
  const copy = Buffer.from(bytes);
  copy[bit >> 3]! ^= 1 << (bit & 7);
  return copy;
}

describe("the published vector", () => {
  test("the initiator writes the first message, and gets the keys from the second", () => {
    const initiator = newInitiator();
    expect(initiator.message).toEqual(INITIATION);
    expectPublished(initiator.readResponse(RESPONSE), RESPONSE_PAYLOAD);
  });

  test("the responder reads the first message, writes the second, and gets the keys", () => {
    const responder = readInitiation(INITIATION);
    expect(responder?.payload).toEqual(INITIATION_PAYLOAD);
    const response = respond(responder!);
    expect(response?.message).toEqual(RESPONSE);
    expectPublished(response?.result, INITIATION_PAYLOAD);
  });
});

describe("changed messages", () => {
  test("an initiation with any flipped bit is refused", () => {
    for (let bit = 0; bit < 8 * INITIATION.length; bit++) expect(readInitiation(flipped(INITIATION, bit)), `bit ${bit}`).toBeNull();
  });

  test("a response with any flipped bit is refused, and the initiator still reads the right one", () => {
    const initiator = newInitiator();
    for (let bit = 0; bit < 8 * RESPONSE.length; bit++) expect(initiator.readResponse(flipped(RESPONSE, bit)), `bit ${bit}`).toBeNull();
    expectPublished(initiator.readResponse(RESPONSE), RESPONSE_PAYLOAD);
  });

  test("a short initiation is refused", () => {
    for (let bytes = 0; bytes < INITIATION.length; bytes++)
      expect(readInitiation(INITIATION.subarray(0, bytes)), `${bytes} bytes`).toBeNull();
  });

  test("a short response is refused, and the initiator still reads the right one", () => {
    const initiator = newInitiator();
    for (let bytes = 0; bytes < RESPONSE.length; bytes++)
      expect(initiator.readResponse(RESPONSE.subarray(0, bytes)), `${bytes} bytes`).toBeNull();
    expectPublished(initiator.readResponse(RESPONSE), RESPONSE_PAYLOAD);
  });

  test.each(["psk", "prologue"] as const)("both messages are refused with another %s", (field) => {
    const terms: NoiseTerms = { ...INITIATOR_TERMS, [field]: flipped(INITIATOR_TERMS[field], 0) };
    expect(Responder.read(terms, INITIATION)).toBeNull();
    expect(newInitiator(terms).readResponse(RESPONSE)).toBeNull();
  });
});

/** Someone who knows the PSK, and so can give any public key a valid tag. It is a plain model of section 5.2. */
class Forger {
  #chainingKey: Buffer = Buffer.from(VECTOR.protocol_name);
  #hash: Buffer = Buffer.from(VECTOR.protocol_name);

  constructor() {
    this.#mixHash(INITIATOR_TERMS.prologue);
    this.#mixHash(this.#mixKey(INITIATOR_TERMS.psk));
  }

  #mixHash(data: Uint8Array): void {
    this.#hash = createHash("sha256").update(this.#hash).update(data).digest();
  }

  /** Returns HKDF's second output. */
  #mixKey(input: Uint8Array): Buffer {
    const output = Buffer.from(hkdfSync("sha256", input, this.#chainingKey, EMPTY, 2 * KEY_BYTES));
    this.#chainingKey = output.subarray(0, KEY_BYTES);
    return output.subarray(KEY_BYTES);
  }

  /** Returns the next message. Only a response has a `sharedSecret`. */
  write(publicKey: Buffer, payload: Buffer, sharedSecret?: Buffer): Buffer {
    this.#mixHash(publicKey);
    let key = this.#mixKey(publicKey);
    if (sharedSecret !== undefined) key = this.#mixKey(sharedSecret);
    const ciphertext = encrypt(key, 0, this.#hash, payload);
    this.#mixHash(ciphertext);
    return Buffer.concat([publicKey, ciphertext]);
  }
}

const forgedInitiation = (publicKey: Buffer): Buffer => new Forger().write(publicKey, INITIATION_PAYLOAD);

/** Returns a response to the vector's initiation. */
function forgedResponse(publicKey: Buffer, sharedSecret?: Buffer): Buffer {
  const forger = new Forger();
  forger.write(INITIATION.subarray(0, KEY_BYTES), INITIATION_PAYLOAD);
  return forger.write(publicKey, RESPONSE_PAYLOAD, sharedSecret);
}

/** X25519 gives zeros for these, whatever the private key is. The prime p is 2^255 - 19. */
const LOW_ORDER: Readonly<Record<string, string>> = {
  "0": "00".repeat(32),
  "1": `01${"00".repeat(31)}`,
  "the first of order 8": "e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
  "the second of order 8": "5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157",
  "p - 1": `ec${"ff".repeat(30)}7f`,
  p: `ed${"ff".repeat(30)}7f`,
  "p + 1": `ee${"ff".repeat(30)}7f`,
};

/** X25519 ignores a key's highest bit, so each has two forms. */
const formsOf = (key: string): Buffer[] => [hex(key), flipped(hex(key), 255)];

describe("public keys of low order", () => {
  test("the forger's tags are valid: it writes the vector's messages from the vector's keys", () => {
    const initiatorPublic = INITIATION.subarray(0, KEY_BYTES);
    const responderPublic = RESPONSE.subarray(0, KEY_BYTES);
    // The prefixes are DER (RFC 8410).
    const privateKey = createPrivateKey({
      key: hex(`302e020100300506032b656e04220420${VECTOR.init_ephemeral}`),
      format: "der",
      type: "pkcs8",
    });
    const publicKey = createPublicKey({
      key: Buffer.concat([hex("302a300506032b656e032100"), responderPublic]),
      format: "der",
      type: "spki",
    });
    expect(forgedInitiation(initiatorPublic)).toEqual(INITIATION);
    expect(forgedResponse(responderPublic, diffieHellman({ privateKey, publicKey }))).toEqual(RESPONSE);
  });

  test.each(Object.entries(LOW_ORDER))("an initiation with the key %s gets no response", (_name, key) => {
    for (const publicKey of formsOf(key)) {
      const responder = readInitiation(forgedInitiation(publicKey));
      expect(responder?.payload).toEqual(INITIATION_PAYLOAD);
      expect(respond(responder!)).toBeNull();
    }
  });

  test.each(Object.entries(LOW_ORDER))("a response with the key %s is refused", (_name, key) => {
    const initiator = newInitiator();
    for (const publicKey of formsOf(key)) {
      expect(initiator.readResponse(forgedResponse(publicKey, Buffer.alloc(KEY_BYTES)))).toBeNull();
      // An initiator that went on after a failed X25519 would accept this one.
      expect(initiator.readResponse(forgedResponse(publicKey))).toBeNull();
    }
    expectPublished(initiator.readResponse(RESPONSE), RESPONSE_PAYLOAD);
  });
});
