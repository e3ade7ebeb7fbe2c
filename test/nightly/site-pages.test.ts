// The site that scripts/site.ts makes of the manual, in Chromium. test/nightly/site.test.ts repeats the slow checks for every page.
// @reads README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/ bench/README.md test/support/oracle/differences.md
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { DESKTOP, overflowPx, PHONE, type ShownSite, showSite, violationsOf } from "../support/manual/manual-site.ts";

let site: ShownSite;
let desktop: Page;
let phone: Page;
beforeAll(async () => {
  site = await showSite();
  desktop = await site.open("", DESKTOP);
  phone = await site.open("", PHONE);
}, 120_000);
afterAll(() => site?.close());
afterEach(() => expect(site.problems.splice(0)).toEqual([]));

const menuOf = (page: Page) => page.getByRole("navigation", { name: "Manual" });

it("has a page for each document", () => {
  const manual = readdirSync(join(ROOT, "docs")).flatMap((name) => (name.endsWith(".md") ? [`docs/${name}`] : []));
  const documents = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", ...manual];
  expect(site.pages).toEqual(expect.arrayContaining(documents.map((path) => path.replace("README", "index").replace(/md$/, "html"))));
});

it("has no link, anchor or image that leads nowhere, and loads nothing from elsewhere", async () => {
  // The browser parses each page without showing it.
  const pages = (await desktop.evaluate(`Promise.all(${JSON.stringify(site.pages)}.map(async (path) => {
    const url = ${JSON.stringify(site.url)} + path;
    const page = new DOMParser().parseFromString(await (await fetch(url)).text(), "text/html");
    const all = (selector, name) => [...page.querySelectorAll(selector)].map((one) => new URL(one.getAttribute(name), url).href);
    const ids = [...page.querySelectorAll("[id]")].map(({ id }) => id);
    return { url, ids, links: all("a[href]", "href"), loads: [...all("[src]", "src"), ...all("link", "href")], images: all("img", "src") };
  }))`)) as { url: string; ids: string[]; links: string[]; loads: string[]; images: string[] }[];

  const places = new Set(pages.flatMap(({ url, ids }) => [url, ...ids.map((id) => `${url}#${encodeURIComponent(id)}`)]));
  const origin = new URL(site.url).origin;
  const others = pages.flatMap(({ url, links }) =>
    links.filter((link) => link.startsWith(origin) && !places.has(link)).map((link) => ({ url, link })),
  );
  const images = new Set(pages.flatMap((page) => page.images));
  expect(others.filter(({ link }) => !images.has(link))).toEqual([]);
  expect(pages.flatMap(({ links }) => links)).toContain(`${site.url}proto/weft/v1/network.proto.html`);

  const loads = [...new Set(pages.flatMap((page) => page.loads))];
  expect(loads.filter((url) => !url.startsWith(site.url))).toEqual([]);
  await desktop.evaluate(`Promise.all(${JSON.stringify(loads)}.map((url) => fetch(url)))`);
  expect(images.size).toBeGreaterThan(1);
  await desktop.evaluate(`Promise.all(${JSON.stringify([...images])}.map((src) => Object.assign(new Image(), { src }).decode()))`);
});

