// Noise_NNpsk0_25519_AESGCM_SHA256 on Node's primitives. Names and sections are those of the Noise Protocol Framework, revision 34.
//
//   -> psk, e
//   <- e, ee
//
// It knows nothing of Weft. Each key encrypts one message, so all nonces are zero. test/vectors/noise.test.ts has the published vector.
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  type KeyObject,
} from "node:crypto";

/** It has exactly 32 bytes, so it is the first hash as it is (section 5.2). */
const PROTOCOL_NAME = "Noise_NNpsk0_25519_AESGCM_SHA256";
const KEY_BYTES = 32;
const TAG_BYTES = 16;
const NONCE = Buffer.alloc(12);
/** What precedes a raw X25519 key in DER (RFC 8410). */
const PRIVATE_PREFIX = Buffer.from("302e020100300506032b656e04220420", "hex");
const PUBLIC_PREFIX = Buffer.from("302a300506032b656e032100", "hex");

/** What both sides must agree on beforehand. */
export interface NoiseTerms {
  readonly psk: Uint8Array;
  readonly prologue: Uint8Array;
}

export interface NoiseResult {
  /** Of the other side's message. */
  readonly payload: Buffer;
  /** The keys from `Split()`. The caller overwrites them after use. */
  readonly initiatorKey: Buffer;
  readonly responderKey: Buffer;
  readonly handshakeHash: Buffer;
}

/** Section 4.3, with three outputs. */
function hkdf(chainingKey: Uint8Array, input: Uint8Array): [Buffer, Buffer, Buffer] {
  const tempKey = createHmac("sha256", chainingKey).update(input).digest();
  const next = (previous: Uint8Array, count: number): Buffer =>
    createHmac("sha256", tempKey).update(previous).update(Uint8Array.of(count)).digest();
  const first = next(new Uint8Array(), 1);
  const second = next(first, 2);
  const third = next(second, 3);
  tempKey.fill(0);
  return [first, second, third];
}

/** Section 5.2. */
class SymmetricState {
  #chainingKey: Buffer = Buffer.from(PROTOCOL_NAME);
  #hash: Buffer = Buffer.from(PROTOCOL_NAME);
  #key: Buffer = Buffer.alloc(0);

  /** Returns the state after the prologue and the token `psk`. */
  static begin({ psk, prologue }: NoiseTerms): SymmetricState {
    const state = new SymmetricState();
    state.#mixHash(prologue);
    const [chainingKey, tempHash, key] = hkdf(state.#chainingKey, psk);
    state.#setKeys(chainingKey, key);
    state.#mixHash(tempHash);
    return state;
  }

  copy(): SymmetricState {
    const state = new SymmetricState();
    state.#setKeys(Buffer.from(this.#chainingKey), Buffer.from(this.#key));
    state.#hash = this.#hash;
    return state;
  }

  #setKeys(chainingKey: Buffer, key: Buffer): void {
    this.#erase();
    this.#chainingKey = chainingKey;
    this.#key = key;
  }

