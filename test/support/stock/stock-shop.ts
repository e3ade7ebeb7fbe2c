// A Compose project for stock machines: a site with a database, which a password and a policy protect.
import { expect } from "vitest";
import type { StockLan } from "./stock-lan.ts";
import { StockMachine } from "./stock-machine.ts";

export const DOMAIN = "shop.example.com";
export const WAITING = { timeout: 90_000, interval: 500 };
export const HOST_ONLY = "{ driver: weft }";
export const CLUSTER = "{ driver: weft, ipam: { driver: weft } }";

export const shopFile = (network: string, domain = DOMAIN): string => `
services:
  web: { image: nginx, restart: unless-stopped, labels: { weft.domain: ${domain} } }
  db: { image: postgres, restart: unless-stopped }
  guest: { image: busybox, restart: unless-stopped }
networks:
  default: ${network}
`;

export async function shopMachine(lan: StockLan, name: string): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, name);
  await machine.installDocker();
  await machine.installWeft();
  return machine;
}

export const compose = (machine: StockMachine, words: string): Promise<string> => machine.must(`cd shop && docker compose ${words}`);

/** Gives the running project a password, and lets only `web` reach `db`. */
export async function protect(machine: StockMachine): Promise<void> {
  await expect.poll(() => machine.must("weft service ls"), WAITING).toContain("shop/web");
  await machine.must("echo secret > password && weft service update --password-add ann=@password shop/web");
  await machine.must("weft policy allow -y --network shop --from web --to db:5432");
}

/** Joins with the command that a manager prints. */
export async function joinCluster(manager: StockMachine, machine: StockMachine, tokenFlags: string): Promise<void> {
  const token = await manager.must(`sudo weft cluster token worker -q ${tokenFlags}`);
  await machine.must(`sudo weft cluster join --token ${token} ${manager.address}`);
}

export const reachesDb = async (machine: StockMachine, service: string): Promise<boolean> =>
  (await machine.type(`docker exec shop-${service}-1 wget -qO- -T 2 http://db:5432/`)).output === "hello";

/** Fails at once if a stranger ever gets the page. */
export async function expectSite(lan: StockLan): Promise<void> {
  const strangers: string[] = [];
  const visit = async (): Promise<string> => {
    strangers.push(await lan.visit(`https://${DOMAIN}/`));
    return await lan.visit(`https://${DOMAIN}/`, "--user", "ann:secret");
  };
  await expect.poll(visit, WAITING).toBe("hello 200");
  expect(strangers.filter((answer) => answer.endsWith(" 200"))).toEqual([]);
  expect(await lan.visit(`https://${DOMAIN}/`)).toMatch(/401$/);
}
