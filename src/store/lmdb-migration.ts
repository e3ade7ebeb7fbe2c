// A store of an earlier format, as it is after its migrations. It is read from memory until the first change is stored, which takes the
// migration along in the same transaction. So a daemon also starts on a disk that it can't write, and a kill leaves the file in one format
// or the other.
import { compareText } from "../base/text.ts";
import { decode, encode, revisionOf } from "./lmdb-record.ts";
import { migrateHost } from "./migrations/index.ts";

export interface PendingMigration {
  /** All records, ordered by key. */
  readonly texts: ReadonlyMap<string, string>;
  /** The keys at which the file differs. */
  readonly changed: readonly string[];
}

/** Entries keep their revisions, which tell their age. New ones get the store's. Damaged ones pass unchanged. */
export function migrateTexts(stored: ReadonlyMap<string, string>, format: number, revision: number): PendingMigration {
  const readable = [...stored].flatMap(([key, text]) => {
    const record = decode(text);
    return record === null ? [] : [[key, record.value] as const];
  });
  const edits = migrateHost(new Map(readable), format);
  const texts = new Map(stored);
  for (const [key, value] of edits) {
    if (value === undefined) texts.delete(key);
    else texts.set(key, encode(revisionOf(stored.get(key)) || revision, JSON.stringify(value)));
  }
  return { texts: new Map([...texts].sort(([a], [b]) => compareText(a, b))), changed: [...edits.keys()] };
}
