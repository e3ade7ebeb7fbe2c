import { expect, it } from "vitest";
import { migrateHistoryHead, migrateHistoryRow } from "../../../../src/store/migrations/history-file.ts";
import type { Json } from "../../../../src/store/store.ts";

const ROW = { direction: "out", noticedMs: 5, refused: 0, result: "ok" };

it("begins the record of sandboxes at the end of a file that has none", () => {
  expect(migrateHistoryHead({ untilMs: 9 })).toEqual({ untilMs: 9, sandboxesFromMs: 9 });
  expect(migrateHistoryHead({ untilMs: 9, sandboxesFromMs: 2 })).toEqual({ untilMs: 9, sandboxesFromMs: 2 });
});

it.each([
  [{}, { result: "ok" }],
  [{ refused: 1 }, { result: "refused" }],
  [{ refused: 1, direction: "in" }, { result: "ok" }],
  [{ isAudited: true }, { result: "ok", isAudited: true }],
  [{ notice: { result: "closed" } }, { result: "closed" }],
  [{ noticedMs: 0 }, undefined],
])("gives a row with %j the notice %j", (fields, notice) => {
  const migrated = migrateHistoryRow({ ...ROW, ...fields });
  expect(migrated).toEqual({ ...ROW, ...fields, notice });
  expect(migrateHistoryRow(migrated)).toEqual(migrated);
});

it.each<[Json]>([[null], [[]], [{ noticedMs: 5 }]])("passes %j unchanged", (damaged) => {
  expect([migrateHistoryHead(damaged), migrateHistoryRow(damaged)]).toEqual([damaged, damaged]);
});
