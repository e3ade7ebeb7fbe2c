// Runs each line of docs/program-clients.md against a real server. The servers listen at unusual ports of a namespace that has only
// loopback, and programs serve them under the manual's names. So a client that bypassed its program would find nothing.
// @needs tcp sshd program-clients partner:databases:debian12 partner:mariadb:debian12
// @reads docs/program-clients.md
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { POSTGRES } from "../support/apps/server-images.ts";
import { TestAuthority } from "../support/certificates.ts";
import { type Host, Lab, must } from "../support/hosts.ts";
import { withPartner } from "../support/packages/partners.ts";
import { programClientsFolder } from "../support/programs/program-clients.ts";
import { sshServer } from "../support/programs/ssh-server.ts";

const PAGE = readFileSync(join(ROOT, "docs/program-clients.md"), "utf8");
const LINES = new Map([...PAGE.matchAll(/^\| (.+?) \| `(.+)` \|$/gm)].map(([, client, line]) => [client!, line!]));
const NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
const STARTUP_MS = 120_000;

const PROGRAMS = `
import { once } from "node:events";
import { startHost } from ${JSON.stringify(join(ROOT, "build/library.mjs"))};
const host = await startHost({ settings: { resolvConf: "/dev/null" } });
await host.network.create({ name: "lab", internal: true });
for (const [name, port] of Object.entries({ db: 5432, mysql: 3306, box: 22, web: 80, cache: 6379, api: 50051 }))
  await (await host.createProgram({ name, network: "lab" })).serve(port, port + 10000);
const app = await host.createProgram({ name: "app", network: "lab" });`;

const GREETER = `
import grpc from "@grpc/grpc-js";
const coding = { requestSerialize: Buffer.from, requestDeserialize: String, responseSerialize: Buffer.from, responseDeserialize: String };
const service = { greet: { path: "/Greeter/Greet", ...coding } };`;

const NODE_SERVERS = `${GREETER}
import http from "node:http";
import { WebSocketServer } from "ws";
const web = http.createServer((request, response) => response.end("tea")).listen(10080, "127.0.0.1", () => console.log("web listens"));
new WebSocketServer({ server: web }).on("connection", (socket) => socket.on("message", (data) => socket.send(data)));
const api = new grpc.Server();
api.addService(service, { greet: ({ request }, answer) => answer(null, request) });
api.bindAsync("127.0.0.1:60051", grpc.ServerCredentials.createInsecure(), () => console.log("api listens"));`;

const SCHEMA = `
generator client {
  provider = "prisma-client-js"
  output   = "./generated"
}
datasource db {
  provider = "postgresql"
}
model orders {
  item String @id
}
`;

/** What comes before the manual's line, and what uses its result `client` to print "tea". */
const USES: Readonly<Record<string, { readonly before: string; readonly after: string }>> = {
  pg: {
    before: 'import pg from "pg";',
    after: 'await client.connect(); console.log((await client.query("select item from orders")).rows[0].item); await client.end();',
  },
  "pg, with TLS through a port": {
    before: 'import fs from "node:fs"; import pg from "pg"; const ca = fs.readFileSync("ca.pem");',
    after: 'await client.connect(); console.log((await client.query("select item from orders")).rows[0].item); await client.end();',
  },
  mysql2: {
    before: 'import mysql from "mysql2"; const user = "shop"; const password = "secret";',
    after: `console.log((await client.promise().query("select 'tea' as item"))[0][0].item); await client.promise().end();`,
  },
  ssh2: {
    before: 'import fs from "node:fs"; import ssh2 from "ssh2"; const username = "root"; const privateKey = fs.readFileSync("key");',
    after: `await once(client, "ready");
      const output = await new Promise((resolve) => client.exec("printf tea", (error, stream) => resolve(stream.toArray())));
      console.log(String(output));
      await once(client.end(), "close");`,
  },
  ws: {
    before: 'import WebSocket from "ws";',
    after: `await once(client, "open");
      client.send("tea");
      console.log(String((await once(client, "message"))[0]));
      client.close();
      await once(client, "close");`,
  },
  axios: { before: 'import axios from "axios";', after: 'console.log((await client.get("http://web/")).data);' },
  "node-redis": {
    before: 'import redis from "redis";',
    after: 'await client.connect(); console.log(await client.echo("tea")); await client.close();',
  },
  ioredis: { before: 'import Redis from "ioredis";', after: 'console.log(await client.echo("tea")); await client.quit();' },
  "grpc-js": {
    before: `${GREETER} const Greeter = grpc.makeClientConstructor(service); const credentials = grpc.credentials.createInsecure();`,
    after: 'console.log(await new Promise((resolve) => client.greet("tea", (error, text) => resolve(error ?? text)))); client.close();',
  },
  "Prisma 7": {
    before: 'import { PrismaPg } from "@prisma/adapter-pg"; import { PrismaClient } from "./generated/index.js";',
    after: "console.log((await client.orders.findFirst()).item); await client.$disconnect();",
  },
  psql: {
    before: 'import { spawn } from "node:child_process";',
    after: `client.stdin.end("copy orders to stdout;"); client.stdout.pipe(process.stdout); await once(client, "close");`,
  },
  // It closes while a response is still open.
  Fastify: {
    before: `import Fastify from "fastify";
      const fastify = Fastify({ forceCloseConnections: true });
      fastify.get("/", (request, reply) => void reply.raw.write("tea"));`,
    after: `const visitor = await host.createProgram({ network: "lab" });
      const { value } = await (await visitor.fetch("http://app/")).body.getReader().read();
      await fastify.close();
      console.log(String(Buffer.from(value)));`,
  },
};

