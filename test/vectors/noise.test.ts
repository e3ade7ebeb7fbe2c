// The Noise handshakes against vectors of other libraries, and against changed and forged messages.
//
// cacophony.json has the classic one's vector from Cacophony, a library in Haskell. snow/ has the hybrid one's from snow, a library in
// Rust, and the program that made it. Both name their source and licence.
import { createCipheriv, createHash, createPrivateKey, createPublicKey, diffieHellman, hkdfSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { BODY_BYTES, type HandshakeKind } from "../../src/datapath/handshakes/envelope.ts";
import { Initiator, type NoiseResult, type NoiseTerms, type RandomSecret, Responder } from "../../src/keys/handshake/noise.ts";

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
  readonly init_kem_seed?: string;
  readonly resp_prologue: string;
  readonly resp_psks: readonly [string];
  readonly resp_ephemeral: string;
  readonly resp_kem_randomness?: string;
  readonly handshake_hash: string;
  readonly messages: readonly [Message, Message, ...Message[]];
}

const KEY_BYTES = 32;
const EMPTY: Buffer = Buffer.alloc(0);
const hex = (text: string): Buffer => Buffer.from(text, "hex");

/** Returns a source that gives these bytes, 32 at a time. */
function replaying(bytes: Buffer): RandomSecret {
  const secrets = Array.from({ length: bytes.length / KEY_BYTES }, (_, at) => bytes.subarray(at * KEY_BYTES, (at + 1) * KEY_BYTES));
  return () => secrets.shift()!;
}

/** A vector, and both sides with its inputs. */
class KnownHandshake {
  readonly kind: HandshakeKind;
  readonly vector: Vector;
  readonly initiatorTerms: NoiseTerms;
  readonly responderTerms: NoiseTerms;
  readonly initiation: Buffer;
  readonly initiationPayload: Buffer;
  readonly response: Buffer;
  readonly responsePayload: Buffer;

  constructor(kind: HandshakeKind, file: string) {
    const vector: Vector = JSON.parse(readFileSync(join(import.meta.dirname, file), "utf8")).vector;
    this.kind = kind;
    this.vector = vector;
    this.initiatorTerms = { psk: hex(vector.init_psks[0]), prologue: hex(vector.init_prologue) };
    this.responderTerms = { psk: hex(vector.resp_psks[0]), prologue: hex(vector.resp_prologue) };
    this.initiation = hex(vector.messages[0].ciphertext);
    this.initiationPayload = hex(vector.messages[0].payload);
    this.response = hex(vector.messages[1].ciphertext);
    this.responsePayload = hex(vector.messages[1].payload);
  }

  initiatorSecrets(): Buffer {
    return hex(this.vector.init_ephemeral + (this.vector.init_kem_seed ?? ""));
  }

  responderSecrets(): Buffer {
    return hex(this.vector.resp_ephemeral + (this.vector.resp_kem_randomness ?? ""));
  }

  newInitiator(terms: NoiseTerms = this.initiatorTerms, secrets: Buffer = this.initiatorSecrets()): Initiator {
    return new Initiator(this.kind, terms, replaying(secrets), this.initiationPayload);
  }

  readInitiation(message: Buffer): Responder | null {
    return Responder.read(this.kind, this.responderTerms, message);
  }

  respond(responder: Responder, secrets: Buffer = this.responderSecrets()): ReturnType<Responder["respond"]> {
    return responder.respond(replaying(secrets), this.responsePayload);
  }

  /** Checks the hash, and the keys by the transport messages. The initiator sends the first of them, and then the sides alternate. */
  expectResult(result: NoiseResult | null | undefined, payload: Buffer): void {
    expect(result).toMatchObject({ payload, handshakeHash: hex(this.vector.handshake_hash) });
    const transport = this.vector.messages.slice(2);
    expect(transport).toHaveLength(4);
    for (const [at, message] of transport.entries()) {
      const key = at % 2 === 0 ? result!.initiatorKey : result!.responderKey;
      expect(encrypt(key, Math.floor(at / 2), EMPTY, hex(message.payload)).toString("hex")).toBe(message.ciphertext);
    }
  }
}

