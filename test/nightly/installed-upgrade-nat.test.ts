// apt upgrades three running hosts of the latest release one by one, while visitors write rows.
// Each test continues where the last one ended.
//
//   router (visitors, the apt repository) ── a: the manager, with the domain
//                                         ├─ b: a worker, with a spare of the database
//                                         ╰─ NAT ── home: a worker, which owns the database
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { pull } from "../support/apps/images.ts";
import { Lab } from "../support/hosts.ts";
import { VERSION } from "../support/packages/release.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { NewsProject, SOON } from "../support/stock/stock-news.ts";
import { listed, warningsOf } from "../support/stock/stock-projects.ts";
import { EARLIER, expectCurrent, StockRepository } from "../support/stock/stock-repository.ts";
import { joinCluster } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 });

const DOMAIN = "news.example.com";
const ALLOWLISTS = `services:
  app: { labels: { weft.egress: "db:5432" } }
  db: { labels: { weft.ingress: "app:5432" } }
  job: { image: busybox, restart: unless-stopped, labels: { weft.egress: "app:8080" } }
  guest: { image: busybox, restart: unless-stopped }
`;

const lab = new Lab();
const news = new NewsProject("news", 8080, DOMAIN);
let repository: StockRepository;
let a: StockMachine;
let b: StockMachine;
let home: StockMachine;
/** How many certificates the first start has ordered. */
let orders: number;

async function server(name: string, options: { isBehindNat?: boolean } = {}): Promise<StockMachine> {
  const machine = await repository.bootServer(name, options);
  await Promise.all([pull(machine, "miniflux/miniflux"), pull(machine, "postgres:17")]);
  await news.copyTo(machine);
  await machine.write("news/compose.override.yaml", ALLOWLISTS);
  await machine.must("weft observe on");
  return machine;
}

async function connects(machine: StockMachine, service: string, hostAndPort: string): Promise<boolean> {
  return (await machine.type(`docker exec news-${service}-1 nc -w 2 ${hostAndPort} -e true`)).code === 0;
}

async function expectAllowlists(machine: StockMachine): Promise<void> {
  await expect.poll(() => connects(machine, "job", "app 8080"), SOON).toBe(true);
  await expect.poll(() => connects(machine, "guest", `${a.address} 8080`), SOON).toBe(true);
  expect(await connects(machine, "job", `${a.address} 8080`)).toBe(false);
  expect(await connects(machine, "guest", "db 5432")).toBe(false);
}

/** The spare has a warning. */
async function expectNoOtherWarning(machine: StockMachine): Promise<void> {
  await expect.poll(async () => (await warningsOf(machine)).filter((code) => code !== "second-copy"), SOON).toEqual([]);
}

/** Checks the rows, the owner, the domain and its certificate, the allowlists and the history. */
async function expectEverything(): Promise<void> {
  await news.expectAllRows([a, b], home);
  expect(await news.isSetUpOn(b)).toBe(false);
  await expect.poll(() => listed(a, "news"), SOON).toMatch(/ db on home \(spare on b\)$/);
  expect(a.lan.orders).toBe(orders);
  for (const machine of [a, b, home]) {
    await expectAllowlists(machine);
    await expect.poll(() => machine.must("weft connections --since 1d news"), SOON).toMatch(/news\/job +only-once.example.com.*refused/);
  }
}

/** Upgrades while visitors write, and waits until the manager lists the host with this version. */
async function upgrade(machine: StockMachine): Promise<void> {
  await news.writeDuring([a, b], machine.must("sudo apt update && sudo apt upgrade --yes"));
  await expectCurrent(machine);
  const name = await machine.must("hostname");
  const hosts = async (): Promise<string[]> =>
    (await a.must("weft node ls --format '{{.Hostname}} {{.EngineVersion}} {{.Status}}'")).split("\n");
  await expect.poll(hosts, SOON).toContain(`${name} ${VERSION} Ready`);
}

beforeAll(async () => {
  const lan = await StockLan.start(lab);
  repository = await StockRepository.start(lan);
  await repository.publishEarlier();
  [a, b, home] = await Promise.all([server("a"), server("b"), server("home", { isBehindNat: true })]);
  await lan.point(DOMAIN, a.address);
});
afterAll(() => lab.dispose());

it(`runs the project under ${EARLIER}`, async () => {
  await a.must("sudo weft cluster init");
  for (const worker of [b, home]) await joinCluster(a, worker, "--deploy");
  await news.run(home, "docker compose up -d");
  await news.run(b, "docker compose up -d");
  await news.run(a, "docker compose up -d --no-deps app job guest");
  for (const machine of [a, b, home]) expect(await connects(machine, "job", "only-once.example.com 443")).toBe(false);
  await news.expectAllRows([a, b], home);
  orders = a.lan.orders;
  await expectEverything();
});

it("keeps everything while one host after the other is upgraded", async () => {
  await repository.publishCurrent();
  for (const machine of [home, b, a]) {
    await upgrade(machine);
    await expectEverything();
  }
  for (const machine of [a, b, home]) {
    await expect.poll(() => machine.must("weft cluster keys ls --format '{{.ForwardSecrecy}}'"), SOON).toBe("true\ntrue");
    await expectNoOtherWarning(machine);
  }
});

it("keeps everything when the project is converted again, which gives it no id", async () => {
  await news.run(home, "weft project convert --cluster --yes");
  await expectEverything();
  expect(await a.must("weft project ls --format '{{.Id}}'")).toBe("");
});

it("keeps everything through `down` and `up` on the spare's host, which needs no `share`", async () => {
  await news.run(b, "docker compose down && docker compose up -d");
  await expectEverything();
});

it("keeps everything through a reboot behind the NAT", async () => {
  await home.system.reboot();
  await expectEverything();
});
