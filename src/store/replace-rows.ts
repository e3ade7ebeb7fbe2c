// Gives a store the same rows as another store, in transactions that etcd accepts.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../base/errors.ts";
import type { Json, Put, Store } from "./store.ts";

const ROWS_AT_ONCE = 1000;
/** etcd accepts requests of up to 1.5 MiB. */
const BYTES_AT_ONCE = 1_000_000;

/** Writes rows that are missing or different in the store, and deletes the rest. Readers see the intermediate steps. */
export async function replaceRows(store: Store, wanted: ReadonlyMap<string, Json>): Promise<void> {
  const present = new Map((await store.list("")).map(({ key, value }) => [key, value]));
  const puts = Array.from(wanted, ([key, value]): Put => ({ key, value })).filter(
    ({ key, value }) => !present.has(key) || !isDeepStrictEqual(present.get(key), value),
  );
  const deletes = [...present.keys()].filter((key) => !wanted.has(key));
  while (deletes.length > 0) await store.commit({ deletes: deletes.splice(0, ROWS_AT_ONCE) });
  for (const group of inGroups(puts)) await store.commit({ puts: group });
}

/** Throws DATA_LOSS if the store's rows aren't these. */
export async function verifyRows(store: Store, wanted: ReadonlyMap<string, Json>): Promise<void> {
  const present = new Map((await store.list("")).map(({ key, value }) => [key, value]));
  const keys = new Set([...present.keys(), ...wanted.keys()]);
  const wrong = [...keys].filter((key) => !isDeepStrictEqual(present.get(key), wanted.get(key)));
  if (wrong.length === 0) return;
  throw new WeftError(
    "DATA_LOSS",
    `${store.description} contains rows that differ from those written to it (${wrong.length}, for example ${wrong[0]})`,
  );
}

/** Splits the rows into groups that each fit into a transaction. */
export function* inGroups(puts: readonly Put[]): Generator<Put[]> {
  let [group, bytes]: [Put[], number] = [[], 0];
  for (const put of puts) {
    const size = put.key.length + Buffer.byteLength(JSON.stringify(put.value));
    if (group.length === ROWS_AT_ONCE || (group.length > 0 && bytes + size > BYTES_AT_ONCE)) {
      yield group;
      [group, bytes] = [[], 0];
    }
    group.push(put);
    bytes += size;
  }
  if (group.length > 0) yield group;
}
