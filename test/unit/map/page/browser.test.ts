// The page of `weft map` in Debian's Chromium. test/nightly/map.test.ts has all sizes, colours and speeds.
// @needs map-page
import { EventEmitter, once } from "node:events";
import axe from "axe-core";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { MapServer } from "../../../../src/map/serve.ts";
import { cli } from "../../../support/cli.ts";
import { serveApi } from "../../../support/fakes/api.ts";
import { layoutDefects, openMap, serveScene, startBrowser } from "../../../support/map/map-browser.ts";
import { MapScene, shop, shopOnHosts, sites } from "../../../support/map/map-scenes.ts";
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
  // Names are text. The browser would refuse to make HTML of them, and report it.
  expect(await page.locator("img, u, s, a:not([href^='#/'])").count()).toBe(0);
  expect(await page.getByRole("link", { name: "<u>example</u>" }).count()).toBeGreaterThan(0);
  await page.getByRole("main").getByRole("link", { name: "<i>all</i>" }).click();
  const details = page.getByRole("complementary", { name: "Details" });
  await details.getByText(EVIL, { exact: true }).waitFor();
  await page.keyboard.press("Escape");
  await details.getByRole("heading", { name: "Busiest" }).waitFor();
  await details.getByText("weft fault rm 1").waitFor();

  await page.getByRole("link", { name: /^postgres/ }).click();
  await details.getByText("Refused by policy only-api").waitFor();
  await details.getByText("weft trace web-2 postgres").waitFor();
  await details.getByText(/^87 Mbit\/s · 12 connections/).click();
  await details.getByText("api → postgres: 88 kbit/s up, 7.2 Mbit/s down").first().waitFor();
  expect(await details.getByRole("heading").allTextContents()).toEqual(["shop/postgres", "Refused", "Failing", "Clients"]);
  expect(errors).toEqual([]);
  await page.close();
});

it.each([1280, 360])("shows long names whole, at %i px", async (width) => {
  const names = ["immich-machine-learning-with-hardware-acceleration", `${"w".repeat(60)}.example`] as const;
  const servers = await serveScene(() => {
    const scene = new MapScene();
    scene.talk(scene.end("sandbox", names[0], "shop"), scene.end("outside", names[1]), 443, 100, 100);
    return scene;
  });
  const page = await openMap(browser, servers.url, { width, height: 800 }, errors);
  expect(await page.locator(".box .name").allTextContents()).toEqual(names);
  expect(await layoutDefects(page)).toEqual([]);
  await page.close();
  await servers.close();
});

it("says on which host of a cluster a box is, and which host is missing", async () => {
  const hosts = await serveScene(shopOnHosts);
  const page = await openMap(browser, hosts.url, { width: 1280, height: 800 }, errors);
  await page.getByText("some traffic isn't shown").waitFor();
  await page.getByText(/^Host db-4 is missing: host 192\.0\.2\.4:7946 can't be reached/).waitFor();
  for (const name of ["proxy on db-1", "redis on db-2"]) await page.getByRole("link", { name }).waitFor();
  await page.getByRole("link", { name: "web ×3 on 3 hosts" }).click();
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
  await details.getByText("Closed: service blog has no serving member.").waitFor();
  await page.getByRole("combobox").fill("wiki.internal");
  await page.keyboard.press("Enter");
  await details.getByRole("heading", { name: "office/wiki", exact: true }).waitFor();
  await details.getByText(`Closed: it answers with ${EVIL}.`).waitFor();
  expect(await details.getByText("example.com").count()).toBe(0);
  expect(await page.locator("img").count()).toBe(0);
  expect(errors).toEqual([]);
  await page.close();
  await doors.close();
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
    await page.getByText("4 services in 3 projects, last 7d").waitFor();
    const details = page.getByRole("complementary", { name: "Details" });
    await details.getByText(/^Nothing was recorded for 6d 23h from/).waitFor();
    expect(await page.getByText(/old\.example|no problems|bit\/s/).count()).toBe(0);
    await details.getByText("add drop.evil.example to weft.egress of shop/app").waitFor();
    await page.getByRole("main").getByRole("link", { name: "payments.example" }).click();
    await details.getByText(/^last .* ago · 311 connections/).waitFor();
    expect(errors).toEqual([]);
    await page.close();
  } finally {
    stop.abort();
    await running;
    await api.close();
  }
}, 120_000);
