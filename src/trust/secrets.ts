// Secrets between hosts and in the store. Two nodes compute the same seed, each from its own X25519 key and the other's public one, so no
// third host can read their traffic. Small secrets are sealed with a storage key before they are stored where others can read.
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  randomBytes,
} from "node:crypto";
import { invalidArgument, WeftError } from "../base/errors.ts";

// ── pairs of nodes ──

const SEED_BYTES = 32;
const PAIR_SALT = Buffer.from("weft pair v1");

/** Creates a key pair of X25519 (RFC 7748), in PEM. */
export function createExchangeKey(): { readonly privateKey: string; readonly publicKey: string } {
  return generateKeyPairSync("x25519", {
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
    publicKeyEncoding: { type: "spki", format: "pem" },
  });
}

/** Puts a length before each field, so different lists never give the same bytes. */
function lengthPrefixed(fields: readonly Uint8Array[]): Buffer {
  return Buffer.concat(
    fields.flatMap((field) => {
      const length = Buffer.alloc(4);
      length.writeUInt32BE(field.length);
      return [length, field];
    }),
  );
}

/** X25519 refuses the few public keys that would always give the same secret. */
function sharedSecret(ownPrivate: string, otherPublic: string): Buffer {
  try {
    return diffieHellman({ privateKey: createPrivateKey(ownPrivate), publicKey: createPublicKey(otherPublic) });
  } catch (cause) {
    const reason = (cause as Error).message;
    throw invalidArgument(`this node's key and the other node's key don't match (${reason}): both must be X25519 keys in PEM`);
  }
}

/**
 * Returns 32 bytes that are equal on both sides. They differ for each pair, cluster and `context`, which names their purpose. The caller
 * overwrites them after use.
 */
export function pairSeed(ownPrivate: string, otherPublic: string, clusterId: string, context: string): Uint8Array {
  const shared = sharedSecret(ownPrivate, otherPublic);
  try {
    const keys = [ownPrivate, otherPublic].map((pem) => createPublicKey(pem).export({ type: "spki", format: "der" }));
    const info = lengthPrefixed([Buffer.from(clusterId), Buffer.from(context), ...keys.sort(Buffer.compare)]);
    return new Uint8Array(hkdfSync("sha256", shared, PAIR_SALT, info, SEED_BYTES));
  } finally {
    shared.fill(0);
  }
}

// ── the store ──
//
// A sealed secret is base64 of: format (1 byte), nonce (12), the secret encrypted with AES-256-GCM, tag (16).
const FORMAT = Buffer.from([1]);
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

const STORAGE_SALT = Buffer.from("weft storage v1");

/** `secret`: long and random, such as a private key in PEM. */
export const storageKeyOf = (secret: string): Uint8Array => new Uint8Array(hkdfSync("sha256", secret, STORAGE_SALT, "", KEY_BYTES));

/** `place` names where the result is stored. It can't be opened as if it came from anywhere else. */
export function seal(storageKey: Uint8Array, secret: Uint8Array, place: string): string {
  // After a revert to a memory snapshot, the random bytes repeat. Different secrets must still get different nonces.
  const nonce = createHmac("sha256", randomBytes(KEY_BYTES)).update(`${place}\0`).update(secret).digest().subarray(0, NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", storageKey, nonce, { authTagLength: TAG_BYTES });
  cipher.setAAD(Buffer.concat([FORMAT, Buffer.from(place)]));
  return Buffer.concat([FORMAT, nonce, cipher.update(secret), cipher.final(), cipher.getAuthTag()]).toString("base64");
}

/** Returns what was sealed. Throws DATA_LOSS if the text is damaged, or was sealed with another key or for another place. */
export function open(storageKey: Uint8Array, sealed: string, place: string): Uint8Array {
  const bytes = Buffer.from(sealed, "base64");
  const refuse = (reason: string, cause?: unknown): WeftError =>
    new WeftError("DATA_LOSS", `cannot decrypt the secret at "${place}": ${reason}`, { cause });
  if (bytes.length < FORMAT.length + NONCE_BYTES + TAG_BYTES) throw refuse("it is incomplete; restore it from a backup");
  if (bytes[0] !== FORMAT[0]) throw refuse(`it has format ${bytes[0]}, but this version of Weft only reads ${FORMAT[0]}: update Weft`);
  const nonce = bytes.subarray(FORMAT.length, FORMAT.length + NONCE_BYTES);
  const decipher = createDecipheriv("aes-256-gcm", storageKey, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.concat([FORMAT, Buffer.from(place)])).setAuthTag(bytes.subarray(-TAG_BYTES));
  const start = decipher.update(bytes.subarray(FORMAT.length + NONCE_BYTES, -TAG_BYTES));
  try {
    return new Uint8Array(Buffer.concat([start, decipher.final()]));
  } catch (cause) {
    throw refuse("it is damaged, or was encrypted with another storage key; set the cluster's storage key on this manager", cause);
  } finally {
    start.fill(0);
  }
}
