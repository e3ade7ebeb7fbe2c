// The package weft as a program's dependency, from the tarball and from a git URL. An ordinary user installs it, with only Node, npm, git
// and a shell in PATH. The git URL builds the last commit.
// @needs tcp
// @reads README.md docs/api.md
import { type SpawnSyncOptions, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { programOnPath } from "../../scripts/on-path.mjs";
import { makeTarball } from "../../scripts/package.ts";
import { lmdbAddons } from "../../scripts/release/inputs.ts";
import { run } from "../../scripts/steps.mjs";
import { lmdbAddonPath, ROOT } from "../../src/base/paths.ts";
import { VERSION } from "../../src/config/defaults.ts";
import { temporaryFolder } from "../support/folders.ts";
import { codeOf } from "../support/manual/pages.ts";
import { expectTcpModule } from "../support/packages/tcp-module.ts";

const NOBODY = 65_534;
const MINUTE_MS = 60_000;
/** Where a file of Windows has the position of its header. */
const PE_HEADER_POINTER = 0x3c;
/** What git's own scripts and bin/weft run. */
const TOOLS = ["sh", "git", "basename", "dirname", "id", "readlink", "sed", "uname"];

const README_EXAMPLE = codeOf("README.md").find(({ section }) => section === "Embed it")!.text;
/** It has programs, and so needs the TCP module. */
const API_EXAMPLE = codeOf("docs/api.md")[0]!.text;

const folder = temporaryFolder();
const programs = join(folder, "programs");

beforeAll(() => {
  chmodSync(folder, 0o755);
  mkdirSync(programs);
  // Root's Node and npm may be in a folder that is closed to others.
  cpSync(realpathSync(process.execPath), join(programs, "node"));
  cpSync(join(realpathSync(programOnPath("npm")!), "../.."), join(folder, "npm"), { recursive: true, dereference: true });
  symlinkSync(join(folder, "npm/bin/npm-cli.js"), join(programs, "npm"));
  for (const name of TOOLS) symlinkSync(programOnPath(name)!, join(programs, name));
});

interface Outcome {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** An empty project of the user, which is also that user's home. */
class Project {
  readonly path: string;
  readonly installed: string;

  constructor(name: string) {
    this.path = join(folder, name);
    this.installed = join(this.path, "node_modules/weft");
    mkdirSync(this.path);
    chownSync(this.path, NOBODY, NOBODY);
  }

  /** Runs a program as the user. */
  #run([program, ...argv]: readonly string[], env: Record<string, string> = {}): Outcome {
    const how: SpawnSyncOptions = { cwd: this.path, uid: NOBODY, gid: NOBODY, timeout: 15 * MINUTE_MS };
    const { status, stdout, stderr } = spawnSync(program!, argv, { ...how, env: { ...env, PATH: programs, HOME: this.path } });
    return { code: status, stdout: String(stdout), stderr: String(stderr) };
  }

  /** The same, but it must succeed. Returns its output. */
  must(argv: readonly string[], env: Record<string, string> = {}): string {
    const { code, stdout, stderr } = this.#run(argv, env);
    expect(code, `${argv.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  runExample(text: string): Outcome {
    writeFileSync(join(this.path, "example.mjs"), text);
    return this.#run(["node", "example.mjs"]);
  }

  /** Starts and closes a host with `import` and with `require`. The process must then end by itself. */
  expectToWork(): void {
    const program = `
      const cjs = require("weft");
      import("weft").then(async ({ startHost, connect, WeftError }) => {
        for (const start of [startHost, cjs.startHost]) await (await start()).close();
        console.log(typeof connect, WeftError === cjs.WeftError);
      });`;
    expect(this.must(["node", "--eval", program])).toBe("function true\n");
    expect(this.must([join(this.path, "node_modules/.bin/weft"), "--version"])).toContain(VERSION);
  }
}

describe("the tarball", () => {
  let project: Project;

  beforeAll(async () => {
    project = new Project("from-tarball");
    const tarball = join(folder, await makeTarball(folder, await lmdbAddons()));
    project.must(["npm", "install", "--prefix", ".", "--offline", "--ignore-scripts", "--no-audit", tarball]);
  });

  it("needs no script and no other package, and runs a host", () => {
    const description = JSON.parse(readFileSync(join(project.installed, "package.json"), "utf8"));
    expect(Object.keys(description).filter((key) => /^(scripts|(optionalD|peerD|d)ependencies)$/.test(key))).toEqual([]);
    expect(description.os).toEqual(["darwin", "linux", "win32"]);
    project.expectToWork();
  });

  it("runs the README's example without a warning", () => {
    expect(project.runExample(README_EXAMPLE)).toEqual({ code: 0, stdout: "", stderr: "" });
  });

  it("has the TCP module", () => {
    expectTcpModule(project.installed);
  });

  // The first bytes of ELF's and Mach-O's headers, and their numbers for processors.
  it.each([
    ["linux", "x64", false, /^7f454c46.{28}3e00/],
    ["linux", "x64", true, /^7f454c46.{28}3e00/],
    ["linux", "arm64", false, /^7f454c46.{28}b700/],
    ["linux", "arm64", true, /^7f454c46.{28}b700/],
    ["darwin", "x64", false, /^cffaedfe07000001/],
    ["darwin", "arm64", false, /^cffaedfe0c000001/],
  ])("has LMDB's addon for %s on %s (musl: %s)", (platform, arch, isMusl, header) => {
    const addon = readFileSync(lmdbAddonPath(join(project.installed, "build"), platform, arch, isMusl));
    expect(addon.toString("hex", 0, 20)).toMatch(header);
    expect(addon.includes("libc.so.6")).toBe(platform === "linux" && !isMusl);
  });

  // PE's signature, and its numbers for processors.
  it.each([
    ["x64", "504500006486"],
    ["arm64", "5045000064aa"],
  ])("has LMDB's addon for Windows on %s", (arch, header) => {
    const addon = readFileSync(lmdbAddonPath(join(project.installed, "build"), "win32", arch, false));
    const start = addon.readUInt32LE(PE_HEADER_POINTER);
    expect(addon.toString("hex", start, start + 6)).toBe(header);
  });

  it("has types for import and for require, which refuse mistakes", async () => {
    const program = `
      import { connect, type Host, type Network, startHost, WeftError } from "weft";
      export async function main(): Promise<void> {
        const host: Host = await startHost();
        const networks: Network[] = (await (await connect()).network.list()).networks;
        console.log(networks, WeftError.name);
        // @ts-expect-error: no such option
        await startHost({ nmae: "a" });
        await host.close();
      }`;
    const files = ["types.mts", "types.cts"];
    for (const name of files) writeFileSync(join(project.path, name), program);
    const options = ["--strict", "--noEmit", "--module", "nodenext", "--typeRoots", join(ROOT, "node_modules/@types"), "--types", "node"];
    const output = await run([join(ROOT, "node_modules/.bin/tsc"), ...options, ...files], { cwd: project.path }).catch(
      (error) => error.output,
    );
    expect(output).toBe("");
  });
});

it("a git URL builds all but the addon and the TCP module, which one command adds", { timeout: 20 * MINUTE_MS }, async () => {
  const project = new Project("from-git");
  const repository = join(folder, "weft.git");
  await run(["git", "clone", "--quiet", "--bare", "--depth=1", `file://${ROOT}`, repository]);
  await run(["chown", "-R", `${NOBODY}:${NOBODY}`, repository]);
  // The user's npm takes the build's tools from a copy of their downloads, because root's settings for the network aren't that user's.
  const cache = join(project.path, ".npm");
  const tools = join(folder, "tools");
  await run(["git", "clone", "--quiet", `file://${ROOT}`, "--depth=1", tools]);
  await run(["npm", "ci", "--ignore-scripts", "--cache", cache], { cwd: tools });
  await run(["chown", "-R", `${NOBODY}:${NOBODY}`, cache]);
  const registry = (await run(["npm", "config", "get", "registry"])).trim();
  const offline = { npm_config_offline: "true", npm_config_registry: registry };

  project.must(["npm", "install", "--prefix", ".", "--no-audit", "--allow-git=root", `git+file://${repository}`], offline);
  expect(readdirSync(join(project.installed, "build"))).not.toContain("weft.node");
  expect(readdirSync(join(project.installed, "build/wasm"))).not.toContain("tcp.wasm");
  expect(existsSync(join(project.installed, "build/map.html"))).toBe(true);
  project.expectToWork();
  const warned = { code: 0, stdout: "", stderr: expect.stringContaining("WeftWarning: network lab has no internet") };
  expect(project.runExample(README_EXAMPLE)).toEqual(warned);

  const { code, stderr } = project.runExample(API_EXAMPLE);
  expect(code).toBe(1);
  const [, command] = /lacks the TCP module: run `(.*?)`/.exec(stderr)!;
  // As root, who has the Rust and the settings for the network.
  await run(["sh", "-c", command!], { cwd: project.path });
  expect(project.runExample(API_EXAMPLE)).toEqual({ code: 0, stdout: "hello\n", stderr: "" });
  expect(project.runExample(README_EXAMPLE)).toEqual({ code: 0, stdout: "", stderr: "" });
});
