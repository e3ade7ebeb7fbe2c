// Follows docs/converting.md in both directions on a stock machine, with a project that ran on Docker's bridge before Weft was installed.
// Each test continues where the last one ended.
// @reads docs/converting.md

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { exampleOf, isComposeFile, run } from "../support/manual/pages.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { compose, DOMAIN, expectSite, protect, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 300_000 });

const PAGE = "converting.md";
const WITH_LABELS = `
services:
  web: { labels: { weft.domain: ${DOMAIN} } }
  db: { labels: { weft.egress: none } }
networks: { default: { driver: weft } }
`;
const WITH_PROXY = `
services:
  web: { networks: [default, proxy] }
networks: { default: { driver: weft }, proxy: { external: true } }
`;

const ON_DOCKER = exampleOf(PAGE).find(isComposeFile)!.text;
const ON_WEFT = `${ON_DOCKER}\nnetworks: { default: { driver: weft } }\n`;

const lab = new Lab();
let host: StockMachine;

/** Types the commands of a section in the project's folder. */
async function follow(heading?: string): Promise<void> {
  const steps = exampleOf(PAGE, heading).flatMap((block) => block.steps);
  expect(steps).not.toEqual([]);
  await run(steps, { a: { type: (command) => host.type(`cd shop && ${command}`) } });
}

const inside = (service: string, command: string): Promise<string> => compose(host, `exec -T ${service} sh -c '${command}'`);
const interfaces = async (): Promise<string[]> => (await inside("web", "ls /sys/class/net")).split("\n");
const dbGetsOut = async (): Promise<boolean> => (await host.type("docker exec shop-db-1 ping -c 1 -W 2 192.0.2.254")).code === 0;

async function expectWorking(driver: string): Promise<void> {
  expect(await host.must("docker network inspect --format '{{.Driver}}' shop_default")).toBe(driver);
  await expect.poll(() => host.lan.visit(`http://${host.address}:8080/`), WAITING).toBe("hello 200");
  expect(await inside("web", "wget -qO- http://db:6379/")).toBe("hello");
  expect(await inside("db", "cat /data/orders")).toBe("first order");
  expect(await inside("web", "cat /sys/class/net/eth0/mtu")).toBe("1500");
}

beforeAll(async () => {
  host = await StockMachine.boot(await StockLan.start(lab), "a");
  await host.lan.point(DOMAIN, host.address);
  await host.installDocker();
  // Older projects have this name, and the override must work beside it.
  await host.write("shop/docker-compose.yml", ON_DOCKER);
  await compose(host, "up -d");
  await inside("db", "echo first order > /data/orders");
  await host.installWeft();
});
afterAll(() => lab.dispose());

it("starts with a project that works on Docker's bridge", () => expectWorking("bridge"));

it("converts the project, which keeps its data, names and ports", async () => {
  await follow();
  await expectWorking("weft");
  expect(await interfaces()).toEqual(["eth0", "eth1", "lo"]);
  await expect.poll(() => host.must("weft project ls"), WAITING).toMatch(/^shop +running +a +db, web$/m);
  expect(await warningsOf(host)).toEqual([]);
});

it("goes back with its data, but without its domain and allowlist", async () => {
  await host.write("shop/docker-compose.override.yml", WITH_LABELS);
  await compose(host, "up -d");
  await protect(host);
  await expectSite(host.lan);
  expect(await dbGetsOut()).toBe(false);

  await follow("Going back");
  await expectWorking("bridge");
  expect(await interfaces()).toEqual(["eth0", "lo"]);
  expect(await dbGetsOut()).toBe(true);
  expect(await host.lan.visit(`https://${DOMAIN}/`, "--user", "ann:secret")).not.toMatch(/ 200$/);
});

it("keeps the password and the policy until `weft project rm`", async () => {
  await expect.poll(() => host.must("weft project ls"), WAITING).toMatch(/^shop +dormant (?=.*1 password)(?=.*1 policy)/m);
  await host.must("weft project rm shop");
  expect(await host.must("weft project ls -q")).toBe("");
  await expectWorking("bridge");
});

it("converts it by hand", async () => {
  await host.must("rm shop/docker-compose.override.yml");
  await host.write("shop/docker-compose.yml", ON_WEFT);
  await follow("Recreating a network");
  await expectWorking("weft");
});

it.each(["bridge", "weft"])("stays reachable on a shared network with the driver %s", async (driver) => {
  await compose(host, "down");
  await host.must(`docker network rm --force proxy && docker network create -d ${driver} proxy`);
  await host.write("shop/compose.override.yaml", WITH_PROXY);
  await compose(host, "up -d");
  await expectWorking("weft");
  expect(await host.must("docker run --rm --network proxy busybox wget -qO- http://web/")).toBe("hello");
});

it("gets an anonymous volume back that `down` has left behind", async () => {
  const withDb = (volume: string, more = ""): Promise<void> =>
    host.write("blog/compose.yaml", `services: { db: { image: redis, volumes: ["${volume}"] } }\n${more}`);
  const inDb = (command: string): Promise<string> => host.must(`docker exec blog-db-1 sh -c '${command}'`);
  await withDb("/data");
  await host.must("cd blog && docker compose up -d");
  await inDb("echo first post > /data/posts");
  await host.must("cd blog && docker compose down && docker compose up -d");
  expect(await inDb("ls /data")).toBe("");

  const id = await host.must("docker volume ls -q -f dangling=true");
  await withDb("data:/data", `volumes: { data: { external: true, name: "${id}" } }`);
  await host.must("cd blog && docker compose up -d");
  expect(await inDb("cat /data/posts")).toBe("first post");
});

it("keeps an anonymous volume through the steps that the package's removal advises", async () => {
  const file = 'services: { db: { image: redis, volumes: ["/data"] } }';
  await host.write("wiki/compose.yaml", `${file}\nnetworks: { default: { driver: weft } }`);
  await host.must("cd wiki && docker compose up -d && docker exec wiki-db-1 sh -c 'echo first page > /data/pages'");
  const { output } = await host.type("sudo apt-get remove --yes weft");
  await host.must(/wiki_default: run `(.*)`/.exec(output)![1]!);
  await host.write("wiki/compose.yaml", file);
  await host.must(`cd wiki && ${/Then run `(.*)`/.exec(output)![1]}`);
  expect(await host.must("docker exec wiki-db-1 cat /data/pages")).toBe("first page");
  expect(await host.must("docker network inspect --format '{{.Driver}}' wiki_default")).toBe("bridge");
});
