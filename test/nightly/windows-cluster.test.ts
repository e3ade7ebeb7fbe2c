// A Windows laptop under Wine, behind NAT, joins a Linux host's cluster: as a program that queries PostgreSQL, and as a daemon.
// @needs program-clients partner:databases:debian12
// @reads docs/programs.md
import { chmodSync, chownSync, cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { POSTGRES } from "../support/apps/server-images.ts";
import type { Daemon } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import { codeOf } from "../support/manual/pages.ts";
import { withPartner } from "../support/packages/partners.ts";
import { programClientsFolder } from "../support/programs/program-clients.ts";
import { addressOf, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";
import { unpackWeft, WEFT } from "../support/windows/unpacked-weft.ts";
import { WindowsMachine } from "../support/windows/windows-machine.ts";

const NOBODY = 65_534;
const START_MS = 120_000;
const EXAMPLE = codeOf("docs/programs.md").find(({ section }) => section === "Reach a database")!.text;
/** pg and what it needs. */
const PG_PACKAGES = /^(pg|postgres-|split2|xtend)/;

const lab = new Lab();
let linux: Daemon;
let windows: WindowsMachine;
let token: string;
let env: Record<string, string>;

async function startPostgres(): Promise<void> {
  const folder = temporaryFolder();
  const data = join(folder, "data");
  chmodSync(folder, 0o755);
  mkdirSync(data);
  chownSync(data, NOBODY, NOBODY);
  writeFileSync(join(folder, "password"), "secret");
  await linux.must("sandbox", "create", "--network", "shop_default", "db");
  const db = await linux.enter("db");
  const asNobody = [...(await withPartner("databases", "debian12")), "setpriv", `--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups"];
  const owner = ["-U", "shop", "--pwfile", join(folder, "password"), "-A", "trust"];
  await db.must([...asNobody, `${POSTGRES}/initdb`, "--no-sync", "--no-locale", ...owner, data], { timeoutMs: START_MS });
  writeFileSync(join(data, "pg_hba.conf"), "local all all trust\nhost all all all scram-sha-256\n");
  const server = lab.background(db, [...asNobody, `${POSTGRES}/postgres`, "-D", data, "-k", data, "-h", "*"]);
  await server.until(/ready to accept connections/, START_MS);
  const psql = [...asNobody, `${POSTGRES}/psql`, "-h", data, "-U", "shop"];
  await db.must([...psql, "postgres", "-c", "create database shop"]);
  await db.must([...psql, "shop", "-c", "create table orders as select 'tea' as item"]);
}

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 1);
  linux = cluster.daemons[0]!;
  token = await init(linux);
  env = { WEFT_TOKEN: token, WEFT_MANAGER: addressOf(0), PGPASSWORD: "secret" };
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop_default");
  await startPostgres();
  windows = await WindowsMachine.start(lab, (await Laptop.on(lab, cluster, "laptop", "10.79.0.101")).host);
  await unpackWeft(windows);
  const clients = join(await programClientsFolder(), "node_modules");
  for (const name of readdirSync(clients).filter((one) => PG_PACKAGES.test(one)))
    cpSync(join(clients, name), windows.file(`node_modules/${name}`), { recursive: true });
}, 900_000);
afterAll(() => lab.dispose());

const hostNames = async (): Promise<string[]> => (await linux.must("node", "ls", "--format", "{{.Hostname}}")).trim().split("\n");

test("the manual's program queries the database, and leaves the cluster", async () => {
  windows.write("main.mjs", EXAMPLE);
  expect(await windows.execute(["node", "main.mjs"], { env })).toEqual({ code: 0, stdout: "[ { item: 'tea' } ]\n", stderr: "" });
  expect(await hostNames()).toHaveLength(1);
});

test("a daemon joins, and is a member again after a kill", async () => {
  const start = () => windows.background([...WEFT, "daemon", "--portable", "--node-name", "laptop"]);
  const statuses = (): Promise<string> => windows.must([...WEFT, "node", "ls", "--format", "{{.Status}}"]);
  const first = start();
  await first.until(/ready/, START_MS);
  await windows.must([...WEFT, "cluster", "join", "--token", token, "--roaming", addressOf(0)]);
  expect(await hostNames()).toContain("laptop");
  await first.end();
  await start().until(/ready/, START_MS);
  await expect.poll(statuses, { timeout: START_MS }).toBe("Ready\nReady\n");
  expect(await windows.must([...WEFT, "network", "ls"])).toContain("shop_default");
  expect(JSON.parse(await windows.must([...WEFT, "status", "--format", "json"])).Warnings).toEqual([]);
});
