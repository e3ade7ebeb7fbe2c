// Miniflux with PostgreSQL gets a second server and a laptop, on stock systems. After each step, visitors write rows, and every row that
// was ever acknowledged must be visible to each visitor. Both databases have the same password and the same administrator, so a split would
// go unnoticed otherwise. Each test continues where the last one ended.
// @needs image:miniflux/miniflux image:postgres:17
// @reads docs/tutorial.md
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { parse, stringify } from "yaml";
import { pull } from "../support/apps/images.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { codeOf, isComposeFile } from "../support/manual/pages.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { listed } from "../support/stock/stock-projects.ts";
import { CLUSTER, HOST_ONLY, joinCluster, shopMachine } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 500_000, hookTimeout: 900_000 });

const DOMAIN = "news.example.com";
const ROWS = `https://${DOMAIN}/v1/categories`;
const LOGIN = "admin:password";
const SOON = { timeout: 180_000, interval: 1000 };
/** The front door takes turns, so this many requests reach each app several times. */
const VISITORS = 6;

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;
let laptop: StockMachine;
const acknowledged: string[] = [];
let written = 0;

function fileWith(network: string): string {
  const [file] = codeOf("docs/tutorial.md").filter(isComposeFile);
  const { services, volumes } = parse(file!.text);
  services.app.labels = { "weft.domain": DOMAIN };
  services.app.ports = ["127.0.0.1:8080:8080"];
  return stringify({ services, volumes, networks: { default: parse(network) } });
}

const inProject = (machine: StockMachine, line: string): Promise<string> => machine.must(`cd news && ${line}`);
const statusOf = async (machine: StockMachine): Promise<Shown[]> => fromStatus(await machine.must("weft status --format json"));
const codesOf = async (machine: StockMachine): Promise<string[]> => (await statusOf(machine)).map(({ code }) => code);
const servingApps = async (): Promise<number> => (await a.type("weft service ps news/app")).output.match(/\bserving\b/g)?.length ?? 0;

/** Reports whether the site has acknowledged the row. */
async function write(): Promise<boolean> {
  const title = `row ${++written}`;
  const isStored = (await lan.visit(ROWS, "--user", LOGIN, "--data", JSON.stringify({ title }))).endsWith(" 201");
  if (isStored) acknowledged.push(title);
  return isStored;
}

/** Writes until the site works with this many apps, and then fails at once if a visitor misses a row. */
async function expectAllRows(apps: number): Promise<void> {
  const works = async (): Promise<boolean> => {
    for (let visitor = 0; visitor < VISITORS; visitor++) if (!(await write())) return false;
    return (await servingApps()) === apps;
  };
  await expect.poll(works, SOON).toBe(true);
  for (let visitor = 0; visitor < VISITORS; visitor++) {
    const answer = await lan.visit(ROWS, "--user", LOGIN);
    expect(
      acknowledged.filter((title) => !answer.includes(`"${title}"`)),
      answer,
    ).toEqual([]);
  }
}

/** The titles in the host's own container of the database. */
const storedOn = async (machine: StockMachine): Promise<string[]> =>
  (await machine.must("docker exec news-db-1 psql -U postgres -Atc 'select title from categories'")).split("\n");

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b, laptop] = await Promise.all([shopMachine(lan, "a"), shopMachine(lan, "b"), shopMachine(lan, "laptop")]);
  for (const machine of [a, b, laptop]) {
    await Promise.all([pull(machine, "miniflux/miniflux"), pull(machine, "postgres:17")]);
    await machine.write("news/.env", "PASSWORD=password\n");
    await machine.write("news/compose.yaml", fileWith(machine === a ? HOST_ONLY : CLUSTER));
  }
  await lan.point(DOMAIN, a.address);
});
afterAll(() => lab.dispose());

it("has rows on one server, which stay when another joins", async () => {
  await inProject(a, "docker compose up -d");
  await expectAllRows(1);
  await a.must("sudo weft cluster init");
  await joinCluster(a, b, "--deploy");
  await expectAllRows(1);
});

