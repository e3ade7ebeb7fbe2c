// The page of `weft map` in Debian's Chromium. test/nightly/map.test.ts has all sizes, colours and speeds.
// @needs map-page
import { EventEmitter, once } from "node:events";
import axe from "axe-core";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type MapServer, serveMap } from "../../../../src/map/serve.ts";
import { cli } from "../../../support/cli.ts";
import { serveApi } from "../../../support/fakes/api.ts";
import { openMap, readPage, serveScene, startBrowser } from "../../../support/map/map-browser.ts";
import { crowd, MapScene, shop, shopOnHosts, sites } from "../../../support/map/map-scenes.ts";
import { call, failed, visit } from "../../../support/map/sightings.ts";

const EVIL = "<img src=x onerror=alert(1)>";

let browser: Browser;
let server: MapServer;
const errors: string[] = [];
beforeAll(async () => {
  server = await serveScene(() => {
    const scene = shop();
    const evil = scene.end("sandbox", EVIL, "<b>office</b>", { services: ["<i>all</i>"] });
    scene.drop(evil, scene.end("outside", "<u>example</u>"), 443, "<s>no</s>", EVIL, "<a href=//x>policy</a>");
    return scene;
  });
  browser = await startBrowser();
});
afterAll(async () => {
  await browser?.close();
  await server?.close();
});

it("shows who talks to whom, and says what doesn't get through and why", async () => {
  // As `weft map` opens it.
  const page = await openMap(browser, server.linkFor(process.getuid!()), { width: 1280, height: 800 }, errors);
  expect(page.url()).toBe(`http://127.0.0.1:${server.port}/`);
  await page.getByRole("button", { name: /^postgres 9\d Mbit\/s.*machine, with problems$/ }).click();
  const details = page.getByRole("complementary", { name: "Details" });
  await details.getByText("refused by policy only-api", { exact: true }).first().waitFor();
  await details.getByText("weft trace web-2 postgres").waitFor();
  expect(await details.getByRole("heading").allTextContents()).toEqual(["postgres", "Doesn't get through", "Connections from"]);
  await page.keyboard.press("Escape");
  await details.getByRole("heading", { name: "Busiest" }).waitFor();

  // By keyboard: search, follow a line up to a caller, open it, and see its connections.
  await page.keyboard.press("/");
  await page.keyboard.type("payments");
  await page.keyboard.press("Enter");
  await details.getByRole("heading", { name: "api.payments.example" }).waitFor();
  await details.getByRole("button", { name: /^api/ }).press("Enter");
  await details.getByText(/^\d+ → tcp 443, https$/).waitFor();

  // Names are text. The browser would refuse to make HTML of them, and report it.
  expect(await page.locator("img, u, s, i:not(.sample), a").count()).toBe(0);
  expect(await page.getByRole("button", { name: EVIL }).count()).toBeGreaterThan(0);
  expect(errors).toEqual([]);
  await page.close();
});

it("shows the whole names of servers, also in an open stack", async () => {
  const alone = ["api.payments.example", "www.mammoth-memo.example"];
  const stacked = Array.from({ length: 9 }, (_, n) => `feeds.newspaper-${n}.example`);
  const servers = await serveScene(() => {
    const scene = new MapScene();
    for (const [client, names] of Object.entries({ app: alone, reader: stacked })) {
      const from = scene.end("sandbox", client, "shop");
      for (const name of names) scene.talk(from, scene.end("outside", name, "shop"), 443, 100, 100);
    }
    return scene;
  });
  const page = await openMap(browser, servers.url, { width: 1280, height: 800 }, errors);
  await page.locator(".box.many").click();
  await page.locator("[data-fold]").click();
  await page.locator(".box .name", { hasText: /8\.example$/ }).waitFor();
  const whole = await page
    .locator(".box .name")
    .evaluateAll((all) => all.flatMap((one) => (one.scrollWidth > one.clientWidth ? [] : one.textContent)));
  expect(whole).toEqual(expect.arrayContaining([...alone, ...stacked]));
  await page.close();
  await servers.close();
});

