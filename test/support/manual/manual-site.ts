// Builds the site with its command, serves it below a path as GitHub Pages does, and shows it in a real browser.
// @needs site-tools
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import axe from "axe-core";
import type { Page } from "playwright-core";
import { expect } from "vitest";
import { serveFolder } from "../../../scripts/site/serve.ts";
import { siteTools } from "../../../scripts/site/tools.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { type Screen, startBrowser } from "../map/map-browser.ts";

export const DESKTOP: Screen = { width: 1280, height: 800 };
export const PHONE: Screen = { width: 375, height: 667 };

/** Runs scripts/site.ts of a checkout. */
export function runSite(root: string, ...args: string[]): { status: number | null; stdout: string; stderr: string } {
  return spawnSync(process.execPath, ["scripts/site.ts", ...args], { cwd: root, encoding: "utf8" });
}

/** Makes `root` a checkout that has the site's scripts, and the given files instead of the manual. */
export async function smallCheckout(root: string, files: Readonly<Record<string, string>>): Promise<void> {
  for (const name of ["package.json", "scripts/site", "scripts/site.ts", "scripts/steps.mjs", "scripts/make-once.mjs"])
    cpSync(join(ROOT, name), join(root, name), { recursive: true });
  const tools = await siteTools();
  mkdirSync(join(root, "build"));
  symlinkSync(tools, join(root, "build", basename(tools)));
  writeFiles(root, files);
}

export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
}

export interface ShownSite {
  /** It ends with a slash. */
  readonly url: string;
  /** The paths of all pages. */
  readonly pages: readonly string[];
  /** Console errors, failed requests, and requests for anything outside of the site, which are blocked. */
  readonly problems: string[];
  open(path: string, screen: Screen): Promise<Page>;
  close(): Promise<void>;
}

/** Builds and serves this checkout's site. */
export async function showSite(): Promise<ShownSite> {
  await siteTools();
  const folder = mkdtempSync(join(tmpdir(), "weft-t-site-"));
  const built = runSite(ROOT, "--out", folder);
  if (built.status !== 0) rmSync(folder, { recursive: true });
  expect(built.status, built.stderr).toBe(0);
  const server = await serveFolder(folder, { port: 0, base: "/repo/" });
  const browser = await startBrowser();
  const problems: string[] = [];
  return {
    url: server.url,
    pages: readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(".html")),
    problems,
    async open(path, { width, height }) {
      const page = await browser.newPage({ viewport: { width, height }, permissions: ["clipboard-read", "clipboard-write"] });
      page.on("pageerror", (error) => problems.push(error.message));
      page.on("console", (message) => void (message.type() === "error" && problems.push(message.text())));
      page.on("response", (response) => void (response.status() >= 400 && problems.push(`${response.status()} ${response.url()}`)));
      await page.context().route(
        ({ href }) => !href.startsWith(server.url),
        (route) => {
          problems.push(`a request for ${route.request().url()}`);
          return route.abort();
        },
      );
      await page.goto(server.url + path);
      return page;
    },
    async close() {
      await browser.close();
      server.close();
      rmSync(folder, { recursive: true });
    },
  };
}

/** Returns what axe finds with all its default rules, in light and in dark. Only contrast can differ between the two. */
export async function violationsOf(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  const found: string[] = [];
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    // Colours are in between during a transition.
    await page.evaluate("document.getAnimations().filter((one) => one instanceof CSSTransition).forEach((one) => one.finish())");
    const options = { resultTypes: ["violations"], ...(colorScheme === "dark" && { runOnly: ["color-contrast", "link-in-text-block"] }) };
    const violations = (await page.evaluate(`axe.run(${JSON.stringify(options)}).then((all) => all.violations)`)) as axe.Result[];
    for (const { id, nodes } of violations)
      found.push(...nodes.map((node) => `${colorScheme}, ${id}: ${node.html} ${node.failureSummary}`));
  }
  return found;
}

/** Returns by how many pixels the page can scroll sideways. */
export const overflowPx = (page: Page): Promise<number> =>
  page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth");
