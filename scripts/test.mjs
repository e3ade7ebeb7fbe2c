// `npm test`: prepares the machine, builds, lints, runs all tests, and looks for what they left behind. The last line is `N passed, N
// failed`, and the exit code says the same. With arguments, such as `npm test -- test/unit/repository/imports.test.ts`, vitest gets these,
// and there is no lint.
//
// Missing prerequisites, files that don't load, and skipped tests are failures.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, normalize, relative } from "node:path";
import { buildOnly, SENDER_STAGE, VECTORS_STAGE } from "./build.mjs";
import { hostState, leftovers } from "./leftovers.mjs";
import { onPath, provide, setup, TEST_PACKAGES } from "./setup.mjs";
import { bold, green, ROOT, red, report, run, StepError, step } from "./steps.mjs";
import { needsOf } from "./tests/needs.mjs";
import { prepare, prerequisitesOf } from "./tests/prerequisites.mjs";
import { verdict } from "./tests/verdict.mjs";

const VITEST = "node_modules/vitest/vitest.mjs";
const REPORT = join(ROOT, "build/test-report.json");
const vitestArguments = process.argv.slice(2);
const whole = vitestArguments.length === 0;
/** Frames for each fuzzed part of the engine. `npm run nightly` uses millions. */
const SHORT_FUZZ = "30000";
/** @type {Record<string, string>} */
const SETTINGS = whole ? { WEFT_FUZZ: process.env.WEFT_FUZZ ?? SHORT_FUZZ, WEFT_TEST_LENGTH: "short" } : {};

let passed = 0;
let failed = 0;

/** Runs a check that counts as a test. @param {string} name @param {() => Promise<unknown>} work */
async function check(name, work) {
  try {
    await step(name, async () => {
      await work();
    });
    passed += 1;
  } catch (error) {
    report(error);
    failed += 1;
  }
}

/** @returns {never} */
function finish() {
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed === 0 && passed > 0 ? 0 : 1);
}

/** Starts a program at the lowest CPU priority. A failure is reported when the result is awaited. @param {string[]} argv */
function inSpareTime(argv) {
  const done = run(["nice", "-n", "19", process.execPath, ...argv]);
  done.catch(() => {});
  return done;
}

/** Starts the lint of TypeScript in the background. The returned function waits for it. */
function lintTypeScriptAside() {
  const style = inSpareTime(["node_modules/@biomejs/biome/bin/biome", "check", "--error-on-warnings", "."]);
  const types = inSpareTime(["node_modules/typescript/bin/tsc", "-p", "tsconfig.tools.json"]);
  return async () => {
    await check("lint: Biome", () => style);
    await check("lint: types of product, tests and scripts", () => types);
  };
}

async function lintNative() {
  const warnings = ["--", "-D", "warnings"];
  await check("lint: rustfmt, addon", () => run(["cargo", "fmt", "--manifest-path", "native/Cargo.toml", "--check"]));
  await check("lint: rustfmt, generator", () => run(["cargo", "fmt", "--manifest-path", "bench/sender/Cargo.toml", "--check"]));
  await check("lint: clang-format", () => run(["sh", "-c", "clang-format --dry-run --Werror native/bpf/*.[ch] test/support/*/*.c"]));
  await check("lint: clippy, addon", () =>
    run(["cargo", "clippy", "--quiet", "--release", "--locked", "--all-features", "--manifest-path", "native/Cargo.toml", ...warnings]),
  );
  await check("lint: clippy, generator", () =>
    run([
      ...["cargo", "clippy", "--quiet", "--release", "--locked"],
      ...["--manifest-path", "bench/sender/Cargo.toml", "--target-dir", "build/sender", ...warnings],
    ]),
  );
}

/**
 * Runs the tests under `#[cfg(test)]` in native/. The `bench` profile reuses the crates compiled by the build. The flags avoid optimising
 * our own code, which makes `cargo test --release` take 20 s.
 */
async function testAddon() {
  const place = ["--manifest-path", "native/Cargo.toml", "--target-dir", "native/target"];
  const flags = ["-C", "opt-level=0", "-C", "debug-assertions=on"];
  const build = ["cargo", "rustc", "--quiet", "--locked", "--profile", "bench", "--lib", "--message-format", "json-render-diagnostics"];
  await check("tests of the addon's parts", async () => {
    const program = /"executable":"([^"]+)"/.exec(await run([...build, ...place, "--", ...flags]))?.[1];
    if (program === undefined) throw new StepError("cargo has built no program of the addon's tests");
    await run([program]);
  });
}

/** Only a script for test vectors is written in Go, so the build doesn't need Go. */
async function lintGo() {
  if (!onPath("gofmt")) return console.log("lint: gofmt was not run, because Go is not installed");
  await check("lint: gofmt, script of test vectors", async () => {
    const unformatted = await run(["gofmt", "-l", "test/vectors"]);
    if (unformatted.trim() !== "") throw new StepError(`gofmt would change these files: run gofmt -w on them`, unformatted);
  });
}

