// README.md from top to bottom, with one project on two stock servers. Its PostgreSQL keeps the data in the image's VOLUME. Each step ends
// with a new row from `web`, which must see all earlier ones. Each test continues where the last one ended.
// @needs image:postgres:17
// @reads README.md

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { pull } from "../support/apps/images.ts";
import { Lab } from "../support/hosts.ts";
import { codeOf, isComposeFile } from "../support/manual/pages.ts";
import type { Listed } from "../support/status.ts";
import { INTERNET, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 400_000 });

const SOON = { timeout: 90_000, interval: 250 };
const BLOCKS = codeOf("README.md");
const COMMANDS = BLOCKS.flatMap(({ steps }) => steps.map(({ command }) => command));
const CONVERT = COMMANDS.find((command) => command.includes("project convert"))!;
const SHARE = COMMANDS.find((command) => command.includes("project share"))!;
const START_ON_B = COMMANDS.find((command) => command.includes("--no-deps"))!;

const DATABASE = `services:
  db: { image: "postgres:17", restart: unless-stopped, environment: { POSTGRES_PASSWORD: secret } }
  web:
    depends_on: [db]
`;
const ON_DOCKER = `${DATABASE}    image: nginx\n`;
/** With the entry for the database that the README asks for. */
const ON_WEFT = BLOCKS.find(isComposeFile)!.text.replace("services:\n  web:\n", DATABASE).replace(":443", ":443, db:5432");

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;
const rows: string[] = [];

const inShop = (host: StockMachine, line: string): Promise<string> => host.must(`cd shop && ${line}`);

/** psql runs in the network namespace of the host's `web`, so it has the same names and allowlist. */
const query = (host: StockMachine, sql: string): Promise<string> =>
  host.must(`docker run --rm --network container:shop-web-1 -e PGPASSWORD=secret postgres:17 psql -qtAh db -U postgres -c "${sql}"`);

async function expectRowsAfter(step: string, host = a): Promise<void> {
  await expect.poll(() => query(host, "select 1"), SOON).toBe("1");
  rows.push(step);
  const all = await query(host, `insert into steps (name) values ('${step}'); select name from steps order by id`);
  expect(all.split("\n")).toEqual(rows);
}

async function expectLimitedSite(): Promise<void> {
  await expect.poll(() => lan.visit("https://shop.example.com/"), SOON).toBe("hello 200");
  expect((await a.type("docker exec shop-web-1 wget -qO- -T 3 http://other.example.com/")).output).toContain("bad address");
}

async function server(name: string): Promise<StockMachine> {
  const host = await StockMachine.boot(lan, name, { hasCgroupV2: true });
  await host.installDocker();
  await pull(host, "postgres:17");
  return host;
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  a = await server("a");
  b = await server("b");
  await b.installWeft();
  await lan.point("shop.example.com", a.address);
  await lan.point("other.example.com", INTERNET);
});
afterAll(() => lab.dispose());

it("installs Weft beside a running project, and observes it", async () => {
  await a.write("shop/compose.yaml", ON_DOCKER);
  await inShop(a, "docker compose up -d");
  await expect.poll(() => query(a, "create table if not exists steps (id serial, name text)"), SOON).toBe("");
  await expectRowsAfter("start");
  await a.installWeft();
  await a.must("weft observe on");
  await expectRowsAfter("install");
  await a.must("docker exec shop-web-1 nc db 5432 </dev/null");
  await expect.poll(() => a.must("weft connections --since 7d"), SOON).toMatch(/^shop\/web +shop\/db +5432/m);
});

it("converts the project, which then has its domain and its allowlist", async () => {
  await inShop(a, `echo y | ${CONVERT}`);
  await expectRowsAfter("convert");
  await a.write("shop/compose.yaml", ON_WEFT);
  await inShop(a, "docker compose up -d");
  await expectRowsAfter("labels");
  await expectLimitedSite();
});

it("applies the suggested allowlists as advised", async () => {
  const said = await inShop(a, "weft policy suggest shop --write");
  await expectRowsAfter("write");
  await inShop(a, /^To apply it, run `(.*)`$/m.exec(said)![1]!);
  await expectRowsAfter("apply");
  await expectLimitedSite();
});

