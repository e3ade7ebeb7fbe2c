// The list of migrations, and the functions that run them. To change a stored shape, add a file with the next number.
import { isDeepStrictEqual } from "node:util";
import type { Json } from "../store.ts";
import { recordDefaults } from "./002-record-defaults.ts";
import { engineRecords } from "./003-engine-records.ts";
import { handshakeKeys } from "./004-handshake-keys.ts";
import { clusterState } from "./005-cluster-state.ts";
import { doorsAndNetworks } from "./006-doors-and-networks.ts";
import { projectMembers } from "./007-project-members.ts";
import type { Entries, Migration } from "./migration.ts";

const MIGRATIONS: readonly Migration[] = [recordDefaults, engineRecords, handshakeKeys, clusterState, doorsAndNetworks, projectMembers];

/** What releases up to 0.7.0 have stored. */
export const FIRST_FORMAT = 1;
export const FORMAT = MIGRATIONS.at(-1)!.format;

/** The keys that differ afterwards. Undefined: the key is deleted. */
export type Edits = ReadonlyMap<string, Json | undefined>;

const after = (from: number): Migration[] => MIGRATIONS.filter(({ format }) => format > from);

/** Returns what brings the entries of a host's store from a format to today's. */
export function migrateHost(entries: Entries, from: number): Edits {
  const migrated = new Map(entries);
  for (const { host } of after(from)) {
    for (const [key, value] of [...(host?.(migrated) ?? [])]) {
      if (value === undefined) migrated.delete(key);
      else migrated.set(key, value);
    }
  }
  const keys = new Set([...entries.keys(), ...migrated.keys()]);
  return new Map([...keys].filter((key) => !isDeepStrictEqual(entries.get(key), migrated.get(key))).map((key) => [key, migrated.get(key)]));
}

/** Returns today's form of a cluster's row. Undefined: there are no such rows any more. */
export function migrateRow(key: string, value: Json, from: number): Json | undefined {
  let migrated: Json | undefined = value;
  for (const { row } of after(from)) if (row !== undefined && migrated !== undefined) migrated = row(key, migrated);
  return migrated;
}

/** Returns what a manager has to store before it changes the cluster's rows. That is one step, so call this until it is empty. */
export function migrateRows(entries: Entries, from: number): Edits {
  for (const { rows } of after(from)) {
    const edits = new Map(rows?.(entries));
    if (edits.size > 0) return edits;
  }
  return new Map();
}