describe("the navigation", () => {
  it("has the groups and links of docs/README.md, in its order", async () => {
    const index = readFileSync(join(ROOT, "docs/README.md"), "utf8");
    const named = [...index.matchAll(/^## (.*)|^- \[(.*?)\]/gm)].map(([, group, link]) => group ?? link);
    expect(await menuOf(desktop).locator("summary, li").allTextContents()).toEqual(named);
  });

  it("leads from the home page to the tutorial, marks it, and goes on to the next page", async () => {
    await desktop.goto(site.url);
    await menuOf(desktop).getByRole("link", { name: "Tutorial" }).click();
    await desktop.waitForURL(`${site.url}docs/tutorial.html`);
    expect(await menuOf(desktop).locator("[aria-current=page]").allTextContents()).toEqual(["Tutorial"]);
    await desktop.locator("[rel=next]").click();
    await desktop.waitForURL(`${site.url}docs/install.html`);
  });
});

describe("the search", () => {
  const results = () => desktop.getByRole("dialog").locator(".pf-result-link");

  it.each([
    { query: "wildcard certificate", page: "certificates", within: 1 },
    { query: "traefik", page: "traefik", within: 1 },
    { query: "scale to zero", page: "sleep", within: 1 },
    { query: "ufw", page: "ports", within: 1 },
    // Several pages have a part of this answer.
    { query: "weft.egress", page: "policies", within: 3 },
  ])("for $query has $page among its first $within results", async ({ query, page, within }) => {
    await desktop.goto(`${site.url}docs/dns.html`);
    await desktop.getByRole("button", { name: "Search" }).click();
    await desktop.getByRole("dialog").locator("input").fill(query);
    const found = [];
    for (let at = 0; at < within; at += 1)
      found.push(await desktop.locator(`[data-pf-result-index="${at}"] .pf-result-link`).getAttribute("href"));
    expect(found).toContain(`/repo/docs/${page}.html`);
  });

  it("works by keyboard alone, and has no defect that axe finds", async () => {
    await desktop.goto(site.url);
    await desktop.keyboard.press("Control+k");
    await desktop.getByRole("dialog").locator("input:focus").waitFor();
    await desktop.keyboard.type("traefik");
    await results().first().filter({ hasText: "Traefik" }).waitFor();
    expect(await violationsOf(desktop)).toEqual([]);
    await desktop.keyboard.press("ArrowDown");
    await desktop.keyboard.press("Enter");
    await desktop.waitForURL(`${site.url}docs/traefik.html`);
  });
});

it("copies the commands of a transcript without prompts and output", async () => {
  await desktop.goto(`${site.url}docs/clusters.html`);
  const block = desktop.locator(".code", { has: desktop.locator(".output", { hasText: /\w/ }) }).first();
  const shown = (await block.locator("code").textContent())!;
  await block.hover();
  await block.getByRole("button", { name: "Copy" }).click();
  await block.getByRole("button", { name: "Copied" }).waitFor();
  const typed = [...shown.matchAll(/^\w*\$ ((?:.*\\\n)*.*)/gm)].map(([, command]) => command);
  expect(await desktop.evaluate("navigator.clipboard.readText()")).toBe(typed.join("\n"));
});

it.each(["index.html", "docs/tutorial.html"])("has no defect that axe finds on %s", async (path) => {
  await desktop.goto(site.url + path);
  expect(await violationsOf(desktop)).toEqual([]);
});

describe("on a phone", () => {
  it.each(["index.html", "docs/tutorial.html", "docs/configuration.html", "docs/compare.html", "proto/weft/v1/network.proto.html"])(
    "%s doesn't scroll sideways",
    async (path) => {
      await phone.goto(site.url + path);
      expect(await overflowPx(phone)).toBe(0);
    },
  );

  it("a wide table scrolls by keyboard, and has no defect that axe finds", async () => {
    await phone.goto(`${site.url}docs/compare.html`);
    await phone.evaluate("[...document.querySelectorAll('.table')].find((one) => one.scrollWidth > one.clientWidth).focus()");
    await phone.keyboard.press("ArrowRight");
    await phone.waitForFunction("document.activeElement.scrollLeft > 0");
    expect(await violationsOf(phone)).toEqual([]);
  });

  it("the menu opens, closes, and leads to a page of another group", async () => {
    await phone.goto(site.url);
    const button = phone.getByRole("button", { name: "Menu" });
    expect(await menuOf(phone).isVisible()).toBe(false);
    await button.click();
    expect(await menuOf(phone).isVisible()).toBe(true);
    await phone.keyboard.press("Escape");
    expect(await menuOf(phone).isVisible()).toBe(false);
    await button.click();
    await menuOf(phone).getByText("Add hosts").click();
    expect(await violationsOf(phone)).toEqual([]);
    await menuOf(phone).getByRole("link", { name: "Clusters" }).click();
    await phone.waitForURL(`${site.url}docs/clusters.html`);
    expect(await menuOf(phone).isVisible()).toBe(false);
  });
});
