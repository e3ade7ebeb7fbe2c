// Files with an id under the package of 0.6.0, which must ignore it, through an upgrade and back. The app has a domain and a volume, so
// only its label weft.copies keeps 0.6.0 from splitting it. Each copy's page is its host's name. Each test continues where the last ended.
// @needs release:a0cfabe8
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { debianPackage } from "../support/packages/debian-package.ts";
import { earlierPackage, earlierWeft } from "../support/packages/earlier.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { listed, networkWithId, warningsOf } from "../support/stock/stock-projects.ts";
import { joinCluster, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

const RELEASED = "released.deb";
const CURRENT = "current.deb";
const DOMAIN = "vault.example.com";
const KEEP_SETTINGS = "--force-confold";
const FILE = `services:
  app:
    image: nginx
    volumes: ["data:/www"]
    labels: { weft.domain: ${DOMAIN}, weft.copies: "false" }
networks:
  default: ${networkWithId("k3v9")}
volumes:
  data:
`;

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;

async function releasedServer(name: string): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, name);
  await machine.installDocker();
  await machine.prepareWeft();
  const packages = `/share/${RELEASED} ./build/packages/weft-caddy*.deb`;
  await machine.must(`sudo apt install --yes -o Dpkg::Options::=${KEEP_SETTINGS} ${packages}`);
  await machine.write("vault/compose.yaml", FILE);
  return machine;
}

/** Both packages may have the same version, and apt then wouldn't replace one with the other. */
async function install(machine: StockMachine, file: string): Promise<void> {
  await machine.must(`sudo dpkg --install ${KEEP_SETTINGS} /share/${file} && weft status --wait 60s`);
}

/** The site is open, and no visitor ever gets the spare's page. */
async function expectOnlyOwner(warningsOfSpare = ["second-copy"]): Promise<void> {
  const pages: string[] = [];
  const visit = async (): Promise<string[]> => {
    for (let visitor = 0; visitor < 6; visitor++) pages.push(await lan.visit(`https://${DOMAIN}/`));
    return [...new Set(pages.slice(-6))];
  };
  await expect.poll(() => listed(a, "vault"), WAITING).toMatch(/ app on a \(spare on b\)$/);
  await expect.poll(visit, WAITING).toEqual(["a 200"]);
  expect(pages).not.toContain("b 200");
  await expect.poll(() => warningsOf(a), WAITING).toEqual([]);
  await expect.poll(() => warningsOf(b), WAITING).toEqual(warningsOfSpare);
}

async function redeploy(machine: StockMachine): Promise<void> {
  await machine.must("cd vault && docker compose down && docker compose up -d");
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  copyFileSync(earlierPackage(earlierWeft("a0cfabe8")), join(lan.shared, RELEASED));
  copyFileSync(await debianPackage(), join(lan.shared, CURRENT));
  [a, b] = await Promise.all([releasedServer("a"), releasedServer("b")]);
  await lan.point(DOMAIN, a.address);
  await a.must("sudo weft cluster init");
  await joinCluster(a, b, "--deploy");
});
afterAll(() => lab.dispose());

it("runs under 0.6.0, with its site open", async () => {
  expect((await a.type("cd vault && weft project data")).code).toBe(2);
  for (const machine of [a, b]) {
    await machine.must("cd vault && docker compose up -d && hostname | docker exec -i vault-app-1 tee /www/index.html");
    await expect.poll(() => listed(b, "vault"), WAITING).toContain(" app on a");
  }
  await expectOnlyOwner();
});

it("gets its id when the manager is upgraded, and the worker with 0.6.0 stays a part of it", async () => {
  await install(a, CURRENT);
  await expect.poll(() => a.must("weft project ls --format {{.Id}}"), WAITING).toBe("k3v9");
  await expectOnlyOwner();
  await redeploy(b);
  await expectOnlyOwner();
});

it("keeps its owner when the worker is upgraded", async () => {
  await install(b, CURRENT);
  await expectOnlyOwner();
  expect(await b.must("cd vault && weft project data")).toMatch(/^app +vault_data:\/www +a +spare: clients use a's$/m);
});

it("isn't split by a downgrade of both hosts, nor by the next deploys", async () => {
  await install(a, RELEASED);
  await expectOnlyOwner(["second-copy", "project-id-idle"]);
  await install(b, RELEASED);
  await expectOnlyOwner();
  for (const machine of [b, a]) {
    await redeploy(machine);
    await expectOnlyOwner();
  }
});
