// Reads the files of `weft peer add`: a seed, or security associations as JSON. Errors name the field, the rule and the remedy, but never
// the value, because a mistyped key is still almost the key. For the same reason, zod's own messages, which quote values, aren't passed on.
// The received bytes are overwritten.
import { z } from "zod";
import { ESP_UDP_PORT, SPI_MIN } from "../../wasm/shared/protocol.ts";
import { invalidArgument } from "../base/errors.ts";
import { documentPath } from "../base/paths.ts";
import { decodeText, parseUniqueJson, TextInputError } from "../base/text-input.ts";
import type { EspAlgorithm } from "../datapath/declarations.ts";
import { ALGORITHMS, keyBytes, SALT_BYTES } from "../datapath/esp-algorithms.ts";
import { KeyMaterial } from "../datapath/key-material.ts";
import { type EspTransport, type ManualAssociation, type PeerSecret, SEED_BYTES_MIN } from "../keys/key-service.ts";
import { KEY_FILE_PREFIX } from "./key-file.ts";

const SEED_BYTES_MAX = 1024;
const ID_BYTES_MAX = 255;
const SPI_MAX = 2 ** 32 - 1;

/** Linux's names for the algorithms. The length of the key distinguishes AES-128 from AES-256. */
const LINUX_GCM = "rfc4106(gcm(aes))";
const LINUX_CHACHA = "rfc7539esp(chacha20,poly1305)";
const NAMES = [...ALGORITHMS, LINUX_GCM, LINUX_CHACHA];

export interface SecretRequest {
  readonly keyFile: Uint8Array;
  readonly saFile: Uint8Array;
  readonly espTransport: string;
  readonly localId: string;
  readonly peerId: string;
}

/** Returns undefined if the request has no secret. Throws INVALID_ARGUMENT. */
export function peerSecret(request: SecretRequest): PeerSecret | undefined {
  const { keyFile, saFile, espTransport, localId, peerId } = request;
  try {
    if (keyFile.length > 0 && saFile.length > 0) throw invalidArgument("a peer has one secret: use either --key-file or --sa-file");
    if (keyFile.length === 0 && (localId !== "" || peerId !== "" || espTransport !== ""))
      throw invalidArgument("--esp-transport, --local-id and --peer-id only work with --key-file: add it, or leave them out");
    if (saFile.length > 0) return byHand(saFile);
    if (keyFile.length === 0) return undefined;
    const transport = transportOf(espTransport);
    const ids = { localId: idOf(localId, "--local-id"), peerId: idOf(peerId, "--peer-id") };
    const text = fromFile("the key file", keyFile, MAKE_ONE, (content) => content.trim());
    // The names tell the two directions apart, so that a host never accepts its own handshake.
    if (localId !== "" && localId === peerId)
      throw invalidArgument(`--local-id and --peer-id are both ${JSON.stringify(localId)}: give each host its own name`);
    const hasPrefix = text.startsWith(KEY_FILE_PREFIX);
    const seed = new KeyMaterial(seedOf(hasPrefix ? text.slice(KEY_FILE_PREFIX.length) : text));
    return { kind: "seed", seed, transport, ...ids, ...(!hasPrefix && { isFromOldFile: true }) };
  } finally {
    keyFile.fill(0);
    saFile.fill(0);
  }
}

/** Overwrites the keys of a secret that the key service didn't accept. */
export function destroySecret(secret: PeerSecret): void {
  for (const key of secret.kind === "seed" ? [secret.seed] : [secret.out.key, secret.in.key]) key.destroy();
}

function transportOf(text: string): EspTransport {
  if (text === "" || text === "udp") return "udp";
  if (text === "raw") return "raw";
  throw invalidArgument(`invalid value ${JSON.stringify(text)} for --esp-transport: use udp (port 4500) or raw (IP protocol 50)`);
}

function idOf(text: string, flag: string): string | null {
  const bytes = Buffer.byteLength(text);
  if (bytes > ID_BYTES_MAX) throw invalidArgument(`the name in ${flag} has ${bytes} bytes: use at most ${ID_BYTES_MAX}`);
  return text === "" ? null : text;
}

const MAKE_ONE = "create one with `weft cluster keys new > FILE` and copy it to both hosts";

/** Decodes and parses a file. Errors start with `what`, which names the file, and end with `remedy`. */
function fromFile<T>(what: string, file: Uint8Array, remedy: string, read: (text: string) => T): T {
  try {
    return read(decodeText(file));
  } catch (error) {
    if (error instanceof TextInputError) throw invalidArgument(`cannot read ${what}: ${error.message}; ${remedy}`);
    throw error;
  }
}

function seedOf(text: string): Uint8Array {
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(text))
    throw invalidArgument(`the key file isn't one line of base64, with or without "${KEY_FILE_PREFIX}" in front: ${MAKE_ONE}`);
  const seed = new Uint8Array(Buffer.from(text, "base64"));
  if (seed.length < SEED_BYTES_MIN || seed.length > SEED_BYTES_MAX) {
    throw invalidArgument(
      `the key file contains ${seed.length} bytes in base64, but a seed has ${SEED_BYTES_MIN} to ${SEED_BYTES_MAX} random bytes: ${MAKE_ONE}`,
    );
  }
  if (new Set(seed).size < 8)
    throw invalidArgument(`the bytes in the key file aren't random, because nearly all are the same: ${MAKE_ONE}`);
  return seed;
}

