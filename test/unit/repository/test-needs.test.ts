// What tests declare that they need, which command therefore runs them, and what `npm test` says of those that it can't run.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join, relative } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { CONFINED } from "../../runner/confinement.ts";
import { RECORDED } from "../../runner/durations.ts";
import { sourcesOf, testFiles } from "../../runner/imports.ts";
import { isSelfContained, needsOf, packagesFor, prerequisitesOf, projectOf, stagesFor } from "../../runner/needs.ts";
import { filesOf, suiteOf } from "../../runner/suites.ts";
import { Tally } from "../../runner/tally.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { LATEST_RELEASE } from "../../support/packages/releases.ts";

const made = (file: string, env: Record<string, string> = {}): string[] => prerequisitesOf(file, env).map(({ name }) => name);

it("has no unit test that needs root", () => {
  const privileged = (file: string): boolean =>
    needsOf(file).includes("namespaces") || /\("(mount|nsenter|unshare)",/.test(sourcesOf(file).get(file)!);
  const files = testFiles().filter((file) => file.startsWith("test/unit/"));
  expect(files.filter(privileged), "move these to test/kernel").toEqual([]);
  expect(privileged("test/kernel/nat/rules.test.ts")).toBe(true);
});

it("sets up nothing for a test that only reads sources", () => {
  expect(needsOf("test/unit/repository/layout.test.ts")).toEqual([]);
});

it("builds no addon for a test of the engine, and installs only the programs that a test runs", () => {
  expect(stagesFor(needsOf("test/datapath/flood.test.ts"))).toEqual(new Set(["proto", "wasm", "wasm-tests"]));
  expect(packagesFor(needsOf("test/unit/trust/authority.test.ts"))).toEqual({ openssl: "openssl" });
});

it("needs nothing but Node for the portable daemon's tests", () => {
  const needs = needsOf("test/portable/any.test.ts");
  expect(stagesFor(needs)).toEqual(new Set(["proto", "wasm", "wasm-tests", "bundle", "map"]));
  const outside = (file: string): string[] => needsOf(file).filter((word) => !["ipv6", "tcp"].includes(word) && !needs.includes(word));
  expect([packagesFor(needs), needs.includes("cargo")]).toEqual([{}, false]);
  const files = testFiles().filter((file) => file.startsWith("test/portable/"));
  expect(files.flatMap((file) => outside(file).map((word) => `${file}: ${word}`))).toEqual([]);
});

it("builds the TCP module for tests that make packages, but not for other tests of the product", () => {
  expect(stagesFor(needsOf("test/e2e/journey.test.ts"))).toContain("tcp");
  expect(stagesFor(needsOf("test/e2e/bridge.test.ts"))).not.toContain("tcp");
});

it("makes only the stock systems that a test boots", () => {
  const systems = (file: string): string[] => needsOf(file).filter((word) => word.startsWith("stock:"));
  expect(systems("test/nightly/stock-systems.test.ts")).toEqual(["stock:bookworm", "stock:trixie"]);
  expect(systems("test/nightly/stock-ubuntu.test.ts")).toEqual(["stock:jammy"]);
});

it("compiles no Go for the gate, and only the latest release", () => {
  const names = new Set(filesOf("gate").flatMap((file) => made(file, { WEFT_TEST_CADDY: "debian" })));
  expect([...names].filter((name) => /\(Go\)|^Weft /.test(name))).toEqual([`Weft ${LATEST_RELEASE}, only its daemon`]);
  expect(made("test/nightly/journey-tutorial.test.ts")).toContain("the package weft-caddy (Go)");
});

it("has the stored data of every release of the changelog, except for the one that is being made", () => {
  const changelog = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8");
  const [, ...earlier] = Array.from(changelog.matchAll(/^## \[(.*?)\].*\n\n(?!## )/gm), ([, version]) => version);
  expect(earlier).toContain("0.4.0");
  // The next release only added optional fields to what these two stored, and the one before lacks them too.
  expect(earlier.filter((version) => !existsSync(join(ROOT, `test/fixtures/releases/${version}.tar.zst`)))).toEqual(["0.4.0", "0.2.0"]);
});

it("finds the latest release and other programs behind the support files", () => {
  expect(made("test/nightly/rolling-upgrade.test.ts")).toContain(`Weft ${LATEST_RELEASE}`);
  expect(made("test/nightly/kubernetes-api.test.ts")).toContain("Kubernetes (Go)");
  expect(made("test/nightly/kubernetes-node.test.ts")).not.toContain("Kubernetes (Go)");
  expect(made("test/nightly/docker-plugin.test.ts")).not.toContain("docker (newest)");
  expect(made("test/nightly/docker-plugin.test.ts", { WEFT_PARTNERS: "newest" })).toContain("docker (newest)");
});

it.each(["tshrak", "release:12345678", "stok:trixie"])("refuses the need %s", (word) => {
  const file = join(temporaryFolder(), "a.test.ts");
  writeFileSync(file, `// @needs openssl ${word}\n`);
  expect(() => needsOf(relative(ROOT, file))).toThrow(`needs "${word}", which is unknown`);
});

it("knows every need of the slow suite", () => {
  expect(() => filesOf("slow").map(needsOf)).not.toThrow();
});

it("keeps a test from running a program that it hasn't declared", () => {
  expect(spawnSync("openssl", ["version"], { encoding: "utf8" })).toMatchObject({
    status: 127,
    stderr: expect.stringContaining("@needs openssl"),
  });
});

it("keeps TUN, privileges and IPv6 from a test that hasn't declared them, always in the gate", async () => {
  if (process.env[CONFINED] !== "1") return expect(process.env.WEFT_TEST_STRICT).not.toBe("1");
  const capabilities = BigInt(`0x${/^CapEff:\s*(\w+)/m.exec(readFileSync("/proc/self/status", "utf8"))![1]}`);
  const dacOverrideSetgidSetuid = 0b1100_0010n;
  expect([existsSync("/dev/net/tun"), capabilities & ~dacOverrideSetgidSetuid]).toEqual([false, 0n]);
  await expect(once(createServer().listen(0, "::1").unref(), "listening")).rejects.toThrow(/EADDRNOTAVAIL|EAFNOSUPPORT/);
});

it("gives privileges only to the tests that declare a need for them", () => {
  const isPrivileged = (file: string): boolean => ["host", "kernel"].includes(projectOf(file));
  expect(testFiles().filter((file) => isPrivileged(file) !== needsOf(file).includes("namespaces"))).toEqual([]);
});

describe("npm test", () => {
  it("with --all has real traffic for the core, and all tests of the engine, of properties and of simulations", () => {
    const core = ["bridge", "dns", "overlay", "policies", "service"].map((name) => `test/e2e/${name}.test.ts`);
    const inMemory = testFiles().filter((file) => /^test\/(datapath|property|sim)\//.test(file));
    const left = [...core, ...inMemory].filter((file) => !isSelfContained(file));
    expect(left, "these have gained a need that only the gate meets").toEqual([]);
  });

  it("builds nothing with cargo and installs no package without --all, and still has encrypted traffic", () => {
    const needs = filesOf("quick").flatMap(needsOf);
    expect(stagesFor(needs)).toEqual(new Set(["proto", "wasm", "wasm-tests", "bundle", "map"]));
    expect(packagesFor(needs)).toEqual({});
    expect(filesOf("quick")).toEqual(expect.arrayContaining(["test/portable/cluster.test.ts", "test/portable/demo.test.ts"]));
  });

  it("leaves long files to the gate, and has new ones", () => {
    expect([suiteOf("test/unit/controller/crash.test.ts"), suiteOf("test/unit/new.test.ts")]).toEqual(["gate", "quick"]);
  });

  it("has recorded durations only of files that exist", () => {
    const files = new Set(testFiles());
    expect([...new Set(Object.keys(RECORDED)).difference(files)], "rename or remove these in test/durations.json").toEqual([]);
  });

  it.each([
    [false, "Files not run: 2\n5 passed, 0 failed", 0],
    [true, "Files not run: 2, which count as failures\n5 passed, 2 failed", 1],
  ])("ends with what it couldn't run and why (strict: %s)", (isStrict, end, code) => {
    const tally = new Tally();
    const lacks = new Map(Object.entries({ namespaces: "no TUN", cargo: "no cargo" }));
    const needs = { a: ["engine"], b: ["cargo"], c: ["cargo", "namespaces"] };
    expect(Object.entries(needs).map(([name, words]) => tally.admits(name, words, lacks))).toEqual([true, false, false]);
    tally.passed = 5;
    expect(tally.summary(isStrict)).toEqual({ text: `Not run, because no cargo\n    b, c\nNot run, because no TUN\n    c\n${end}`, code });
  });

  it("fails if no test could run", () => {
    expect(new Tally().summary(false).code).toBe(1);
  });
});