it("says on which host of a cluster a box is, and which host is missing", async () => {
  const hosts = await serveScene(shopOnHosts);
  const page = await openMap(browser, hosts.url, { width: 1280, height: 800 }, errors);
  await page.getByText("db-4 missing").waitFor();
  await page.getByText(/^Host db-4 is missing: host 192\.0\.2\.4:7946 can't be reached/).waitFor();
  for (const name of ["bridge on db-1", "bridge on db-2", "shop"]) await page.getByText(name, { exact: true }).waitFor();
  await page.getByRole("button", { name: /^proxy on db-1/ }).waitFor();
  await page.getByRole("button", { name: /^web-2 on db-2.*with problems$/ }).click();
  await page.getByText("container on host db-2").waitFor();
  await page.getByText("On host db-2:").waitFor();
  expect(errors).toEqual([]);
  await page.close();
  await hosts.close();
});

it("finds a service by its domain, and says why a domain is closed", async () => {
  const scene = sites();
  scene.domain(`wiki.internal/${EVIL}`, "wiki", { open: false, problem: `it answers with ${EVIL}` });
  const doors = await serveScene(() => scene);
  const page = await openMap(browser, doors.url, { width: 1280, height: 800 }, errors);
  const details = page.getByRole("complementary", { name: "Details" });
  await page.getByRole("status").getByText("2 domains closed").waitFor();
  await details.getByRole("button", { name: "blog.example.com to blog:80 Closed: service blog has no serving member." }).waitFor();
  await page.getByRole("combobox").fill("wiki.internal");
  await page.keyboard.press("Enter");
  await details.getByRole("heading", { name: "wiki", exact: true }).waitFor();
  await details.getByRole("button", { name: `wiki.internal/${EVIL} to wiki:80 Closed: it answers with ${EVIL}.` }).waitFor();
  expect(await details.getByText("example.com").count()).toBe(0);
  expect(await page.locator("img").count()).toBe(0);
  expect(errors).toEqual([]);
  await page.close();
  await doors.close();
});

it("leaves boxes where they are on the screen when others come, and scrolls to what is searched", async () => {
  const scene = crowd(60, 120, 0);
  const comes = new EventEmitter();
  const changing = await serveMap({
    port: 0,
    page: readPage(),
    async *lines(signal) {
      const first = scene.next();
      yield { host: "db-1", reading: first };
      // After some readings the page takes for granted that it knows who talks to whom.
      for (let second = 0; second < 8; second++) yield { reading: scene.next() };
      await once(comes, "now", { signal });
      const server = { ...first.ends[0]!, number: 900, id: "new", name: "newcomer", address: "10.9.9.9" };
      const client = { ...server, number: 901, kind: "outside", id: "", name: "", networkId: "", networkName: "", address: "203.0.113.99" };
      const call = { ...first.connections[0]!, number: "9000", client: 901, server: 900 };
      yield { reading: { ...scene.next(), ends: [server, client], connections: [call] } };
      await once(signal, "abort");
    },
  });
  const page = await openMap(browser, changing.url, { width: 1100, height: 600 }, errors);
  const rects = async (): Promise<Map<string, number[]>> =>
    new Map(
      (await page.evaluate(
        `[...document.querySelectorAll("main button.box")].map((box) => { const { x, y } = box.getBoundingClientRect(); return [box.dataset.key, [Math.round(x), Math.round(y)]]; })`,
      )) as [string, number[]][],
    );
  const before = await rects();
  comes.emit("now");
  const newcomer = page.getByRole("button", { name: /^newcomer/ });
  await newcomer.first().waitFor();
  await page.getByRole("button", { name: "Rearrange" }).waitFor();
  const after = await rects();
  expect([...before].filter(([key, place]) => String(after.get(key)) !== String(place))).toEqual([]);

  await page.keyboard.press("/");
  const [lowest] = [...after].reduce((one, other) => (other[1][1]! > one[1][1]! ? other : one));
  await page.keyboard.type(lowest.replace(/^.* /, ""));
  await page.keyboard.press("Enter");
  await expect.poll(async () => (await rects()).get(lowest)![1]!).toBeLessThan(600);
  expect(errors).toEqual([]);
  await page.close();
  await changing.close();
});

it("has no defect that axe finds", async () => {
  const page = await openMap(browser, server.url, { width: 1280, height: 800 }, errors);
  const { violations } = (await page.evaluate(`${axe.source}; axe.run()`)) as axe.AxeResults;
  expect(violations.map(({ id, nodes }) => ({ id, nodes: nodes.map(({ html, failureSummary }) => ({ html, failureSummary })) }))).toEqual(
    [],
  );
  expect(errors).toEqual([]);
  await page.close();
});

it("says what to do without the secret", async () => {
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${server.port}/`);
  await page.getByRole("heading", { name: "The URL is incomplete" }).waitFor();
  await page.close();
});

it("shows a past period with totals, refused names and what the history lacks", async () => {
  const api = await serveApi();
  const { history, clock, socketPath } = api;
  history.add(call("old/job", "old.example", 443));
  clock.now = "2026-02-10T12:00:00.000Z";
  history.add(visit("93.184.216.34", "edge/proxy", 443, { connections: 9000, sentBytes: 40e6 }));
  history.add(call("edge/proxy", "shop/app", 8000, { connections: 9000, receivedBytes: 30e6 }));
  history.add(call("shop/app", "shop/db", 5432));
  history.add(call("shop/app", "api.payments.example", 443, { connections: 311 }));
  history.add(call("shop/app", "drop.evil.example", 0, { ...failed("refused"), protocol: "" }));
  history.add(call("backup", "192.168.1.20", 445, failed("closed")));
  clock.now = "2026-02-12T12:00:00.000Z";
  history.tick();
  clock.now = "2026-02-12T12:00:01.000Z";
  const [stop, output] = [new AbortController(), new EventEmitter()];
  const printed = once(output, "text");
  const onOutput = (text: string): void => void output.emit("text", text);
  const running = cli(["map", "--since", "7d", "--port", "0", "--no-open"], { socketPath, interrupted: stop.signal, onOutput });
  try {
    const page = await openMap(browser, String((await printed)[0]).trim(), { width: 1280, height: 800 }, errors);
    await page.getByRole("heading", { name: "Who talks to whom on node-a, last 7d" }).waitFor();
    await page.getByText("18,312 connections").waitFor();
    const details = page.getByRole("complementary", { name: "Details" });
    await details.getByText(/^Nothing was recorded for 6d 23h from/).waitFor();
    expect(await page.getByText(/old\.example|no problems|bit\/s/).count()).toBe(0);
    await page.getByRole("button", { name: /^refused ?: shop\/app to drop\.evil\.example/ }).click();
    await details.getByText("lookup · 1 attempt · last 2 days ago").waitFor();
    await page.keyboard.press("Escape");
    await details.getByRole("button", { name: /api\.payments\.example/ }).click();
    await details.getByText(/311 connections in 2 days/).waitFor();
    expect(errors).toEqual([]);
    await page.close();
  } finally {
    stop.abort();
    await running;
    await api.close();
  }
}, 120_000);
