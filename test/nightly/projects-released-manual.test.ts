// The examples for several hosts in the manual of the latest release, with its files and commands, on stock systems that have today's Weft.
// They need one step of the changelog: `weft project share` on the second host. Each test continues where the last one ended.

import { execFileSync } from "node:child_process";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Lab } from "../support/hosts.ts";
import { LATEST_RELEASE, requireCommit } from "../support/packages/releases.ts";
import { warningsOn } from "../support/status.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { DOMAIN, joinCluster, shopMachine, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

requireCommit(LATEST_RELEASE);

const pageOf = (name: string): string =>
  execFileSync("git", ["show", `${LATEST_RELEASE}:docs/${name}.md`], { cwd: ROOT, encoding: "utf8" });
const sectionOf = (page: string, heading: string): string => page.split(/^## /m).find((section) => section.startsWith(heading))!;
const CLUSTERS = pageOf("clusters");
const PROJECTS = pageOf("projects");
const SHARE = "weft project share shop";

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;

/** Runs a command that the page has, word for word. */
async function asOn(page: string, machine: StockMachine, command: string): Promise<void> {
  expect(page).toContain(command);
  await machine.must(`cd shop && ${command}`);
}

async function saveFileOf(page: string): Promise<void> {
  for (const machine of [a, b]) await machine.write("shop/compose.yaml", /```yaml\n(.*?)```/s.exec(page)![1]!);
}

const databaseOf = async (machine: StockMachine): Promise<string> =>
  (await machine.type("docker exec shop-web-1 wget -qO- -T 2 http://db:6379/")).output;

/** `apps`: the hosts that run `web`. `database`: the host whose `db` they must all reach. */
async function expectShop(apps: readonly StockMachine[], database: string): Promise<void> {
  for (const machine of apps) await expect.poll(() => databaseOf(machine), WAITING).toBe(database);
  await expect.poll(async () => (await a.must("weft service ps shop/web")).match(/\bserving\b/g)?.length, WAITING).toBe(apps.length);
  await expect.poll(() => lan.visit(`https://${DOMAIN}/`), WAITING).toBe("hello 200");
}

async function startAfresh(): Promise<void> {
  for (const machine of [a, b]) await machine.must("cd shop && docker compose down -v");
  await expect.poll(() => a.must("weft project ls"), WAITING).toContain("dormant");
  for (const machine of [b, a]) await machine.type("weft project rm shop");
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b] = await Promise.all([shopMachine(lan, "a"), shopMachine(lan, "b")]);
  // The real image has an anonymous volume. This one also says on which host it runs.
  for (const machine of [a, b]) {
    await machine.must('docker run --name draft --entrypoint sh redis -c "echo $(hostname) > /www/index.html"');
    await machine.must(`docker commit -c 'VOLUME /data' -c 'ENTRYPOINT ["/bin/serve"]' -c 'CMD ["6379"]' draft redis && docker rm draft`);
  }
  await lan.point(DOMAIN, a.address);
  await a.must("sudo weft cluster init");
  await joinCluster(a, b, "--deploy");
});
afterAll(() => lab.dispose());

it("clusters.md: a Compose project on two hosts", async () => {
  const section = sectionOf(CLUSTERS, "A Compose project on two hosts");
  await saveFileOf(section);
  await asOn(section, a, "docker compose up -d");
  await b.must(SHARE);
  await asOn(section, b, "docker compose up -d --no-deps web");
  await expectShop([a, b], "a");
  expect(await warningsOn(b)).toEqual([]);
});

it("projects.md: `up -d` on each host", async () => {
  await startAfresh();
  await saveFileOf(PROJECTS);
  await asOn(PROJECTS, a, "docker compose up -d");
  await b.must(SHARE);
  await asOn(PROJECTS, b, "docker compose up -d");
  await expectShop([a, b], "a");
});
