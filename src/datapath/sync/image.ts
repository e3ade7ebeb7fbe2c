// The tables of one engine as rows by key, and the shortest list of calls to change them. A patch says what has to change.
//
// Deletions come first, starting with entries that refer to others, then sets in the opposite order. So a VNI, an address or the last slot
// of a full table can pass from one entry to another within one change. No packet sees the state in between, because the worker applies a
// list between two batches.
import { ENGINE_TABLES, TABLES, tableOf } from "../tables/all.ts";
import { addressOf, addressRow, type Row, sameRow } from "../tables/row.ts";
import type { EngineTable } from "../tables/table.ts";

/** Each row is the call that sets the entry. */
export type Image = Map<string, Row>;

/** The row that sets the entry, or null to delete it. */
export type Patch = Map<string, Row | null>;

/** Tables whose entries are deleted together with those of another table, by its code. */
const DELETED_WITH = new Map(
  TABLES.flatMap(({ engineTables: [first, ...others] }) =>
    first === undefined ? [] : [[first.deleteCode, others.filter(({ deleteCode }) => deleteCode === null)]],
  ),
);

/** Names the row's call, for errors: "set domain". */
export function callName(row: Row): string {
  const { name, setCode } = tableOf(row[0]!);
  return `${row[0] === setCode ? "set" : "delete"} ${name}`;
}

/** How to make room for the row if its table is full. */
export const remedyFor = (row: Row): string => tableOf(row[0]!).remedy ?? "remove networks";

function keyIn({ setCode, keyWords, hasAddressInKey }: EngineTable, row: Row): string {
  const words = [setCode, ...row.slice(1, 1 + keyWords), ...(hasAddressInKey === true ? addressOf(row) : [])];
  return words.join(" "); // which takes a quarter of the memory of a text composed piece by piece
}

export function keyOf(row: Row): string {
  return keyIn(tableOf(row[0]!), row);
}

function deletionOf(row: Row): Row | null {
  const { deleteCode, keyWords, hasAddressInKey } = tableOf(row[0]!);
  if (deleteCode === null) return null;
  const key = row.slice(1, 1 + keyWords);
  return hasAddressInKey === true ? addressRow(deleteCode, key, addressOf(row)) : [deleteCode, ...key];
}

/** Composes an image from rows that set entries. */
export function imageOf(rows: Iterable<Row>): Image {
  const image: Image = new Map();
  for (const row of rows) image.set(keyOf(row), row);
  return image;
}

/** Changes the image in the same way as the engine's tables when the engine executes the row. */
export function applyRow(image: Image, row: Row): void {
  const table = tableOf(row[0]!);
  const key = keyIn(table, row);
  if (row[0] === table.setCode) {
    image.set(key, row);
    return;
  }
  image.delete(key);
  for (const other of DELETED_WITH.get(row[0]!) ?? []) image.delete(keyIn(other, row));
}

export function applyPatch(image: Image, patch: Patch): void {
  for (const [key, row] of patch) {
    if (row === null) image.delete(key);
    else image.set(key, row);
  }
}

/** The patch that turns `have` into `want`. */
export function patchBetween(have: Image, want: Image): Patch {
  const patch: Patch = new Map();
  for (const key of have.keys()) if (!want.has(key)) patch.set(key, null);
  for (const [key, row] of want) if (have.get(key) !== row) patch.set(key, row);
  return patch;
}

/** The calls that apply the patch to an engine that has `have`. */
export function callsFor(have: Image, patch: Patch): Row[] {
  const deletions = new Map<EngineTable, Row[]>();
  const releases: Row[] = [];
  const sets = new Map<EngineTable, Row[]>();
  for (const [key, wanted] of patch) {
    const existing = have.get(key);
    if (wanted === null) {
      const deletion = existing === undefined ? null : deletionOf(existing);
      if (deletion !== null) add(deletions, deletion);
    } else if (existing === undefined || !sameRow(existing, wanted)) {
      const release = existing === undefined ? null : (tableOf(wanted[0]!).release?.(existing, wanted) ?? null);
      if (release !== null) releases.push(release);
      add(sets, wanted);
    }
  }
  return [...inOrder(deletions).reverse().flat(), ...releases, ...inOrder(sets).flat()];
}

function add(rows: Map<EngineTable, Row[]>, row: Row): void {
  rows.getOrInsert(tableOf(row[0]!), []).push(row);
}

const inOrder = (rows: ReadonlyMap<EngineTable, Row[]>): Row[][] =>
  rows.size < 2 ? [...rows.values()] : ENGINE_TABLES.flatMap((table) => (rows.has(table) ? [rows.get(table)!] : []));

/** The calls that turn `have` into `want`. */
export function difference(have: Image, want: Image): Row[] {
  return callsFor(have, patchBetween(have, want));
}
