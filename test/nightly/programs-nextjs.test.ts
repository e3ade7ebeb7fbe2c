// A Next.js app queries the PostgreSQL of a Compose project with Prisma. It is built with the package's tarball. Its standalone output runs
// on another machine, as a user who has only Node.
// @needs image:postgres:17
// @reads docs/bundlers.md

import { cpSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { run } from "../../scripts/steps.mjs";
import { pull } from "../support/apps/images.ts";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { codeFor, WebProject } from "../support/packages/web-project.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { FOR_NODE } from "../support/stock/stock-systems.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

const PROJECT = `
services:
  db:
    image: postgres:17
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: secret }
    volumes: ["data:/var/lib/postgresql/data"]
volumes: { data: {} }
networks:
  default: { driver: weft, ipam: { driver: weft } }
`;
const SCHEMA = `
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "postgresql"
}
model orders {
  item String @id
}
`;

const lab = new Lab();
let server: StockMachine;
let runner: StockMachine;

/** Builds the app of docs/bundlers.md into `folder`, with Node beside it. */
async function buildApp(folder: string): Promise<void> {
  const project = await WebProject.create();
  const [settings, route] = codeFor("Next.js");
  project.write("next.config.mjs", settings!);
  project.write("app/orders/route.js", route!);
  project.write("prisma/schema.prisma", SCHEMA);
  // Prisma would download its engine for migrations, which this command doesn't run.
  await project.tool(["prisma", "generate"], { PRISMA_SCHEMA_ENGINE_BINARY: "/bin/false" });
  await project.tool(["next", "build"]);
  project.deploy(folder);
  cpSync(realpathSync(process.execPath), join(folder, "node"));
  await run(["chmod", "-R", "go=rX", folder]);
}

async function startDatabase(): Promise<void> {
  await server.must("cd shop && docker compose up -d --force-recreate");
  await eventually("the database is ready", async () => (await server.type("docker exec shop-db-1 pg_isready -h db")).code === 0, 120_000);
}

const sql = (statement: string): Promise<string> => server.must(`docker exec shop-db-1 psql -U shop -c "${statement}"`);

async function orders(): Promise<string> {
  const get = 'fetch("http://127.0.0.1:3000/orders").then((response) => response.text()).then(console.log)';
  return await runner.must(`/share/app/node --eval '${get}'`);
}

beforeAll(async () => {
  const lan = await StockLan.start(lab);
  await buildApp(join(lan.shared, "app"));
  server = await StockMachine.boot(lan, "server");
  runner = await StockMachine.boot(lan, "runner");
  await runner.install(...FOR_NODE);
  await server.installDocker();
  await Promise.all([server.installWeft(), pull(server, "postgres:17")]);
  await server.must("weft cluster init");
  await server.write("shop/compose.yaml", PROJECT);
  await startDatabase();
});
afterAll(() => lab.dispose());

it("answers with the database's rows, also after the database is recreated", async () => {
  await sql("create table orders as select 'tea' as item");
  const [, token, manager] = /--token (\S+) (\S+)/.exec(await server.must("weft cluster token worker"))!;
  const environment = `HOSTNAME=127.0.0.1 WEFT_TOKEN=${token} WEFT_MANAGER=${manager} PGPASSWORD=secret`;
  await runner.background(`${environment} /share/app/node /share/app/server.js`).until(/Ready/);
  expect(await orders()).toBe('[{"item":"tea"}]');

  await startDatabase();
  await sql("update orders set item = 'milk'");
  expect(await orders()).toBe('[{"item":"milk"}]');
  expect((await server.must("weft node ls --format '{{.Hostname}}'")).split("\n")).toHaveLength(2);
  expect(await warningsOf(server)).toEqual([]);
});