const CLASSIC = new KnownHandshake("classic", "cacophony.json");
const HYBRID = new KnownHandshake("hybrid", "snow/vector.json");

/** Noise's ENCRYPT for AESGCM (section 12.4). */
function encrypt(key: Buffer, counter: number, aad: Buffer, plaintext: Buffer): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64BE(BigInt(counter), 4);
  const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(aad);
  return Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

function flipped(bytes: Uint8Array, bit: number): Buffer {
  const copy = Buffer.from(bytes);
  copy[bit >> 3]! ^= 1 << (bit & 7);
  return copy;
}

/** A hybrid message is long, so only one bit of each byte is flipped. */
describe.each([
  { known: CLASSIC, bitStep: 1 },
  { known: HYBRID, bitStep: 8 },
])("the $known.kind handshake", ({ known, bitStep }) => {
  const { initiation, response, initiationPayload, responsePayload } = known;

  test("the initiator writes the vector's first message, and gets the keys from the second", () => {
    const initiator = known.newInitiator();
    expect(initiator.message).toEqual(initiation);
    known.expectResult(initiator.readResponse(response), responsePayload);
  });

  test("the responder reads the vector's first message, writes the second, and gets the keys", () => {
    const responder = known.readInitiation(initiation);
    expect(responder?.payload).toEqual(initiationPayload);
    const answer = known.respond(responder!);
    expect(answer?.message).toEqual(response);
    known.expectResult(answer?.result, initiationPayload);
  });

  test("the envelopes have room for the messages, with an SPI as their payload", () => {
    const initiationBytes = initiation.length - initiationPayload.length + 4;
    const responseBytes = response.length - responsePayload.length + 4;
    expect(BODY_BYTES[known.kind]).toEqual({ initiation: initiationBytes, response: responseBytes });
  });

  test("both sides overwrite their random bytes", () => {
    const secrets = [known.initiatorSecrets(), known.responderSecrets()] as const;
    known.newInitiator(known.initiatorTerms, secrets[0]);
    known.respond(known.readInitiation(initiation)!, secrets[1]);
    for (const bytes of secrets) expect(bytes).toEqual(Buffer.alloc(bytes.length));
  });

  test("an erased initiator gets no keys", () => {
    const initiator = known.newInitiator();
    initiator.erase();
    expect(initiator.readResponse(response)).toBeNull();
  });

  test("an initiation with a flipped bit is refused", () => {
    for (let bit = 0; bit < 8 * initiation.length; bit += bitStep)
      expect(known.readInitiation(flipped(initiation, bit)), `bit ${bit}`).toBeNull();
  });

  test("a response with a flipped bit is refused, and the initiator still reads the right one", () => {
    const initiator = known.newInitiator();
    for (let bit = 0; bit < 8 * response.length; bit += bitStep)
      expect(initiator.readResponse(flipped(response, bit)), `bit ${bit}`).toBeNull();
    known.expectResult(initiator.readResponse(response), responsePayload);
  });

  test("a short initiation is refused", () => {
    for (let bytes = 0; bytes < initiation.length; bytes++)
      expect(known.readInitiation(initiation.subarray(0, bytes)), `${bytes} bytes`).toBeNull();
  });

  test("a short response is refused, and the initiator still reads the right one", () => {
    const initiator = known.newInitiator();
    for (let bytes = 0; bytes < response.length; bytes++)
      expect(initiator.readResponse(response.subarray(0, bytes)), `${bytes} bytes`).toBeNull();
    known.expectResult(initiator.readResponse(response), responsePayload);
  });

  test.each(["psk", "prologue"] as const)("both messages are refused with another %s", (field) => {
    const terms: NoiseTerms = { ...known.initiatorTerms, [field]: flipped(known.initiatorTerms[field], 0) };
    expect(Responder.read(known.kind, terms, initiation)).toBeNull();
    expect(known.newInitiator(terms).readResponse(response)).toBeNull();
  });

  test("the initiation is refused as one of the other kind", () => {
    expect(Responder.read(known.kind === "classic" ? "hybrid" : "classic", known.responderTerms, initiation)).toBeNull();
  });
});

