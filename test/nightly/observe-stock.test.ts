// Observation as users get it: stock Debian with cgroup v2, Docker's systemd driver, and the package with its own settings.

import { afterAll, beforeAll, expect, test } from "vitest";
import type { Row } from "../../src/cli/connections/listing.ts";
import { Lab } from "../support/hosts.ts";
import { ROUTER, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";

const SETUP_MS = 900_000;
const POLL = { timeout: 120_000 };
const SHOP = `services:
  app:
    image: busybox
    init: true
    restart: always
    command: [sh, -c, "nc -w 1 ${ROUTER} 4444; while sleep 1; do wget -qO- db:5432; wget -qO- db:5433; done"]
  db: { image: postgres, restart: always }
`;

const lab = new Lab();
let machine: StockMachine;

beforeAll(async () => {
  machine = await StockMachine.boot(await StockLan.start(lab), "a", { hasCgroupV2: true });
  await machine.installDocker();
  await machine.write("shop/compose.yaml", SHOP);
  await machine.must("cd shop && docker compose up -d");
  await machine.installWeft();
  await machine.must("weft observe on");
}, SETUP_MS);
afterAll(() => lab.dispose());

async function connections(): Promise<string[]> {
  const rows = JSON.parse(await machine.must("weft connections --format json")) as Row[];
  return rows.map(({ Client, Server, Port, Network, Cause }) => `${Client} ${Server} ${Port} ${Network} ${Cause}`.trim()).sort();
}

const OF_SHOP = ["shop-app-1 shop-db-1 5432 shop_default", "shop-app-1 shop-db-1 5433 shop_default port closed"];

test("a project that already runs is shown, and the host's services beside it in system.slice aren't", { timeout: SETUP_MS }, async () => {
  expect(await machine.must("docker info --format '{{.CgroupDriver}} {{.CgroupVersion}}'")).toContain("systemd 2");
  await expect.poll(connections, POLL).toEqual(OF_SHOP);
  await machine.must(`sudo systemd-run --wait --quiet bash -c 'exec 3<>/dev/tcp/${ROUTER}/14000'`);
  expect(await connections()).toEqual(OF_SHOP);
  expect(await warningsOf(machine)).toEqual([]);
});

test("after a reboot, a container is seen from its first connection", { timeout: SETUP_MS }, async () => {
  await machine.system.reboot();
  await expect
    .poll(() => machine.must("weft connections --since 1h shop/app").catch(String), POLL)
    .toMatch(new RegExp(`shop/app +${ROUTER} +4444/tcp .*port closed`));
});

test("the history names the real client of a port with weft.ports.masquerade", { timeout: SETUP_MS }, async () => {
  await machine.must(`set -e
    docker network create -d weft -o weft.ports.masquerade=true servers
    docker network create -d weft clients
    docker run -d --name vpn --network servers -p 8080:80 nginx
    docker run -d --name sonarr --network clients busybox sh -c 'while sleep 1; do wget -qO- ${machine.address}:8080; done'`);
  await expect.poll(() => machine.must("weft connections --since 1h sonarr").catch(String), POLL).toMatch(/^sonarr .* 8080\/tcp .* ok$/m);
});
