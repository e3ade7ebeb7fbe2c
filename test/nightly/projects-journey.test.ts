// e2e/journey.test.ts goes on to a second stock host: one site first, a cluster later, then the database moves, and both hosts lose power.
// After each step, the project goes down and up, and still has its password and its policy. Each test continues where the last one ended.

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import {
  CLUSTER,
  compose,
  DOMAIN,
  expectSite,
  HOST_ONLY,
  joinCluster,
  protect,
  reachesDb,
  shopFile,
  shopMachine,
  WAITING,
} from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;
/** The services that each host runs. */
let placed: readonly (readonly [StockMachine, string])[];

async function expectShop(): Promise<void> {
  await expectSite(lan);
  await expect.poll(() => reachesDb(a, "web"), WAITING).toBe(true);
  expect(await reachesDb(a, "guest")).toBe(false);
  for (const [machine] of placed) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
}

async function expectShopAcrossDownAndUp(): Promise<void> {
  await expectShop();
  for (const [machine] of placed) await compose(machine, "down");
  await expect.poll(() => a.must("weft network ls; weft service ls"), WAITING).not.toContain("shop");
  await expect.poll(() => a.must("weft project ls"), WAITING).toMatch(/^shop +dormant .* 1 password, 1 policy$/m);
  for (const [machine, services] of placed.toReversed()) await compose(machine, `up -d ${services}`);
  await expectShop();
}

const driver = (): Promise<string> => a.must("weft network inspect --format '{{.Driver}}' shop");

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b] = await Promise.all([shopMachine(lan, "a"), shopMachine(lan, "b")]);
  await lan.point(DOMAIN, a.address);
  placed = [[a, ""]];
});
afterAll(() => lab.dispose());

it("begins with one site", async () => {
  await a.write("shop/compose.yaml", shopFile(HOST_ONLY));
  await compose(a, "up -d");
  await protect(a);
  await expectShopAcrossDownAndUp();
});

it("stays as it is when the host founds a cluster, and another one joins", async () => {
  await a.must("sudo weft cluster init");
  await expectShopAcrossDownAndUp();
  await joinCluster(a, b, "--deploy");
  await expectShopAcrossDownAndUp();
  expect(await driver()).toBe("bridge");
});

it("moves the database to the new host, with the same file on both", async () => {
  await compose(a, "down");
  for (const machine of [a, b]) await machine.write("shop/compose.yaml", shopFile(CLUSTER));
  placed = [
    [a, "web guest"],
    [b, "db"],
  ];
  await compose(a, "up -d web guest");
  await b.must("weft project share shop");
  await compose(b, "up -d db");
  await expectShopAcrossDownAndUp();
  expect([await driver(), await b.must("weft sa")]).toEqual(["overlay", expect.stringContaining(a.address)]);
  expect(await b.must("weft project ls")).toMatch(/^shop +running +a, b +db, guest, web /m);
});

it("comes back after a power cut, where the worker boots before the manager", async () => {
  const address = (): Promise<string> => b.must("docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' shop-db-1");
  const before = await address();
  const alone = b.system.cutPower().then(() => expect.poll(address, WAITING).toBe(before));
  await Promise.all([a.system.cutPower(alone), alone]);
  await expectShopAcrossDownAndUp();
  // Let's Encrypt issues only five certificates a week for the same name.
  expect(lan.orders).toBeLessThanOrEqual(2);
});
