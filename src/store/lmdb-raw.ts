// Works on stores' files as they are, in any format and without a migration. It runs in the store's thread (lmdb-worker.ts).
import { open, type RootDatabase } from "lmdb";
import { LMDB_OPTIONS } from "./lmdb-probe.ts";
import { decode, encode, HEADER_KEY, revisionOf } from "./lmdb-record.ts";

type Db = RootDatabase<string, string>;

async function withFile<T>(path: string, readOnly: boolean, work: (db: Db) => T | Promise<T>): Promise<T> {
  const db = open<string, string>({ path, ...LMDB_OPTIONS, readOnly });
  try {
    return await work(db);
  } finally {
    await db.close();
  }
}

const headerOf = (db: Db): { readonly version?: number } => Object(decode(db.get(HEADER_KEY) ?? "")?.value);

/** A daemon may be using the file. Undefined: its header is damaged. */
export const storedFormat = (path: string): Promise<number | undefined> => withFile(path, true, (db) => headerOf(db).version);

/** Replaces the entries below these prefixes with those of a newer store. They keep their revisions, which other hosts may know. */
export function carryOver(from: string, to: string, prefixes: readonly string[]): Promise<void> {
  const keysIn = (db: Db): string[] => [...db.getKeys()].filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
  return withFile(from, true, (source) =>
    withFile(to, false, (target) => {
      target.transactionSync(() => {
        for (const key of keysIn(target)) target.removeSync(key);
        for (const key of keysIn(source)) target.putSync(key, source.get(key)!);
        target.putSync(HEADER_KEY, encode(revisionOf(source.get(HEADER_KEY)), JSON.stringify(headerOf(target))));
      });
    }),
  );
}
