// bin/weft: how it starts Node, and one sentence that says what is needed if Node is missing.
// @needs linux bundle
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { PROGRAM_COMMANDS } from "../../../src/cli/arguments.ts";
import { type CliRun, programFor } from "../../../src/cli/index.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
afterAll(() => rmSync(folder, { recursive: true }));

it("says that PATH has no Node", () => {
  symlinkSync("/usr/bin/readlink", join(folder, "readlink"));
  const { status, stderr } = spawnSync(join(ROOT, "bin/weft"), ["--version"], { encoding: "utf8", env: { PATH: folder } });
  expect([status, stderr]).toEqual([
    1,
    `weft needs Node 26 or newer, and there is no node in PATH=${folder}; \`sudo env "PATH=$PATH" weft ...\` has sudo keep yours\n`,
  ]);
});

it("follows links to itself with the readlink of an older macOS, which lacks -f", () => {
  const place = mkdtempSync(join(folder, "links-"));
  for (const name of ["old", "a b"]) mkdirSync(join(place, name));
  writeFileSync(join(place, "old/readlink"), '#!/bin/sh\n[ $# = 1 ] && exec /usr/bin/readlink "$1"\n', { mode: 0o755 });
  writeFileSync(join(place, "old/node"), '#!/bin/sh\necho "$*"\n', { mode: 0o755 });
  symlinkSync(ROOT, join(place, "checkout"));
  symlinkSync("../checkout/bin/weft", join(place, "a b/weft"));
  symlinkSync(join(place, "a b/weft"), join(place, "weft"));
  const env = { PATH: `${place}/old:${process.env.PATH}`, WEFT_HOST: "db-1" };
  const { stdout, stderr } = spawnSync("./weft", ["ps"], { cwd: place, encoding: "utf8", env });
  expect([stdout, stderr]).toEqual([expect.stringContaining(` -- ${ROOT}/bin/start.cjs ps\n`), ""]);
});

it("leaves the root certificates to the daemon, and limits its memory", () => {
  const bin = mkdtempSync(join(folder, "bin-"));
  writeFileSync(join(bin, "node"), '#!/bin/sh\necho "$*"\n', { mode: 0o755 });
  const started = (...argv: string[]): string =>
    spawnSync(join(ROOT, "bin/weft"), argv, { encoding: "utf8", env: { PATH: `${bin}:${process.env.PATH}` } }).stdout;
  const script = `-- ${join(ROOT, "bin/start.cjs")}`;
  expect(started("network", "ls")).toBe(`--inspect-port=0.0.0.1 --use-openssl-ca --min-semi-space-size=16 ${script} network ls\n`);
  expect(started("--socket", "s", "daemon")).toBe(`--inspect-port=0.0.0.1 --max-semi-space-size=4 ${script} --socket s daemon\n`);
});

it("prefers the Node of Debian's package, whose daemon trusts the host's certificate authorities", () => {
  const installed = join(folder, "installed");
  for (const name of ["bin", "build"]) mkdirSync(join(installed, name), { recursive: true });
  copyFileSync(join(ROOT, "bin/weft"), join(installed, "bin/weft"));
  writeFileSync(join(installed, "build/weft.cjs"), "");
  writeFileSync(join(installed, "bin/node"), '#!/bin/sh\necho "$0 $*"\n', { mode: 0o755 });
  const { stdout } = spawnSync(join(installed, "bin/weft"), ["daemon"], { encoding: "utf8" });
  const options = "--inspect-port=0.0.0.1 --use-openssl-ca --max-semi-space-size=4";
  expect(stdout).toBe(`${installed}/bin/node ${options} -- ${installed}/bin/start.cjs daemon\n`);
});

