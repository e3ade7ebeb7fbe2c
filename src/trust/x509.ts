// Writes certificates: X.509 (RFC 5280) with ECDSA on P-256.
import { hash, type KeyObject, randomBytes, sign, X509Certificate } from "node:crypto";
import { addressBytes, parseAddress } from "../net/address.ts";
import { bits, generalizedTime, objectId, octets, sequence, set, TRUE, tagged, taggedBytes, text, unsigned, utcTime } from "./der.ts";

const POINT_BYTES = 65; // of a public key: 4, x, y
const KEY_ID_BYTES = 20;
const SERIAL_BYTES = 16;

const ECDSA_WITH_SHA256 = sequence(objectId("1.2.840.10045.4.3.2"));
/** RFC 5280, 4.1.2.5: the last moment of 9999 means "never expires". */
const ALWAYS = sequence(utcTime("700101000000Z"), generalizedTime("99991231235959Z"));

/** RFC 5280, 4.1.2.5: the form of a time depends on its year. */
function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().replace(/\D/g, "").slice(0, "YYYYMMDDHHMMSS".length)}Z`;
  return digits < "2050" ? utcTime(digits.slice(2)) : generalizedTime(digits);
}

export const between = (fromMs: number, untilMs: number): Buffer => sequence(time(fromMs), time(untilMs));

const encoded = (key: KeyObject): Buffer => key.export({ type: "spki", format: "der" });

/** RFC 7093, method 1. It links a certificate to its issuer's. */
export const keyId = (key: KeyObject): Buffer => hash("sha256", encoded(key).subarray(-POINT_BYTES), "buffer").subarray(0, KEY_ID_BYTES);

// ── extensions (RFC 5280, 4.2.1) ──

const extension = (id: string, value: Uint8Array): Buffer => sequence(objectId(id), octets(value));
export const critical = (id: string, value: Uint8Array): Buffer => sequence(objectId(id), TRUE, octets(value));

export const subjectKeyId = (key: KeyObject): Buffer => extension("2.5.29.14", octets(keyId(key)));
export const authorityKeyId = (key: KeyObject): Buffer => extension("2.5.29.35", sequence(taggedBytes(0, keyId(key))));
export const alternativeNames = (names: readonly string[], addresses: readonly string[]): Buffer =>
  extension(
    "2.5.29.17",
    sequence(
      ...names.map((name) => taggedBytes(2, Buffer.from(name))),
      ...addresses.map((address) => taggedBytes(7, addressBytes(parseAddress(address)))),
    ),
  );

/** An authority signs no certificates of other authorities. */
export const AUTHORITY_USAGE = [
  critical("2.5.29.19", sequence(TRUE, unsigned(0))),
  critical("2.5.29.15", bits(Buffer.from([0b0000_0100]), 2)), // keyCertSign
];
const usage = (...purposes: readonly string[]): Buffer[] => [
  critical("2.5.29.19", sequence()),
  critical("2.5.29.15", bits(Buffer.from([0b1000_0000]), 7)), // digitalSignature
  extension("2.5.29.37", sequence(...purposes.map(objectId))),
];
const [SERVER_AUTH, CLIENT_AUTH] = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"];
/** Each host is a server to some hosts and a client of others. */
export const NODE_USAGE = usage(SERVER_AUTH, CLIENT_AUTH);
export const SERVER_USAGE = usage(SERVER_AUTH);

// ── certificates ──

interface Content {
  readonly issuer: string;
  readonly subject: string;
  readonly publicKey: KeyObject;
  readonly extensions: readonly Uint8Array[];
  /** Absent: always. */
  readonly validity?: Buffer;
}

const commonName = (name: string): Buffer => sequence(set(sequence(objectId("2.5.4.3"), text(name))));

export function signed({ issuer, subject, publicKey, extensions, validity = ALWAYS }: Content, key: KeyObject): string {
  const serial = randomBytes(SERIAL_BYTES);
  serial[0] = (serial[0]! & 0x7f) | 0x40; // positive, and without leading zeros
  const content = sequence(
    tagged(0, unsigned(2)), // version 3
    unsigned(...serial),
    ECDSA_WITH_SHA256,
    commonName(issuer),
    validity,
    commonName(subject),
    encoded(publicKey),
    tagged(3, sequence(...extensions)),
  );
  return new X509Certificate(sequence(content, ECDSA_WITH_SHA256, bits(sign("sha256", content, key)))).toString();
}

/** Subjects have only this one name. */
export const nameIn = (subject: string): string => subject.replace(/^CN=/, "");
