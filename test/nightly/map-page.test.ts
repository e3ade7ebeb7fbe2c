// The map of a recorded server with 8 Compose projects, on a laptop. WEFT_SCREENSHOT=docs/map.png saves its first screen.
// @needs map-page
import { EventEmitter, once } from "node:events";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from "vitest";
import type { MapLine } from "../../src/map/line.ts";
import { layoutDefects, openMap, serveLines, startBrowser } from "../support/map/map-browser.ts";
import { crowd } from "../support/map/map-scenes.ts";
import { recordedServer } from "../support/map/recorded-server.ts";
import { smallSites } from "../support/map/small-sites.ts";

const LAPTOP = { width: 1440, height: 850 };
const PROJECTS = ["dns", "git", "home", "media", "monitoring", "nextcloud", "proxy", "shop"];

let browser: Browser;
const errors: string[] = [];
beforeAll(async () => {
  browser = await startBrowser();
});
afterEach(() => expect(errors).toEqual([]));
afterAll(() => browser?.close());

async function open(lines: Parameters<typeof serveLines>[0] = recordedServer): Promise<Page> {
  const server = await serveLines(lines);
  const page = await openMap(browser, server.url, LAPTOP, errors);
  onTestFinished(async () => {
    await page.close();
    await server.close();
  });
  return page;
}

const opened = (page: Page, name: string): Promise<void> => page.locator(".large").getByRole("heading", { name, exact: true }).waitFor();

const cardsInView = (page: Page): Promise<(string | null)[]> =>
  page.locator(".card").evaluateAll((cards) =>
    cards.flatMap((card) => {
      const { top, bottom, right } = card.getBoundingClientRect();
      return top >= 0 && bottom <= innerHeight && right <= innerWidth ? card.ariaLabel : [];
    }),
  );

const places = (page: Page): Promise<string[]> =>
  page.locator(".box").evaluateAll((boxes) =>
    boxes.map((box) => {
      const { x, y } = box.getBoundingClientRect();
      return `${box.dataset.key} ${x} ${y}`;
    }),
  );

async function search(page: Page, text: string): Promise<void> {
  await page.keyboard.press("/");
  await page.keyboard.type(text);
  await page.keyboard.press("Enter");
}

it("has each project on the first screen, with whole names, its servers and its allowlists", async () => {
  const page = await open();
  expect(await cardsInView(page)).toEqual(PROJECTS);
  expect(await layoutDefects(page)).toEqual([]);
  const git = page.getByRole("region", { name: "git" });
  expect((await git.locator(".peer .name").allTextContents()).sort()).toEqual(["codeberg.org", "github.com", "npmjs.org", "pypi.org"]);
  expect(await git.getByRole("link", { name: "has an allowlist" }).locator(".name").allTextContents()).toEqual(["runner"]);
  await page.getByRole("region", { name: "home" }).getByText("uses dns/pihole").waitFor();
  if (process.env.WEFT_SCREENSHOT) await page.screenshot({ path: process.env.WEFT_SCREENSHOT });
  await page.setViewportSize({ width: 360, height: 740 });
  expect(await layoutDefects(page)).toEqual([]);
});

it("answers each of four questions with one click", async () => {
  const page = await open();
  const answer = page.getByRole("complementary");
  for (const [name, expected] of [
    ["Reached from the internet 2", /internet → shop\/postgres 5432.*PostgreSQL.*internet → proxy\/traefik 443/],
    ["New this week 2", /monitoring\/grafana → stats\.grafana\.org 443.*home\/assistant → api\.telegram\.org 443/],
    ["Refused 2", /add pypi\.org to weft\.egress of git\/runner.*add pastebin\.com to weft\.egress of shop\/worker/],
  ] as const) {
    await page.getByRole("link", { name }).click();
    await page.locator("[aria-current]", { hasText: name }).waitFor();
    expect(await answer.textContent()).toMatch(expected);
  }
  await page.getByRole("link", { name: /^forgejo/ }).click();
  await opened(page, "git/forgejo");
  const peers = await page.locator(".peer .name").allTextContents();
  expect(peers).toEqual(expect.arrayContaining(["proxy/traefik", "git/runner", "git/db", "api.github.com", "github.com", "codeberg.org"]));
  expect(await layoutDefects(page)).toEqual([]);
});

