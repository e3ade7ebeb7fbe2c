// Checks a certificate and key that a user brings. Caddy refuses a whole configuration for one that it can't read, and doesn't say which.
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { invalidArgument } from "../../base/errors.ts";
import { namesIn, type Pair } from "./rows.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
const KEY = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[\s\S]*?-----END \1-----/;
const CURVES = ["prime256v1", "secp384r1", "secp521r1"];
const RSA_BITS_MIN = 2048;

/** Editors and mail programs indent lines, end them with CR and add empty ones. */
const tidy = (pem: string): string => pem.trim().replace(/\s*[\r\n]\s*/g, "\n");

export const day = (iso: string): string => iso.slice(0, "2026-01-01".length);

function readChain(text: string): X509Certificate[] {
  const blocks = text.match(CERTIFICATE) ?? [];
  if (blocks.length === 0)
    throw invalidArgument("the certificate isn't PEM: use the file that contains -----BEGIN CERTIFICATE-----, such as fullchain.pem");
  if (blocks.length < text.split("-----BEGIN CERTIFICATE-----").length - 1)
    throw invalidArgument("a certificate in the file is incomplete: get the file again from its issuer");
  return blocks.map((block, at) => {
    try {
      return new X509Certificate(tidy(block));
    } catch {
      throw invalidArgument(`certificate ${at + 1} in the file is damaged: get the file again from its issuer`);
    }
  });
}

function readKey(text: string): KeyObject {
  const [block] = KEY.exec(text) ?? [];
  if (block === undefined)
    throw invalidArgument("there is no key: name the file that contains a PRIVATE KEY with --key, such as privkey.pem");
  if (block.includes("ENCRYPTED")) throw invalidArgument("the key has a passphrase, which Weft doesn't support: export it without one");
  let key: KeyObject;
  try {
    key = createPrivateKey(tidy(block));
  } catch {
    throw invalidArgument("the key is damaged: use the key file that was generated with the certificate signing request");
  }
  const { modulusLength = 0, namedCurve } = key.asymmetricKeyDetails ?? {};
  if (key.asymmetricKeyType === "rsa" ? modulusLength >= RSA_BITS_MIN : CURVES.includes(namedCurve ?? "")) return key;
  const kind = namedCurve ?? `${key.asymmetricKeyType}${modulusLength > 0 ? ` with ${modulusLength} bits` : ""}`;
  throw invalidArgument(`browsers don't accept a key of type ${kind}: use RSA with at least ${RSA_BITS_MIN} bits, P-256 or P-384`);
}

/** Returns the pair with the key's certificate first. Throws INVALID_ARGUMENT. */
export function checkOwnCertificate(given: Pair, nowMs: number): { readonly pair: Pair; readonly warnings: readonly string[] } {
  const chain = readChain(given.certificate);
  const key = readKey(given.key || given.certificate);
  const leaf = chain.find((one) => one.checkPrivateKey(key));
  if (leaf === undefined)
    throw invalidArgument("the key doesn't belong to the certificate: use the key that was generated with its signing request");
  if (namesIn(leaf).length === 0)
    throw invalidArgument("the certificate has no DNS name in subjectAltName, where browsers look for it: get one with a DNS name there");
  const [from, until] = [new Date(leaf.validFrom), new Date(leaf.validTo)];
  if (until.getTime() <= nowMs) throw invalidArgument(`the certificate expired on ${day(until.toISOString())}: get a new one`);
  if (from.getTime() > nowMs) throw invalidArgument(`the certificate is only valid from ${from.toISOString()}: store it then`);
  const others = chain.filter((one) => one !== leaf);
  const isComplete = leaf.issuer === leaf.subject || others.some((one) => leaf.checkIssued(one));
  return {
    pair: { certificate: [leaf, ...others].join(""), key: String(key.export({ type: "pkcs8", format: "pem" })) },
    warnings: isComplete ? [] : ["the file lacks the intermediate certificate, which some clients need: use fullchain.pem if you have one"],
  };
}
