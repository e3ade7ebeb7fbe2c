// A program on another machine uses the PostgreSQL of a Compose project, and serves its containers. It has only Node and the package's
// tarball, and no privileges. Each test continues where the last one ended.
// @needs tcp image:postgres:17
// @reads docs/programs.md

import { cpSync, mkdirSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { makeTarball } from "../../scripts/package.ts";
import { lmdbAddons } from "../../scripts/release/inputs.ts";
import { run } from "../../scripts/steps.mjs";
import { pull } from "../support/apps/images.ts";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { codeOf } from "../support/manual/pages.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { FOR_NODE } from "../support/stock/stock-systems.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

const PG = "pg@8.23.1";
const SOON = { timeout: 120_000, interval: 500 };
const EXAMPLE = codeOf("docs/programs.md").find(({ section }) => section === "Reach a database")!.text;
const ORDERS = "[ { item: 'tea' } ]";
const PROJECT = `
services:
  db:
    image: postgres:17
    restart: unless-stopped
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: secret }
    volumes: ["data:/var/lib/postgresql/data"]
volumes: { data: {} }
networks:
  default: { driver: weft, ipam: { driver: weft } }
`;
const JOIN = `
import { startHost } from "weft";
const host = await startHost();
await host.cluster.join({ token: process.env.WEFT_TOKEN, managers: [process.env.WEFT_MANAGER] });`;

const lab = new Lab();
let server: StockMachine;
let runner: StockMachine;
let environment: string;

const isReady = (): Promise<unknown> =>
  eventually("the database is ready", async () => (await server.type("docker exec shop-db-1 pg_isready -h db")).code === 0, SOON.timeout);

/** Returns the command that runs a program. */
async function saved(text: string): Promise<string> {
  await runner.write("job/main.mjs", text);
  await runner.must("ln -sfn /share/job/node_modules job/node_modules");
  return `${environment} /share/job/node job/main.mjs`;
}

beforeAll(async () => {
  const lan = await StockLan.start(lab);
  const job = join(lan.shared, "job");
  mkdirSync(job);
  cpSync(realpathSync(process.execPath), join(job, "node"));
  const tarball = join(job, await makeTarball(job, await lmdbAddons()));
  await run(["npm", "install", "--prefix", job, "--ignore-scripts", "--no-audit", tarball, PG]);

  server = await StockMachine.boot(lan, "server");
  runner = await StockMachine.boot(lan, "runner");
  await runner.install(...FOR_NODE);
  await server.installDocker();
  await Promise.all([server.installWeft(), pull(server, "postgres:17")]);
  await server.must("weft cluster init");
  await server.write("shop/compose.yaml", PROJECT);
  await server.must("cd shop && docker compose up -d");
  await isReady();
  await server.must(`docker exec shop-db-1 psql -U shop -c "create table orders as select 'tea' as item"`);
  const [, token, manager] = /--token (\S+) (\S+)/.exec(await server.must("weft cluster token worker"))!;
  environment = `WEFT_TOKEN=${token} WEFT_MANAGER=${manager} PGPASSWORD=secret`;
});
afterAll(() => lab.dispose());

it("runs the manual's example, which leaves no trace in the cluster", async () => {
  expect(await runner.must(await saved(EXAMPLE))).toBe(ORDERS);
  expect(await server.must("weft node ls --format '{{.Hostname}}'")).toBe("server");
  expect(await warningsOf(server)).toEqual([]);
});

it("moves large values both ways over a pool of connections", async () => {
  const program = `${JOIN}
    import { createHash, randomBytes } from "node:crypto";
    import pg from "pg";
    const app = await host.createProgram({ network: "shop_default" });
    const pool = new pg.Pool({ host: "db", user: "shop", keepAlive: true, stream: () => app.socket() });
    const isIntact = async (data) => {
      const [row] = (await pool.query("select md5($1::bytea) as sum, $1::bytea as data", [data])).rows;
      return row.sum === createHash("md5").update(data).digest("hex") && row.data.equals(data);
    };
    console.log((await Promise.all(Array.from({ length: 20 }, () => isIntact(randomBytes(1e6))))).every(Boolean));
    await pool.end();
    await host.close();`;
  expect(await runner.must(await saved(program))).toBe("true");
});

it("serves a container as the member of a service with a health check", async () => {
  await server.must("weft service create --network shop_default --health http:80/ reports");
  const program = `${JOIN}
    import http from "node:http";
    const app = await host.createProgram({ service: "reports" });
    app.listen(80, http.createServer((request, response) => {
      response.end("report");
      if (request.url === "/last") host.close();
    }));`;
  const ended = runner.must(await saved(program));
  await expect.poll(() => server.must("weft service ps reports"), SOON).toMatch(/serving/);
  expect(await server.must("docker run --rm --network shop_default busybox wget -qO- http://reports/last")).toBe("report");
  expect(await ended).toBe("");
  await server.must("weft service rm reports");
});

it("releases the locks of a job that is killed", async () => {
  const program = `${JOIN}
    import pg from "pg";
    const app = await host.createProgram({ network: "shop_default" });
    const db = new pg.Client({ host: "db", user: "shop", stream: () => app.socket() });
    await db.connect();
    await db.query("begin; delete from orders; lock table orders");
    process.kill(process.pid, "SIGKILL");`;
  expect((await runner.type(await saved(program))).code).not.toBe(0);
  const locks = "select count(*) from pg_locks where relation = 'orders'::regclass and mode = 'AccessExclusiveLock'";
  expect(await server.must(`docker exec shop-db-1 psql -U shop -Atc "${locks}"`)).toBe("1");
  // Its query waits for the lock.
  expect(await runner.must(await saved(EXAMPLE))).toBe(ORDERS);
  expect(await warningsOf(server)).toEqual([]);
});

it("finds the database again after down and up, and after a reboot", async () => {
  await server.must("cd shop && docker compose down && docker compose up -d");
  await isReady();
  expect(await runner.must(await saved(EXAMPLE))).toBe(ORDERS);
  await server.system.reboot();
  await isReady();
  expect(await runner.must(await saved(EXAMPLE))).toBe(ORDERS);
  expect(await warningsOf(server)).toEqual([]);
});