it("keeps the view in the address bar", async () => {
  const page = await open();
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await opened(page, "shop");
  await page.getByRole("link", { name: /^web/ }).click();
  await page.waitForURL(/#\/name\/shop\/web$/);
  await page.reload();
  await opened(page, "shop/web");
  await page.goBack();
  await opened(page, "shop");
});

it("works by keyboard", async () => {
  const page = await open();
  await search(page, "stripe");
  await opened(page, "stripe.com");
  await search(page, "git-db-1");
  await opened(page, "git/db");
  await page.keyboard.press("Escape");
  await page.locator("[data-key='git/db']:focus").waitFor();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await opened(page, "git/forgejo");
  await page.keyboard.press("ArrowLeft");
  await page.locator(".box:focus").waitFor();
});

it("moves no box when connections end and a new server appears", async () => {
  const change = new EventEmitter();
  const changed = once(change, "now");
  const page = await open(async function* (): AsyncGenerator<MapLine> {
    const lines = recordedServer();
    yield* lines;
    await changed;
    const history = lines.findLast((line) => line.history)!.history!;
    const readings = lines.flatMap((line) => line.reading ?? []);
    const connections = readings.flatMap((one) => one.connections).map((one) => ({ ...one, ended: true }));
    yield { reading: { ...readings.at(-1)!, connections } };
    const added = { ...history.rows.find(({ peer }) => peer === "api.met.no")!, peer: "aaa.example" };
    yield { history: { ...history, rows: [added, ...history.rows] }, reading: { ...readings.at(-1)!, connections: [] } };
  });
  const before = await places(page);
  change.emit("now");
  await page.getByRole("link", { name: "aaa.example" }).waitFor();
  expect(await places(page)).toEqual(expect.arrayContaining(before));
});

it("tells the host's own sites from other servers of their domain", async () => {
  const page = await open(smallSites);
  const peers = (project: string): Promise<string[]> => page.getByRole("region", { name: project }).locator(".peer").allTextContents();
  expect((await peers("mon")).sort()).toEqual(["6 own sites, served here", "example.com"]);
  expect((await peers("shop")).sort()).toEqual(["shop.example.com, served here", "wordpress.org"]);
  expect(await peers("auth")).toEqual(["git.example.com, served here"]);
});

it.each([1440, 1100, 360])("breaks no service's name in mid-word at a width of %i", async (width) => {
  const page = await open(smallSites);
  await page.setViewportSize({ width, height: LAPTOP.height });
  const lines = await page
    .locator(".box.service .name")
    .evaluateAll((names) => names.map((name) => ({ text: name.textContent!, count: name.getClientRects().length })));
  expect(lines.map(({ text }) => text)).toContain("prometheus");
  expect(lines.filter(({ text, count }) => count > text.split("-").length)).toEqual([]);
  expect(await layoutDefects(page)).toEqual([]);
});

it("gives a card with one line no room for more, so that 13 projects fit on the screen", async () => {
  const page = await open(smallSites);
  expect(await cardsInView(page)).toHaveLength(13);
  for (const name of ["auth", "backup", "wiki"]) {
    const card = page.getByRole("region", { name });
    const line = (await card.locator(".box.service").boundingBox())!;
    expect((await card.boundingBox())!.height).toBeLessThan(4 * line.height);
  }
});

it("shows 250 containers, and brings what is searched into view", async () => {
  const page = await open(() => [{ host: "db-1", reading: crowd(250, 2000).next() }]);
  expect(await page.locator(".box.service").count()).toBe(250);
  expect(await layoutDefects(page)).toEqual([]);
  await search(page, "customer-25/worker");
  await opened(page, "customer-25/worker");
  expect(await cardsInView(page)).toEqual(["customer-25/worker"]);
});
