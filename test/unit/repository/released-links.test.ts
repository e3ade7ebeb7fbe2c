// Links to a released manual keep working. Each line of the fixture has a page that a release had or that its messages name, and then
// the page's anchors. Add a release's new ones after it has been tagged. docs.test.ts checks where the links of moved sections lead.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { anchorsOf, movedAnchorsOf } from "../../support/manual/documents.ts";

const RELEASED = readFileSync(join(ROOT, "test/fixtures/released-links.txt"), "utf8")
  .trimEnd()
  .split("\n")
  .map((line) => {
    const [page = "", ...anchors] = line.split(" ");
    return { page, anchors };
  });

it.each(RELEASED)("$page has each released anchor once", ({ page, anchors }) => {
  const present = [...anchorsOf(page), ...movedAnchorsOf(page)];
  const broken = anchors.filter((anchor) => present.filter((one) => one === anchor).length !== 1);
  expect(broken, 'list them under "Moved sections", as test/support/manual/documents.ts shows').toEqual([]);
});