/** Someone who knows the PSK, and so can give any public key a valid tag. It is a plain model of section 5.2. */
class Forger {
  #chainingKey: Buffer;
  #hash: Buffer;

  constructor({ vector, initiatorTerms }: KnownHandshake = CLASSIC) {
    const name = Buffer.from(vector.protocol_name);
    this.#hash = name.length === KEY_BYTES ? name : createHash("sha256").update(name).digest();
    this.#chainingKey = this.#hash;
    this.#mixHash(initiatorTerms.prologue);
    this.#mixHash(this.#mixKey(initiatorTerms.psk));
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

  writeHybridInitiation(publicKey: Buffer, kemPublicKey: Buffer, payload: Buffer): Buffer {
    this.#mixHash(publicKey);
    const key = this.#mixKey(publicKey);
    const encryptedKem = encrypt(key, 0, this.#hash, kemPublicKey);
    this.#mixHash(encryptedKem);
    return Buffer.concat([publicKey, encryptedKem, encrypt(key, 1, this.#hash, payload)]);
  }
}

const forgedInitiation = (publicKey: Buffer): Buffer => new Forger().write(publicKey, CLASSIC.initiationPayload);

/** Returns a response to the vector's initiation. */
function forgedResponse(publicKey: Buffer, sharedSecret?: Buffer): Buffer {
  const forger = new Forger();
  forger.write(CLASSIC.initiation.subarray(0, KEY_BYTES), CLASSIC.initiationPayload);
  return forger.write(publicKey, CLASSIC.responsePayload, sharedSecret);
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
    const initiatorPublic = CLASSIC.initiation.subarray(0, KEY_BYTES);
    const responderPublic = CLASSIC.response.subarray(0, KEY_BYTES);
    // The prefixes are DER (RFC 8410).
    const privateKey = createPrivateKey({
      key: hex(`302e020100300506032b656e04220420${CLASSIC.vector.init_ephemeral}`),
      format: "der",
      type: "pkcs8",
    });
    const publicKey = createPublicKey({
      key: Buffer.concat([hex("302a300506032b656e032100"), responderPublic]),
      format: "der",
      type: "spki",
    });
    expect(forgedInitiation(initiatorPublic)).toEqual(CLASSIC.initiation);
    expect(forgedResponse(responderPublic, diffieHellman({ privateKey, publicKey }))).toEqual(CLASSIC.response);
  });

  test.each(Object.entries(LOW_ORDER))("an initiation with the key %s gets no response", (_name, key) => {
    for (const publicKey of formsOf(key)) {
      const responder = CLASSIC.readInitiation(forgedInitiation(publicKey));
      expect(responder?.payload).toEqual(CLASSIC.initiationPayload);
      expect(CLASSIC.respond(responder!)).toBeNull();
    }
  });

  test.each(Object.entries(LOW_ORDER))("a response with the key %s is refused", (_name, key) => {
    const initiator = CLASSIC.newInitiator();
    for (const publicKey of formsOf(key)) {
      expect(initiator.readResponse(forgedResponse(publicKey, Buffer.alloc(KEY_BYTES)))).toBeNull();
      // An initiator that went on after a failed X25519 would accept this one.
      expect(initiator.readResponse(forgedResponse(publicKey))).toBeNull();
    }
    CLASSIC.expectResult(initiator.readResponse(CLASSIC.response), CLASSIC.responsePayload);
  });
});

test("an initiation whose key for ML-KEM has a coefficient beyond the modulus gets no response", () => {
  const publicKey = HYBRID.initiation.subarray(0, KEY_BYTES);
  const initiation = new Forger(HYBRID).writeHybridInitiation(publicKey, Buffer.alloc(1184, 0xff), HYBRID.initiationPayload);
  const responder = HYBRID.readInitiation(initiation);
  expect(responder?.payload).toEqual(HYBRID.initiationPayload);
  expect(HYBRID.respond(responder!)).toBeNull();
});
