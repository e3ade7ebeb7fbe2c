// The tables in test/support/manual/not-run agree with the pages. test/nightly/first-examples.test.ts runs all other pages.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { MANUAL_PAGES } from "../../support/manual/documents.ts";
import { OMISSIONS } from "../../support/manual/not-run/all.ts";
import { exampleOf } from "../../support/manual/pages.ts";

const CANNOT_RUN = MANUAL_PAGES.flatMap((page) => {
  const reason = OMISSIONS[`docs/${page}`]?.cannotRun;
  return reason === undefined ? [] : [[page, reason] as const];
});

it("lists exactly the pages that have no example", () => {
  expect(MANUAL_PAGES.filter((page) => exampleOf(page).length === 0)).toEqual(
    MANUAL_PAGES.filter((page) => OMISSIONS[`docs/${page}`]?.hasNoExample),
  );
});

it.each(CANNOT_RUN)("names the test that stands in for the example of %s", (page, reason) => {
  expect(exampleOf(page)).not.toEqual([]);
  const [test = "no test"] = /test\/\S+\.test\.ts/.exec(reason) ?? [];
  expect(existsSync(join(ROOT, test)), test).toBe(true);
});
