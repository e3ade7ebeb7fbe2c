// Two stock servers run an earlier release in a cluster, each with a Compose project. apt upgrades one after the other, while
// connections of every kind stay open (held-connections.mjs). Each test continues where the last one ended.
//
//   router (visitors, the internet, the apt repository) ── a: manager, the project shop with its domains
//                                                       ╰─ b: worker, the project blog

import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../daemon.ts";
import { type Background, Host, Lab } from "../hosts.ts";
import { VERSION } from "../packages/release.ts";
import { INTERNET, StockLan } from "./stock-lan.ts";
import type { StockMachine } from "./stock-machine.ts";
import { warningsOf } from "./stock-projects.ts";
import { type Earlier, StockRepository } from "./stock-repository.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 900_000 });

export const SOON = { timeout: 90_000, interval: 500 };
const HOLDER = fileURLToPath(new URL("../traffic/held-connections.mjs", import.meta.url));
const [SHOP, LIVE] = ["shop.example.com", "live.example.com"];

/** 0.3.0 needs another subnet for each project of a cluster. */
const project = (name: string, subnet: string, labels = ""): string => `services:
  web: { image: nginx, restart: unless-stopped, ports: ["8080:80", "8007:7"], labels: { ${labels} } }
  db: { image: "postgres:17", restart: unless-stopped }
  plain: { image: nginx, container_name: ${name}-plain, networks: [plain] }
  secret: { image: nginx, container_name: ${name}-secret, networks: [secret] }
networks:
  default: { driver: weft, ipam: { config: [{ subnet: ${subnet} }] } }
  plain: { external: true }
  secret: { external: true }
`;

const lab = new Lab();
let lan: StockLan;
let repository: StockRepository;
let a: StockMachine;
let b: StockMachine;
/** The program that has each connection, by the connection's label. */
const connections = new Map<string, Background>();
let expectMore: (() => Promise<void>) | undefined;
const holders: Background[] = [];

const inspect = (machine: StockMachine, container: string, format: string): Promise<string> =>
  machine.system.must("docker", "inspect", "--format", format, container);
