// An upgrade from the latest release on two hosts. The project wiki has replicas on both hosts, its database on the second, a login from
// another project, allowlists and a history.
import { expect } from "vitest";
import { INTERNET } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { SOON, upgradeJourney } from "../support/stock/upgrade-journey.ts";

const SITE = "wiki.example.com";
const AS_BERT = ["--user", "bert:open"];

/** It admits bert. */
const LOGIN = `services:
  login:
    image: nginx
    command: sh -c 'echo /:bert:open > /tmp/users; exec httpd -f -h /www -c /tmp/users'
    stop_signal: SIGKILL
    labels: { weft.health: "tcp:80" }
networks:
  default: { driver: weft, ipam: { driver: weft } }
`;

const WIKI = `services:
  web:
    image: nginx
    labels:
      weft.domain: ${SITE},auth=http://login.auth:80/
      weft.egress: db:5432
  db: { image: postgres, volumes: ["data:/www"], labels: { weft.ingress: "web:5432" } }
networks:
  default: { driver: weft, ipam: { driver: weft } }
volumes:
  data:
`;

let a: StockMachine;
let b: StockMachine;

const get = async (host: StockMachine, place: string): Promise<string> =>
  (await host.type(`docker exec wiki-web-1 wget -qO- -T 2 http://${place}`)).output;

/** Each replica's page is its host's name. */
async function startWiki(): Promise<void> {
  for (const [host, services] of [[a, "--no-deps web"] as const, [b, ""] as const]) {
    await host.write("wiki/compose.yaml", WIKI);
    await host.must(`cd wiki && docker compose up -d ${services} && hostname | docker exec -i wiki-web-1 tee /www/index.html`);
  }
}

async function expectWiki(): Promise<void> {
  for (const replica of ["a", "b"]) await expect.poll(() => a.lan.visit(`https://${SITE}/`, ...AS_BERT), SOON).toBe(`${replica} 200`);
  expect(await a.lan.visit(`https://${SITE}/`)).toMatch(/401$/);
  for (const host of [a, b]) {
    await expect.poll(() => get(host, "db:5432"), SOON).toBe("my rows");
    expect(await get(host, `${INTERNET}:8000/page`)).toContain("can't connect");
  }
  expect((await b.type("docker run --rm --network wiki_default busybox wget -qO- -T 2 http://db:5432")).output).toContain("can't connect");
  await expect.poll(() => a.must("weft connections --since 1d wiki"), SOON).toMatch(/wiki\/web +only-once.example.com.*refused/);
}

upgradeJourney(async (manager, worker) => {
  a = manager;
  b = worker;
  await a.lan.point(SITE, a.address);
  await a.write("auth/compose.yaml", LOGIN);
  await a.must("weft observe on && cd auth && docker compose up -d");
  await startWiki();
  await b.must("echo my rows | docker exec -i wiki-db-1 tee /www/index.html");
  await get(a, "only-once.example.com");
  return expectWiki;
});
