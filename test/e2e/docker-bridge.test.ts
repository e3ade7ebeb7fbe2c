// Compares Weft with Docker's bridge on a sample of the corpus. test/nightly/docker-bridge-* runs all of it, also in clusters.
import { expect, it } from "vitest";
import { compareWithBridge } from "../support/differential/compare.ts";
import { casesOf, GROUPS } from "../support/differential/corpus.ts";
import { ROWS, SUBJECTS } from "../support/differential/differences.ts";

const SAMPLE = ["three networks"];
const ALL = GROUPS.flatMap(casesOf);

it("has a case for each difference in the manual", () => {
  expect(SUBJECTS).toEqual(Object.keys(ROWS));
  const named = [...SAMPLE, ...Object.values(ROWS).map(({ example }) => example.name)];
  expect(ALL.map(({ name }) => name)).toEqual(expect.arrayContaining(named));
});

compareWithBridge(
  ALL.filter(({ name }) => SAMPLE.includes(name)),
  ["single host"],
);
