// The page of `weft map` as people have it: on large and small screens, light and dark, with nothing and with very much to show.
import axe from "axe-core";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { openMap, serveScene, startBrowser } from "../support/map/map-browser.ts";
import { company, crowd, MapScene, shop, shopOnHosts, sites } from "../support/map/map-scenes.ts";

const SCENES: Readonly<Record<string, () => MapScene>> = {
  nothing: () => new MapScene(),
  "a shop": shop,
  "a cluster": shopOnHosts,
  "sites behind the front door": sites,
  "30 boxes": () => crowd(30, 120, 2),
  "200 boxes": () => crowd(200, 2000, 5),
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

/** Ten boxes with more failures than their lines have room for. */
function failures(): MapScene {
  const scene = new MapScene();
  const ends = [..."abcdefghij"].map((name) => scene.end("sandbox", name, "a-network-with-a-long-name"));
  for (const [n, one] of ends.slice(0, 4).entries()) {
    scene.talk(one, ends[9 - n]!, 5432, 100, 100);
    for (const other of ends.slice(5)) scene.drop(one, other, 80, "policy-refused", "", n % 2 === 0 ? "policy MEMBERS-WWW" : "port closed");
  }
  return scene;
}

/** Returns the rectangles of boxes, buttons and titles, and of the texts that the canvas gets in the next redraw. */
const TEXTS = `new Promise((done) => {
  const canvas = document.querySelector(".world canvas");
  const context = canvas.getContext("2d");
  const { x: left, y: top } = canvas.getBoundingClientRect();
  let drawn = [];
  const { clearRect, fillText } = CanvasRenderingContext2D.prototype;
  context.clearRect = (...all) => {
    drawn = [];
    clearRect.apply(context, all);
    setTimeout(() => {
      const parts = [...document.querySelectorAll(".world .box, .world .mark, .frame p, .around .title")];
      done([...drawn, ...parts.map((one) => ({ text: one.textContent, ...one.getBoundingClientRect().toJSON() }))]);
    });
  };
  context.fillText = (text, x, y) => {
    const { width } = context.measureText(text);
    drawn.push({ text, left: left + x - width / 2, right: left + x + width / 2, top: top + y - 6, bottom: top + y + 6 });
    fillText.call(context, text, x, y);
  };
})`;

it.each(Object.entries({ shop, sites, company, failures }))("has no text that overlaps another, in the scene %s", async (_, scene) => {
  const server = await serveScene(scene);
  const page = await openMap(browser, server.url, { width: 1440, height: 900 }, errors);
  await page.emulateMedia({ reducedMotion: "reduce" });
  await page.reload();
  await page.locator(".box").first().waitFor();
  const texts = (await page.evaluate(TEXTS)) as { text: string; left: number; right: number; top: number; bottom: number }[];
  const overlaps = texts.flatMap((a, n) =>
    texts
      .slice(n + 1)
      .flatMap((b) => (a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom ? `${a.text} | ${b.text}` : [])),
  );
  expect(texts.length).toBeGreaterThan(15);
  expect([...overlaps, ...errors]).toEqual([]);
  await page.close();
  await server.close();
});

it("scrolls through 200 boxes and 2,000 connections without errors, and prints the CPU time of a frame", async () => {
  const server = await serveScene(SCENES["200 boxes"]!);
  const page = await openMap(browser, server.url, { width: 1280, height: 800 }, errors);
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const used = async (): Promise<number> =>
    (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration")!.value * 1000;
  const before = await used();
  // Ten seconds of scrolling up and down, with the pointer over one box after another, while readings arrive.
  const frames = page.evaluate(`new Promise((done) => {
    const stage = document.querySelector(".stage");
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
