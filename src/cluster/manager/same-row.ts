// Compares a row with the copy from which a host has computed its change. That host may know the row in its stored form.
import { isDeepStrictEqual } from "node:util";
import { FIRST_FORMAT, migrateRow } from "../../store/migrations/index.ts";
import type { Json } from "../../store/store.ts";

/** Reports whether the two are the same row. `current`: from the replica, and so in today's form. Null: there is no row. */
export const isSameRow = (key: string, current: unknown, sent: unknown): boolean =>
  isDeepStrictEqual(current, sent === null ? null : migrateRow(key, sent as Json, FIRST_FORMAT));
