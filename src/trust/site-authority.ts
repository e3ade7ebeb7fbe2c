// The authority for domains with private names, such as wiki.internal. People add its root to their browsers. So it is limited to these
// names (RFC 5280, 4.2.1.10): otherwise its key could speak for any site in the world.
import { createPrivateKey, createPublicKey, randomBytes, X509Certificate } from "node:crypto";
import { hasEnding, PRIVATE_ENDINGS } from "../net/domain.ts";
import { type Authority, createNodeKey } from "./authority.ts";
import { sequence, tagged, taggedBytes } from "./der.ts";
import {
  AUTHORITY_USAGE,
  alternativeNames,
  authorityKeyId,
  between,
  critical,
  nameIn,
  SERVER_USAGE,
  signed,
  subjectKeyId,
} from "./x509.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const SITE_DAYS = 90;
const ROOT_DAYS = 30 * 365;

/** An address and a mask of zeros: all addresses of the family. */
const allAddresses = (bytes: number): Buffer => sequence(taggedBytes(7, Buffer.alloc(2 * bytes)));

const subtree = (ending: string): Buffer => sequence(taggedBytes(2, Buffer.from(ending)));

const limitedTo = (endings: readonly string[]): Buffer =>
  critical("2.5.29.30", sequence(tagged(0, ...endings.map(subtree)), tagged(1, allAddresses(4), allAddresses(16))));

/** Reports whether the root is valid for all these private names. */
export function permits(root: string, names: readonly string[]): boolean {
  const { raw } = new X509Certificate(root);
  const endings = PRIVATE_ENDINGS.filter((ending) => raw.includes(subtree(ending)));
  return names.every((name) => hasEnding(name, endings));
}

/** Certificates start a little earlier, because visitors' clocks may be behind. */
const lasting = (days: number, nowMs: number): Buffer => between(nowMs - HOUR_MS, nowMs + days * DAY_MS);

/** Browsers confuse roots with the same name, and one person may use several clusters. */
export const createSiteAuthority = (nowMs: number, endings: readonly string[] = PRIVATE_ENDINGS): Authority =>
  rootWith(`Weft ${randomBytes(4).toString("hex")}`, createNodeKey().privateKey, endings, nowMs);

/** The root for all private endings. It keeps its name and key, so browsers that have the former one go on trusting the former endings. */
export const widened = ({ certificate, key }: Authority, nowMs: number): Authority =>
  rootWith(nameIn(new X509Certificate(certificate).subject), key, PRIVATE_ENDINGS, nowMs);

function rootWith(name: string, key: string, endings: readonly string[], nowMs: number): Authority {
  const publicKey = createPublicKey(key);
  const extensions = [...AUTHORITY_USAGE, limitedTo(endings), subjectKeyId(publicKey)];
  const validity = lasting(ROOT_DAYS, nowMs);
  return { certificate: signed({ issuer: name, subject: name, publicKey, extensions, validity }, createPrivateKey(key)), key };
}

/** Returns a certificate for the name, and its new key. */
export function issueForSite(authority: Authority, name: string, nowMs: number): { readonly certificate: string; readonly key: string } {
  const root = new X509Certificate(authority.certificate);
  const { privateKey: key } = createNodeKey();
  const publicKey = createPublicKey(key);
  const extensions = [...SERVER_USAGE, alternativeNames([name], []), subjectKeyId(publicKey), authorityKeyId(root.publicKey)];
  // A name may be longer than the 64 characters of a subject, where no client looks for it.
  const content = { issuer: nameIn(root.subject), subject: "Weft site", publicKey, extensions, validity: lasting(SITE_DAYS, nowMs) };
  return { certificate: signed(content, createPrivateKey(authority.key)), key };
}

export const PLACEHOLDER_NAME = "door.invalid";

/** A certificate that signs itself, for clients that check none. */
export function createPlaceholder(): { readonly certificate: string; readonly key: string } {
  const { privateKey: key } = createNodeKey();
  const extensions = [...SERVER_USAGE, alternativeNames([PLACEHOLDER_NAME], [])];
  const content = { issuer: PLACEHOLDER_NAME, subject: PLACEHOLDER_NAME, publicKey: createPublicKey(key), extensions };
  return { certificate: signed(content, createPrivateKey(key)), key };
}