const lab = new Lab();
let machine: Host;
let folder: string;
let databases: readonly string[];

const at = (name: string): string => join(folder, name);

async function dataFolder(name: string): Promise<string> {
  mkdirSync(at(name));
  await must(["chown", "65534", at(name)]);
  return at(name);
}

async function startServer(argv: readonly string[], ready: RegExp): Promise<void> {
  await lab.background(machine, argv).until(ready, STARTUP_MS);
}

/** Returns PostgreSQL's options for a certificate with the name db. */
async function postgresTls(): Promise<string[]> {
  const authority = new TestAuthority(folder, "authority");
  const { cert, key } = authority.sign("db", "DNS:db");
  copyFileSync(authority.cert, at("ca.pem"));
  await must(["chown", "65534", cert, key]);
  await must(["chmod", "600", key]);
  return ["--ssl=on", `--ssl_cert_file=${cert}`, `--ssl_key_file=${key}`];
}

async function startPostgres(): Promise<void> {
  const data = await dataFolder("postgres");
  const asNobody = [...databases, ...NOBODY];
  await must([...asNobody, `${POSTGRES}/initdb`, "--no-sync", "--no-locale", "-U", "shop", "-A", "trust", data], { timeoutMs: STARTUP_MS });
  const options = ["-D", data, "-p", "15432", "-k", data, ...(await postgresTls())];
  await startServer([...asNobody, `${POSTGRES}/postgres`, ...options], /ready to accept connections/);
  const psql = [...databases, `${POSTGRES}/psql`, "-h", data, "-p", "15432", "-U", "shop", "postgres"];
  await machine.must([...psql, "-c", "create table orders as select 'tea' as item"]);
}

async function startMariadb(): Promise<void> {
  const asNobody = [...(await withPartner("mariadb", "debian12")), ...NOBODY];
  const data = await dataFolder("mariadb");
  const options = ["--no-defaults", `--datadir=${data}`, "--skip-name-resolve", "--innodb-log-file-size=8M"];
  await machine.must([...asNobody, "mariadb-install-db", ...options, "--skip-test-db"], { timeoutMs: STARTUP_MS });
  writeFileSync(at("init.sql"), "create user shop identified by 'secret';\n");
  const more = ["--port=13306", `--socket=${data}/socket`, `--init-file=${at("init.sql")}`];
  await startServer([...asNobody, "/usr/sbin/mariadbd", ...options, ...more], /ready for connections/);
}

/** It gets its own /run and its own users. */
async function startSsh(): Promise<void> {
  const usr = join(await sshServer(), "usr");
  await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", at("key")]);
  writeFileSync(at("passwd"), `root:*:0:0::${folder}:/bin/sh\nsshd:x:61000:65534::/run/sshd:/bin/false\n`);
  const settings = ["ListenAddress 127.0.0.1:10022", `HostKey ${at("key")}`, `AuthorizedKeysFile ${at("key.pub")}`, "StrictModes no"];
  writeFileSync(at("sshd_config"), `${settings.join("\n")}\n`);
  const script = `mount -t tmpfs tmpfs /run; mkdir -m 755 /run/sshd; mount --bind ${at("passwd")} /etc/passwd
    LD_LIBRARY_PATH=$(echo ${usr}/lib/*-linux-gnu) exec ${usr}/sbin/sshd -D -e -f ${at("sshd_config")}`;
  await startServer(["unshare", "--mount", "sh", "-ec", script], /Server listening/);
}

/** Generating needs no schema engine, but Prisma would download one. */
async function generatePrismaClient(): Promise<void> {
  writeFileSync(at("schema.prisma"), SCHEMA);
  const env = { PRISMA_SCHEMA_ENGINE_BINARY: "/bin/true", CHECKPOINT_DISABLE: "1", HOME: folder, TMPDIR: folder };
  const prisma = [process.execPath, at("node_modules/prisma/build/index.js")];
  await machine.must(["env", "-C", folder, ...prisma, "generate"], { env, timeoutMs: STARTUP_MS });
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-clients-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  await must(["chmod", "755", folder]);
  symlinkSync(join(await programClientsFolder(), "node_modules"), at("node_modules"));
  machine = await lab.host("h");
  databases = await withPartner("databases", "debian12");
  writeFileSync(at("servers.mjs"), NODE_SERVERS);
  await startPostgres();
  await startMariadb();
  await startSsh();
  await startServer([...databases, "redis-server", "--port", "16379", "--save", "", "--dir", folder], /Ready to accept/);
  await startServer([process.execPath, at("servers.mjs")], /listens\n.*listens/);
  await generatePrismaClient();
}, 600_000);
afterAll(() => lab.dispose());

it("has a test for each line of the page", () => {
  expect([...LINES.keys()]).toEqual(Object.keys(USES));
});

it.each(Object.entries(USES))("connects %s", async (name, { before, after }) => {
  writeFileSync(at("main.mjs"), [before, PROGRAMS, `const client = ${LINES.get(name)};`, after, "await host.close();"].join("\n"));
  const env = { PATH: `${POSTGRES}:${process.env.PATH}`, PGUSER: "shop", PGDATABASE: "postgres", HOME: folder };
  const outcome = await machine.execute([...databases, "env", "-C", folder, process.execPath, "main.mjs"], { env });
  expect(outcome).toEqual({ code: 0, stdout: "tea\n", stderr: "" });
});
