// Follows docs/tutorial.md on stock Debian 13 (test/support/manual/tutorial-scene.ts). The commands and files are read from the page, and each
// test checks what the prose of its section promises. What the reader does in Miniflux's pages is done through its API.
//
// The option -u writes new output into the page.
// @needs image:postgres:17
// @reads docs/tutorial.md

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { parse, stringify } from "yaml";
import { ROOT } from "../../src/base/paths.ts";
import { imageFolder, pull } from "../support/apps/images.ts";
import { POSTGRES } from "../support/apps/recipes.ts";
import { type Background, Host, Lab } from "../support/hosts.ts";
import { blocksOf, codeOf, expectShown, isComposeFile, type PageHost, run, type Step } from "../support/manual/pages.ts";
import { DOMAIN, FEED_TITLE, type Scene, startScene } from "../support/manual/tutorial-scene.ts";
import { openMap } from "../support/map/map-browser.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { browserOn } from "../support/stock/stock-store.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const PAGE = "docs/tutorial.md";
const WAITING = { timeout: 60_000, interval: 250 };
const [FIRST_FILE, ADDED_LINES] = codeOf(PAGE).filter(isComposeFile);
const [FEED, OTHER_FEED] = Array.from(readFileSync(join(ROOT, PAGE), "utf8").matchAll(/`(https:\S+\/feed\.\w+)`/g), ([, url]) => url);
/** Commands that run until Ctrl-C, and the end of what they print at first. */
const LASTING: Readonly<Record<string, RegExp>> = { "weft forward": /proxy\.pac\n/, "weft map": /http:\S+\n/ };

const lab = new Lab();
let scene: Scene;
let password: string;
const unread = blocksOf(PAGE);
const printed = new Map<Step, string>();
/** The last of those commands. */
let running: Background;

/** Each command is a new login, which continues in the folder of the last one. All commands must succeed. */
const terminal = (machine: StockMachine): PageHost => ({
  async type(command) {
    const ready = Object.entries(LASTING).find(([start]) => command.startsWith(start))?.[1];
    if (ready !== undefined) {
      running = machine.background(`echo $$ > /tmp/running; exec ${command}`);
      await running.until(ready);
      return { code: 0, output: running.stdout };
    }
    const type = (): Promise<string> => machine.must(`cd "$(cat /tmp/folder 2>/dev/null)" && ${command} && pwd > /tmp/folder`);
    if (command.startsWith("weft connections")) await expect.poll(type, WAITING).toMatch(/^news\/app /m);
    return { code: 0, output: await type() };
  },
});

/** Types the page's next block of commands. A block without prompts is typed on each of `machines`. */
async function typeNext(section: string, ...machines: readonly StockMachine[]): Promise<void> {
  const block = unread.shift()!;
  expect(block.section).toContain(section);
  const { a, b, laptop } = scene;
  if (block.language === "sh") await Promise.all(machines.map((machine) => run(block.steps, { a: terminal(machine) })));
  else for (const entry of await run(block.steps, { a: terminal(a), b: terminal(b), laptop: terminal(laptop) })) printed.set(...entry);
}

const api = (path: string, ...options: readonly string[]): Promise<string> =>
  scene.lan.visit(`https://${DOMAIN}/v1/${path}`, "--user", `admin:${password}`, "--max-time", "30", ...options);
const subscribe = (url: string | undefined): Promise<string> => api("feeds", "--data", JSON.stringify({ feed_url: url, category_id: 1 }));
const containers = (machine: StockMachine): Promise<string> => machine.must("docker ps --format '{{.Names}}'");

async function expectRefresh(): Promise<void> {
  const requests = (): number => scene.feeds.stdout.split("miniflux.app/feed.xml").length;
  await expect.poll(() => api("feeds"), WAITING).toContain(FEED_TITLE);
  const before = requests();
  expect(await api("feeds/1/refresh", "--request", "PUT")).toBe("204");
  await expect.poll(requests).toBeGreaterThan(before);
}

async function expectRefusal(): Promise<void> {
  expect(await subscribe(OTHER_FEED)).toMatch(/lookup go\.dev.* 500$/);
  expect(scene.feeds.stdout).not.toContain("go.dev");
}

beforeAll(async () => {
  scene = await startScene(lab);
});
afterAll(() => lab.dispose());

