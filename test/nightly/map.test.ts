// The page of `weft map` as people have it: on large and small screens, light and dark, with nothing and with very much to show.
import axe from "axe-core";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { layoutDefects, openMap, serveScene, startBrowser } from "../support/map/map-browser.ts";
import { company, crowd, MapScene, shop, shopOnHosts, sites } from "../support/map/map-scenes.ts";

const SCENES: Readonly<Record<string, () => MapScene>> = {
  nothing: () => new MapScene(),
  "a shop": shop,
  "a cluster": shopOnHosts,
  "sites behind the front door": sites,
  "large networks": company,
  "250 containers": () => crowd(250, 2000),
};

let browser: Browser;
const errors: string[] = [];
beforeAll(async () => {
  browser = await startBrowser();
});
afterAll(() => browser?.close());

/** The page must have axe. Details of the checks that pass would take longer than the checks. */
async function violationsOf(page: Page): Promise<string[]> {
  const violations = (await page.evaluate('axe.run({ resultTypes: ["violations"] }).then((all) => all.violations)')) as axe.Result[];
  return violations.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`));
}

describe.each(Object.entries(SCENES))("a map of %s", (_, scene) => {
  // Opening a page and loading axe take most of the time. So a page opens in the first colour scheme, and changes to the second.
  it.each([
    { width: 1280, height: 800, schemes: ["light", "dark"] as const },
    { width: 700, height: 900, schemes: ["light"] as const },
    { width: 360, height: 740, schemes: ["dark", "light"] as const },
  ])("has no defect that axe finds, and is as large as the screen, at $width px in $schemes", async ({ width, height, schemes }) => {
    const server = await serveScene(scene);
    const page = await openMap(browser, server.url, { width, height, colorScheme: schemes[0] }, errors);
    await page.evaluate(axe.source);
    for (const colorScheme of schemes) {
      await page.emulateMedia({ colorScheme });
      expect(await page.evaluate("matchMedia('(prefers-color-scheme: dark)').matches")).toBe(colorScheme === "dark");
      expect(await violationsOf(page), colorScheme).toEqual([]);
      expect(await layoutDefects(page), colorScheme).toEqual([]);
      const size = await page.evaluate("[document.documentElement.scrollWidth, document.documentElement.scrollHeight]");
      expect(size, colorScheme).toEqual([width, height]);
      const search = (await page.getByRole("combobox").boundingBox())!;
      expect(search.x + search.width, colorScheme).toBeLessThanOrEqual(width);
      expect(errors, colorScheme).toEqual([]);
    }
    await page.close();
    await server.close();
  });
});

it("scrolls through 250 containers and 2,000 connections without errors, and prints the CPU time of a frame", async () => {
  const server = await serveScene(SCENES["250 containers"]!);
  const page = await openMap(browser, server.url, { width: 1280, height: 800 }, errors);
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const used = async (): Promise<number> =>
    (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration")!.value * 1000;
  const before = await used();
  // Ten seconds of scrolling up and down, with the pointer over one box after another, while readings arrive.
  const frames = page.evaluate(`new Promise((done) => {
    const stage = document.querySelector("main");
    const begin = performance.now();
    let frames = 0;
    const step = (now) => {
      frames += 1;
      stage.scrollTop = (1 - Math.cos((now - begin) / 700)) / 2 * (stage.scrollHeight - stage.clientHeight);
      if (now - begin < 10_000) requestAnimationFrame(step);
      else done(frames);
    };
    requestAnimationFrame(step);
  })`) as Promise<number>;
  let isOver = false;
  const over = frames.then(() => {
    isOver = true;
  });
  for (let n = 0; !isOver; n++) await page.mouse.move(100 + ((n * 37) % 800), 100 + ((n * 53) % 600));
  await over;
  const needed = ((await used()) - before) / (await frames);
  console.log(`${await frames} frames in 10 s, ${needed.toFixed(1)} ms of the processor each`);
  expect(errors).toEqual([]);
  await page.close();
  await server.close();
});
