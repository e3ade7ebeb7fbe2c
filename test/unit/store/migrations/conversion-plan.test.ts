import { expect, it } from "vitest";
import { migratePlan } from "../../../../src/store/migrations/conversion-plan.ts";
import type { Json } from "../../../../src/store/store.ts";

const COMMON = { goal: "weft", digest: "d", containers: [] };
const FIRST = {
  ...COMMON,
  format: 1,
  files: ["/a", "/b"],
  texts: { found: null, to: "new", from: null },
  networks: [{ id: "1" }],
  guests: [{ id: "2" }, { id: "3", isAsleep: true }],
};

it("turns the first format into today's, and can be repeated", () => {
  const migrated = migratePlan(FIRST);
  expect(migrated).toEqual({
    ...COMMON,
    format: 2,
    keepsClosed: false,
    found: { "/b": null },
    to: { files: ["/a", "/b"], texts: { "/b": "new" }, previous: null, conversion: null },
    from: { files: ["/a"], texts: { "/b": null }, previous: null, conversion: null },
    networks: [{ id: "1", changes: [] }],
    guests: [
      { id: "2", isAsleep: false },
      { id: "3", isAsleep: true },
    ],
  });
  expect(migratePlan(migrated)).toEqual(migrated);
});

it("keeps what a plan says", () => {
  const plan = { format: 2, identity: { id: "x" }, keepsClosed: true, networks: [{ changes: ["mtu"] }], guests: [] };
  expect(migratePlan(plan)).toEqual(plan);
});

it("doesn't take a missing text for a file that must be removed", () => {
  expect(migratePlan({ ...FIRST, texts: { found: null, to: "new" } })).toMatchObject({ format: 1 });
});

it.each<[Json]>([[null], ["text"], [{ format: 1 }]])("passes %j unchanged", (damaged) => {
  expect(migratePlan(damaged)).toEqual(damaged);
});
