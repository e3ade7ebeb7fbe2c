// Two stock servers run the latest release in a cluster, each with a Compose project. apt upgrades one after the other, while
// connections of every kind stay open (held-connections.mjs). Each test continues where the last one ended.
//
//   router (visitors, the internet, the apt repository) ── a: manager, the project shop with its domains
//                                                       ╰─ b: worker, the project blog
// @reads docs/upgrade.md

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../daemon.ts";
import { type Background, Host, Lab } from "../hosts.ts";
import { exampleOf } from "../manual/pages.ts";
import { VERSION } from "../packages/release.ts";
import { HeldConnections } from "../traffic/held-connections.ts";
import { INTERNET, StockLan } from "./stock-lan.ts";
import type { StockMachine } from "./stock-machine.ts";
import { warningsOf } from "./stock-projects.ts";
import { EARLIER, expectCurrent, StockRepository } from "./stock-repository.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 900_000 });

export const SOON = { timeout: 90_000, interval: 500 };
const [SHOP, LIVE] = ["shop.example.com", "live.example.com"];
/** Overlays and their flags. `older` is plain until the last upgrade encrypts it. */
const OVERLAYS = { plain: "--opt encrypted=false", secret: "--opt encrypted", older: "" };
const OVERLAY_NAMES = Object.keys(OVERLAYS);

const project = (name: string, subnet: string, labels = ""): string => `services:
  web: { image: nginx, restart: unless-stopped, ports: ["8080:80", "8007:7"], labels: { ${labels} } }
  db: { image: "postgres:17", restart: unless-stopped }
  plain: { image: nginx, container_name: ${name}-plain, networks: [plain] }
  secret: { image: nginx, container_name: ${name}-secret, networks: [secret] }
  older: { image: nginx, container_name: ${name}-older, networks: [older] }
networks:
  default: { driver: weft, ipam: { config: [{ subnet: ${subnet} }] } }
  plain: { external: true }
  secret: { external: true }
  older: { external: true }
`;

const lab = new Lab();
let lan: StockLan;
let repository: StockRepository;
let a: StockMachine;
let b: StockMachine;
const held = new HeldConnections(lab);
let expectMore: () => Promise<void>;

const inspect = (machine: StockMachine, container: string, format: string): Promise<string> =>
  machine.system.must("docker", "inspect", "--format", format, container);
