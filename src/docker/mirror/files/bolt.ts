// Reads a bucket of a bbolt file while another process writes it. Docker keeps its networks in one. No npm package reads this format.
//
//   page      id u64 · flags u16 · count u16 · further pages u32 | elements of 16 bytes | keys and values
//   meta      (in pages 0 and 1) magic u32 · version u32 · page size u32 · flags u32 · root u64 · ... · transaction u64 at 48
//   branch    element: key's offset u32 · key's length u32 · child u64
//   leaf      element: flags u32 · key's offset u32 · key's length u32 · value's length u32
//   bucket    a value: root u64 · sequence u64 | its only page, if the root is 0
//
// A writer never changes the pages of the last transaction. So what was read is consistent if no transaction has ended in the meantime.
import { fstatSync, readSync } from "node:fs";
import { openFile } from "../../../base/open-file.ts";

const MAGIC = 0xed0cdaed;
const VERSION = 2;
const HEADER_BYTES = 16;
const ELEMENT_BYTES = 16;
const META_BYTES = 64;
const BRANCH = 1;
const LEAF = 2;
const DEPTH_MAX = 16;
/** Each transaction waits for the disk twice, and reading takes less than a millisecond. */
const ATTEMPTS = 20;

/** Returns the values whose keys start with `prefix`, in the order of their keys. */
export type Scan = (prefix: string) => Buffer[];

/** An element of a leaf has a value, and one of a branch has a child. */
type Page = readonly { readonly key: string; readonly value?: Buffer; readonly child?: bigint }[];

/** The pages of the last state that was read. Each container that starts needs the same ones, several times. */
let cache = { state: "", pages: new Map<bigint, Page>() };

function withFile<T>(path: string, use: (fd: number) => T): T {
  using file = openFile(path, "r");
  return use(file.fd);
}

/** Returns the result of `read`, which may be called several times. Throws if the file is missing or has another format. */
export const readBucket = <T>(path: string, bucket: string, read: (scan: Scan) => T): T =>
  withFile(path, (fd) => {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const file = new BoltFile(fd);
      const isCurrent = (): boolean => new BoltFile(fd).transaction === file.transaction;
      try {
        const result = read(file.bucket(bucket));
        if (isCurrent()) return result;
      } catch (error) {
        if (isCurrent()) throw error;
      }
    }
    throw new Error("it changes too often");
  });

/** Returns the number of the file's last transaction. */
export const lastTransaction = (path: string): bigint => withFile(path, (fd) => new BoltFile(fd).transaction);

function decoded(bytes: Buffer): Page {
  const kind = bytes.readUInt16LE(8);
  if (kind !== BRANCH && kind !== LEAF) throw new Error("it has a damaged page");
  return Array.from({ length: bytes.readUInt16LE(10) }, (_, n) => {
    const at = HEADER_BYTES + n * ELEMENT_BYTES;
    const field = kind === LEAF ? at + 4 : at;
    const start = at + bytes.readUInt32LE(field);
    const end = start + bytes.readUInt32LE(field + 4);
    const key = bytes.toString("latin1", start, end);
    return kind === LEAF
      ? { key, value: bytes.subarray(end, end + bytes.readUInt32LE(at + 12)) }
      : { key, child: bytes.readBigUInt64LE(at + 8) };
  });
}

class BoltFile {
  readonly transaction: bigint;
  readonly #fd: number;
  readonly #fileBytes: number;
  readonly #pageBytes: number;
  readonly #root: bigint;
  readonly #pages: Map<bigint, Page>;

  constructor(fd: number) {
    this.#fd = fd;
    const { size, ino, ctimeMs } = fstatSync(fd);
    this.#fileBytes = size;
    const first = this.#bytes(HEADER_BYTES, META_BYTES);
    if (first.readUInt32LE(0) !== MAGIC || first.readUInt32LE(4) !== VERSION) throw new Error("it isn't a bbolt file of version 2");
    this.#pageBytes = first.readUInt32LE(8);
    const second = this.#bytes(this.#pageBytes + HEADER_BYTES, META_BYTES);
    const meta = second.readBigUInt64LE(48) > first.readBigUInt64LE(48) ? second : first;
    [this.#root, this.transaction] = [meta.readBigUInt64LE(16), meta.readBigUInt64LE(48)];
    const state = `${ino} ${ctimeMs} ${this.transaction}`;
    if (cache.state !== state) cache = { state, pages: new Map() };
    this.#pages = cache.pages;
  }

  bucket(name: string): Scan {
    const { value } = this.#entries(this.#page(this.#root), name).find(({ key }) => key === name) ?? {};
    if (value === undefined) return () => [];
    const root = value.readBigUInt64LE(0);
    const page = root === 0n ? decoded(value.subarray(16)) : this.#page(root);
    return (prefix) => this.#entries(page, prefix).map((one) => one.value!);
  }

  #entries(page: Page, prefix: string, depth = 0): Page {
    if (depth > DEPTH_MAX) throw new Error("it has a damaged page");
    return page.flatMap((element, n) => {
      const { key, child } = element;
      if (child === undefined) return key.startsWith(prefix) ? element : [];
      // A child has the keys from its own up to the next one's.
      const overlaps = (key < prefix || key.startsWith(prefix)) && (n + 1 === page.length || page[n + 1]!.key > prefix);
      return overlaps ? this.#entries(this.#page(child), prefix, depth + 1) : [];
    });
  }

  #page(id: bigint): Page {
    return this.#pages.getOrInsertComputed(id, () => {
      const start = Number(id) * this.#pageBytes;
      const first = this.#bytes(start, this.#pageBytes);
      const more = first.readUInt32LE(12);
      return decoded(more === 0 ? first : this.#bytes(start, (1 + more) * this.#pageBytes));
    });
  }

  #bytes(start: number, length: number): Buffer {
    if (start + length > this.#fileBytes) throw new Error("it is too short");
    const bytes = Buffer.allocUnsafe(length);
    if (readSync(this.#fd, bytes, 0, length, start) !== length) throw new Error("it is too short");
    return bytes;
  }
}
