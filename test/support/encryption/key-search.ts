// Searches state directories for keys that open captured ESP: those that the stored seeds give, and those that are stored themselves.
// A key counts if node:crypto accepts a datagram's tag with it.
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { open } from "lmdb";
import { senderIdOf } from "../../../src/datapath/handshakes/envelope.ts";
import { decodeSpi, deriveKey, EPOCH_MODULUS, isSealedBy } from "../../../src/keys/seeded/derived-keys.ts";
import { PEER_SECRET_PREFIX } from "../../../src/store/keys.ts";
import { LMDB_OPTIONS, STORE_FILE } from "../../../src/store/lmdb.ts";
import { fieldsOf } from "../traffic/link-capture.ts";

const ALGORITHM = "aes-256-gcm";
/** A key and its salt. */
const MATERIAL_BYTES = 36;
/** More rotations and starts than any test has. */
const INDEXES = 32;
const EPOCHS = 16;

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

/** Tries every index and epoch, and doesn't rely on what the SPI says about them. */
function isDerived(datagram: Buffer, seed: Buffer, sender: string, receiver: string): boolean {
  const spi = datagram.readUInt32BE();
  const named = decodeSpi(spi)?.epoch ?? 0;
  for (const epoch of [named, named + EPOCH_MODULUS, ...Array(EPOCHS).keys()]) {
    for (let index = 0; index < INDEXES; index++) {
      const key = deriveKey(seed, { sender, receiver, index, epoch, spi, algorithm: ALGORITHM });
      if (isSealedBy(datagram, ALGORITHM, key)) return true;
    }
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

/** The bytes of a file, and those that its runs of base64 and of hexadecimal digits stand for, at each alignment. */
function readingsOf(content: Buffer): Buffer[] {
  const text = content.toString("latin1");
  const base64 = (text.match(/[\w+/-]{48,}/g) ?? []).flatMap((run) => [0, 1, 2, 3].map((at) => Buffer.from(run.slice(at), "base64")));
  const hex = (text.match(/[0-9a-f]{72,}/gi) ?? []).flatMap((run) => [0, 1].map((at) => Buffer.from(run.slice(at), "hex")));
  return [content, ...base64, ...hex];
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
function candidatesIn(stateDir: string): Buffer[] {
  const files = readdirSync(stateDir, { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile() && !entry.parentPath.endsWith("/netns") && !WITHOUT_RECORDS.includes(entry.name),
  );
  const candidates = new Map<string, Buffer>();
  for (const bytes of files.flatMap((entry) => readingsOf(usedBytesOf(join(entry.parentPath, entry.name))))) {
    for (let at = 0; at + MATERIAL_BYTES <= bytes.length; at++) {
      if (bytes.readUInt32BE(at) === 0) continue;
      const window = bytes.subarray(at, at + MATERIAL_BYTES);
      if (looksRandom(window)) candidates.set(window.toString("latin1"), window);
    }
  }
  return [...candidates.values()];
}

/** Returns the datagrams whose key is somewhere in the files of the state directories. */
export function openedByStoredKey(datagrams: readonly Buffer[], stateDirs: readonly string[]): Buffer[] {
  const candidates = stateDirs.flatMap(candidatesIn);
  return datagrams.filter((datagram) => candidates.some((key) => isSealedBy(datagram, ALGORITHM, key)));
}