const addressOf = (machine: StockMachine, container: string): Promise<string> =>
  inspect(machine, container, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");

async function holderIn(machine: StockMachine, container: string): Promise<Background> {
  const path = await inspect(machine, container, "{{.NetworkSettings.SandboxKey}}");
  return await held.holder(new Host(machine.system.root + path.replace(/^\/var/, "")));
}

/** New connections: to the domain and to `ports:` on both hosts, within each project, and over all overlays. */
async function expectProjects(): Promise<void> {
  const get = async (machine: StockMachine, container: string, url: string): Promise<string> =>
    (await machine.type(`docker exec ${container} wget -qO- -T 2 ${url}`)).output;
  for (const [machine, own, other] of [[a, "shop", "blog"] as const, [b, "blog", "shop"] as const]) {
    await expect.poll(() => lan.visit(`https://${own === "shop" ? SHOP : LIVE}/index.html`), SOON).toBe("hello 200");
    await expect.poll(() => lan.visit(`http://${machine.address}:8080/`), SOON).toBe("hello 200");
    await expect.poll(() => get(machine, `${own}-web-1`, "http://db:5432/"), SOON).toBe("hello");
    await expect.poll(() => get(machine, `${own}-web-1`, `http://${INTERNET}:8000/page`), SOON).toBe("hello");
    for (const overlay of OVERLAY_NAMES)
      await expect.poll(() => get(machine, `${own}-${overlay}`, `http://${other}-${overlay}/`), SOON).toBe("hello");
  }
  await expectMore();
}

function expectVersions(ofManager: string, ofWorker: string): Promise<void> {
  const versions = async (): Promise<string[]> =>
    (await a.must("sudo weft node ls --format '{{.Hostname}} {{.EngineVersion}} {{.Status}}'")).split("\n").sort();
  return expect.poll(versions, SOON).toEqual([`a ${ofManager} Ready`, `b ${ofWorker} Ready`]);
}

/** What a test adds under the earlier release. It returns a check that has to pass before and after each upgrade. */
type More = (manager: StockMachine, worker: StockMachine) => Promise<() => Promise<void>>;

export function upgradeJourney(more: More): void {
  beforeAll(async () => {
    lan = await StockLan.start(lab);
    repository = await StockRepository.start(lan);
    await repository.publishEarlier();
    [a, b] = await Promise.all([repository.bootServer("a"), repository.bootServer("b")]);
    await lan.point(SHOP, a.address);
    await lan.point(LIVE, b.address);
    await b.must(`sudo ${/weft cluster join .*/.exec(await a.must("sudo weft cluster init"))![0]}`);
    for (const [name, flags] of Object.entries(OVERLAYS)) await a.must(`sudo weft network create -d overlay ${flags} --docker ${name}`);
    for (const machine of [a, b])
      await eventually(
        "Docker has the overlays",
        async () => (await machine.type(`docker network inspect ${OVERLAY_NAMES.join(" ")}`)).code === 0,
        SOON.timeout,
      );
    await a.write("shop/compose.yaml", project("shop", "172.30.1.0/24", `weft.domain: "${SHOP} ${LIVE},port=8000"`));
    await b.write("blog/compose.yaml", project("blog", "172.30.2.0/24"));
    await Promise.all([a.must("cd shop && docker compose up -d"), b.must("cd blog && docker compose up -d")]);
  });
  afterAll(() => lab.dispose());

  it(`has connections of every kind under ${EARLIER}`, async () => {
    expectMore = await more(a, b);
    const visitor = await held.holder(lan.router);
    const programs = new Map<string, Background>();
    const sides = [[a, "shop", b, "blog"] as const, [b, "blog", a, "shop"] as const];
    for (const [machine, own] of sides)
      for (const name of ["web-1", "db-1", ...OVERLAY_NAMES]) programs.set(`${own}-${name}`, await holderIn(machine, `${own}-${name}`));
    await expectProjects();
    for (const [machine, own, far, other] of sides) {
      held.hold(visitor, `${own}-ports`, `tcp ${machine.address} 8007`);
      for (const kind of ["websocket", "download"])
        held.hold(visitor, `${kind}-at-${machine.address}`, `${kind} ${machine.address} ${LIVE}`);
      held.hold(programs.get(`${own}-web-1`)!, `${own}-outbound`, `tcp ${INTERNET} 7`);
      held.hold(programs.get(`${own}-web-1`)!, `${own}-db`, `tcp ${await addressOf(machine, `${own}-db-1`)} 7`);
      for (const overlay of OVERLAY_NAMES)
        held.hold(programs.get(`${own}-${overlay}`)!, `${own}-${overlay}`, `tcp ${await addressOf(far, `${other}-${overlay}`)} 7`);
    }
    await held.expectAlive();
    await expectVersions(EARLIER, EARLIER);
  });

  it("keeps them while the worker is upgraded", async () => {
    await repository.publishCurrent();
    await b.must("sudo apt update && sudo apt upgrade --yes");
    await expectCurrent(b);
    await expectVersions(EARLIER, VERSION);
    await expectProjects();
    await held.expectAlive();
  });

  it("keeps them while the worker goes back by the manual's steps, and is upgraded again", async () => {
    await b.must("docker run --detach --name later --network blog_default nginx");
    await b.write("news/compose.yaml", "services: { web: { image: nginx } }\nnetworks: { default: { driver: weft } }\n");
    await b.must("cd news && docker compose up -d");
    await b.must(`mkdir previous && cd previous && apt-get download weft=${EARLIER} weft-caddy=${EARLIER}`);
    const [stop, rollBack, install, start] = exampleOf("upgrade.md", "Going back")[0]!.steps.map(({ command }) => `sudo ${command}`);
    const { code, output } = await b.type(`${install} --yes`);
    expect([code, output]).toEqual([100, expect.stringContaining("weft daemon --rollback")]);
    await expectCurrent(b);

    await b.must(stop!);
    const losses = (await b.must(`${rollBack} --yes`)).split("\n").filter((line) => line.startsWith("  "));
    expect(losses).toEqual([
      expect.stringMatching(/^ {2}Docker's network news_default stops working/),
      "  container later has no network until you restart it",
    ]);
    const [apply, up] = Array.from(losses[0]!.matchAll(/`(.*?)`/g), ([, command]) => command);
    await b.must(`${install} --yes && ${start} && docker restart later`);
    expect(await b.must("dpkg-query --show weft | cut -f 2")).toBe(EARLIER);
    await expectProjects();
    await held.expectAlive();
    expect(await b.must("docker exec later wget -qO- -T 5 http://web/")).toBe("hello");
    await b.must(`cd news && ${apply} --yes && ${up}`);
    expect(await b.must("docker exec news-web-1 wget -qO- -T 5 http://web/")).toBe("hello");

    await b.must("(cd news && docker compose down) && docker rm --force later && sudo apt upgrade --yes");
    await expectCurrent(b);
    await expectProjects();
    await held.expectAlive();
  });

  it("keeps them while the manager is upgraded", async () => {
    await a.must("sudo apt update && sudo apt upgrade --yes");
    await expectCurrent(a);
    await expectVersions(VERSION, VERSION);
    for (const machine of [a, b])
      await expect.poll(() => machine.must("sudo weft network inspect -f '{{json .Options}}' older"), SOON).toContain('"encrypted":""');
    await expectProjects();
    await held.expectAlive();
  });

  it("runs both projects after `down` and `up`, with the same certificates and no warning", async () => {
    const orders = lan.orders;
    // They would keep the containers' namespaces.
    await held.end();
    await a.must("cd shop && docker compose down && docker compose up -d");
    await b.must("cd blog && docker compose down && docker compose up -d");
    await held.holder(lan.router);
    await holderIn(a, "shop-web-1");
    await expectProjects();
    expect(lan.orders).toBe(orders);
    for (const machine of [a, b]) await expect.poll(() => warningsOf(machine), SOON).toEqual([]);
  });
}
