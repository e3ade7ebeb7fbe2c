// Every page of the site in Chromium. The gate does this for a few (test/nightly/site-pages.test.ts).
// @reads README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/ bench/README.md test/support/oracle/differences.md
import { afterAll, beforeAll, expect, it } from "vitest";
import { DESKTOP, overflowPx, PHONE, type ShownSite, showSite, violationsOf } from "../support/manual/manual-site.ts";

let site: ShownSite;
beforeAll(async () => {
  site = await showSite();
});
afterAll(() => site?.close());

it.each([PHONE, DESKTOP])(
  "has no page that scrolls sideways, or that axe finds a defect in, at $width px",
  { timeout: 900_000 },
  async (screen) => {
    const page = await site.open("", screen);
    // The pages that show source files differ only in their language.
    const paths = [...new Map(site.pages.map((path) => [/\.\w+\.html$/.exec(path)?.[0] ?? path, path])).values()];
    for (const path of paths) {
      await page.goto(site.url + path);
      expect.soft(await overflowPx(page), path).toBe(0);
      expect.soft(await violationsOf(page), path).toEqual([]);
      expect.soft(site.problems.splice(0), path).toEqual([]);
    }
  },
);
