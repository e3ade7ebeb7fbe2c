// README.md from top to bottom, with one project on two stock servers. Each test continues where the last one ended.
// @reads README.md
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { codeOf, isComposeFile } from "../support/manual/pages.ts";
import { INTERNET, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const SOON = { timeout: 90_000, interval: 250 };
const DATABASE = "services:\n  db: { image: postgres }\n";
const ON_DOCKER = `${DATABASE}  web: { image: nginx }`;
const ON_WEFT = codeOf("README.md").find(isComposeFile)!.text.replace("services:\n", DATABASE);
const ON_CLUSTER = ON_WEFT.replace("driver: weft", "driver: weft, ipam: { driver: weft }");
const REDEPLOY = "cd shop && docker compose down && docker compose up -d";

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;

const siteOpens = (): Promise<void> => expect.poll(() => lan.visit("https://shop.example.com/"), SOON).toBe("hello 200");
const fetchFromWeb = async (url: string): Promise<string> => (await a.type(`docker exec shop-web-1 wget -qO- -T 3 ${url}`)).output;
const databaseAnswers = (): Promise<void> => expect.poll(() => fetchFromWeb("http://db:5432/"), SOON).toBe("hello");

async function expectLimitedSite(): Promise<void> {
  await siteOpens();
  await databaseAnswers();
  expect(await fetchFromWeb("http://other.example.com/")).toContain("bad address");
}

async function server(name: string): Promise<StockMachine> {
  const host = await StockMachine.boot(lan, name, { hasCgroupV2: true });
  await host.installDocker();
  await host.installWeft();
  return host;
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  a = await server("a");
  b = await server("b");
  await lan.point("shop.example.com", a.address);
  await lan.point("other.example.com", INTERNET);
});
afterAll(() => lab.dispose());

it("observes the project on Docker's bridge, and runs it with the suggested allowlists", async () => {
  await a.write("shop/compose.yaml", ON_DOCKER);
  await a.must("weft observe on && cd shop && docker compose up -d");
  await databaseAnswers();
  await expect.poll(() => a.must("weft connections --since 7d"), SOON).toMatch(/^shop\/web +shop\/db +5432/m);
  await a.must("cd shop && weft policy suggest shop --write");
  await a.must(REDEPLOY);
  await databaseAnswers();
});

it("serves the domain, with an allowlist that is suggested again", async () => {
  await a.write("shop/compose.yaml", ON_WEFT);
  await a.must("cd shop && docker compose up -d");
  await siteOpens();
  await a.must("cd shop && weft policy suggest shop --write && docker compose up -d");
  await expectLimitedSite();
});

it("keeps both when a second host joins", async () => {
  await b.must(/weft cluster join .*/.exec(await a.must("weft cluster init"))![0]);
  await expectLimitedSite();
});

it("spans both hosts with `ipam: { driver: weft }`, beside the override", async () => {
  await a.write("shop/compose.yaml", ON_CLUSTER);
  await b.write("shop/compose.yaml", ON_CLUSTER);
  await b.write("shop/compose.override.yaml", await a.must("cat shop/compose.override.yaml"));
  await a.must("cd shop && docker compose down && docker compose up -d web");
  await b.must("cd shop && docker compose up -d db");
  await expectLimitedSite();
  const [{ Driver, Options }] = JSON.parse(await b.must("weft network inspect shop_default"));
  expect([Driver, "encrypted" in Options]).toEqual(["overlay", true]);
});
