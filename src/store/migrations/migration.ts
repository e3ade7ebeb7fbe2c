// What a migration is. It turns what an earlier release has stored into today's shapes, so that no other code has to know the old ones.
//
// A migration is a pure function of JSON, and imports no schema, because schemas change and migrations must not. It can be repeated on its
// own result. A value that it doesn't recognise passes unchanged, so its reader can set it aside as damaged.
import type { Json } from "../store.ts";

export type Entries = ReadonlyMap<string, Json>;
export type JsonObject = { readonly [key: string]: Json };

/** The new value of a key. Undefined deletes the key. */
export type Edit = readonly [key: string, value: Json | undefined];

export interface Migration {
  /** The format of its result, with which its file's name begins. */
  readonly format: number;
  /** Edits a host's store, in one transaction. It leaves the cluster's rows alone, because their format is the cluster's. */
  readonly host?: (entries: Entries) => Iterable<Edit>;
  /** Returns today's form of one of the cluster's rows. Hosts of the previous release must read both forms alike. */
  readonly row?: (key: string, value: Json) => Json | undefined;
  /**
   * Edits the cluster's rows together, in one transaction. A manager stores that before any other change, without waiting for the other
   * hosts' upgrade. The rows may have the forms of any release, and the previous one must be able to work with the result.
   */
  readonly rows?: (rows: Entries) => Iterable<Edit>;
}

export const isObject = (value: Json | undefined): value is JsonObject =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Passes the objects whose keys start with `prefix` to `change`. */
export function* each(entries: Entries, prefix: string, change: (value: JsonObject, key: string) => Json | undefined): Generator<Edit> {
  for (const [key, value] of entries) if (key.startsWith(prefix) && isObject(value)) yield [key, change(value, key)];
}

/** Deletes the keys that start with one of these. */
export function* withoutKeys(entries: Entries, ...prefixes: readonly string[]): Generator<Edit> {
  for (const key of entries.keys()) if (prefixes.some((prefix) => key.startsWith(prefix))) yield [key, undefined];
}