const hex = z.string({ error: "a string of hexadecimal digits" }).regex(/^(0x)?([0-9a-fA-F]{2})+$/, {
  error: "an even number of hexadecimal digits",
});

const spi = z.union(
  [
    z.int(),
    z
      .string()
      .regex(/^(0x[0-9a-fA-F]{1,8}|\d{1,10})$/)
      .transform(Number),
  ],
  {
    error: `a number or a string like "0x1234", from ${SPI_MIN} to ${SPI_MAX}`,
  },
);

const association = z.strictObject(
  {
    spi: spi.refine((value) => value >= SPI_MIN && value <= SPI_MAX, { error: `from ${SPI_MIN} to ${SPI_MAX}` }),
    algorithm: z.enum(NAMES as [string, ...string[]], { error: `one of ${NAMES.join(", ")}` }),
    key: hex,
    salt: hex,
    esn: z.boolean({ error: "true or false, the same as on the peer" }),
    icvBytes: z.literal([8, 12, 16], { error: "8, 12 or 16" }).default(16),
    transport: z.enum(["udp", "raw"], { error: '"udp" or "raw"' }).default("udp"),
    port: z.int({ error: "a UDP port" }).min(1, { error: "a UDP port" }).max(65535, { error: "a UDP port" }).default(ESP_UDP_PORT),
  },
  { error: "an object" },
);

const saFileSchema = z.strictObject({ out: association, in: association }, { error: 'an object with two entries, "out" and "in"' });

type AssociationFile = z.output<typeof association>;

const SEE = `see the example in ${documentPath("peers.md")}`;

function byHand(file: Uint8Array): PeerSecret {
  const value = fromFile("the file of security associations", file, SEE, parseUniqueJson);
  const result = saFileSchema.safeParse(value);
  if (!result.success) throw invalidArgument(`the file of security associations: ${explain(result.error.issues[0]!)}; ${SEE}`);
  const [out, into] = [manualAssociation("out", result.data.out), manualAssociation("in", result.data.in)];
  if (out.transport !== into.transport) {
    throw invalidArgument(
      `the file of security associations: out.transport is ${out.transport} and in.transport is ${into.transport}: use the same for both`,
    );
  }
  const [one, other] = [out.key.copy(), into.key.copy()];
  const same = Buffer.from(one).equals(Buffer.from(other));
  one.fill(0);
  other.fill(0);
  if (same) {
    throw invalidArgument(
      "the file of security associations: out and in have the same key and salt, so both hosts would use the same nonces: use a separate key for each direction",
    );
  }
  return { kind: "hand", out, in: into };
}

function explain(issue: z.core.$ZodIssue): string {
  const path = issue.path.join(".");
  if (issue.code === "unrecognized_keys") {
    // Only a plain name is quoted. Anything else may be a key in the wrong place.
    const name = /^[A-Za-z]{1,16}$/.test(issue.keys[0] ?? "") ? ` "${issue.keys[0]}"` : "";
    return `${path === "" ? "it" : path} has an unknown field${name}`;
  }
  return `${path === "" ? "it" : path} must be ${issue.message}`;
}

function manualAssociation(name: "in" | "out", given: AssociationFile): ManualAssociation {
  const wrong = (field: string, rule: string): Error =>
    invalidArgument(`the file of security associations: ${name}.${field} ${rule}; ${SEE}`);
  const key = fromHex(given.key);
  const salt = fromHex(given.salt);
  try {
    const algorithm = algorithmOf(given.algorithm, key.length);
    if (algorithm === null || keyBytes(algorithm) !== key.length) {
      const wanted = algorithm === null ? "16 or 32" : keyBytes(algorithm);
      throw wrong("key", `has ${key.length} bytes, but ${given.algorithm} needs ${wanted}, without the salt`);
    }
    if (salt.length !== SALT_BYTES)
      throw wrong("salt", `has ${salt.length} bytes, not ${SALT_BYTES}: Linux stores it as the last ${SALT_BYTES} bytes of the key`);
    if (algorithm === "chacha20-poly1305" && given.icvBytes !== 16) throw wrong("icvBytes", "must be 16 for chacha20-poly1305 (RFC 7634)");
    const material = new Uint8Array(key.length + SALT_BYTES);
    material.set(key);
    material.set(salt, key.length);
    const { esn, icvBytes, transport, port } = given;
    return { spi: given.spi, algorithm, key: new KeyMaterial(material), esn, icvBytes, transport, port };
  } finally {
    key.fill(0);
    salt.fill(0);
  }
}

function algorithmOf(name: string, lengthBytes: number): EspAlgorithm | null {
  if (name === LINUX_CHACHA) return "chacha20-poly1305";
  if (name !== LINUX_GCM) return name as EspAlgorithm;
  return lengthBytes === 16 ? "aes-128-gcm" : lengthBytes === 32 ? "aes-256-gcm" : null;
}

const fromHex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text.replace(/^0x/, ""), "hex"));
