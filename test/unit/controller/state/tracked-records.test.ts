// A declaration is only computed again when something changes that it has read.

import { expect, expectTypeOf, it } from "vitest";
import { HOST, Inputs } from "../../../../src/controller/state/inputs.ts";
import type { PlanContext } from "../../../../src/controller/state/plan-context.ts";
import type { State } from "../../../../src/controller/state/state.ts";
import { TrackedRecords } from "../../../../src/controller/state/tracked-records.ts";
import type { PlanHost, PlanRows } from "../../../../src/controller/state/tracked-rows.ts";
import { sandboxKey } from "../../../../src/store/keys.ts";

it("makes those due that have read a sandbox or all of them, and not those that have asked for another or for none", () => {
  const inputs = new Inputs();
  const tracked = new TrackedRecords({ sandboxes: new Map() } as unknown as State);
  const { sandboxes } = tracked.records;
  for (const id of ["web", "db", ""]) inputs.read(`reader of ${id}`, () => sandboxes.get(id));
  inputs.read("reader of all", () => [...sandboxes.values()]);
  tracked.stored(sandboxKey("web"), undefined, undefined);
  expect([...inputs.due]).toEqual([HOST, "reader of web", "reader of all"]);
});

// The type check runs this one.
it("doesn't let the plan read state that announces no changes", () => {
  expectTypeOf<PlanContext>().not.toHaveProperty("running");
  expectTypeOf<PlanContext["state"]>().not.toHaveProperty("ports");
  expectTypeOf<PlanContext["members"]>().not.toHaveProperty("failure");
  expectTypeOf<PlanRows>().not.toHaveProperty("isConnected");
  expectTypeOf<PlanHost>().not.toHaveProperty("drain");
});
