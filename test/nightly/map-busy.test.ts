// The map of a crowded server, on a laptop: what is on its first screen, and whether its lines can be told apart.
// @needs map-page
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from "vitest";
import { busyServer, NEW, row, SHOP } from "../support/map/busy-server.ts";
import { layoutDefects, openMap, serveLines, startBrowser } from "../support/map/map-browser.ts";

const LAPTOP = { width: 1440, height: 850 };
const MINERS = [row("feeds/miniflux", "pool.supportxmr.com", 3333, NEW), row("torrent/aria2", "45.9.148.21", 4444, NEW)];

let browser: Browser;
const errors: string[] = [];
beforeAll(async () => {
  browser = await startBrowser();
});
afterEach(() => expect(errors).toEqual([]));
afterAll(() => browser?.close());

async function open(lines: Parameters<typeof serveLines>[0]): Promise<Page> {
  const server = await serveLines(lines);
  const page = await openMap(browser, server.url, LAPTOP, errors);
  onTestFinished(async () => {
    await page.close();
    await server.close();
  });
  return page;
}

const cardOf = (page: Page, name: string): Locator => page.getByRole("region", { name, exact: true });
const peersOf = (page: Page, name: string): Promise<string[]> => cardOf(page, name).locator(".peer .name").allTextContents();

/**
 * Reads the lines from the picture: "api > db" for each path from one box of the card to another. `merged` has the pairs of lines that
 * run within 3 pixels of each other for longer than a crossing takes, although they have neither end in common.
 */
const linesOf = (card: Locator): Promise<{ lines: string[]; merged: string[] }> =>
  card.evaluate((element) => {
    const origin = document.querySelector(".wires")!.getBoundingClientRect();
    const boxAt = ({ x, y }: DOMPoint): string | undefined =>
      [...element.querySelectorAll(".box")]
        .find((box) => {
          const { left, right, top, bottom } = box.getBoundingClientRect();
          return x + origin.x > left - 7 && x + origin.x < right + 1 && y + origin.y > top && y + origin.y < bottom;
        })
        ?.querySelector(".name")?.textContent ?? undefined;
    const all = [...document.querySelectorAll<SVGPathElement>(".wires path:not(.tip)")].flatMap((path) => {
      const from = boxAt(path.getPointAtLength(0));
      const to = boxAt(path.getPointAtLength(path.getTotalLength()));
      const points = Array.from({ length: path.getTotalLength() / 3 }, (_, n) => path.getPointAtLength(3 * n)).map(({ x, y }) => ({
        x,
        y,
      }));
      return from === undefined ? [] : { from, to, points, text: `${from} > ${to}` };
    });
    const merged = all.flatMap((one, at) =>
      all.slice(at + 1).flatMap((other) => {
        if (one.from === other.from || one.to === other.to) return [];
        const near = one.points.filter((a) => other.points.some((b) => Math.hypot(a.x - b.x, a.y - b.y) < 3));
        return near.length > 8 ? `${one.text} and ${other.text}` : [];
      }),
    );
    return { lines: all.map(({ text }) => text), merged };
  });

it("puts new servers before known ones and domains before addresses, with one row for a swarm", async () => {
  const page = await open(() => busyServer(MINERS));
  expect((await peersOf(page, "feeds"))[0]).toBe("supportxmr.com");
  expect(await peersOf(page, "torrent")).toEqual(["45.9.148.21", "opentrackr.org", "140 addresses"]);
  expect(await peersOf(page, "media")).toEqual(["thetvdb.com", "servarr.com", "11.200.0.1", "140 addresses"]);
  expect((await page.locator("aside .new li").allTextContents()).slice(0, 2)).toEqual([
    "feeds/miniflux → pool.supportxmr.com 3333",
    "torrent/aria2 → 45.9.148.21 4444",
  ]);
  expect(await layoutDefects(page)).toEqual([]);
  await cardOf(page, "media").getByRole("link", { name: "140 addresses" }).click();
  await cardOf(page, "Addresses that media calls").getByRole("link", { name: "11.100.139.7" }).waitFor();
});

it("fills a card that its neighbour has made tall", async () => {
  const services = Array.from({ length: 7 }, (_, n) => row(`home/sensor-${n}`, "home/mosquitto", 1883));
  const page = await open(() => busyServer(services));
  expect(await cardOf(page, "home").locator(".box.service").count()).toBe(10);
  expect(await peersOf(page, "feeds")).toHaveLength(10);
  expect(await layoutDefects(page)).toEqual([]);
});

it("draws each line of a project with 15 services apart from the others, also in its close-up", async () => {
  const page = await open(busyServer);
  const calls = Object.entries(SHOP).flatMap(([client, servers]) => servers.map((server) => `${client} > ${server}`));
  const inOverview = await linesOf(cardOf(page, "shop"));
  expect(inOverview.lines.sort()).toEqual(calls.map((call) => call.replace(/\w+\.(?=\w+\.)/, "")).sort());
  expect(inOverview.merged).toEqual([]);
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await page.locator(".large").waitFor();
  const inCloseUp = await linesOf(cardOf(page, "shop"));
  expect(inCloseUp.lines.sort()).toEqual([...calls, "proxy/traefik > gateway"].sort());
  expect(inCloseUp.merged).toEqual([]);
  expect(await layoutDefects(page)).toEqual([]);
});
