// The tables at the end of test/support/pages-not-run.ts agree with the pages. test/nightly/first-examples.test.ts runs all other pages.
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { exampleOf } from "../../support/pages.ts";
import { CANNOT_RUN, WITHOUT_EXAMPLE } from "../../support/pages-not-run.ts";

const PAGES = readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"));

it("lists exactly the pages that have no example", () => {
  expect(PAGES.filter((page) => exampleOf(page).length === 0).sort()).toEqual(WITHOUT_EXAMPLE.toSorted());
});

it.each(Object.entries(CANNOT_RUN))("names the test that stands in for the example of %s", (page, reason) => {
  expect(exampleOf(page)).not.toEqual([]);
  const [test = "no test"] = /test\/\S+\.test\.ts/.exec(reason) ?? [];
  expect(existsSync(join(ROOT, test)), test).toBe(true);
});
