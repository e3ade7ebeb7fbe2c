// The certificates of a cluster: X.509 (RFC 5280) with ECDSA on P-256. An authority signs one for each host, which names the host and its
// role. They are valid from 1970 and never expire, because a host with a wrong clock, or one that was off for a year, must be able to come
// back. The cluster knows their fingerprints and decides which ones it accepts.
//
// When an authority is replaced, it certifies its successor's key. This makes hosts that only know the old authority accept certificates
// from the new one (RFC 4210, 4.4: "new with old").
//
// Hosts don't renew their certificates periodically, because an attacker with a stolen key could do the same. Removing the host from the
// cluster locks out both.
import { createPrivateKey, createPublicKey, generateKeyPairSync, hash, type KeyObject, sign, verify, X509Certificate } from "node:crypto";
import { invalidArgument } from "../base/errors.ts";
import { AUTHORITY_USAGE, alternativeNames, authorityKeyId, keyId, NODE_USAGE, nameIn, signed, subjectKeyId } from "./x509.ts";

export interface Authority {
  /** PEM */
  readonly certificate: string;
  /** PEM, PKCS#8 */
  readonly key: string;
}

export interface Successor extends Authority {
  /** PEM: the new key, certified by the old authority. */
  readonly crossSigned: string;
}

export interface Subject {
  /** PEM, of P-256 */
  readonly publicKey: string;
  /** The node's id */
  readonly node: string;
  readonly isManager: boolean;
  /** IP addresses that other programs verify, because they don't know Weft's names. */
  readonly addresses?: readonly string[];
}

/** Names in certificates. Clients verify them; they are never looked up in DNS. */
export const PEER_NAMES = { manager: "manager.weft", node: "node.weft" } as const;
export type PeerRole = keyof typeof PEER_NAMES;

const CURVE = "prime256v1"; // OpenSSL's name of P-256
const NAME = /^[a-z0-9]([a-z0-9-]{0,62}[a-z0-9])?$/i;

// ── keys ──

/** Creates a key pair of P-256, in PEM. */
export function createNodeKey(): { readonly privateKey: string; readonly publicKey: string } {
  return generateKeyPairSync("ec", {
    namedCurve: CURVE,
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
    publicKeyEncoding: { type: "spki", format: "pem" },
  });
}

/** Returns the signature of a text in base64. `key`: PEM, PKCS#8. */
export const signText = (text: string, key: string): string => sign("sha256", Buffer.from(text), key).toString("base64");

/** Reports whether the owner of this public key has signed the text. `publicKey`: PEM. */
export function isSigned(text: string, publicKey: string, signature: string): boolean {
  try {
    return verify("sha256", Buffer.from(text), publicKey, Buffer.from(signature, "base64"));
  } catch {
    return false; // it isn't a key
  }
}

function readPublicKey(pem: string): KeyObject {
  let key: KeyObject;
  try {
    key = createPublicKey(pem);
  } catch (cause) {
    throw invalidArgument(`cannot read the node's public key (${(cause as Error).message}): it must be PEM, as createNodeKey returns it`);
  }
  if (key.asymmetricKeyDetails?.namedCurve === CURVE) return key;
  throw invalidArgument(
    `the node's public key is of type ${key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType}, but certificates need a P-256 key`,
  );
}

/** Identifies an authority by its key. `pem`: the key or the certificate. */
export const authorityId = (pem: string): string => keyId(createPublicKey(pem)).toString("hex");

// ── certificates ──

function checkName(name: string, what: string): void {
  if (NAME.test(name)) return;
  throw invalidArgument(
    `${what} "${name}" can't be in a certificate: use 1 to 64 letters, digits and hyphens, without a hyphen at the ends`,
  );
}

/** Creates an authority with a new key. */
export function createAuthority(name: string): Authority {
  checkName(name, "the authority's name");
  const { privateKey, publicKey: pem } = createNodeKey();
  const publicKey = createPublicKey(pem);
  const extensions = [...AUTHORITY_USAGE, subjectKeyId(publicKey), authorityKeyId(publicKey)];
  return { certificate: signed({ issuer: name, subject: name, publicKey, extensions }, createPrivateKey(privateKey)), key: privateKey };
}

/**
 * Creates an authority with a new key to replace `former`. It has the same name: a certificate whose issuer and subject are the same is
 * "self-issued", and doesn't count towards the path length of 0 that the old one allows (RFC 5280, 4.2.1.9).
 */
export function succeed(former: Authority): Successor {
  const { subject, publicKey: formerKey } = new X509Certificate(former.certificate);
  const name = nameIn(subject);
  const next = createAuthority(name);
  const { publicKey } = new X509Certificate(next.certificate);
  const extensions = [...AUTHORITY_USAGE, subjectKeyId(publicKey), authorityKeyId(formerKey)];
  return { ...next, crossSigned: signed({ issuer: name, subject: name, publicKey, extensions }, createPrivateKey(former.key)) };
}

/** Returns the certificate of the authority that has this key. `key`: PEM, PKCS#8. */
export function certificateFor(key: string, certificates: readonly string[]): string | undefined {
  const publicKey = createPublicKey(key);
  return certificates.find((certificate) => new X509Certificate(certificate).publicKey.equals(publicKey));
}

/** Returns the authority that signed the certificate. If the PEM has several, the first one counts. */
export function signerOf(certificate: string, authorities: readonly string[]): string | undefined {
  const issued = new X509Certificate(certificate);
  return authorities.find((authority) => issued.verify(new X509Certificate(authority).publicKey));
}

/** Returns a certificate in PEM for a node's key. It names the node and its role. */
export function issueCertificate(authority: Authority, { publicKey: pem, node, isManager, addresses = [] }: Subject): string {
  checkName(node, "the node's id");
  const publicKey = readPublicKey(pem);
  const issuer = new X509Certificate(authority.certificate);
  const names = [`${node}.${PEER_NAMES.node}`, PEER_NAMES.node, ...(isManager ? [PEER_NAMES.manager] : [])];
  const extensions = [...NODE_USAGE, alternativeNames(names, addresses), subjectKeyId(publicKey), authorityKeyId(issuer.publicKey)];
  return signed({ issuer: nameIn(issuer.subject), subject: node, publicKey, extensions }, createPrivateKey(authority.key));
}

/** Returns the SHA-256 of a certificate in PEM or DER as lower-case hexadecimal digits. If the PEM has several, the first one counts. */
export const fingerprint = (certificate: string | Uint8Array): string => hash("sha256", new X509Certificate(certificate).raw);
