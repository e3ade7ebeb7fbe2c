// One owner's declaration as entries by table and key, with the entries that others imply.
import { addressInUse, type WeftError } from "../../base/errors.ts";
import type { Declaration } from "../declarations.ts";
import { TABLES } from "../tables/all.ts";
import type { Table } from "../tables/table.ts";

export type OwnedEntries = ReadonlyMap<Table, ReadonlyMap<string, object>>;

/** Throws if one entry is declared twice with different values. */
export function ownedEntries(declaration: Declaration | null): OwnedEntries {
  const owned = new Map<Table, Map<string, object>>();
  const add = (table: Table, key: string, entry: object): void => {
    const entries = owned.getOrInsertComputed(table, () => new Map());
    const existing = entries.get(key);
    if (existing !== undefined && !isSame(existing, entry)) throw conflict(table, key, existing, entry);
    entries.set(key, entry);
  };
  for (const table of TABLES) {
    for (const entry of declaredIn(declaration, table)) {
      const implied = table.implies?.(entry);
      if (implied !== undefined) {
        const [other, one] = implied;
        add(other, other.key(one), one);
      }
      add(table, table.key(entry), entry);
    }
  }
  return owned;
}

function declaredIn(declaration: Declaration | null, { name }: Table): readonly object[] {
  return (declaration as Readonly<Record<string, readonly object[] | undefined>> | null)?.[name] ?? [];
}

/** The error for two entries with one key and different values. */
export function conflict(table: Table, key: string, existing: object, entry: object): WeftError {
  return (
    table.conflict?.(existing, entry) ??
    addressInUse(`${table.noun} ${key} is already declared with other values: ${JSON.stringify(existing)}`)
  );
}

/** Reports whether two declarations have the same values. They are plain data, one level deep except for `to` of FDB entries. */
export function isSame(a: object, b: object): boolean {
  if (a === b) return true;
  const keys = Object.keys(a) as (keyof typeof a)[];
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => {
    const x: unknown = a[key];
    const y: unknown = b[key];
    if (typeof x === "object" && x !== null && typeof y === "object" && y !== null) return isSame(x, y);
    return x === y;
  });
}
