// A host without `stateDir`: it writes no state, needs no LMDB and no folder, and can manage a cluster.
// @needs tcp
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { cluster, host, warningsOf } from "../support/portable/hosts.ts";

/** Two hosts exchange keys and traffic, and record a refused connection. */
const CLUSTER = `
const settings = { resolvConf: "/dev/null" };
const a = await startHost({ settings });
const b = await startHost({ settings });
const { token, status } = await a.cluster.init();
await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
await b.cluster.join({ token, managers: status.managerAddresses });
await a.service.create({ name: "web", networks: [{ network: "lab" }] });
(await a.createProgram({ network: "lab", service: "web" })).listen(80, http.createServer((_, response) => response.end("hello")));
const client = await b.createProgram({ network: "lab", egress: ["web:80"] });
await client.fetch("http://web:81/").catch(() => {});
console.log(await (await client.fetch("http://web/")).text());
`;

function run(library: string, code: string, folder: string): Promise<{ stdout: string }> {
  const program = `const { startHost } = require(${JSON.stringify(library)}); (async () => { ${code} })()`;
  return promisify(execFile)(process.execPath, ["-e", program], { env: { TMPDIR: folder, HOME: folder }, cwd: folder });
}

/** Returns the library of an installation without LMDB's files. */
function installWithoutLmdb(): string {
  const folder = temporaryFolder();
  mkdirSync(join(folder, "build"));
  const kept = readdirSync(join(ROOT, "build")).filter((name) => !/lmdb|store-worker|library/.test(name));
  for (const path of ["bin", "package.json", ...kept.map((name) => `build/${name}`)]) symlinkSync(join(ROOT, path), join(folder, path));
  copyFileSync(join(ROOT, "build/library.cjs"), join(folder, "build/library.cjs"));
  return join(folder, "build/library.cjs");
}

it("works without LMDB, and leaves only sockets and marks when it is killed", async () => {
  const library = installWithoutLmdb();
  const folder = temporaryFolder();
  const killed = run(library, `${CLUSTER} process.kill(process.pid, "SIGKILL");`, folder);
  await expect(killed).rejects.toMatchObject({ signal: "SIGKILL", stdout: "hello\n", stderr: "" });
  const left = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((path) => statSync(join(folder, path)).isFile());
  // On macOS, a lock has a file with its pid.
  const names = left.map((path) => basename(path)).filter((name) => !/^lock-\w+\.pid$/.test(name));
  expect(names.sort()).toEqual(["portable", "portable", "temporary", "temporary"]);
  for (const name of readdirSync(folder)) expect(statSync(join(folder, name)).mode & 0o777).toBe(0o700);
  await expect(run(library, 'await startHost({ stateDir: "state" })', folder)).rejects.toThrow("store-worker.cjs");
});

it("runs programs without a folder, and refuses what needs a socket", async () => {
  const folder = temporaryFolder();
  vi.stubEnv("TMPDIR", join(folder, "missing"));
  onTestFinished(() => void vi.unstubAllEnvs());
  const [a, b] = await cluster("a", "b");
  await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  (await a.createProgram({ name: "db", network: "lab" })).listen(5432, (socket) => socket.end("hello"));
  const client = await b.createProgram({ network: "lab" });
  expect(String(await client.connect(5432, "db").toArray())).toBe("hello");
  const remedy = /no folder can be created in .*missing \(ENOENT\): set TMPDIR to a writable folder/;
  expect(() => a.socket).toThrow(remedy);
  await expect(a.sandbox.create({ name: "vm", machine: {}, attachments: [{ network: "lab" }] })).rejects.toThrow(remedy);
  await expect(a.sandbox.inspect({ sandbox: "vm" })).rejects.toMatchObject({ code: "NOT_FOUND" });
  await expect(host({ settings: { socket: join(folder, "weft.sock") } })).rejects.toThrow(remedy);
  expect(await warningsOf(a)).toEqual([]);
  await b.close();
  await a.close();
  expect(readdirSync(folder)).toEqual([]);
});

it("backs its cluster up, and restores it on another such host", async () => {
  const [first] = await cluster("first");
  await first.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const { clusterId } = await first.cluster.status();
  const { document } = await first.cluster.backupStore();
  await first.close();
  const second = await host({ name: "second" });
  const { status, networks } = await second.cluster.restoreStore({ document });
  expect(status!.clusterId).toBe(clusterId);
  expect(networks).toEqual(["lab"]);
  const worker = await host({ name: "worker" });
  const { token } = await second.cluster.createToken({ role: "worker" });
  await worker.cluster.join({ token, managers: status!.managerAddresses });
  expect((await worker.createProgram({ network: "lab" })).addresses).toHaveLength(1);
});
