// Shows the map of a made-up host in a real browser. The first two readings come together, so there are rates.
// @needs map-page chromium
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { type Browser, chromium, type Page } from "playwright-core";
import { MAP_PAGE_PATH } from "../../../src/base/paths.ts";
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
      yield { faults: own.faults, reading: own.next() };
      for (;;) {
        yield { faults: own.faults, reading: own.next() };
        await wait(SECOND_MS, undefined, { signal });
      }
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
  await page.getByText(/^\d+ (sandbox|service)/).waitFor();
  return page;
}