/** Runs vitest, passes its output through, and returns its exit code. @param {string} runId */
function vitest(runId) {
  const argv = [VITEST, "run", "--reporter=default", "--reporter=json", `--outputFile.json=${REPORT}`, ...vitestArguments];
  const env = { ...process.env, ...SETTINGS, WEFT_BUILT: "1", WEFT_TEST_RUN: runId };
  const child = spawn(process.execPath, argv, { cwd: ROOT, env, stdio: ["ignore", "inherit", "inherit"] });
  return new Promise((resolve) => child.on("close", (code) => resolve(code ?? 1)));
}

/** Returns the test files that vitest will run. @returns {Promise<string[]>} below ROOT */
async function chosenFiles() {
  if (!whole && vitestArguments.every((word) => word.endsWith(".test.ts") && existsSync(join(ROOT, word))))
    return vitestArguments.map(normalize);
  const list = join(ROOT, `build/test-files-${process.pid}.json`);
  try {
    await run([process.execPath, VITEST, "list", ...vitestArguments, "--filesOnly", `--json=${list}`], { env: SETTINGS });
    /** @type {{ file: string }[]} */
    const found = existsSync(list) ? JSON.parse(readFileSync(list, "utf8")) : [];
    if (found.length === 0) throw new StepError(`"${vitestArguments.join(" ")}" selects no test: give a file or a folder below test/`);
    return found.map(({ file }) => relative(ROOT, file));
  } finally {
    rmSync(list, { force: true });
  }
}

/**
 * Makes prerequisites in the background. The returned function waits for that, and throws if it has failed.
 * @param {import("./tests/prerequisites.mjs").Kind} kind @param {readonly string[]} files
 */
function prepareAside(kind, files) {
  const made = run([process.execPath, "scripts/tests/prepare.mjs", kind, ...files]);
  made.catch(() => {});
  return () => step(`${kind} for the tests`, () => made.then(() => "ready"));
}

/** Installs, builds and downloads what the chosen tests need. */
async function prepareChosen() {
  await setup({ compilers: false });
  const files = await chosenFiles();
  const { privileged, packages, stages } = needsOf(files);
  await provide({ privileged, packages, compilers: ["native", "sender", "vectors"].some((key) => stages.has(key)) });
  await buildOnly(stages);
  const missing = await prepare(files.flatMap((file) => prerequisitesOf(file, process.env)));
  if (missing.size > 0) throw new StepError(`the tests need what could not be made: ${[...missing].join(", ")}`);
  console.log("lint: not run, because only some tests were asked for");
}

/** The same for all tests, with the lint. Downloads wait for the network, and most of the rest uses one CPU, so they overlap. */
async function prepareAll() {
  // Caddy's build would install Go itself, but only one process at a time can install packages.
  await setup({ packages: { ...TEST_PACKAGES, ...(onPath("go") ? {} : { "golang-go": "go" }) }, privileged: true });
  const files = await chosenFiles();
  const longBuilt = prepareAside("long builds", files);
  await buildAndLint(files).finally(longBuilt);
}

/** @param {readonly string[]} files */
async function buildAndLint(files) {
  const downloaded = prepareAside("downloads", files);
  await buildOnly(new Set(["proto"]));
  const linted = lintTypeScriptAside();
  const stages = [...needsOf(files).stages];
  const isTool = (/** @type {string} */ key) => [SENDER_STAGE.key, VECTORS_STAGE.key].includes(key);
  await buildOnly(new Set(stages.filter((key) => !isTool(key))))
    .then(lintNative)
    .then(testAddon)
    .finally(downloaded);
  // Earlier versions copy cargo's folder, which must be at rest.
  const built = prepareAside("builds", files);
  await buildOnly(new Set(stages.filter(isTool))).finally(built);
  await linted();
  await lintGo();
}

try {
  mkdirSync(join(ROOT, "build"), { recursive: true });
  await (whole ? prepareAll() : prepareChosen());
} catch (error) {
  report(error);
  failed += 1;
  finish();
}

rmSync(REPORT, { force: true });
const runId = randomUUID();
const before = hostState();
const result = verdict(REPORT, await vitest(runId), { allowSkipped: !whole });
for (const line of result.failures) console.error(red(`failed: ${line}`));
passed += result.passed;
failed += result.failures.length;

const left = await leftovers(before, runId);
if (left.length > 0) {
  console.error(red(bold("left behind by the tests:")));
  for (const line of left) console.error(`  ${line}`);
  failed += 1;
} else {
  console.log(green("nothing was left behind: no namespace, interface, mount or process"));
  passed += 1;
}
finish();
