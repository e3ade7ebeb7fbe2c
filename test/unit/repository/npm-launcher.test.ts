// bin/weft.cjs, the command that package managers install: the process that the user starts is the one that does the work.
// @needs bundle addon busybox
import { type SpawnSyncOptions, spawnSync } from "node:child_process";
import { closeSync, copyFileSync, mkdirSync, openSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ADDON_PATH, ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";

const folder = temporaryFolder();

/** Takes the place of the CLI, and prints what its process is like. */
const REPORTER = `
  const { readdirSync, readFileSync } = require("node:fs");
  const descriptors = readdirSync("/proc/self/fd").length;
  const passed = process.env.PASSED_FD && readFileSync(Number(process.env.PASSED_FD), "utf8");
  const { pid, execArgv } = process;
  console.log(JSON.stringify({ pid, words: process.argv.slice(2), execArgv, descriptors, passed }));
  process.exitCode = 42;`;

interface Report {
  readonly pid: number;
  readonly words: string[];
  readonly execArgv: string[];
  readonly descriptors: number;
  readonly passed?: string;
}

/** Returns the folder `bin` of a package. */
function install(name: string, hasAddon: boolean): string {
  const root = join(folder, name);
  for (const part of ["bin", "build"]) mkdirSync(join(root, part), { recursive: true });
  for (const file of ["bin/weft", "bin/weft.cjs"]) copyFileSync(join(ROOT, file), join(root, file));
  writeFileSync(join(root, "bin/start.cjs"), REPORTER);
  writeFileSync(join(root, "build/weft.cjs"), "");
  if (hasAddon) symlinkSync(ADDON_PATH, join(root, "build/weft.node"));
  return join(root, "bin");
}

function start(program: string, words: readonly string[], options: SpawnSyncOptions = {}): Report {
  // With WEFT_ROOTLESS, bin/weft treats all users alike.
  const env = { PATH: process.env.PATH, WEFT_ROOTLESS: "0", ...options.env };
  const { pid, status, stdout, stderr } = spawnSync(program, words, { ...options, env });
  expect(status, String(stderr)).toBe(42);
  const report: Report = JSON.parse(String(stdout));
  expect(report.pid).toBe(pid);
  return report;
}

describe.each([
  ["with the addon", true],
  ["without the addon", false],
])("%s", (name, hasAddon) => {
  const bin = install(name, hasAddon);
  const launcher = join(bin, "weft.cjs");

  it("keeps the pid, the arguments and the exit code", () => {
    const words = ["run", "", "a b", "--", "$HOME", "--version"];
    expect(start(launcher, words).words).toEqual(words);
  });

  it.each([3, 9, 40])("passes on descriptor %i, and none of its own", (number) => {
    const file = join(folder, "passed");
    writeFileSync(file, "text");
    const [direct, launched] = [join(bin, "weft"), launcher].map((program) => {
      const fd = openSync(file, "r");
      try {
        const stdio = Array.from({ length: number }, (_, index) => (index <= 2 ? "pipe" : "ignore"));
        return start(program, ["ps"], { stdio: [...stdio, fd], env: { PASSED_FD: String(number) } });
      } finally {
        closeSync(fd);
      }
    });
    expect(launched!.passed).toBe("text");
    expect(launched!.descriptors).toBe(direct!.descriptors);
  });

  it("keeps Node away from a sandbox's variables, also when Yarn gives it to Node", () => {
    const file = join(folder, "app.env");
    writeFileSync(file, "NODE_OPTIONS=--require=/nonexistent\n");
    for (const words of [
      ["run", "--env-from", file],
      ["run", "--env-from", "/nonexistent"],
      ["run", "--", "node", "--env-file", file],
    ]) {
      expect(start(launcher, words).words).toEqual(words);
      expect(start(process.execPath, [launcher, ...words]).words).toEqual(words);
    }
  });

  it.each(["--env-file FILE", "--env-file=FILE", "node --env-file-if-exists=FILE"])("refuses Node's own option: run %s", (text) => {
    const file = join(folder, "plain.env");
    writeFileSync(file, "A=1\n");
    const words = text.split(" ").map((word) => word.replace("FILE", file));
    const result = spawnSync(launcher, ["run", ...words], { encoding: "utf8" });
    expect(result).toMatchObject({ status: 2, stdout: "", stderr: expect.stringContaining("write --env-from instead") });
  });

  it("is gvproxy under that name", () => {
    const link = join(bin, "../gvproxy");
    symlinkSync(launcher, link);
    expect(start(link, ["-version"]).words).toEqual(["gvproxy", "-version"]);
  });
});

it("leaves the choice of namespaces to bin/weft", () => {
  const bin = install("rootless", true);
  writeFileSync(join(bin, "rootless"), '#!/bin/sh\necho "$*"\ngrep SigIgn /proc/self/status\n', { mode: 0o755 });
  const output = (program: string): string => spawnSync(join(bin, program), ["daemon", "--rootless"], { encoding: "utf8" }).stdout;
  expect(output("weft.cjs")).toContain(`${bin}/weft daemon --rootless\n`);
  expect(output("weft.cjs")).toBe(output("weft"));
});

it("gives the daemon the flags of bin/weft, if it has the addon", () => {
  const bin = install("flags", true);
  expect(start(join(bin, "weft.cjs"), ["daemon"]).execArgv).toEqual(start(join(bin, "weft"), ["daemon"]).execArgv);
});

it("starts with BusyBox's env, as on Alpine", () => {
  const launcher = join(install("alpine", false), "weft.cjs");
  // Like the kernel, this passes the rest of the first line as one argument.
  const [, argument] = /^#!\/usr\/bin\/env (.*)/.exec(readFileSync(launcher, "utf8"))!;
  expect(start("busybox", ["env", argument!, launcher, "version"]).words).toEqual(["version"]);
});
