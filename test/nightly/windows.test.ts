// weft-cli with Windows' Node under wine. test/support/remote/windows.ts says how that differs from Windows.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { countAnswers, curl, forward, runApp, sessions, startApp, vipOf } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { useWindows, type Windows, windowsPath } from "../support/remote/windows.ts";

const lab = new Lab();
let daemon: Daemon;
let laptop: SshLaptop;
let windows: Windows;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  laptop = await SshLaptop.create(lab);
  await laptop.connect(await SshServer.start(lab, daemon));
  windows = await useWindows(lab, laptop);
  await daemon.must("network", "create", "shop");
}, 240_000);
afterAll(() => lab.dispose());

test.each([[["ps"]], [["daemon"]]])("%j without a host says that one is needed", async (argv) => {
  expect(await laptop.weft(argv)).toEqual({ code: 1, stdout: "", stderr: expect.stringContaining("with -H or WEFT_HOST") });
});

test("commands print the same as on the host, with the same exit code", async () => {
  for (const words of [
    ["network", "ls"],
    ["network", "inspect", "shop"],
    ["service", "ps", "nosuch"],
  ])
    expect(await laptop.weft(words, { env: { WEFT_HOST: "db-1" } })).toEqual(await daemon.cli(words));
  expect(await laptop.weft(["-H", "me@db-1", "ps"])).toMatchObject({ code: 77, stderr: expect.stringContaining("may not use the daemon") });
});

test("a file of the laptop is applied", async () => {
  const path = join(laptop.home, "policy.yaml");
  writeFileSync(path, "apiVersion: networking.k8s.io/v1\r\nkind: NetworkPolicy\r\nmetadata: {name: none}\r\nspec: {podSelector: {}}\r\n");
  expect(await laptop.weft(["-H", "db-1", "policy", "apply", "--network", "shop", "-f", windowsPath(path)])).toMatchObject({ code: 0 });
  expect(await daemon.must("policy", "ls", "-q")).toContain("none");
});

test("a program on the host gets its arguments unchanged", async () => {
  const words = ["a b'$c", '"quoted\\"', "%PATH%", "", "ü"];
  const argv = ["-H", "admin@db-1", "run", "--rm", "--", "sh", "-c", 'printf "[%s]" "$@"; exit 7', "sh", ...words];
  expect(await laptop.weft(argv)).toEqual({ code: 7, stdout: words.map((word) => `[${word}]`).join(""), stderr: "" });
});

test("the map is served until ctrl-c", async () => {
  const map = laptop.background(["-H", "db-1", "map", "--port", "0"]);
  const [, origin, secret] = await map.until(/(http:\S+)#(\S+)\n/);
  expect(await laptop.host.must(["curl", "-sf", origin!])).toContain("<script");
  await lab.background(laptop.host, ["curl", "-sN", "-H", `Authorization: Bearer ${secret}`, `${origin}connections`]).until(/"reading"/);
  expect(await map.end("SIGINT")).toBe(0);
});

test("the library connects", async () => {
  const program = `require(process.argv[1]).connect({ host: "db-1" }).then(async (weft) => {
    console.log(process.platform, (await weft.network.inspect({ network: "shop" })).network.name);
    weft.close();
  })`;
  expect(await laptop.execute([...windows.node, "-e", program, windows.packagePath])).toEqual({
    code: 0,
    stdout: "win32 shop\n",
    stderr: "",
  });
});

test("the library finds ssh from a worker thread, where Windows' Path keeps its case", async () => {
  const inWorker = `const { connect } = require(require("worker_threads").workerData);
    connect({ host: "db-1" }).then((weft) => { console.log(process.env.PATH, "connected"); weft.close(); })`;
  const program = `const { PATH, Path, ...env } = process.env;
    new (require("worker_threads").Worker)(process.argv[2], { eval: true, workerData: process.argv[1], env: { ...env, Path: PATH ?? Path } })`;
  expect(await laptop.execute([...windows.node, "-e", program, windows.packagePath, inWorker])).toEqual({
    code: 0,
    stdout: "undefined connected\n",
    stderr: "",
  });
});

test("ports, sites and --serve work, and a port in use is refused", async () => {
  await daemon.must("network", "create", "lab");
  await daemon.must("service", "create", "--network", "lab", "--health", "http:5000/", "web");
  await Promise.all([runApp(daemon, "web-1", 5000, "--service", "web"), runApp(daemon, "db", 5432, "--network", "lab")]);
  await startApp(lab, laptop.host, "laptop", 3000, "0.0.0.0");
  expect((await laptop.weft(["-H", "db-1", "forward", "lab", "3000:db:5432"])).stderr).toContain("port 3000 is in use on this computer");
  const command = await forward(laptop, ["lab", "db:5432", "--serve", "web:5000:3000"]);
  await command.until(/new connections to web:5000 come to localhost:3000/);
  expect([await curl(laptop, "http://localhost:5432"), await curl(laptop, "http://5432.db.lab.localhost:9480")]).toEqual(["db", "db"]);
  expect(await countAnswers(await daemon.enter("db"), `http://${await vipOf(daemon, "web")}:5000`, 100)).toEqual({ laptop: 100 });
  expect(await command.end("SIGINT")).toBe(0);
  await expect.poll(() => sessions(daemon)).toEqual([]);
});
