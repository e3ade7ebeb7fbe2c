// Completes the lines of the history's file (history/file.ts). That file isn't in the store, so this runs whenever it is read.
import type { Json } from "../store.ts";
import { isObject } from "./migration.ts";

/** Returns today's form of the first line. A file without `sandboxesFromMs` covers no sandboxes, so their record begins at its end. */
export const migrateHistoryHead = (head: Json): Json =>
  isObject(head) && head.untilMs !== undefined ? { sandboxesFromMs: head.untilMs, ...head } : head;

/** Gives a row that has caused a notice the event of that notice. A row's first refusal causes one, which replaces any earlier one. */
export function migrateHistoryRow(row: Json): Json {
  if (!isObject(row) || !row.noticedMs || row.notice !== undefined || row.result === undefined) return row;
  const result = row.direction === "out" && Number(row.refused) > 0 ? "refused" : row.result;
  return { ...row, notice: { result, ...(row.isAudited === true && { isAudited: true }) } };
}