  #erase(): void {
    this.#chainingKey.fill(0);
    this.#key.fill(0);
  }

  #mixHash(data: Uint8Array): void {
    this.#hash = createHash("sha256").update(this.#hash).update(data).digest();
  }

  #mixKey(input: Uint8Array): void {
    const [chainingKey, key] = hkdf(this.#chainingKey, input);
    this.#setKeys(chainingKey, key);
  }

  /** The token `e`. In a handshake with a PSK, it also changes the key (section 9.2). */
  mixEphemeral(publicKey: Uint8Array): void {
    this.#mixHash(publicKey);
    this.#mixKey(publicKey);
  }

  /** The token `ee`. Returns false for the few public keys that give zeros with any private key. */
  mixSharedSecret(privateKey: KeyObject, otherPublic: Uint8Array): boolean {
    const publicKey = createPublicKey({ key: Buffer.concat([PUBLIC_PREFIX, otherPublic]), format: "der", type: "spki" });
    let secret: Buffer;
    try {
      secret = diffieHellman({ privateKey, publicKey });
    } catch {
      return false;
    }
    this.#mixKey(secret);
    secret.fill(0);
    return true;
  }

  encryptAndHash(plaintext: Uint8Array): Buffer {
    const cipher = createCipheriv("aes-256-gcm", this.#key, NONCE).setAAD(this.#hash);
    const ciphertext = Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
    this.#mixHash(ciphertext);
    return ciphertext;
  }

  /** Null: it is forged. */
  decryptAndHash(ciphertext: Uint8Array): Buffer | null {
    const decipher = createDecipheriv("aes-256-gcm", this.#key, NONCE, { authTagLength: TAG_BYTES });
    decipher.setAAD(this.#hash).setAuthTag(ciphertext.subarray(-TAG_BYTES));
    const plaintext = decipher.update(ciphertext.subarray(0, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      return null;
    }
    this.#mixHash(ciphertext);
    return plaintext;
  }

  /** Ends the handshake, and erases this state. */
  split(payload: Buffer): NoiseResult {
    const [initiatorKey, responderKey] = hkdf(this.#chainingKey, new Uint8Array());
    this.#erase();
    return { payload, initiatorKey, responderKey, handshakeHash: this.#hash };
  }
}

/** Overwrites `secret`, which is 32 random bytes. */
function ephemeralKeys(secret: Uint8Array): { readonly privateKey: KeyObject; readonly publicKey: Buffer } {
  const der = Buffer.concat([PRIVATE_PREFIX, secret]);
  const privateKey = createPrivateKey({ key: der, format: "der", type: "pkcs8" });
  der.fill(0);
  secret.fill(0);
  const publicKey = createPublicKey(privateKey).export({ format: "der", type: "spki" }).subarray(PUBLIC_PREFIX.length);
  return { privateKey, publicKey };
}

const isLongEnough = (message: Uint8Array): boolean => message.length >= KEY_BYTES + TAG_BYTES;

export class Initiator {
  /** The first message. Send it as often as necessary. */
  readonly message: Buffer;
  readonly #state: SymmetricState;
  readonly #privateKey: KeyObject;

  /** Overwrites `ephemeralSecret`, which is 32 random bytes. */
  constructor(terms: NoiseTerms, ephemeralSecret: Uint8Array, payload: Uint8Array) {
    const { privateKey, publicKey } = ephemeralKeys(ephemeralSecret);
    this.#privateKey = privateKey;
    this.#state = SymmetricState.begin(terms);
    this.#state.mixEphemeral(publicKey);
    this.message = Buffer.concat([publicKey, this.#state.encryptAndHash(payload)]);
  }

  /** Null: the message doesn't answer this one's. Another still can. */
  readResponse(message: Uint8Array): NoiseResult | null {
    if (!isLongEnough(message)) return null;
    const state = this.#state.copy();
    const otherPublic = message.subarray(0, KEY_BYTES);
    state.mixEphemeral(otherPublic);
    if (!state.mixSharedSecret(this.#privateKey, otherPublic)) return null;
    const payload = state.decryptAndHash(message.subarray(KEY_BYTES));
    return payload === null ? null : state.split(payload);
  }
}

export class Responder {
  /** Of the first message. */
  readonly payload: Buffer;
  readonly #state: SymmetricState;
  readonly #otherPublic: Uint8Array;

  private constructor(state: SymmetricState, otherPublic: Uint8Array, payload: Buffer) {
    this.#state = state;
    this.#otherPublic = otherPublic;
    this.payload = payload;
  }

  /** Reads the first message, without any X25519. Null: it is forged. */
  static read(terms: NoiseTerms, message: Uint8Array): Responder | null {
    if (!isLongEnough(message)) return null;
    const state = SymmetricState.begin(terms);
    const otherPublic = message.subarray(0, KEY_BYTES);
    state.mixEphemeral(otherPublic);
    const payload = state.decryptAndHash(message.subarray(KEY_BYTES));
    return payload === null ? null : new Responder(state, otherPublic, payload);
  }

  /** Returns the second message, and the keys. Null: the initiator's key is invalid. Overwrites `ephemeralSecret`. */
  respond(ephemeralSecret: Uint8Array, payload: Uint8Array): { readonly message: Buffer; readonly result: NoiseResult } | null {
    const { privateKey, publicKey } = ephemeralKeys(ephemeralSecret);
    const state = this.#state.copy();
    state.mixEphemeral(publicKey);
    if (!state.mixSharedSecret(privateKey, this.#otherPublic)) return null;
    const message = Buffer.concat([publicKey, state.encryptAndHash(payload)]);
    return { message, result: state.split(this.payload) };
  }
}
