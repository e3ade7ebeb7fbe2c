// `npm test`: prepares the machine, builds, lints, runs all tests, and looks for what they left behind. The last line is `N passed, N
// failed`, and the exit code says the same. With arguments, such as `npm test -- test/unit/repository/imports.test.ts`, vitest gets these,
// and there is no lint.
//
// Missing prerequisites, files that don't load, and skipped tests are failures.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { build, SENDER_STAGE, VECTORS_STAGE } from "./build.mjs";
import { hostState, leftovers } from "./leftovers.mjs";
import { onPath, setup, TEST_PACKAGES } from "./setup.mjs";
import { bold, green, ROOT, red, report, run, StepError, step } from "./steps.mjs";

const REPORT = join(ROOT, "build/test-report.json");
const vitestArguments = process.argv.slice(2);
const whole = vitestArguments.length === 0;
/** Frames for each fuzzed part of the engine. `npm run nightly` uses millions. */
const SHORT_FUZZ = "30000";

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
  const verdict = `${passed} passed, ${failed} failed`;
  console.log(verdict);
  process.exit(failed === 0 && passed > 0 ? 0 : 1);
}

async function lint() {
  const node = process.execPath;
  const warnings = ["--", "-D", "warnings"];
  await check("lint: Biome", () => run([node, "node_modules/@biomejs/biome/bin/biome", "check", "--error-on-warnings", "."]));
  const tsc = [node, "node_modules/typescript/bin/tsc", "--noEmit", "-p"];
  await check("lint: types of the product", () => run([...tsc, "tsconfig.json"]));
  await check("lint: types of tests, benchmarks, scripts", () => run([...tsc, "tsconfig.tools.json"]));
  await check("lint: rustfmt, addon", () => run(["cargo", "fmt", "--manifest-path", "native/Cargo.toml", "--check"]));
  await check("lint: rustfmt, generator", () => run(["cargo", "fmt", "--manifest-path", "bench/sender/Cargo.toml", "--check"]));
  await check("lint: clang-format", () => run(["sh", "-c", "clang-format --dry-run --Werror native/bpf/*.c test/support/*.c"]));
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
  const flags = ["-C", "lto=off", "-C", "opt-level=0", "-C", "debug-assertions=on"];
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
  const argv = [
    "node_modules/vitest/vitest.mjs",
    "run",
    "--reporter=default",
    "--reporter=json",
    `--outputFile.json=${REPORT}`,
    ...vitestArguments,
  ];
  const short = { WEFT_FUZZ: SHORT_FUZZ, ...process.env, WEFT_TEST_LENGTH: "short" };
  const env = { ...(whole ? short : process.env), WEFT_BUILT: "1", WEFT_TEST_RUN: runId };
  const child = spawn(process.execPath, argv, { cwd: ROOT, env, stdio: ["ignore", "inherit", "inherit"] });
  return new Promise((resolve) => child.on("close", (code) => resolve(code ?? 1)));
}

/** Adds up vitest's numbers. @param {number} exitCode */
function count(exitCode) {
  let result;
  try {
    result = JSON.parse(readFileSync(REPORT, "utf8"));
  } catch {
    console.error(red("vitest left no report: it did not run"));
    failed += 1;
    return;
  }
  passed += result.numPassedTests;
  let bad = result.numFailedTests;
  for (const file of result.testResults) {
    // A file that failed to load has no tests to count.
    if (file.status === "failed" && !file.assertionResults.some((/** @type {{ status: string }} */ test) => test.status === "failed"))
      bad += 1;
  }
  const skipped = result.numPendingTests + result.numTodoTests;
  // With arguments, -t may exclude tests on purpose.
  if (whole && skipped > 0) {
    console.error(red(`${skipped} tests were skipped: each counts as failed`));
    bad += skipped;
  }
  if (bad === 0 && exitCode !== 0) {
    console.error(red(`vitest ended with exit code ${exitCode} though no test failed: an error outside of tests, see above`));
    bad = 1;
  }
  failed += bad;
}

try {
  await setup({ packages: TEST_PACKAGES, privileged: true, guest: true, etcd: true });
  await build(whole ? [SENDER_STAGE, VECTORS_STAGE] : [SENDER_STAGE]);
} catch (error) {
  report(error);
  failed += 1;
  finish();
}

if (whole) {
  await lint();
  await lintGo();
  await testAddon();
} else console.log("lint: not run, because only some tests were asked for");

mkdirSync(join(ROOT, "build"), { recursive: true });
rmSync(REPORT, { force: true });
const runId = randomUUID();
const before = hostState();
count(await vitest(runId));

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
