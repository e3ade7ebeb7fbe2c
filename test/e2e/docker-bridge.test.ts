// The differences from Docker's bridge that the manual lists, and the corpus that shows them. test/nightly/docker-bridge-* runs the corpus.
import { expect, it } from "vitest";
import { casesOf, GROUPS } from "../support/differential/corpus.ts";
import { ROWS, SUBJECTS } from "../support/differential/differences.ts";

it("has a case for each difference in the manual", () => {
  expect(SUBJECTS).toEqual(Object.keys(ROWS));
  const named = Object.values(ROWS).map(({ example }) => example.name);
  expect(GROUPS.flatMap(casesOf).map(({ name }) => name)).toEqual(expect.arrayContaining(named));
});
