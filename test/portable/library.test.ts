// startHost(): its options, the frames of a NIC, and that closing leaves nothing.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished, vi } from "vitest";
import { Guest } from "../../scripts/demo/guest.ts";
import { ROOT } from "../../src/base/paths.ts";
import { PORTABLE_MARK } from "../../src/daemon/state-dir.ts";
import { startHost } from "../../src/portable/library.ts";
import { temporaryFolder } from "../support/folders.ts";
import { host, machine } from "../support/portable/hosts.ts";
import { importOf, KILLED, TMPDIR } from "../support/portable/programs.ts";

/** Prints the sockets, timers and watchers that are still open at the end, even those that don't keep the process alive. */
const COUNT_HANDLES = `
import { createHook } from "node:async_hooks";
process.stdout, process.stderr;
Error.stackTraceLimit = 20;
const open = new Map();
const isHandle = (type) => /^(Timeout|(TCP|UDP|PIPE|PIPESERVER|TCPSERVER|FSEVENT|SIGNAL)WRAP|STATWATCHER)$/.test(type);
// Nobody can end the timers of Node for HTTP's Date header and AbortSignal.timeout, or those of grpc-js for a connection
// that has failed, or that it only begins after its client was closed.
const isOthers = () => /utcDate|setWeakAbortSignalTimeout|Subchannel.startBackoff|PickFirstLoadBalancer.startConnecting/.test(new Error().stack);
const init = (id, type) => isHandle(type) && !isOthers() && open.set(id, type + new Error().stack);
createHook({ init, destroy: (id) => open.delete(id) }).enable();
// A connection that both hosts have closed takes a few turns to read the other's FIN, and doesn't hold the process for that.
const report = (turns) => (turns === 0 ? console.log([...open.values()]) : setImmediate(report, turns - 1));
process.once("beforeExit", () => report(10));
`;

it.each([
  ["docs/portable.md", "[ 'db' ]"],
  ["test/fixtures/released-programs.md", "[ 'a', 'b' ]"],
])("runs the first program of %s, which ends by itself and leaves no socket, timer or file", async (page, printed) => {
  const [, example] = /```js\n(.*?)```/s.exec(readFileSync(join(ROOT, page), "utf8"))!;
  const library = importOf("build/library.cjs");
  const program = join(temporaryFolder(), "example.mjs");
  writeFileSync(program, COUNT_HANDLES + example!.replace('"weft"', library));
  const folder = temporaryFolder();
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [program], { env: { [TMPDIR]: folder, HOME: folder } });
  expect({ stdout, stderr }).toEqual({ stdout: `${printed}\n[]\n`, stderr: "" });
  expect(readdirSync(folder)).toEqual([]);
});

it("removes the temporary folder of a program that fails, and later that of one that was killed", async () => {
  const folder = temporaryFolder();
  const start = `const host = await require(${JSON.stringify(join(ROOT, "build/library.cjs"))}).startHost()`;
  const run = (then: string): Promise<unknown> =>
    promisify(execFile)(process.execPath, ["-e", `(async () => { ${start}; ${then} })()`], { env: { [TMPDIR]: folder } });
  await expect(run('process.kill(process.pid, "SIGKILL")')).rejects.toMatchObject(KILLED);
  expect(readdirSync(folder)).toHaveLength(1);
  await expect(run('throw new Error("a bug")')).rejects.toThrow("a bug");
  expect(readdirSync(folder)).toEqual([]);
});

it("removes the temporary folder of a host whose worker thread was terminated", async () => {
  const folder = temporaryFolder();
  const start = `require(${JSON.stringify(join(ROOT, "build/library.cjs"))}).startHost()`;
  const inWorker = `${start}.then(() => require("node:worker_threads").parentPort.postMessage("started"))`;
  const terminate = `
    const worker = new (require("node:worker_threads").Worker)(${JSON.stringify(inWorker)}, { eval: true });
    worker.once("message", () => worker.terminate());
  `;
  const run = (program: string): Promise<unknown> => promisify(execFile)(process.execPath, ["-e", program], { env: { [TMPDIR]: folder } });
  await run(terminate);
  expect(readdirSync(folder)).toHaveLength(1);
  await run(`${start}.then((host) => host.close())`);
  expect(readdirSync(folder)).toEqual([]);
});

it("starts for a user without an account or a home folder, as on serverless platforms", async () => {
  const program = `
    const os = require("node:os");
    os.homedir = () => { throw new Error("uv_os_homedir returned ENOENT"); };
    require(${JSON.stringify(join(ROOT, "build/library.cjs"))}).startHost().then((host) => host.close()).then(() => console.log("closed"));
  `;
  const { stdout } = await promisify(execFile)(process.execPath, ["-e", program], { env: { [TMPDIR]: temporaryFolder() } });
  expect(stdout).toBe("closed\n");
});

it("keeps the folders of a host that is starting, of one that has lost its lock, and of somebody else", async () => {
  const folder = temporaryFolder();
  vi.stubEnv(TMPDIR, folder);
  onTestFinished(() => void vi.unstubAllEnvs());
  const running = dirname((await host()).socket);
  for (const name of readdirSync(running).filter((one) => one.startsWith("lock-"))) rmSync(join(running, name));
  for (const [name, mark] of Object.entries({ "weft-starts": "temporary", "weft-others": PORTABLE_MARK })) {
    mkdirSync(join(folder, name));
    writeFileSync(join(folder, name, mark), "");
  }
  const before = readdirSync(folder);
  await (await host()).close();
  expect(readdirSync(folder)).toEqual(before);
});

it("gives a program the frames of a NIC, until the sandbox is removed", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const other = await machine(api, "other", "lab");
  const { sandbox } = await api.sandbox.create({ name: "program", machine: {}, attachments: [{ network: "lab" }] });
  const frames = await api.openFrames("program");
  const guest = new Guest(sandbox!.endpoints[0]!.endpoint!.mac, { send: (frame) => frames.write(frame), close: () => {} });
  frames.on("data", (frame: Buffer) => guest.receive(frame));
  await guest.boot();
  expect(await guest.ping(other.address)).not.toBeNull();
  await expect(api.openFrames("program", "typo")).rejects.toThrow("sandbox program has no NIC on network typo: its networks are lab");
  await Promise.all([once(frames, "close"), api.sandbox.remove({ sandbox: "program" })]);
  const bad = await api.openFrames("other");
  bad.write("text");
  expect(String(await once(bad, "error"))).toMatch(/invalid frame: write a Buffer/);
});

it("keeps a state directory that it was given, and lets one host use it at a time", async () => {
  const stateDir = temporaryFolder();
  const first = await host({ stateDir });
  await first.network.create({ name: "lab", internal: true });
  await expect(startHost({ stateDir })).rejects.toThrow(/another weft daemon uses state directory/);
  await first.network.inspect({ network: "lab" });
  await Promise.all([first.close(), first.close()]);
  expect((await (await host({ stateDir })).network.inspect({ network: "lab" })).network!.name).toBe("lab");
});

it.each([
  [{ stateDirectory: "/srv" }, /unknown option stateDirectory: write startHost\(\)/],
  [{ name: 7 }, /invalid name 7/],
  [{ name: "a b" }, /^startHost\(\): /],
  [{ settings: { "log.levle": "info" } }, /levle/],
  [{ settings: { "datapath.workers": 2 } }, /"datapath.workers" has no effect on a portable daemon/],
  [{ settings: { underlayAddresses: ["192.0.2.77"] } }, /192\.0\.2\.77 isn't an address of this host/],
])("refuses %j", async (options, message) => {
  await expect(startHost(options as never)).rejects.toThrow(message);
});
