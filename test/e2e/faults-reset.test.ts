// `weft fault add --reset` on a Linux manager ends the idle connections between a program and a server that has a kernel.
// @needs namespaces bundle tcp
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import { WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterHosts, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";

const SERVER = `require("net")
  .createServer((socket) => socket.on("error", ({ code }) => console.log(code)).write("hello"))
  .listen(7, () => console.log("ready"))`;
/** Its host has an address of its own, because a manager can't send faults to a roaming one. */
const PROGRAM = `(async () => {
  const [library, token, manager, address] = process.argv.slice(1);
  const host = await require(library).startHost({ settings: { resolvConf: "/dev/null", underlayAddresses: [address] } });
  await host.cluster.join({ token, managers: [manager] });
  const app = await host.createProgram({ name: "app", network: "lab" });
  for (const target of ["10.53.0.9:7", "[fd53::9]:7", "sql:7"]) {
    const client = require("net").connect(await app.forward(target)).on("error", ({ code }) => console.log(code));
    await require("events").once(client, "data");
  }
  console.log("connected");
})()`;

const lab = new Lab();
const folder = temporaryFolder();
afterAll(() => lab.dispose());

test("both ends get ECONNRESET, in both IP versions and through a service", async () => {
  const cluster = await clusterHosts(lab, 1, ["--set", "faults.allowed=true"]);
  const linux = cluster.daemons[0]!;
  const runner = await hostOnLink(lab, cluster.link, 1, "runner", ["10.79.0.2/24", "fd79::2/64"]);
  await init(linux);
  const subnets = ["--ipv6", "--subnet", "10.53.0.0/24", "--subnet", "fd53::/64"];
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", ...subnets, "lab");
  await linux.must("service", "create", "--network", "lab", "sql");
  const place = ["--service", "sql", "--network", "lab,ip=10.53.0.9,ip6=fd53::9"];
  await linux.must("run", "-d", "--name", "db", ...place, "--", process.execPath, "-e", SERVER);
  await eventually("the server listens", async () => (await linux.must("logs", "db")).includes("ready"));
  const token = await linux.must("cluster", "token", "worker", "-q");
  const program = [process.execPath, "-e", PROGRAM, join(ROOT, "build/library.cjs"), token, addressOf(0), addressOf(1)];
  const job = lab.background(runner, [...WITHOUT_CAPABILITIES, ...program], { TMPDIR: folder });
  await job.until(/connected/, 120_000);

  const { stderr } = await linux.cli(["fault", "add", "--from", "app", "--to", "db", "--both", "--reset", "--for", "1m"]);
  expect(stderr).toMatch(/no traffic passes between app .* and db, and connections are reset/);
  await job.until(/(ECONNRESET\n){3}/);
  await eventually("the server has lost them", async () => /(ECONNRESET\s*){3}/.test(await linux.must("logs", "db")));
}, 300_000);