it("has two apps and one database after `share` and `up -d` on the second", async () => {
  await inProject(a, "docker compose down");
  await a.write("news/compose.yaml", fileWith(CLUSTER));
  await inProject(a, "docker compose up -d");
  await inProject(b, "weft project share news && docker compose up -d");
  await expectAllRows(2);
  expect([await codesOf(a), await codesOf(b)]).toEqual([[], ["second-copy"]]);
  expect(await b.must("weft project ls")).toMatch(/^news +running +a, b +app, db +db on a \(spare on b\)$/m);
});

it("acknowledges nothing after `down` everywhere while only the older copy is up, and names `move`", async () => {
  for (const machine of [a, b]) await inProject(machine, "docker compose down");
  await inProject(b, "docker compose up -d");
  await expect.poll(async () => (await statusOf(b)).map(({ remedy }) => remedy).join(), SOON).toContain("weft project move news/db b");
  for (let visitor = 0; visitor < VISITORS; visitor++) expect(await write()).toBe(false);
  await inProject(a, "docker compose up -d");
  await expectAllRows(2);
});

it("keeps the data on a drained owner, and says so", async () => {
  const said = await a.must("weft node update --availability drain a");
  expect(said).toContain("news/db stays on a with the data");
  await expectAllRows(1);
  await a.must("weft node update --availability active a");
  await expectAllRows(2);
});

it("comes back after a reboot, in which the spare's host is up first", async () => {
  const spareRuns = (): Promise<unknown> => expect.poll(async () => (await b.type("docker ps")).output, SOON).toContain("news-db-1");
  const first = b.system.reboot().then(spareRuns);
  await Promise.all([a.system.cutPower(first), first]);
  await expectAllRows(2);
});

it("is out of reach for a laptop's separate copy, and never reaches that", async () => {
  await joinCluster(a, laptop, "");
  await inProject(laptop, "weft project separate news && docker compose up -d");
  const add = `curl -s --user ${LOGIN} --data '{"title":"of the laptop"}' -o /dev/null -w '%{http_code}' http://127.0.0.1:8080/v1/categories`;
  await expect.poll(async () => (await laptop.type(add)).output, SOON).toBe("201");
  await expectAllRows(2);
  expect([(await storedOn(laptop)).sort(), await storedOn(a)]).toEqual([
    ["All", "of the laptop"],
    expect.not.arrayContaining(["of the laptop"]),
  ]);
  await inProject(laptop, "docker compose stop db");
  expect((await laptop.type(add.replace("of the laptop", "while stopped"))).output).not.toBe("201");
  expect(await codesOf(a)).toEqual([]);
  expect(await listed(laptop, "news")).toContain("separate here");
  await inProject(laptop, "docker compose down");
});

it("moves to the other server with `weft project move`", async () => {
  expect((await a.type("weft project move news/db b")).output).toContain("run `docker compose stop db` there first");
  await inProject(a, "docker compose exec -T db pg_dump -U postgres > /share/dump.sql && docker compose stop db");
  await inProject(b, "docker compose exec -T db psql -U postgres < /share/dump.sql");
  expect(await a.must("weft project move news/db b")).toBe("b owns news/db");
  await expectAllRows(2);
  await inProject(a, "docker compose up -d");
  await expectAllRows(2);
  await expectRemedy(
    "second-copy",
    () => statusOf(a),
    ({ steps }) => a.must(steps[0]!.text),
  );
  expect([await storedOn(b), await codesOf(b)]).toEqual([expect.arrayContaining(acknowledged), []]);
});

it("only moves back with that command, even if the owner's container is removed", async () => {
  for (const machine of [a, b]) await inProject(machine, "docker compose stop app");
  await inProject(b, "docker compose exec -T db pg_dump --clean -U postgres > /share/back.sql && docker compose rm -sf db");
  await inProject(a, "docker compose down && docker compose up -d --wait db");
  await inProject(a, "docker compose exec -T db psql -U postgres < /share/back.sql");
  await expect.poll(() => listed(a, "news"), SOON).toMatch(/ db on b \(spare on a\)$/);
  await a.must("weft project move news/db a");
  for (const machine of [a, b]) await inProject(machine, "docker compose up -d --no-deps app");
  await expectAllRows(2);
  expect(await storedOn(a)).toEqual(expect.arrayContaining(acknowledged));
  expect(await codesOf(a)).toEqual([]);
});
