// Shows the map of a made-up host in a real browser. The first two readings come together, so there are rates.
// @needs map-page chromium
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { type Browser, chromium, type Page } from "playwright-core";
import { MAP_PAGE_PATH } from "../../../src/base/paths.ts";
import { withDomains } from "../../../src/map/domains.ts";
import type { MapLine } from "../../../src/map/line.ts";
import { type MapServer, serveMap } from "../../../src/map/serve.ts";
import type { MapScene } from "./map-scenes.ts";

const SECOND_MS = 1000;

export const readPage = (): string => readFileSync(MAP_PAGE_PATH, "utf8");

export const serveScene = (scene: () => MapScene): Promise<MapServer> =>
  serveMap({
    port: 0,
    page: readPage(),
    async *lines(signal) {
      const own = scene();
      yield { host: "db-1", cluster: own.isCluster };
      if (own.domains.length > 0) yield { door: own.door };
      yield withDomains({ faults: own.faults, reading: own.next() });
      for (;;) {
        yield { faults: own.faults, reading: own.next() };
        await wait(SECOND_MS, undefined, { signal });
      }
    },
  });

/** Sends these lines, and then nothing more. */
export const serveLines = (lines: () => Iterable<MapLine> | AsyncIterable<MapLine>): Promise<MapServer> =>
  serveMap({
    port: 0,
    page: readPage(),
    async *lines(signal) {
      yield* lines();
      await once(signal, "abort");
    },
  });

/** Debian's browser. It runs as root, so it can't sandbox itself, and only sees this server. */
export const startBrowser = (): Promise<Browser> =>
  chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--no-sandbox", "--disable-background-networking"] });

export interface Screen {
  readonly width: number;
  readonly height: number;
  readonly colorScheme?: "light" | "dark";
}

/** Opens the map and waits for its first boxes. `errors` receives errors from the page. */
export async function openMap(
  browser: Browser,
  url: string,
  { width, height, colorScheme = "light" }: Screen,
  errors: string[],
): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height }, colorScheme });
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => void (message.type() === "error" && errors.push(message.text())));
  await page.goto(url);
  await page.getByText(/^\d+ services? in /).waitFor();
  return page;
}

/** Returns the names that don't fit into their box, and the boxes that overlap or leave their card. */
export const layoutDefects = (page: Page): Promise<string[]> =>
  page.evaluate(() => {
    const isInside = (a: DOMRect, b: DOMRect): boolean => a.left >= b.left && a.right <= b.right && a.top >= b.top && a.bottom <= b.bottom;
    const overlap = (a: DOMRect, b: DOMRect): boolean => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    const all = Array.from(document.querySelectorAll(".box"), (box) => ({ box, rect: box.getBoundingClientRect() }));
    return all.flatMap(({ box, rect }, at) => {
      if (rect.width === 0) return [];
      const name = document.createRange();
      name.selectNodeContents(box.querySelector(".name") ?? box);
      const defects = all.slice(at + 1).flatMap((other) => (overlap(rect, other.rect) ? `overlaps ${other.box.textContent}` : []));
      if (!isInside(name.getBoundingClientRect(), rect) || String(name).includes("…")) defects.push("is cut");
      const marks = Array.from(box.querySelectorAll(".mark"), (mark) => mark.getBoundingClientRect());
      if (marks.some((mark) => overlap(name.getBoundingClientRect(), mark))) defects.push("is under an icon");
      if (!isInside(rect, box.closest(".card")!.getBoundingClientRect())) defects.push("leaves its card");
      return defects.map((defect) => `${box.textContent} ${defect}`);
    });
  });
