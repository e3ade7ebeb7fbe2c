// What a new table must not share with another one.
import { expect, it } from "vitest";
import { ENGINE_TABLES, TABLES } from "../../../../src/datapath/tables/all.ts";

it("tables have names and codes of their own", () => {
  const codes = ENGINE_TABLES.flatMap(({ setCode, deleteCode }) => (deleteCode === null ? [setCode] : [setCode, deleteCode]));
  for (const values of [TABLES.map(({ name }) => name), ENGINE_TABLES.map(({ name }) => name), codes]) {
    expect(values).toEqual([...new Set<string | number>(values)]);
  }
});
