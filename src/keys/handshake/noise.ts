// Two handshakes of the Noise Protocol Framework, revision 34, whose names and sections this file uses. The second has the modifier of the
// extension "KEM-based Hybrid Forward Secrecy for Noise", revision 1.
//
//   classic: NNpsk0      hybrid: NNhfs+psk0
//   -> psk, e            -> psk, e, e1
//   <- e, ee             <- e, ee, ekem1
//
// It knows nothing of Weft. ML-KEM comes from a library, because Bun and Deno lack it in node:crypto. The library also takes the caller's
// random bytes, which Node's doesn't. test/vectors/noise.test.ts has the vectors.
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
import { ml_kem768 } from "@noble/post-quantum/ml-kem.js";
import { orNull } from "../../base/errors.ts";
import type { HandshakeKind } from "../../datapath/handshakes/envelope.ts";

/** Modifiers whose order doesn't matter are sorted (section 8.1). */
const PROTOCOL_NAMES: Readonly<Record<HandshakeKind, string>> = {
  classic: "Noise_NNpsk0_25519_AESGCM_SHA256",
  hybrid: "Noise_NNhfs+psk0_25519+MLKEM768_AESGCM_SHA256",
};
const HASH_BYTES = 32;
const KEY_BYTES = 32;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
const KEM_PUBLIC_BYTES = 1184;
const KEM_CIPHERTEXT_BYTES = 1088;
const NOTHING = new Uint8Array();
/** What precedes a raw X25519 key in DER (RFC 8410). */
const PRIVATE_PREFIX = Buffer.from("302e020100300506032b656e04220420", "hex");
const PUBLIC_PREFIX = Buffer.from("302a300506032b656e032100", "hex");

/** What both sides must agree on beforehand. */
export interface NoiseTerms {
  readonly psk: Uint8Array;
  readonly prologue: Uint8Array;
}

