// The gate, which .ci/run starts: `npm test`, the lint, the other tests outside of test/nightly, and those of gate-extras.ts.
// Anything that can't run is a failure.
// Tests that don't declare a need for root or namespaces run without TUN and privileges (test/runner/confinement.ts).
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { stripVTControlCharacters } from "node:util";
import { buildOnly, optimiseLess } from "../../scripts/build.ts";
import { onPath } from "../../scripts/on-path.mjs";
import { debianPackages, provide, setup } from "../../scripts/setup.ts";
import { ROOT, run, StepError, step } from "../../scripts/steps.mjs";
import { provideTcpToolchain } from "../../scripts/tcp-toolchain.mjs";
import { LATEST_RELEASE, requireCommit } from "../support/packages/releases.ts";
import { testAddon } from "./addon-tests.ts";
import { longestFiles, RECORD, readDurations, writeDurations } from "./durations.ts";
import { AGAIN_WITH_TCP, changedDoorFiles, SHIPPED_CADDY_TESTS } from "./gate-extras.ts";
import { needsOf, packagesFor, stagesFor } from "./needs.ts";
import { durationsPath, runFiles, SHORT } from "./run-files.ts";
import { filesOf } from "./suites.ts";
import { Tally } from "./tally.ts";

const CLIPPY = "cargo clippy --quiet --release --locked";
const LINTS = {
  Biome: "node_modules/.bin/biome check --error-on-warnings .",
  "types of product, tests and scripts": "node_modules/.bin/tsc -p tsconfig.tools.json",
  "rustfmt, addon": "cargo fmt --manifest-path native/Cargo.toml --check",
  "rustfmt, generator": "cargo fmt --manifest-path bench/sender/Cargo.toml --check",
  "rustfmt, TCP module": "cargo fmt --manifest-path native/tcp/Cargo.toml --check",
  "clang-format": "clang-format --dry-run --Werror native/bpf/*.[ch] test/support/*/*.c",
  "clippy, addon": `${CLIPPY} --all-features --manifest-path native/Cargo.toml -- -D warnings`,
  "clippy, generator": `${CLIPPY} --manifest-path bench/sender/Cargo.toml --target-dir build/sender -- -D warnings`,
  "clippy, TCP module": "node scripts/build-tcp.mjs clippy",
  gofmt: "! gofmt -d $(git ls-files '*.go') 2>&1 | grep .",
};

const tally = new Tally();

/** Runs README.md's command, and takes over its results. Its failures are repeated at the end, because CI services cut long logs. */
async function npmTest() {
  const child = spawn("npm", ["test"], { cwd: ROOT, env: { ...process.env, WEFT_TEST_STRICT: "1" }, stdio: ["ignore", "pipe", "inherit"] });
  createInterface(child.stdout).on("line", (line) => {
    const passed = /^(\d+) passed, \d+ failed$/.exec(line)?.[1];
    tally.passed += Number(passed ?? 0);
    const failure = /^failed: (.*)/.exec(stripVTControlCharacters(line))?.[1];
    if (failure !== undefined) tally.failures.push(failure);
    console.log(passed === undefined ? line : `npm test: ${line}`);
  });
  const [code] = await once(child, "close");
  if (code !== 0 && tally.failures.length === 0) tally.failures.push("npm test, see above");
}

/** Starts programs one after the other, at the lowest CPU priority. Their failures are reported when their results are awaited. */
function inSpareTime(commands: readonly string[][]) {
  let last: Promise<unknown> = Promise.resolve();
  return commands.map((argv) => {
    const done = last.then(() => run(["nice", "-n", "19", ...argv]));
    last = done.catch(() => {});
    return done;
  });
}

/** Compiling Caddy takes minutes, so Debian's stands in unless something has changed since the release. Returns further tests to run. */
function chooseCaddy() {
  const [changed] = changedDoorFiles(LATEST_RELEASE);
  if (changed !== undefined) console.log(`Testing the shipped Caddy, because ${changed} has changed since ${LATEST_RELEASE}`);
  process.env.WEFT_TEST_CADDY ??= changed === undefined ? "debian" : "own";
  return process.env.WEFT_TEST_CADDY === "own" ? SHIPPED_CADDY_TESTS : [];
}

function recordDurations(): void {
  const ofRuns = ["test", "gate"].map(durationsPath).filter(existsSync).map(readDurations);
  const durations = Object.assign({}, ...ofRuns);
  writeDurations(join(ROOT, "build/durations.json"), durations);
  console.log(`${longestFiles(durations)}\nTo record these: cp build/durations.json ${RECORD}`);
}

/** Downloads wait for the network, and host tests for timers, so other work runs beside them. */
async function main() {
  if (process.argv.length > 2) throw new StepError("the gate takes no arguments: choose tests with `npm test -- FILE`");
  optimiseLess();
  await provide({ privileged: true, compilers: false, packages: { git: "git" } });
  await step("git history", () => requireCommit(LATEST_RELEASE));
  const files = [...new Set([...filesOf("gate"), ...AGAIN_WITH_TCP, ...chooseCaddy()])];
  const needs = files.flatMap(needsOf);
  const rust = provideTcpToolchain();
  rust.catch(() => {}); // its step reports a failure
  // These confine the tests of `npm test`. The other packages are installed while it runs.
  await setup({ packages: { iproute2: "ip", "util-linux": "nsenter" } });
  const installed = debianPackages({ ...packagesFor(needs), ...(onPath("gofmt") ? {} : { "golang-go": "gofmt" }) });

  const preparing = (kind: string) => [process.execPath, "test/runner/prepare.ts", kind, ...files];
  const downloaded = installed.then(() => inSpareTime([preparing("downloads")])[0]);
  downloaded.catch(() => {}); // the steps below report a failure
  await step("Rust for WebAssembly", () => rust);
  await npmTest();
  await step("Debian packages for the other tests", () => installed);
  await buildOnly(stagesFor(needs));
  await testAddon(tally);
  // Earlier versions copy cargo's folder, so clippy must wait for them.
  await step("builds for the tests", () => run(preparing("builds")).then(() => "ready"));
  const linted = inSpareTime(Object.values(LINTS).map((command) => ["sh", "-c", command]));
  await step("downloads for the tests", () => downloaded.then(() => "ready"));
  await runFiles(tally, "gate", files, { env: SHORT, isConfined: true });
  recordDurations();
  for (const [at, name] of Object.keys(LINTS).entries()) await tally.check(`lint: ${name}`, async () => linted[at]);
}

await tally.conclude(true, main);
