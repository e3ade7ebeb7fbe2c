// `npm test`: builds, and runs the quick tests, or the chosen ones (test/runner/needs.ts). What this machine can't run is left out, and
// named at the end. Files that don't load and skipped tests are failures.
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, normalize, relative } from "node:path";
import { buildOnly, optimiseLess } from "../../scripts/build.ts";
import { setup } from "../../scripts/setup.ts";
import { IS_WINDOWS, ROOT, run, StepError, withSlashes } from "../../scripts/steps.mjs";
import { testFiles } from "./imports.ts";
import { examineMachine } from "./machine.ts";
import { needsOf, prerequisitesOf, stagesFor, suiteOf, withImplied } from "./needs.ts";
import { whyNotOnWindows } from "./on-windows.ts";
import { prepare } from "./prerequisites.ts";
import { runFiles, SHORT, VITEST } from "./run-files.ts";
import { Tally } from "./tally.ts";

const HELP = `Usage: npm test -- [FILE | FOLDER]... [OPTION OF VITEST]...

Without arguments, runs the engine's, unit, property and simulation tests, and real traffic for the
core. It ends by naming what this machine couldn't run. With WEFT_TEST_STRICT=1, that is a failure.
.ci/run adds the lint and the other host tests, and \`npm run slow\` runs the rest.

Examples:
  npm test
  npm test -- test/unit/dns
  npm test -- test/e2e/dns.test.ts -t upstream`;

const words = process.argv.slice(2);
const whole = words.length === 0;
const areFilesNamed = !whole && words.every((word) => word.endsWith(".test.ts") && existsSync(join(ROOT, word)));
const isStrict = process.env.WEFT_TEST_STRICT === "1";
const tally = new Tally();

/**
 * Runs the tests under `#[cfg(test)]` in native/. The `bench` profile reuses the crates compiled by the build. The flags avoid optimising
 * our own code, which makes `cargo test --release` take 20 s.
 */
async function testAddon() {
  const place = ["--manifest-path", "native/Cargo.toml", "--target-dir", "native/target"];
  const flags = ["-C", "opt-level=0", "-C", "debug-assertions=on"];
  const build = ["cargo", "rustc", "--quiet", "--locked", "--profile", "bench", "--lib", "--message-format", "json-render-diagnostics"];
  await tally.check("tests of the addon's parts", async () => {
    const program = /"executable":"([^"]+)"/.exec(await run([...build, ...place, "--", ...flags]))?.[1];
    if (program === undefined) throw new StepError("cargo has built no program of the addon's tests");
    await run([program]);
  });
}

/**
 * Returns the test files to run.
 * @returns below ROOT
 */
async function chosenFiles(): Promise<string[]> {
  if (whole) return testFiles().filter((file) => suiteOf(file) === "quick");
  if (areFilesNamed) return words.map(normalize).map(withSlashes);
  const list = join(ROOT, `build/test-files-${process.pid}.json`);
  try {
    await run([process.execPath, VITEST, "list", ...words, "--filesOnly", `--json=${list}`]);
    const found: { file: string }[] = existsSync(list) ? JSON.parse(readFileSync(list, "utf8")) : [];
    if (found.length === 0) throw new StepError(`"${words.join(" ")}" selects no test: give a file or a folder below test/`);
    const files = found.map(({ file }) => withSlashes(relative(ROOT, file)));
    // Options alone, such as `-t NAME`, select every file, and mustn't start the slow suite's builds.
    return files.length === testFiles().length ? files.filter((file) => suiteOf(file) === "quick") : files;
  } finally {
    rmSync(list, { force: true });
  }
}

const nameOf = (file: string) => file.slice("test/".length, -".test.ts".length);

/** Reports whether a file runs on this system, and otherwise notes the reason. */
function suitsSystem(file: string) {
  const reason = IS_WINDOWS ? whyNotOnWindows(file, { isNamed: areFilesNamed }) : null;
  if (reason !== null) tally.leaveOut(nameOf(file), reason);
  return reason === null;
}

async function main() {
  mkdirSync(join(ROOT, "build"), { recursive: true });
  await setup({ compilers: false });
  const chosen = (await chosenFiles()).filter(suitsSystem);
  const { lacks, prefix, whyUnconfined } = await examineMachine(chosen.flatMap(needsOf));
  if (isStrict && !lacks.has("root") && whyUnconfined !== null)
    throw new StepError(`unit tests can't be run without TUN and privileges: ${whyUnconfined}`);
  const files = chosen.filter((file) => tally.admits(nameOf(file), needsOf(file), lacks));
  if (files.length === 0) return;

  if (!files.some((file) => suiteOf(file) === "slow")) {
    optimiseLess();
    process.env.WEFT_TEST_CADDY ??= "debian";
  }
  await buildOnly(new Set([...stagesFor(files.flatMap(needsOf)), ...(whole ? ["dist"] : [])]));
  const missing = await prepare(files.flatMap((file) => prerequisitesOf(file, process.env)));
  if (missing.size > 0) throw new StepError(`the tests need what could not be made: ${[...missing].join(", ")}`);
  if (whole && tally.admits("native/", IS_WINDOWS ? ["linux"] : withImplied(["addon"]), lacks)) await testAddon();

  const how = { words, env: whole ? SHORT : {}, allowSkipped: !whole, isConfined: whyUnconfined === null };
  const inUserNamespace = files.filter((file) => prefix.length > 0 && needsOf(file).includes("namespaces"));
  const others = files.filter((file) => !inUserNamespace.includes(file));
  if (others.length > 0) await runFiles(tally, "test", others, how);
  if (inUserNamespace.length > 0) await runFiles(tally, "user-namespace", inUserNamespace, { ...how, prefix });
  if (whole) console.log(".ci/run adds the lint and the tests that need a browser, tshark, Docker or the machine's own root.");
}

if (words.includes("--help") || words.includes("-h")) console.log(HELP);
else await tally.conclude(isStrict, main);