/** Returns 32 new random bytes, which are overwritten after use. */
export type RandomSecret = () => Uint8Array;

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
  #chainingKey: Buffer = Buffer.alloc(0);
  #hash: Buffer = Buffer.alloc(0);
  #key: Buffer = Buffer.alloc(0);
  /** How many texts the key has protected. */
  #nonce = 0;

  /** Returns the state after the prologue and the token `psk`. */
  static begin(kind: HandshakeKind, { psk, prologue }: NoiseTerms): SymmetricState {
    const name = Buffer.from(PROTOCOL_NAMES[kind]);
    const state = new SymmetricState();
    state.#hash = name.length <= HASH_BYTES ? Buffer.concat([name], HASH_BYTES) : createHash("sha256").update(name).digest();
    state.#chainingKey = Buffer.from(state.#hash);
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
    state.#nonce = this.#nonce;
    return state;
  }

  #setKeys(chainingKey: Buffer, key: Buffer): void {
    this.erase();
    this.#chainingKey = chainingKey;
    this.#key = key;
    this.#nonce = 0;
  }

  /** Section 12.4. */
  #takeNonce(): Buffer {
    const nonce = Buffer.alloc(NONCE_BYTES);
    nonce.writeUInt32BE(this.#nonce++, NONCE_BYTES - 4);
    return nonce;
  }

  erase(): void {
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

  /** Writes the token `ekem1`. Null: the public key fails the check of FIPS 203, section 7.2. */
  encapsulate(otherKemPublic: Uint8Array, random: RandomSecret): Buffer | null {
    const randomness = random();
    const capsule = orNull(() => ml_kem768.encapsulate(otherKemPublic, randomness));
    randomness.fill(0);
    if (capsule === null) return null;
    const encrypted = this.encryptAndHash(capsule.cipherText);
    this.#mixKey(capsule.sharedSecret);
    capsule.sharedSecret.fill(0);
    return encrypted;
  }

  /** Reads the token `ekem1`. Returns false if it is forged. */
  decapsulate(kemPrivate: Uint8Array, encrypted: Uint8Array): boolean {
    const ciphertext = this.decryptAndHash(encrypted);
    if (ciphertext === null) return false;
    const secret = ml_kem768.decapsulate(ciphertext, kemPrivate);
    this.#mixKey(secret);
    secret.fill(0);
    return true;
  }

  encryptAndHash(plaintext: Uint8Array): Buffer {
    const cipher = createCipheriv("aes-256-gcm", this.#key, this.#takeNonce()).setAAD(this.#hash);
    const ciphertext = Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
    this.#mixHash(ciphertext);
    return ciphertext;
  }

  /** Null: it is forged. */
  decryptAndHash(ciphertext: Uint8Array): Buffer | null {
    const decipher = createDecipheriv("aes-256-gcm", this.#key, this.#takeNonce(), { authTagLength: TAG_BYTES });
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
    this.erase();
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

/** `d` and `z` of FIPS 203 are two random secrets. */
function kemKeys(random: RandomSecret): { readonly secretKey: Uint8Array; readonly publicKey: Uint8Array } {
  const halves = [random(), random()];
  const seed = Buffer.concat(halves);
  const keys = ml_kem768.keygen(seed);
  for (const secret of [seed, ...halves]) secret.fill(0);
  return keys;
}

interface MessageFields {
  readonly ephemeral: Uint8Array;
  /** The token `e1` or `ekem1`. Empty in a classic handshake. */
  readonly encryptedKem: Uint8Array;
  readonly encryptedPayload: Uint8Array;
}

/** `kemBytes`: the length of what a hybrid message has for ML-KEM. Null: the message is too short. */
function fieldsOf(kind: HandshakeKind, message: Uint8Array, kemBytes: number): MessageFields | null {
  const payloadAt = KEY_BYTES + (kind === "hybrid" ? kemBytes + TAG_BYTES : 0);
  if (message.length < payloadAt + TAG_BYTES) return null;
  return {
    ephemeral: message.subarray(0, KEY_BYTES),
    encryptedKem: message.subarray(KEY_BYTES, payloadAt),
    encryptedPayload: message.subarray(payloadAt),
  };
}

export class Initiator {
  readonly kind: HandshakeKind;
  /** The first message. Send it as often as necessary. */
  readonly message: Buffer;
  readonly #state: SymmetricState;
  readonly #privateKey: KeyObject;
  /** Null in a classic handshake. */
  readonly #kemPrivate: Uint8Array | null;

  constructor(kind: HandshakeKind, terms: NoiseTerms, random: RandomSecret, payload: Uint8Array) {
    const { privateKey, publicKey } = ephemeralKeys(random());
    const kem = kind === "hybrid" ? kemKeys(random) : null;
    this.kind = kind;
    this.#privateKey = privateKey;
    this.#kemPrivate = kem?.secretKey ?? null;
    this.#state = SymmetricState.begin(kind, terms);
    this.#state.mixEphemeral(publicKey);
    const encryptedKem = kem === null ? NOTHING : this.#state.encryptAndHash(kem.publicKey);
    this.message = Buffer.concat([publicKey, encryptedKem, this.#state.encryptAndHash(payload)]);
  }

  /** Null: the message doesn't answer this one's. Another still can. */
  readResponse(message: Uint8Array): NoiseResult | null {
    const fields = fieldsOf(this.kind, message, KEM_CIPHERTEXT_BYTES);
    if (fields === null) return null;
    const state = this.#state.copy();
    state.mixEphemeral(fields.ephemeral);
    if (!state.mixSharedSecret(this.#privateKey, fields.ephemeral)) return null;
    if (this.#kemPrivate !== null && !state.decapsulate(this.#kemPrivate, fields.encryptedKem)) return null;
    const payload = state.decryptAndHash(fields.encryptedPayload);
    return payload === null ? null : state.split(payload);
  }

  /** Overwrites the secrets, except for the X25519 key, which Node holds. No response can be read afterwards. */
  erase(): void {
    this.#state.erase();
    this.#kemPrivate?.fill(0);
  }
}

export class Responder {
  /** Of the first message. */
  readonly payload: Buffer;
  readonly #state: SymmetricState;
  readonly #otherPublic: Uint8Array;
  /** Null in a classic handshake. */
  readonly #otherKemPublic: Uint8Array | null;

  private constructor(state: SymmetricState, otherPublic: Uint8Array, otherKemPublic: Uint8Array | null, payload: Buffer) {
    this.#state = state;
    this.#otherPublic = otherPublic;
    this.#otherKemPublic = otherKemPublic;
    this.payload = payload;
  }

  /** Reads the first message, without any X25519 or ML-KEM. Null: it is forged. */
  static read(kind: HandshakeKind, terms: NoiseTerms, message: Uint8Array): Responder | null {
    const fields = fieldsOf(kind, message, KEM_PUBLIC_BYTES);
    if (fields === null) return null;
    const state = SymmetricState.begin(kind, terms);
    state.mixEphemeral(fields.ephemeral);
    const kemPublic = kind === "hybrid" ? state.decryptAndHash(fields.encryptedKem) : null;
    if (kind === "hybrid" && kemPublic === null) return null;
    const payload = state.decryptAndHash(fields.encryptedPayload);
    return payload === null ? null : new Responder(state, fields.ephemeral, kemPublic, payload);
  }

  /** Returns the second message, and the keys. Null: a public key of the initiator is invalid. */
  respond(random: RandomSecret, payload: Uint8Array): { readonly message: Buffer; readonly result: NoiseResult } | null {
    const { privateKey, publicKey } = ephemeralKeys(random());
    const state = this.#state.copy();
    state.mixEphemeral(publicKey);
    if (!state.mixSharedSecret(privateKey, this.#otherPublic)) return null;
    const encryptedKem = this.#otherKemPublic === null ? NOTHING : state.encapsulate(this.#otherKemPublic, random);
    if (encryptedKem === null) return null;
    const message = Buffer.concat([publicKey, encryptedKem, state.encryptAndHash(payload)]);
    return { message, result: state.split(this.payload) };
  }
}