it("installs Docker and Weft", async () => {
  const { a, b } = scene;
  await typeNext("Install", a, b);
  await typeNext("Install");
  await Promise.all([pull(a, "miniflux/miniflux"), pull(a, "postgres:17"), pull(b, "postgres:17", "miniflux/miniflux")]);
});

it("sees what a project on Docker's bridge talks to", async () => {
  await typeNext("See");
  password = await scene.a.must(". news/.env && echo $PASSWORD");
  await scene.a.write("news/compose.yaml", FIRST_FILE!.text);
  await typeNext("See");
});

it("serves the site with HTTPS", async () => {
  const [file, { services, networks }] = [parse(FIRST_FILE!.text), parse(ADDED_LINES!.text)];
  Object.assign(file.services.app, services.app);
  await scene.a.write("news/compose.yaml", stringify({ ...file, networks }));
  await typeNext("HTTPS");
  await expect.poll(() => scene.lan.visit(`https://${DOMAIN}/`), WAITING).toMatch(/Sign In - Miniflux.* 200$/s);
  expect(await subscribe(FEED)).toMatch(/ 201$/);
});

it("allows the known feed, and refuses another", async () => {
  await expect.poll(() => scene.a.must("weft connections --since 1h news"), WAITING).toContain("miniflux.app");
  await typeNext("allowlist");
  await expectRefresh();
  await expectRefusal();
  await typeNext("allowlist");
});

it("moves the database to the second host, with its data and the allowlist", async () => {
  for (let block = 0; block < 3; block++) await typeNext("second host");
  for (const machine of [scene.a, scene.b]) await machine.must("cd news && docker compose up -d");
  expect([await containers(scene.a), await containers(scene.b)]).toEqual(["news-app-1", "news-db-1"]);
  await expectRefresh();
  await expectRefusal();
  for (const machine of [scene.a, scene.b]) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
  expect(scene.lan.orders).toBe(1);
});

it("encrypts the database's answers between the hosts", async () => {
  const { a, b } = scene;
  const app = new Host(`${a.system.root}/proc/${await a.must("docker inspect --format '{{.State.Pid}}' news-app-1")}/ns/net`);
  const inside = await LinkCapture.start(lab, app, "any", "tcp port 5432");
  const between = await LinkCapture.start(lab, a.system.network, "eth0", `host ${b.address}`);
  expect(await api("feeds")).toContain(FEED_TITLE);
  expect(readFileSync(await inside.stop()).includes(FEED_TITLE)).toBe(true);
  expect(readFileSync(await between.stop()).includes(FEED_TITLE)).toBe(false);
  expect(await fieldsOf(between.file, `esp && ip.src == ${b.address}`, ["esp.spi"])).not.toEqual([]);
});

it("lets the laptop query the database", async () => {
  await typeNext("laptop");
  const psql = [
    "chroot",
    join(await imageFolder("postgres:17"), "image"),
    `${POSTGRES}/psql`,
    `postgres://postgres:${password}@127.0.0.1:5432`,
  ];
  expect((await scene.laptop.system.network.must([...psql, "-Atc", "select title from feeds"])).trim()).toBe(FEED_TITLE);
  await scene.laptop.must("kill -INT $(cat /tmp/running)");
  await running.ended;
});

it("shows both hosts on the laptop's map", async () => {
  await typeNext("laptop");
  const browser = await browserOn(scene.laptop);
  const errors: string[] = [];
  try {
    const page = await openMap(browser, /http:\S+/.exec(running.stdout)![0], { width: 1100, height: 800 }, errors);
    await expectRefresh();
    await expectRefusal();
    for (const text of [/app on a/, /db on b/, /miniflux\.app/, /go\.dev ?, refused/])
      await expect.poll(() => page.locator("body").ariaSnapshot(), WAITING).toMatch(text);
    expect(errors).toEqual([]);
  } finally {
    await browser.close();
    running.child.stdin!.end();
  }
});

it("cleans up", async () => {
  const machines = [scene.a, scene.b];
  await typeNext("Clean up", ...machines);
  for (const machine of machines) {
    expect(await machine.must("docker ps -aq; docker volume ls -q; ip -oneline link; sudo iptables-save")).not.toMatch(/weft|news/i);
    expect(await machine.system.network.must(["nft", "list", "tables"])).not.toContain("weft");
  }
});

it("has typed all commands, and the page shows what they print", async () => {
  expect(unread).toEqual([]);
  await expectShown(PAGE, printed);
});
