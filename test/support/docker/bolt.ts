// Writes bbolt files for unit tests. The tests with a real Docker read files that bbolt has written.

const PAGE_BYTES = 512;
const [BRANCH, LEAF, META] = [1, 2, 4];

function page(kind: number, entries: readonly (readonly [key: string, value: Buffer | number])[]): Buffer {
  const head = Buffer.alloc(16 + 16 * entries.length);
  head.writeUInt16LE(kind, 8);
  head.writeUInt16LE(entries.length, 10);
  const parts: Buffer[] = [head];
  let end = head.length;
  for (const [n, [key, value]] of entries.entries()) {
    const at = 16 + 16 * n;
    const field = kind === LEAF ? at + 4 : at;
    head.writeUInt32LE(end - at, field);
    head.writeUInt32LE(key.length, field + 4);
    if (typeof value === "number") head.writeBigUInt64LE(BigInt(value), at + 8);
    else head.writeUInt32LE(value.length, at + 12);
    parts.push(Buffer.from(key, "latin1"), ...(typeof value === "number" ? [] : [value]));
    end += key.length + (typeof value === "number" ? 0 : value.length);
  }
  return Buffer.concat(parts);
}

/** A file with one bucket. `fanOut`: the entries of a page. A bucket that fits into one page is stored inline, as bbolt does. */
export function boltFile(bucket: string, values: ReadonlyMap<string, Buffer>, fanOut = 3, transaction = 7): Buffer {
  const pages: Buffer[] = [];
  let nextId = 2;
  const add = (bytes: Buffer): number => {
    const count = Math.ceil(bytes.length / PAGE_BYTES);
    bytes.writeUInt32LE(count - 1, 12);
    pages.push(Buffer.concat([bytes], count * PAGE_BYTES));
    nextId += count;
    return nextId - count;
  };
  let level: (readonly [string, Buffer | number])[] = [...values].sort(([a], [b]) => (a < b ? -1 : 1));
  let kind = LEAF;
  for (; level.length > fanOut; kind = BRANCH) {
    const parts = Array.from({ length: Math.ceil(level.length / fanOut) }, (_, n) => level.slice(n * fanOut, (n + 1) * fanOut));
    level = parts.map((part) => [part[0]![0], add(page(kind, part))]);
  }
  const header = Buffer.alloc(16);
  if (kind === BRANCH) header.writeBigUInt64LE(BigInt(add(page(kind, level))));
  const root = add(page(LEAF, [[bucket, kind === LEAF ? Buffer.concat([header, page(kind, level)]) : header]]));
  const empty = add(page(LEAF, []));
  const metas = [transaction - 1, transaction].sort((a, b) => (a % 2) - (b % 2));
  const meta = (number: number): Buffer => {
    const bytes = Buffer.concat([page(META, [])], PAGE_BYTES);
    for (const [at, value] of [0xed0cdaed, 2, PAGE_BYTES].entries()) bytes.writeUInt32LE(value, 16 + 4 * at);
    bytes.writeBigUInt64LE(BigInt(number === transaction ? root : empty), 32);
    bytes.writeBigUInt64LE(BigInt(number), 64);
    return bytes;
  };
  return Buffer.concat([...metas.map(meta), ...pages]);
}

/** Docker's network store with these records, by keys such as "sandbox/ID". */
export const networkStore = (records: ReadonlyMap<string, object>): Buffer =>
  boltFile(
    "libnetwork",
    new Map(
      Array.from(records, ([key, value]) => [`docker/network/v1.0/${key}/`, Buffer.from(`\0\0\0\0\0\0\0\0${JSON.stringify(value)}`)]),
    ),
  );
