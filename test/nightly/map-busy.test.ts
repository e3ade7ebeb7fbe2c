// The map of a crowded server, on a laptop: what is on its first screen, and whether its lines can be told apart.
// @needs map-page
import { EventEmitter, once } from "node:events";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from "vitest";
import type { MapLine, MapProblem } from "../../src/map/line.ts";
import { busyServer, NEW, REFUSED, row, SHOP } from "../support/map/busy-server.ts";
import { layoutDefects, openMap, serveLines, startBrowser } from "../support/map/map-browser.ts";
import { MapScene } from "../support/map/map-scenes.ts";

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

it("doesn't stretch a card to the height of its neighbour", async () => {
  const services = Array.from({ length: 7 }, (_, n) => row(`home/sensor-${n}`, "home/mosquitto", 1883));
  const page = await open(() => busyServer(services));
  expect(await cardOf(page, "home").locator(".box.service").count()).toBe(10);
  expect(await peersOf(page, "feeds")).toHaveLength(5);
  const heightOf = async (name: string): Promise<number> => (await cardOf(page, name).boundingBox())!.height;
  expect(await heightOf("feeds")).toBeLessThan(0.7 * (await heightOf("home")));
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

const problemOf = (n: number): MapProblem => ({
  code: "data-split",
  subject: `shop/db-${n}`,
  text: `the visitors of shop/db-${n} see different data, because it runs here and on db-2, each with its own /var/lib/postgresql/data`,
  remedy:
    "give it `labels: { weft.copies: one }` on all hosts, so that only the copy on db-2 gets visitors. To keep this host's data instead, " +
    `first run \`weft project move shop/db-${n} homelab\`. To use all copies, each with its own data, give it \`labels: { weft.copies: many }\``,
  hosts: [],
});

async function itemsInView(page: Page): Promise<string[]> {
  const items = page.locator("li");
  const bottoms = await items.evaluateAll((all) => all.map((item) => item.getBoundingClientRect().bottom));
  return (await items.allInnerTexts()).filter((_, at) => bottoms[at]! <= LAPTOP.height);
}

it("has no banner and nothing red or amber for a healthy server", async () => {
  const page = await open(busyServer);
  expect(await page.locator(".problems, .urgent, .bad, .exposed, .failed, .failing li, .refused li, .box.refused").count()).toBe(0);
  expect(await page.title()).toBe("homelab: weft map");
});

it.each([
  { diagnosed: 10, refused: 0, called: 0 },
  { diagnosed: 4, refused: 3, called: 3 },
  { diagnosed: 0, refused: 10, called: 0 },
  { diagnosed: 0, refused: 0, called: 10 },
  { diagnosed: 0, refused: 8, called: 8 },
])(
  "names $diagnosed diagnostics, $refused refusals and $called new servers on the first screen",
  async ({ diagnosed, refused, called }) => {
    const services = Object.keys(SHOP).map((name) => `shop/${name}`);
    const problems = Array.from({ length: diagnosed }, (_, n) => problemOf(n));
    const rows = [
      ...services.slice(0, refused).map((service, n) => row(service, `drop-${n}.example`, 443, REFUSED)),
      ...services.slice(0, called).map((service, n) => row(service, `pool-${n}.example`, 3333, NEW)),
    ];
    const page = await open(() => busyServer(rows).toSpliced(1, 0, { problems }));
    const expected = [
      ...problems.map(({ text, remedy }) => `${text}: ${remedy.replaceAll("`", "")}`),
      ...rows.map(({ service, peer }) => `${service} → ${peer}`),
    ];
    const items = await itemsInView(page);
    expect(expected.filter((text) => !items.some((item) => item.includes(text)))).toEqual([]);
  },
);

it("shows a problem above the cards for as long as it lasts, and leads to it from other views", async () => {
  const change = new EventEmitter();
  const solved = once(change, "now");
  const page = await open(async function* (): AsyncGenerator<MapLine> {
    const lines = busyServer();
    yield* lines.toSpliced(1, 0, { problems: [{ ...problemOf(1), text: "it runs twice", hosts: ["db-2"] }] });
    await solved;
    yield { ...lines.at(-1)!, problems: [] };
  });
  const banner = page.getByRole("region", { name: "Problems" });
  await banner.getByText("on db-2: shop/db-1: it runs twice").waitFor();
  expect((await banner.boundingBox())!.y).toBeLessThan((await cardOf(page, "blog").boundingBox())!.y);
  await page.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    expect(await page.evaluate("axe.run('.problems, header').then((all) => all.violations.map((one) => one.id))")).toEqual([]);
  }
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await banner.waitFor({ state: "detached" });
  await page.getByRole("link", { name: "Problems 1" }).click();
  await banner.waitFor();
  expect((await banner.boundingBox())!.y).toBeGreaterThan(0);
  change.emit("now");
  await banner.waitFor({ state: "detached" });
  expect(await page.getByRole("link", { name: /^Problems/ }).count()).toBe(0);
});

it.each([
  ["control characters", "web\u202e\n\u001b", "web\\u202e\\n\\x1b"],
  ["Hebrew", "אתר", "אתר"],
])("keeps the text around a label with %s in its order", async (_, label, shown) => {
  const scene = new MapScene();
  const web = scene.end("container", "shop-web-1", "lab", { project: "shop", composeService: `shop/${label}` });
  scene.drop(web, scene.end("outside", "", "", { address: "192.0.2.9" }), 443, "policy-refused", "", "weft.egress");
  const page = await open(() => [{ host: "db-1", reading: scene.next() }]);
  expect(await page.locator(".service .name").textContent()).toBe(shown);
  const lefts = await page
    .locator(".refused li p:first-child > *")
    .evaluateAll((parts) => parts.map((one) => one.getBoundingClientRect().x));
  expect(lefts).toHaveLength(3);
  expect(lefts).toEqual(lefts.toSorted((a, b) => a - b));
  expect(await page.locator("body").textContent()).not.toMatch(/[\p{Cc}\p{Bidi_Control}](?<!\n)/u);
});
