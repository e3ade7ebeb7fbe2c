// An upgrade from 0.5.0 on two hosts, and the downgrade of docs/upgrade.md. The project wiki has replicas on both hosts, its database on
// the second, a login from another project, allowlists and a history.
// @needs release:f0f60344
// @reads docs/upgrade.md

import { expect, it } from "vitest";
import { exampleOf } from "../support/manual/pages.ts";
import { VERSION } from "../support/packages/release.ts";
import { warningsOn } from "../support/status.ts";
import { INTERNET } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { SOON, upgradeJourney } from "../support/stock/upgrade-journey.ts";

const EARLIER = "0.5.0";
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

const wiki = ({ option = "", label = "" } = {}): string => `services:
  web:
    image: nginx
    labels:
      weft.domain: ${SITE},auth=http://login.auth:80/${option}
      weft.egress: db:5432
      ${label}
  db: { image: postgres, volumes: ["data:/www"], labels: { weft.ingress: "web:5432" } }
networks:
  default: { driver: weft, ipam: { driver: weft } }
volumes:
  data:
`;

const vpn = (options = ""): string => `services:
  web: { image: nginx, ports: ["8090:80"] }
networks:
  default: { driver: weft, driver_opts: { weft.driver: bridge${options} } }
`;

let a: StockMachine;
let b: StockMachine;

const get = async (host: StockMachine, place: string): Promise<string> =>
  (await host.type(`docker exec wiki-web-1 wget -qO- -T 2 http://${place}`)).output;

/** Each replica's page is its host's name. */
async function startWiki(file: string): Promise<void> {
  for (const [host, services] of [[a, "--no-deps web"] as const, [b, ""] as const]) {
    await host.write("wiki/compose.yaml", file);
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

const journey = upgradeJourney(EARLIER, async (manager, worker) => {
  a = manager;
  b = worker;
  await a.lan.point(SITE, a.address);
  await a.write("auth/compose.yaml", LOGIN);
  await a.must("weft observe on && cd auth && docker compose up -d");
  await startWiki(wiki());
  await b.must("echo my rows | docker exec -i wiki-db-1 tee /www/index.html");
  await get(a, "only-once.example.com");
  return expectWiki;
});

const needs = async (): Promise<string> => (await a.must("weft cluster status")).match(/^needs .*/gm)?.join("\n") ?? "";

it("names the new features that stand in the way of a downgrade", async () => {
  await startWiki(wiki({ option: ",plain,token,preflight", label: 'weft.copies: "true"' }));
  await b.write("vpn/compose.yaml", vpn(', weft.ports.masquerade: "true"'));
  await b.must("cd vpn && docker compose up -d");
  await expect.poll(needs, SOON).toMatch(/request-options: .*wiki/);
  await expectWiki();
});

it(`goes back to ${EARLIER} by the manual's steps`, async () => {
  await startWiki(wiki());
  await b.write("vpn/compose.yaml", vpn());
  await b.must("cd vpn && weft project apply --yes");
  await expect.poll(needs, SOON).not.toMatch(/request-options|ports-masquerade/);

  const [install] = exampleOf("upgrade.md", `To ${EARLIER}`)[0]!.steps;
  const downgrade = `apt-get download weft=${EARLIER} weft-caddy=${EARLIER} && sudo ${install!.command} --yes`;
  await a.must(downgrade);
  await journey.expectVersions(EARLIER, VERSION);
  await journey.expectProjects();
  await b.must(downgrade);
  await journey.expectVersions(EARLIER, EARLIER);
  await journey.expectProjects();
  expect(await a.lan.visit(`http://${b.address}:8090/`)).toBe("hello 200");
  for (const host of [a, b]) await expect.poll(() => warningsOn(host), SOON).toEqual([]);
});

it("keeps everything through a second upgrade", async () => {
  for (const host of [b, a]) await host.must("sudo apt upgrade --yes");
  await journey.expectVersions(VERSION, VERSION);
  await journey.expectProjects();
  for (const host of [a, b]) await expect.poll(() => warningsOn(host), SOON).toEqual([]);
});