const addressOf = (machine: StockMachine, container: string): Promise<string> =>
  inspect(machine, container, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");

async function holder(host: Host): Promise<Background> {
  const program = lab.background(host, [process.execPath, HOLDER]);
  holders.push(program);
  await program.until(/^ready\n/);
  return program;
}

async function holderIn(machine: StockMachine, container: string): Promise<Background> {
  const path = await inspect(machine, container, "{{.NetworkSettings.SandboxKey}}");
  return await holder(new Host(machine.system.root + path.replace(/^\/var/, "")));
}

function hold(program: Background, label: string, how: string): void {
  connections.set(label, program);
  program.child.stdin!.write(`${label} ${how}\n`);
}

/** Waits until every connection has carried new data, and fails if one has ever broken. */
async function expectConnections(): Promise<void> {
  const lines = (label: string, word: string): string[] =>
    connections.get(label)!.stdout.match(new RegExp(`^${label} ${word}.*`, "gm")) ?? [];
  const labels = [...connections.keys()];
  // Some data may be from before this call.
  const wanted = new Map(labels.map((label) => [label, lines(label, "alive").length + 5]));
  const silent = (): string[] =>
    labels.filter((label) => lines(label, "alive").length < wanted.get(label)! && lines(label, "broke").length === 0);
  await expect.poll(silent, SOON).toEqual([]);
  expect(labels.flatMap((label) => lines(label, "broke"))).toEqual([]);
}

/** New connections: to the domain and to `ports:` on both hosts, within each project, and over both overlays. */
async function expectProjects(): Promise<void> {
  const get = async (machine: StockMachine, container: string, url: string): Promise<string> =>
    (await machine.type(`docker exec ${container} wget -qO- -T 2 ${url}`)).output;
  for (const [machine, own, other] of [[a, "shop", "blog"] as const, [b, "blog", "shop"] as const]) {
    await expect.poll(() => lan.visit(`https://${own === "shop" ? SHOP : LIVE}/index.html`), SOON).toBe("hello 200");
    await expect.poll(() => lan.visit(`http://${machine.address}:8080/`), SOON).toBe("hello 200");
    await expect.poll(() => get(machine, `${own}-web-1`, "http://db:5432/"), SOON).toBe("hello");
    await expect.poll(() => get(machine, `${own}-web-1`, `http://${INTERNET}:8000/page`), SOON).toBe("hello");
    for (const overlay of ["plain", "secret"])
      await expect.poll(() => get(machine, `${own}-${overlay}`, `http://${other}-${overlay}/`), SOON).toBe("hello");
  }
  await expectMore?.();
}

function expectVersions(ofManager: string, ofWorker: string): Promise<void> {
  const versions = async (): Promise<string[]> =>
    (await a.must("sudo weft node ls --format '{{.Hostname}} {{.EngineVersion}} {{.Status}}'")).split("\n").sort();
  return expect.poll(versions, SOON).toEqual([`a ${ofManager} Ready`, `b ${ofWorker} Ready`]);
}

/** For tests that continue after the journey's. */
interface Journey {
  readonly expectVersions: typeof expectVersions;
  readonly expectProjects: typeof expectProjects;
}

/** What a test adds under the earlier release. It returns a check that has to pass before and after each upgrade. */
type More = (manager: StockMachine, worker: StockMachine) => Promise<() => Promise<void>>;

export function upgradeJourney(earlier: Earlier, more?: More): Journey {
  beforeAll(async () => {
    lan = await StockLan.start(lab);
    repository = await StockRepository.start(lan);
    await repository.publishEarlier(earlier);
    [a, b] = await Promise.all([repository.bootServer("a"), repository.bootServer("b")]);
    await lan.point(SHOP, a.address);
    await lan.point(LIVE, b.address);
    await b.must(`sudo ${/weft cluster join .*/.exec(await a.must("sudo weft cluster init"))![0]}`);
    await a.must(
      "sudo weft network create -d overlay --docker plain && sudo weft network create -d overlay --opt encrypted --docker secret",
    );
    for (const machine of [a, b])
      await eventually(
        "Docker has the overlays",
        async () => (await machine.type("docker network inspect plain secret")).code === 0,
        SOON.timeout,
      );
    await a.write("shop/compose.yaml", project("shop", "172.30.1.0/24", `weft.domain: "${SHOP} ${LIVE},port=8000"`));
    await b.write("blog/compose.yaml", project("blog", "172.30.2.0/24"));
    await Promise.all([a.must("cd shop && docker compose up -d"), b.must("cd blog && docker compose up -d")]);
  });
  afterAll(() => lab.dispose());

  it(`has connections of every kind under ${earlier}`, async () => {
    expectMore = await more?.(a, b);
    const visitor = await holder(lan.router);
    const programs = new Map<string, Background>();
    const sides = [[a, "shop", b, "blog"] as const, [b, "blog", a, "shop"] as const];
    for (const [machine, own] of sides)
      for (const name of ["web-1", "db-1", "plain", "secret"]) programs.set(`${own}-${name}`, await holderIn(machine, `${own}-${name}`));
    await expectProjects();
    for (const [machine, own, far, other] of sides) {
      hold(visitor, `${own}-ports`, `tcp ${machine.address} 8007`);
      for (const kind of ["websocket", "download"]) hold(visitor, `${kind}-at-${machine.address}`, `${kind} ${machine.address} ${LIVE}`);
      hold(programs.get(`${own}-web-1`)!, `${own}-outbound`, `tcp ${INTERNET} 7`);
      hold(programs.get(`${own}-web-1`)!, `${own}-db`, `tcp ${await addressOf(machine, `${own}-db-1`)} 7`);
      for (const overlay of ["plain", "secret"])
        hold(programs.get(`${own}-${overlay}`)!, `${own}-${overlay}`, `tcp ${await addressOf(far, `${other}-${overlay}`)} 7`);
    }
    await expectConnections();
    await expectVersions(earlier, earlier);
  });

  it("keeps them while the worker is upgraded", async () => {
    await repository.publishCurrent();
    await b.must("sudo apt update && sudo apt upgrade --yes");
    await expectVersions(earlier, VERSION);
    await expectProjects();
    await expectConnections();
  });

  it("keeps them while the manager is upgraded", async () => {
    await a.must("sudo apt update && sudo apt upgrade --yes");
    await expectVersions(VERSION, VERSION);
    await expectProjects();
    await expectConnections();
  });

  it("runs both projects after `down` and `up`, with the same certificates and no warning", async () => {
    const orders = lan.orders;
    // They would keep the containers' namespaces.
    await Promise.all(holders.map((program) => program.end()));
    await a.must("cd shop && docker compose down && docker compose up -d");
    await b.must("cd blog && docker compose down && docker compose up -d");
    await holder(lan.router);
    await holderIn(a, "shop-web-1");
    await expectProjects();
    expect(lan.orders).toBe(orders);
    for (const machine of [a, b]) await expect.poll(() => warningsOf(machine), SOON).toEqual([]);
  });
  return { expectVersions, expectProjects };
}
