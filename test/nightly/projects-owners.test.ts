// Two projects, one with a domain and one without, get a second host, lose their manager, and then lose their database's host.
// After each step, every row that was ever acknowledged must be there. Each test continues where the last one ended.
//
//   a: the first manager and owner     b: a worker, the second owner     c: replaces a     d: replaces b
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { pull } from "../support/apps/images.ts";
import { Lab } from "../support/hosts.ts";
import { ROUTER, StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { NewsProject, SOON } from "../support/stock/stock-news.ts";
import { listed, statusOf, warningsOf } from "../support/stock/stock-projects.ts";
import { joinCluster, shopMachine } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 900_000 });

const DOMAIN = "news.example.com";
const PROJECTS = [new NewsProject("news", 8080, DOMAIN), new NewsProject("notes", 8081, null)];
const LOAD = "docker compose exec -T db psql -U postgres -v ON_ERROR_STOP=1";

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;
let c: StockMachine;

async function server(name: string): Promise<StockMachine> {
  const machine = await shopMachine(lan, name);
  await Promise.all([pull(machine, "miniflux/miniflux"), pull(machine, "postgres:17")]);
  for (const project of PROJECTS) await project.copyTo(machine);
  return machine;
}

async function pointDomainAt({ address }: StockMachine): Promise<void> {
  await lan.router.must(["curl", "-sSf", "-d", JSON.stringify({ host: DOMAIN }), `http://${ROUTER}:8055/clear-a`]);
  await lan.point(DOMAIN, address);
}

const dump = (project: NewsProject, machine: StockMachine): Promise<string> =>
  project.run(machine, `docker compose exec -T db pg_dump -U postgres > /share/${project.name}.sql`);

/** It fails if an app has already set up the database. */
const load = (project: NewsProject, machine: StockMachine): Promise<string> => project.run(machine, `${LOAD} < /share/${project.name}.sql`);

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b] = await Promise.all([server("a"), server("b")]);
  await pointDomainAt(a);
  await a.must("sudo weft cluster init");
  await joinCluster(a, b, "--deploy");
});
afterAll(() => lab.dispose());

it.each(PROJECTS)("makes the first host the owner of $name, as the preview says", async (project) => {
  const preview = await project.run(a, "weft project data");
  expect(preview).toMatch(new RegExp(`^db +${project.name}_data:/var/lib/postgresql/data +- +becomes the owner$`, "m"));
  expect(preview).toMatch(/^app +- +- +answers; has no data$/m);
  await project.run(a, "docker compose up -d");
  await project.expectAllRows([a], a);
  expect(await project.run(a, "weft project data")).toMatch(/^db .* a +stays the owner$/m);
});

it.each(PROJECTS)("gives $name a spare after `share` and a plain `up -d` on the second host, as the preview says", async (project) => {
  await project.run(b, `weft project share ${project.name}`);
  const preview = await project.run(b, "weft project data");
  expect(preview).toContain(`Project ${project.name} on host b`);
  expect(preview).toMatch(/^db .* a +spare: clients use a's$/m);
  expect(await project.run(b, "weft project data app")).toMatch(/^db .* a +isn't started; clients use a's$/m);
  expect(await project.run(b, "docker compose ps --all --quiet")).toBe("");

  await project.run(b, "docker compose up -d");
  await project.expectAllRows([a, b], a);
  expect(await project.isSetUpOn(b)).toBe(false);
  expect(await listed(a, project.name)).toMatch(/ db on a \(spare on b\)$/);
  expect(await warningsOf(a)).toEqual([]);
});

it("moves both databases to the worker, after a backup of the cluster", async () => {
  await a.must("sudo weft cluster store backup /share/cluster.json");
  for (const project of PROJECTS) {
    await dump(project, a);
    await project.run(a, "docker compose stop db");
    await load(project, b);
    expect(await a.must(`weft project move ${project.name}/db b`)).toContain(`b owns ${project.name}/db`);
    await project.expectAllRows([a, b], b);
  }
});

it("leaves the worker the owner when a new manager restores that backup, and runs a plain `up -d`", async () => {
  await a.system.end();
  c = await server("c");
  await pointDomainAt(c);
  await c.must("sudo weft cluster store restore /share/cluster.json");
  await expect.poll(() => c.must("weft node ls --format '{{.Hostname}} {{.Status}}'"), SOON).toContain("b Ready");
  await c.must("weft node rm --force a");
  for (const project of PROJECTS) {
    await project.expectAllRows([b], b);
    await project.run(c, `weft project share ${project.name}`);
    expect(await project.run(c, "weft project data")).toMatch(/^db .* b +spare: clients use b's$/m);
    await project.run(c, "docker compose up -d");
    await project.expectAllRows([b, c], b);
    expect(await project.isSetUpOn(c)).toBe(false);
    expect(await listed(c, project.name)).toMatch(/ db on b \(spare on c\)$/);
  }
  expect(await warningsOf(b)).toEqual([]);
});

it("gives a replacement's database no clients until its dump is loaded, and the advised move is run", async () => {
  for (const project of PROJECTS) {
    await project.run(c, "docker compose rm -sf db");
    await dump(project, b);
  }
  await b.system.end();
  // Miniflux exits without its database, so from now on Docker restarts it again and again.
  for (const project of PROJECTS) await project.run(c, "docker compose restart app");
  const d = await server("d");
  await c.must("weft node rm --force b");
  await joinCluster(c, d, "--deploy");

  for (const project of PROJECTS) {
    await project.run(d, `weft project share ${project.name}`);
    expect(await project.run(d, "weft project data db")).toMatch(/^db .* a former host +spare: gets no clients$/m);
    await project.run(d, "docker compose up -d --wait --no-deps db");
    // Docker waits longer before each restart, unless the user asks for one.
    await project.run(c, "docker compose restart app");
    const restarts = async (): Promise<number> => Number(await c.must(`docker inspect -f '{{.RestartCount}}' ${project.name}-app-1`));
    const before = await restarts();
    await expect.poll(restarts, SOON).toBeGreaterThan(before + 1);
    await project.expectDown([c]);
    expect(await project.isSetUpOn(d)).toBe(false);

    const move = `weft project move ${project.name}/db`;
    const advice = (await statusOf(d)).find(({ remedy }) => remedy.includes(move));
    expect(advice?.remedy).toMatch(/(backup|dump).*weft project move/);
    await load(project, d);
    await c.must(advice!.steps.find(({ text }) => text.startsWith(move))!.text);
    await project.expectAllRows([c], d);
  }
  for (const machine of [c, d]) await expect.poll(() => warningsOf(machine), SOON).toEqual([]);
});
