// Join tokens, which an administrator copies from a manager to a new host. A token names the cluster's authority, so the new host can
// recognise the cluster before it sends the secret. It also contains the secret, which lets the host into the cluster.
//
//   WEFT-1-<SHA-256 of the authority's certificate: 52 letters>-<secret: 16 bytes, checksum: 4 bytes; 32 letters>
//
// Letters are base32 (RFC 4648) without padding. The checksum is the start of SHA-256(hash ‖ secret), and detects typing errors.
import { createHash, hash, randomBytes } from "node:crypto";
import { invalidArgument, type WeftError } from "../base/errors.ts";

export interface Token {
  /** SHA-256 of the authority's certificate in DER */
  readonly authority: Uint8Array;
  readonly secret: Uint8Array;
}

const KIND = "WEFT";
const VERSION = "1";
const HASH_BYTES = 32;
const SECRET_BYTES = 16;
const CHECKSUM_BYTES = 4;
const LETTERS = "abcdefghijklmnopqrstuvwxyz234567";
const letterCount = (bytes: number): number => Math.ceil((bytes * 8) / 5);
const PART_LETTERS = [letterCount(HASH_BYTES), letterCount(SECRET_BYTES + CHECKSUM_BYTES)] as const;

const LENGTH = `${KIND}-${VERSION}-`.length + PART_LETTERS[0] + 1 + PART_LETTERS[1];

const NEW_TOKEN = "create a new one with `weft cluster token worker` on a manager";

/** Tokens of other products, by their prefixes. */
const FOREIGN: ReadonlyArray<readonly [RegExp, string]> = [
  [/^SWMTKN-/i, "Docker's swarm mode"],
  [/^K10[0-9a-f]/i, "k3s"],
  [/^[a-z0-9]{6}\.[a-z0-9]{16}$/i, "kubeadm"],
];

function toLetters(bytes: Uint8Array): string {
  const binary = Array.from(bytes, (byte) => byte.toString(2).padStart(8, "0")).join("");
  return binary.replaceAll(/.{1,5}/g, (group) => LETTERS[Number.parseInt(group.padEnd(5, "0"), 2)]!);
}

/** `letters` are all in LETTERS. Bits that don't fill a byte are dropped. */
function fromLetters(letters: string): Uint8Array {
  const binary = Array.from(letters, (letter) => LETTERS.indexOf(letter).toString(2).padStart(5, "0")).join("");
  return Uint8Array.from(binary.match(/.{8}/g) ?? [], (byte) => Number.parseInt(byte, 2));
}

const checksum = ({ authority, secret }: Token): Buffer =>
  createHash("sha256").update(authority).update(secret).digest().subarray(0, CHECKSUM_BYTES);

export function formatToken(token: Token): string {
  return [KIND, VERSION, toLetters(token.authority), toLetters(Buffer.concat([token.secret, checksum(token)]))].join("-");
}

const refused = (reason: string): WeftError => invalidArgument(`this isn't a join token of Weft: ${reason}`);

/** Spaces, line breaks and quotes, including those that word processors and web pages add. */
const NOTHING = /[\s"'`\u00ad\u200b-\u200d\u2018-\u201f\u2060]/;
/** What word processors turn a hyphen into. */
const DASHES = /[\u2010-\u2015\u2212\ufe58\ufe63\uff0d]/g;

/** Extracts the token from the surrounding text: line breaks added by mail, or the command that `weft cluster token` prints. */
function tokenIn(given: string): string {
  const text = given.replace(DASHES, "-");
  const start = text.search(new RegExp(`${KIND}-${VERSION}-`, "i"));
  const characters = [...text.slice(Math.max(0, start))];
  if (start < 0) return text.trim();
  let token = "";
  for (const character of characters) {
    // Once the token is complete, anything after a space doesn't belong to it.
    if (NOTHING.test(character) && token.length >= LENGTH) break;
    if (!NOTHING.test(character)) token += character;
  }
  return token;
}

/** Reads a token in upper or lower case. Errors don't quote it, because it contains a secret. */
export function parseToken(given: string): Token {
  const text = tokenIn(given);
  if (text === "") throw refused(`it is empty; ${NEW_TOKEN}`);
  const foreign = FOREIGN.find(([pattern]) => pattern.test(text));
  if (foreign !== undefined) throw refused(`it is a token of ${foreign[1]}; ${NEW_TOKEN}`);
  const [kind = "", version = "", ...parts] = text.toLowerCase().split("-");
  if (kind !== KIND.toLowerCase() || !/^\d+$/.test(version)) throw refused(`it must start with ${KIND}-${VERSION}-; copy the whole token`);
  if (version !== VERSION) {
    throw refused(
      `it has version ${version}, but this host only reads version ${VERSION}: install the same version of Weft here as on the managers`,
    );
  }
  checkLetters(text, parts);
  const [authority, rest] = [fromLetters(parts[0]!), fromLetters(parts[1]!)];
  const token = { authority, secret: rest.subarray(0, SECRET_BYTES) };
  if (formatToken(token).toLowerCase() === text.toLowerCase()) return token;
  throw refused("its checksum is wrong, so at least one letter is different from the original; copy it again");
}

function checkLetters(text: string, parts: readonly string[]): void {
  const start = `${KIND}-${VERSION}-`.length;
  const wrong = text.slice(start).search(/[^a-z2-7-]/i);
  if (wrong >= 0) {
    const character = JSON.stringify(text[start + wrong]);
    throw refused(
      `character ${start + wrong + 1} is ${character}, but it can only contain the letters a to z and the digits 2 to 7; copy it again`,
    );
  }
  if (parts.length === PART_LETTERS.length && PART_LETTERS.every((count, at) => parts[at]!.length === count)) return;
  if (text.length < LENGTH) throw refused(`it has ${text.length} characters instead of ${LENGTH}, so a part is missing; copy it again`);
  throw refused(`it has ${text.length} characters in ${parts.length + 2} parts instead of ${LENGTH} in 4; copy it again`);
}

/** Returns 128 random bits. */
export const newSecret = (): Uint8Array => new Uint8Array(randomBytes(SECRET_BYTES));

/** What the cluster stores for a secret. A random secret of this length needs no salt and no slow hash. */
export const hashSecret = (secret: Uint8Array): string => hash("sha256", secret);
