// Searches state directories and texts for keys that open captured ESP: those that a stored seed gives, and those that are written down.
// A key counts if node:crypto accepts a datagram's tag with it.
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { open } from "lmdb";
import { senderIdOf } from "../../../src/datapath/handshakes/envelope.ts";
import { hkdf, lengthPrefixed } from "../../../src/keys/seeds.ts";
import { PEER_SECRET_PREFIX } from "../../../src/store/keys.ts";
import { LMDB_OPTIONS, STORE_FILE } from "../../../src/store/lmdb.ts";
import { fieldsOf } from "../traffic/link-capture.ts";
import { isSealedBy } from "./sealed.ts";

const ALGORITHM = "aes-256-gcm";
/** A key and its salt. */
const MATERIAL_BYTES = 36;
/** More rotations than any test has. */
const INDEXES = 32;

/** Returns one datagram for each SPI in a capture of ESP in UDP, without the handshakes. */
export async function sealedIn(capture: string): Promise<Buffer[]> {
  const rows = await fieldsOf(capture, "esp and not icmp and not icmpv6", ["udp.payload"]);
  const datagrams = rows.map(([hex]) => Buffer.from(hex!, "hex")).filter((datagram) => senderIdOf(datagram) === null);
  return [...new Map(datagrams.map((datagram) => [datagram.readUInt32BE(), datagram])).values()];
}

interface StoredSeed {
  readonly seed: Buffer;
  /** The name of the peer, from which its keys are derived. */
  readonly peer: string;
}

function seedsIn(stateDir: string): StoredSeed[] {
  const store = open<string, string>({ path: join(stateDir, STORE_FILE), ...LMDB_OPTIONS, readOnly: true });
  try {
    return [...store.getRange({ start: PEER_SECRET_PREFIX, end: `${PEER_SECRET_PREFIX}~` })].map(({ key, value }) => ({
      seed: Buffer.from(/"seed":"([^"]+)"/.exec(value)![1]!, "base64"),
      peer: /"peerId":"([^"]+)"/.exec(value)?.[1] ?? key.slice(PEER_SECRET_PREFIX.length),
    }));
  } finally {
    void store.close();
  }
}

/** Tries the keys that 0.7.0 derives from an old key file, for each rotation, and for the start that the datagram's SPI names. */
function isDerived(datagram: Buffer, seed: Buffer, sender: string, receiver: string): boolean {
  const spi = datagram.readUInt32BE();
  const epoch = (spi >>> 21) & 255;
  for (let index = 0; index < INDEXES; index++) {
    const info = lengthPrefixed([sender, receiver, String(index), String(epoch), String(spi), ALGORITHM]);
    if (isSealedBy(datagram, hkdf(seed, Buffer.from("weft esp v1"), info, MATERIAL_BYTES))) return true;
  }
  return false;
}

/** Returns the datagrams that a key opens which is derived from the seed in the state directories of two hosts. */
export function openedBySeed(datagrams: readonly Buffer[], stateDir: string, otherStateDir: string): Buffer[] {
  const others = seedsIn(otherStateDir);
  for (const { seed, peer } of seedsIn(stateDir)) {
    const own = others.find((other) => other.seed.equals(seed))?.peer;
    if (own === undefined) continue;
    return datagrams.filter((datagram) => isDerived(datagram, seed, own, peer) || isDerived(datagram, seed, peer, own));
  }
  throw new Error(`${stateDir} and ${otherStateDir} have no seed in common`);
}

/** The bytes of a file, and those that its runs of base64, hexadecimal digits and decimal numbers stand for, at each alignment. */
function readingsOf(content: Buffer): Buffer[] {
  const text = content.toString("latin1");
  const base64 = (text.match(/[\w+/-]{48,}/g) ?? []).flatMap((run) => [0, 1, 2, 3].map((at) => Buffer.from(run.slice(at), "base64")));
  const hex = (text.match(/[0-9a-f]{72,}/gi) ?? []).flatMap((run) => [0, 1].map((at) => Buffer.from(run.slice(at), "hex")));
  const pairs = (text.match(/(?:[0-9a-f]{2}[ :]){35,}[0-9a-f]{2}/gi) ?? []).map((run) => Buffer.from(run.replace(/[ :]/g, ""), "hex"));
  const numbers = (text.match(/(?:\d{1,3}(?:, ?|:)){35,}\d{1,3}/g) ?? []).map((run) => Buffer.from(run.split(/[,:]/).map(Number)));
  return [content, ...base64, ...hex, ...pairs, ...numbers];
}

/** A random key has many different bytes, and not only printable ones. This leaves out text and free space. */
const looksRandom = (bytes: Buffer): boolean => bytes.some((byte) => byte > 127) && new Set(bytes).size >= MATERIAL_BYTES / 2;

/** A namespace, and the megabyte of random bytes that holds disk space for the store. */
const WITHOUT_RECORDS = ["cables", "reserve"];

/** The store's file ends with a reserve of random bytes too, which no page has used yet. */
function usedBytesOf(path: string): Buffer {
  if (basename(path) !== STORE_FILE) return readFileSync(path);
  const store = open({ path, ...LMDB_OPTIONS, readOnly: true });
  const { lastPageNumber, pageSize } = store.getStats() as { lastPageNumber: number; pageSize: number };
  void store.close();
  return readFileSync(path).subarray(0, (lastPageNumber + 1) * pageSize);
}

/** Whole files are read, so this includes deleted records on the store's free pages. */
function filesIn(stateDir: string): Buffer[] {
  const files = readdirSync(stateDir, { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile() && !entry.parentPath.endsWith("/netns") && !WITHOUT_RECORDS.includes(entry.name),
  );
  return files.map((entry) => usedBytesOf(join(entry.parentPath, entry.name)));
}

function candidatesIn(contents: readonly Buffer[]): Buffer[] {
  const candidates = new Map<string, Buffer>();
  for (const bytes of contents.flatMap(readingsOf)) {
    for (let at = 0; at + MATERIAL_BYTES <= bytes.length; at++) {
      if (bytes.readUInt32BE(at) === 0) continue;
      const window = bytes.subarray(at, at + MATERIAL_BYTES);
      if (looksRandom(window)) candidates.set(window.toString("latin1"), window);
    }
  }
  return [...candidates.values()];
}

/** Returns the datagrams whose key is somewhere in these contents. */
export function openedByKeyIn(datagrams: readonly Buffer[], contents: readonly Buffer[]): Buffer[] {
  const candidates = candidatesIn(contents);
  return datagrams.filter((datagram) => candidates.some((key) => isSealedBy(datagram, key)));
}

/** The same for the files of the state directories. */
export const openedByStoredKey = (datagrams: readonly Buffer[], stateDirs: readonly string[]): Buffer[] =>
  openedByKeyIn(datagrams, stateDirs.flatMap(filesIn));
