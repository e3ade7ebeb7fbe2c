// A declaration is only computed again when something changes that it has read.
import { expect, it } from "vitest";
import { followedRecords, noteRecord } from "../../../../src/controller/state/followed.ts";
import { HOST, Inputs } from "../../../../src/controller/state/inputs.ts";
import type { State } from "../../../../src/controller/state/state.ts";
import { sandboxKey } from "../../../../src/store/keys.ts";

it("makes those due that have read a sandbox or all of them, and not those that have asked for another or for none", () => {
  const inputs = new Inputs();
  const { sandboxes } = followedRecords({ sandboxes: new Map() } as unknown as State, inputs, new Set());
  for (const id of ["web", "db", ""]) inputs.read(`reader of ${id}`, () => sandboxes.get(id));
  inputs.read("reader of all", () => [...sandboxes.values()]);
  noteRecord(inputs, sandboxKey("web"), undefined);
  expect([...inputs.due]).toEqual([HOST, "reader of web", "reader of all"]);
});
