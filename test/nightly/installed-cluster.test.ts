// One stock server with README.md's project becomes two. Each test continues where the last one ended.
// @reads README.md

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { codeOf, isComposeFile } from "../support/manual/pages.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { wording } from "../support/wording.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const SOON = { timeout: 90_000, interval: 250 };
const PROJECT = codeOf("README.md").find(isComposeFile)!.text;

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;

const siteOpens = (name: string): Promise<void> => expect.poll(() => lan.visit(`https://${name}.example.com/`), SOON).toBe("hello 200");
const kindOf = async (host: StockMachine, project: string): Promise<string> => {
  const [{ Driver, Options }] = JSON.parse(await host.must(`weft network inspect ${project}_default`));
  return `${"encrypted" in Options ? "encrypted " : ""}${Driver}`;
};

/** The front door closes in between, as it does if the user takes a moment. */
async function redeploy(host: StockMachine, project: string): Promise<void> {
  await host.must(`cd ${project} && docker compose down`);
  await expect.poll(() => host.must("weft network ls"), SOON).not.toContain("doors");
  await host.must(`cd ${project} && docker compose up -d`);
}

async function server(name: string, project: string): Promise<StockMachine> {
  const host = await StockMachine.boot(lan, name);
  await lan.point(`${project}.example.com`, host.address);
  await host.installDocker();
  await host.installWeft();
  await host.write(`${project}/compose.yaml`, PROJECT.replace("shop.", `${project}.`));
  return host;
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  a = await server("a", "shop");
  b = await server("b", "blog");
});
afterAll(() => lab.dispose());

it("keeps its site when it founds a cluster", async () => {
  await a.must("cd shop && docker compose up -d");
  await siteOpens("shop");
  await b.must(/weft cluster join .*/.exec(await a.must("weft cluster init"))![0]);
  await siteOpens("shop");
  await expect.poll(() => warningsOf(a), SOON).toEqual([]);
});

it("starts a worker's project with the same subnet, and serves its domain", async () => {
  await b.must("cd blog && docker compose up -d");
  await siteOpens("blog");
  await redeploy(b, "blog");
  await siteOpens("blog");
  expect([await kindOf(b, "blog"), lan.orders]).toEqual(["bridge", 2]);
});

it("keeps the manager's site on its bridge, with its certificate", async () => {
  await redeploy(a, "shop");
  await siteOpens("shop");
  expect([await kindOf(a, "shop"), lan.orders]).toEqual(["bridge", 2]);
  expect(await warningsOf(a)).toEqual([]);
});

it("makes it an encrypted overlay when the file asks for that", async () => {
  await a.write("shop/compose.yaml", PROJECT.replace("driver: weft", "driver: weft, driver_opts: { weft.driver: overlay }"));
  await redeploy(a, "shop");
  await siteOpens("shop");
  expect([await kindOf(a, "shop"), lan.orders]).toEqual(["encrypted overlay", 2]);
  await expect.poll(() => warningsOf(a), SOON).toEqual([]);
});

it("keeps the worker's own site beside the cluster's door, which gets its ports whenever it has no site", async () => {
  const shopAtWorker = (): Promise<string> => lan.visit(`http://${b.address}/`, "--header", "Host: shop.example.com");
  const warnings = async (host: StockMachine): Promise<string[]> => JSON.parse(await host.must("weft status --format json")).Warnings;
  await siteOpens("blog");
  await expect.poll(() => b.must("weft domain ls"), SOON).toMatch(/point\s+DNS\s+to\s+other\s+hosts\s+only/);
  expect(await b.must("weft domain ls")).not.toContain(wording("src/doors/certificates/reach.ts", "point it to"));
  await b.must("cd blog && docker compose down");
  await expect.poll(() => b.must("weft network ls"), SOON).toMatch(/doors +overlay/);
  await expect.poll(shopAtWorker, SOON).toMatch(/30[18]$/);
  await b.must("cd blog && docker compose up -d");
  await siteOpens("blog");
  await siteOpens("shop");
  await expect.poll(() => Promise.all([a, b].map(warnings)), SOON).toEqual([[], []]);
  expect(lan.orders).toBe(2);
});

it("doesn't call a domain open while the front door can't join its network", async () => {
  const services = "services: { web: { image: nginx, labels: { weft.domain: tiny.internal } } }";
  await b.write("tiny/compose.yaml", `${services}\nnetworks: { default: { driver: weft, ipam: { config: [{ subnet: 10.99.0.0/29 }] } } }`);
  await b.must("cd tiny && docker compose up --no-start");
  const id = await b.must("docker network inspect --format '{{.Id}}' tiny_default");
  for (const name of ["one", "two"]) await b.must(`weft sandbox create --network docker-${id.slice(0, 12)} ${name}`);
  await b.must("cd tiny && docker compose up -d");
  await expect.poll(() => b.must("weft domain ls"), SOON).toMatch(/can't\s+join\s+network/);
});