it("keeps all that when a second host joins", async () => {
  await b.must(/weft cluster join .*/.exec(await a.must("weft cluster init"))![0]);
  await expectRowsAfter("join");
  await expectLimitedSite();
});

it("spans the cluster after --cluster, which keeps the lists", async () => {
  await inShop(a, `echo y | ${CONVERT} --cluster && weft service inspect shop/web`);
  await expectRowsAfter("ipam");
  await expectLimitedSite();
});

it("warns against a second database when the only host of the site is drained", async () => {
  const said = await a.must("weft node update --availability drain a");
  await a.must("weft node update --availability active a");
  expect(said).toContain(`Only if the service stores nothing, start it on another host with \`${START_ON_B}\``);
  expect(said).toContain("run `weft node update --door on HOST`");
  expect(said).not.toContain("weft run");
});

it("runs a second web on the other host, with the first one's database", async () => {
  for (const name of (await inShop(a, "ls compose*.yaml")).split("\n")) await b.write(`shop/${name}`, await a.must(`cat shop/${name}`));
  await inShop(b, SHARE);
  await inShop(b, START_ON_B);
  expect(await b.must("docker ps -a --format '{{.Names}}'")).toBe("shop-web-1");
  await expectRowsAfter("second host", b);
  await expectRowsAfter("first host");
  await expectLimitedSite();
  const [{ Driver, Options }] = JSON.parse(await b.must("weft network inspect shop_default"));
  expect([Driver, "encrypted" in Options]).toEqual(["overlay", true]);
  const everywhere: Listed[] = JSON.parse(await a.must("weft status --cluster --format json")).Diagnostics;
  expect(everywhere.filter(({ Severity }) => Severity !== "note")).toEqual([]);
});

it("advises no second database there when the lists change", async () => {
  await b.must("weft observe on");
  await b.write("shop/compose.override.yaml", "networks: { default: { ipam: { driver: weft } } }");
  await b.write("shop/compose.yaml", ON_WEFT.replace(/.*weft.egress.*\n/, ""));
  const applying = /^To apply it, run `(.*)`$/m.exec(await inShop(b, "weft policy suggest shop --write"))![1]!;
  expect(applying).toBe(START_ON_B);
  await inShop(b, applying);
  await expectRowsAfter("lists on the second host", b);
});

it("stays with that database after a plain `up -d` there", async () => {
  await inShop(b, "docker compose up -d");
  await expect.poll(() => b.must("weft status"), SOON).toContain("is a spare copy of shop/db");
  await expectRowsAfter("slip", b);
});

it("advises no start of the spare after it has been stopped", async () => {
  await b.must("docker stop shop-db-1");
  await b.write("shop/compose.override.yaml", "networks: { default: { ipam: { driver: weft } } }");
  expect(await inShop(b, "weft policy suggest shop --write")).toContain(`To apply it, run \`${START_ON_B}\``);
  await b.must("docker start shop-db-1");
});

it("stays with it after a reboot", async () => {
  await a.system.reboot();
  await expectRowsAfter("reboot");
  await expectRowsAfter("reboot, on the other host", b);
});

it("says which host loses the database if one goes back to Docker's bridge", async () => {
  const undo = "weft project convert --undo --dry-run";
  const [onOwner, onOther] = await Promise.all([inShop(a, undo), inShop(b, undo)]);
  expect(onOwner).toContain("The project also has containers on b, which lose those on this host");
  expect(onOther).toContain("This host's containers lose db, whose data is on a.");
  expect(onOther).not.toContain("docker compose stop");
});

it("warns the database's host before it leaves the cluster", async () => {
  const refused = await a.type("weft cluster leave");
  expect(refused.code).not.toBe(0);
  const owns = "has its data";
  expect(refused.output).toContain(`shop/db ${owns} on this host, so its project loses it on b when this host leaves`);
  expect((await b.type("weft cluster leave")).output).not.toContain(owns);
});
