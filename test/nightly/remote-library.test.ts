// Programs on a laptop: the examples of version 0.3.0 with today's library, a watcher through restarts and lost links, and Python.
// @needs python-grpc
// @reads docs/api.md
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { type ClientProject, installClient } from "../support/packages/client-package.ts";
import { pythonGrpcFolder } from "../support/programs/api-clients.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const PAGE = readFileSync(join(ROOT, "docs/api.md"), "utf8");
const lab = new Lab();
let daemon: Daemon;
let laptop: SshLaptop;
let project: ClientProject;

beforeAll(async () => {
  [daemon, laptop, project] = await Promise.all([Daemon.start(lab, await lab.host("db")), SshLaptop.create(lab), installClient(lab)]);
  await laptop.connect(await SshServer.start(lab, daemon));
  laptop.program = [project.weft];
});
afterAll(() => lab.dispose());

const inProject = (...argv: readonly string[]): string[] => ["env", "-C", project.folder, ...argv];
const programsOf = (page: string): string[] => Array.from(page.matchAll(/```ts\n([\s\S]*?)```/g), ([, text]) => text!);

test("Python reaches the daemon through a tunnel to an account with sudo, also after a restart", async () => {
  const env = { PYTHONPATH: `${await pythonGrpcFolder()}:${project.folder}` };
  const [protoc] = /-m grpc_tools\.protoc .*/.exec(readFileSync(join(ROOT, "examples/api/python/client.py"), "utf8"))!;
  await laptop.host.must(inProject("sh", "-c", `python3 ${protoc.replaceAll("../../..", ROOT)}`), { env });
  await laptop.host.must(["python3", "-c", "from weft.v1 import fault_pb2; fault_pb2.AddFaultRequest(**{'from': []})"], { env });

  const socket = join(project.folder, "weft.sock");
  expect(await laptop.weft(["-H", "me@db-1", "tunnel", socket])).toMatchObject({ code: 77, stdout: "" });
  const tunnel = laptop.background(["-H", "admin@db-1", "tunnel", socket]);
  await tunnel.until(/Ctrl-C/);
  expect(statSync(socket).mode & 0o777).toBe(0o600);
  expect((await laptop.weft(["-H", "db-1", "tunnel", socket])).stderr).toContain(`${socket} exists`);
  const client = () => laptop.execute(["python3", join(ROOT, "examples/api/python/client.py"), socket], { env });
  const passed = { code: 0, stdout: expect.stringMatching(/^network: bridge\n.*address: 10\./s) };
  expect(await client()).toMatchObject(passed);
  await daemon.sigterm();
  await daemon.start();
  expect(await client()).toMatchObject(passed);
  expect(await tunnel.end("SIGINT")).toBe(0);
  expect(existsSync(socket)).toBe(false);
}, 300_000);

test("the examples of version 0.3.0 pass, and tsc accepts them", async () => {
  const [partition, create] = programsOf(execFileSync("git", ["show", "16d71a77:docs/api.md"], { cwd: ROOT, encoding: "utf8" }));
  writeFileSync(join(project.folder, "partition.test.ts"), partition!);
  // Its time limit is for an idle machine.
  for (const name of ["create.mjs", "create.mts"]) writeFileSync(join(project.folder, name), create!.replace("10_000", "100_000"));
  for (const _ of ["creates", "finds"])
    expect(await laptop.execute(inProject(process.execPath, "create.mjs"))).toEqual({ code: 0, stdout: "", stderr: "" });

  for (const [name, ...flags] of [["db"], ["web", "-p", "8080:8080"]] as const) {
    const shop = [process.execPath, join(ROOT, "test/support/manual/shop.mjs"), name];
    await daemon.must("run", "-d", "--name", name, "--network", "shop", ...flags, "--", ...shop);
    await eventually(`${name} listens`, async () => (await daemon.must("logs", name)).includes("listening"));
  }
  symlinkSync(join(ROOT, "node_modules/vitest"), join(project.folder, "node_modules/vitest"));
  const vitest = inProject(process.execPath, "node_modules/vitest/vitest.mjs", "run");
  const { stdout, stderr } = await daemon.host.execute(vitest, { env: { WEFT_SOCKET: daemon.socket, NO_COLOR: "1" }, timeoutMs: 90_000 });
  expect(stdout + stderr).toMatch(/Tests +1 passed \(1\)/);
  const tsc = [join(ROOT, "node_modules/.bin/tsc"), "--strict", "--noEmit"];
  for (const words of [["partition.test.ts"], ["--module", "nodenext", "--lib", "es2022,dom", "create.mts"]])
    expect(await laptop.execute(inProject(...tsc, ...words))).toEqual({ code: 0, stdout: "", stderr: "" });
}, 300_000);

test("the page's watcher misses nothing when the link breaks, and says that a restart may have lost events", async () => {
  const program = programsOf(PAGE).find((text) => text.includes("event.follow"))!;
  writeFileSync(join(project.folder, "watch.mjs"), program.replace('connect({ host: "db-1" });', '$& console.log("connected");'));
  const watcher = lab.background(laptop.host, inProject(process.execPath, "watch.mjs"), laptop.env());
  await watcher.until(/connected\n/);
  let count = 0;
  await eventually("it watches", async () => {
    await daemon.must("network", "create", `early${++count}`);
    return watcher.stdout.includes("early");
  });
  await daemon.host.must(["ss", "--kill", "state", "established", "sport", "=", ":22"]);
  await daemon.api.call("network", "Create", { name: "meanwhile" });
  await watcher.until(/create meanwhile\n/);
  await daemon.sigterm();
  await daemon.start();
  await daemon.api.call("network", "Create", { name: "later" });
  await watcher.until(/create later\n/);
  expect(watcher.stdout).toMatch(/^connected\n(create early\d+\n)+create meanwhile\nsome events may be missing\ncreate later\n$/);
}, 300_000);