describe("for an ordinary user", () => {
  const installed = join(folder, "rootless");
  /** Returns which program bin/weft starts. */
  const started = (argv: readonly string[], env: Record<string, string> = {}): string =>
    spawnSync(join(installed, "bin/weft"), argv, {
      encoding: "utf8",
      env: { PATH: `${installed}/bin:${process.env.PATH}`, ...env },
      // Root owns "/", which bin/weft looks at first.
      ...(process.getuid!() === 0 ? { uid: 65_534 } : {}),
    }).stdout.trim();

  beforeAll(() => {
    chmodSync(folder, 0o755);
    for (const name of ["bin", "build"]) mkdirSync(join(installed, name), { recursive: true });
    copyFileSync(join(ROOT, "bin/weft"), join(installed, "bin/weft"));
    writeFileSync(join(installed, "build/weft.cjs"), "");
    for (const name of ["node", "rootless"]) writeFileSync(join(installed, "bin", name), `#!/bin/sh\necho ${name}\n`, { mode: 0o755 });
  });

  it.each([
    ["ps", "rootless"],
    ["-H db-1 ps", "node"],
    ["ps -qHdb-1", "node"],
    ["network ls --host=db-1", "node"],
    ["run --name a -p80 -ditH db-1 sh", "node"],
    ["__complete -- -H db-1 rm", "node"],
    ["run --rm -- curl -H a", "rootless"],
    ["run -p80 curl -H a", "rootless"],
    ["run -e -H -ite A curl --host a", "rootless"],
    ["sandbox exec a curl -H a", "rootless"],
  ])("`weft %s` starts %s", (line, program) => {
    expect(started(line.split(" "))).toBe(program);
  });

  it("starts nothing in namespaces on macOS", () => {
    const mac = join(folder, "mac");
    mkdirSync(mac);
    writeFileSync(join(mac, "uname"), "#!/bin/sh\necho Darwin\n", { mode: 0o755 });
    const env = { PATH: `${mac}:${installed}/bin:${process.env.PATH}` };
    expect([["ps"], ["daemon", "--rootless"], ["gvproxy"]].map((line) => started(line, env))).toEqual(["node", "node", "node"]);
  });

  describe("with a portable daemon", () => {
    const data = join(folder, "data");
    const socket = join(data, "weft-portable/weft.sock");
    const env = { XDG_DATA_HOME: data };
    const server = createServer();

    beforeAll(async () => {
      mkdirSync(join(data, "weft-portable"), { recursive: true });
      mkdirSync(join(data, "weft"));
      chmodSync(join(data, "weft"), 0o777);
      await once(server.listen(socket), "listening");
    });
    afterAll(() => void server.close());

    it("enters no namespaces, unless the command names another daemon", () => {
      const lines = ["daemon --portable", "ps", "map", "--socket other ps", "daemon --rootless"];
      expect(lines.map((line) => started(line.split(" "), env))).toEqual(["node", "node", "node", "rootless", "rootless"]);
    });

    it("still reaches the user's rootless daemon, unless the command names the portable one", () => {
      // That daemon leaves this note.
      spawnSync("touch", [join(data, "weft/runtime")], process.getuid!() === 0 ? { uid: 65_534 } : {});
      for (const line of ["ps", "daemon", "run -- sh --portable"]) expect(started(line.split(" "), env), line).toBe("rootless");
      for (const line of ["daemon --portable", "--portable daemon", `--socket ${socket} ps`, `ps --socket=unix://${socket}`])
        expect(started(line.split(" "), env), line).toBe("node");
      expect(started(["ps"], { ...env, WEFT_SOCKET: socket })).toBe("node");
    });

    it("leaves the socket to the CLI while the rootless daemon's namespaces are gone", () => {
      const self = join(installed, "show-socket");
      writeFileSync(self, '#!/bin/sh\necho "socket=$WEFT_SOCKET"\n', { mode: 0o755 });
      // The copy knows none of this machine's own daemons.
      const script = readFileSync(join(ROOT, "bin/rootless"), "utf8").replaceAll("/run/", `${folder}/run/`);
      const shown = (): string =>
        spawnSync("sh", ["-c", script, "sh", self, "ps"], { encoding: "utf8", env: { ...env, PATH: process.env.PATH } }).stdout;
      expect(shown()).toBe("socket=\n");
      rmSync(socket);
      expect(shown()).toBe(`socket=${data}/weft/weft.sock\n`);
    });
  });

  it("WEFT_HOST doesn't count for what a laptop has started", () => {
    const lines = [["ps"], ["dial-stdio"], ["--over-ssh", "doctor"], ["--encoded", "--over-ssh", "run", "a%20b"]];
    expect(lines.map((line) => started(line, { WEFT_HOST: "db-1" }))).toEqual(["node", "rootless", "rootless", "rootless"]);
  });

  it("knows which options of run and exec have a value", async () => {
    const commands = [
      ...(await programFor(["run"], {} as CliRun)).commands,
      ...(await programFor(["sandbox"], {} as CliRun)).commands[0]!.commands,
    ];
    for (const command of commands.filter((one) => PROGRAM_COMMANDS.includes(one.name()))) {
      for (const { short, long, required } of command.options) {
        for (const flag of [short, long].filter((one) => one !== undefined && long !== "--host")) {
          expect([flag, started([command.name(), flag!, "word", "-H", "db-1"])]).toEqual([flag, required ? "node" : "rootless"]);
        }
      }
    }
  });
});
