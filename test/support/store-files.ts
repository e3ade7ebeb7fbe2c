// Writes and reads a store's file with LMDB alone, as an earlier release would.
import { open } from "lmdb";
import { LMDB_OPTIONS } from "../../src/store/lmdb.ts";
import { decode, encode } from "../../src/store/lmdb-record.ts";
import type { Json } from "../../src/store/store.ts";

const HEADER = " header";

/** The entries get the revisions 1, 2, ... in their order. */
export async function writeStoreFile(path: string, format: Json, entries: Readonly<Record<string, Json>>): Promise<void> {
  const db = open<string, string>({ path, ...LMDB_OPTIONS });
  const all = Object.entries(entries);
  db.transactionSync(() => {
    for (const [at, [key, value]] of all.entries()) db.putSync(key, encode(at + 1, JSON.stringify(value)));
    db.putSync(HEADER, encode(all.length, JSON.stringify({ version: format })));
  });
  await db.close();
}

export async function readStoreFile(path: string): Promise<{ format: Json; entries: Record<string, Json | undefined> }> {
  const db = open<string, string>({ path, ...LMDB_OPTIONS, readOnly: true });
  const { [HEADER]: header, ...entries } = Object.fromEntries([...db.getRange({})].map(({ key, value }) => [key, decode(value)?.value]));
  await db.close();
  return { format: (header as { version: Json }).version, entries };
}
