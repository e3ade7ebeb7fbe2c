// A server loses its connections to a program that ends without closing them, so that a database releases that program's locks.
// test/nightly/programs-postgres.test.ts waits until a killed program's host is given up.
// @needs namespaces bundle tcp
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterHosts, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";

const SERVER = `require("net").createServer((socket) => socket.on("error", () => {}).write("hello")).listen(7, () => console.log("ready"))`;
const ON_SIGNALS = /^for \(const signal .*/m.exec(readFileSync(join(ROOT, "docs/programs.md"), "utf8"))![0];
/** It connects in both IP versions, and throws when its input ends. */
const PROGRAM = `(async () => {
  const [library, name, token, manager] = process.argv.slice(1);
  const host = await require(library).startHost({ name, settings: { resolvConf: "/dev/null" } });
  await host.cluster.join({ token, managers: [manager] });
  const app = await host.createProgram({ network: "lab" });
  for (const address of ["10.53.0.9", "fd53::9"]) await require("events").once(app.connect(7, address), "data");
  process.stdin.resume().on("end", () => { throw new Error("a bug"); });
  ${ON_SIGNALS}
  console.log("connected");
})()`;

const lab = new Lab();
const folder = temporaryFolder();
let linux: Daemon;
let runner: Host;

async function connectedJob(name: string): Promise<ChildProcess> {
  const token = await linux.must("cluster", "token", "worker", "-q");
  const [command, ...words] = [...runner.argv(WITHOUT_CAPABILITIES), process.execPath, "-e", PROGRAM];
  const job = spawn(command!, [...words, join(ROOT, "build/library.cjs"), name, token, addressOf(0)], {
    env: { ...process.env, TMPDIR: folder },
  });
  lab.defer(() => void job.kill("SIGKILL"));
  await Promise.race([once(job.stdout, "data"), once(job, "exit")]);
  expect(job.exitCode).toBeNull();
  return job;
}

async function openConnections(): Promise<number> {
  const table = await linux.must("exec", "db", "--", "ss", "-Htn", "state", "established");
  return table.split("\n").filter((line) => line.trim() !== "").length;
}

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 1);
  linux = cluster.daemons[0]!;
  runner = await hostOnLink(lab, cluster.link, 1, "runner", ["10.79.0.2/24"]);
  await init(linux);
  const subnets = ["--ipv6", "--subnet", "10.53.0.0/24", "--subnet", "fd53::/64"];
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", ...subnets, "lab");
  await linux.must("run", "-d", "--name", "db", "--network", "lab,ip=10.53.0.9,ip6=fd53::9", "--", process.execPath, "-e", SERVER);
  await eventually("the server listens", async () => (await linux.must("logs", "db")).includes("ready"));
});
afterAll(() => lab.dispose());

test.each([
  ["an exception", (job: ChildProcess) => job.stdin!.end()],
  ["SIGTERM, with the manual's handler", (job: ChildProcess) => job.kill("SIGTERM")],
])(
  "after %s, the program's own host closes them before it is missed",
  async (_, end) => {
    const job = await connectedJob("failed");
    expect(await openConnections()).toBe(2);
    end(job);
    await once(job, "exit");
    await expect.poll(openConnections, { timeout: 20_000 }).toBe(0);
  },
  120_000,
);

test("its own host also closes them over the TCP fallback", async () => {
  await runner.must(["nft", "add table inet shut; add chain inet shut in { type filter hook input priority 0; }"]);
  await runner.must(["nft", "add rule inet shut in meta l4proto udp drop"]);
  try {
    const job = await connectedJob("walled");
    expect(await openConnections()).toBe(2);
    job.stdin!.end();
    await once(job, "exit");
    await expect.poll(openConnections, { timeout: 20_000 }).toBe(0);
  } finally {
    await runner.must(["nft", "delete table inet shut"]);
  }
}, 120_000);

test("after kill -9, the server's host ends them when the program is removed, and keeps those of others", async () => {
  const [killed] = await Promise.all([connectedJob("killed"), connectedJob("alive")]);
  killed.kill("SIGKILL");
  await once(killed, "exit");
  expect(await openConnections()).toBe(4);
  await linux.must("node", "rm", "--force", "killed");
  await expect.poll(openConnections, { timeout: 20_000 }).toBe(2);
}, 120_000);
