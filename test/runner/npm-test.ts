// `npm test`: builds, and runs the quick tests, or the chosen ones (suites.ts). What this machine can't run is left out, and
// named at the end. Files that don't load and skipped tests are failures.
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, normalize, relative } from "node:path";
import { buildOnly, optimiseLess } from "../../scripts/build.ts";
import { setup } from "../../scripts/setup.ts";
import { IS_WINDOWS, ROOT, run, StepError, withSlashes } from "../../scripts/steps.mjs";
import { testAddon } from "./addon-tests.ts";
import { testFiles } from "./imports.ts";
import { examineMachine } from "./machine.ts";
import { isSelfContained, needsOf, prerequisitesOf, stagesFor, withImplied } from "./needs.ts";
import { whyNotOnWindows } from "./on-windows.ts";
import { prepare } from "./prerequisites.ts";
import { runFiles, SHORT, VITEST } from "./run-files.ts";
import { filesOf, suiteOf } from "./suites.ts";
import { Tally } from "./tally.ts";

const HELP = `Usage: npm test -- [--all | FILE | FOLDER]... [OPTION OF VITEST]...

Without arguments, runs the short tests that need only Node, and real encrypted traffic between
portable hosts. It ends by naming what this machine couldn't run. With WEFT_TEST_STRICT=1, that is
a failure. .ci/run adds the lint and the other tests, except for those of \`npm run slow\`.

Options:
  --all   also the longer tests, and those that need Rust, small packages or namespaces

Examples:
  npm test
  npm test -- --all
  npm test -- test/unit/dns
  npm test -- test/e2e/dns.test.ts -t upstream`;

const AFTER_QUICK = "`npm test -- --all` adds longer tests, and those of the addon. .ci/run also has the lint, root and Docker.";
const AFTER_ALL = ".ci/run adds the lint and the tests that need a browser, tshark, Docker or the machine's own root.";

const isAll = process.argv.includes("--all");
const words = process.argv.slice(2).filter((word) => word !== "--all");
const whole = words.length === 0;
const areFilesNamed = !whole && words.every((word) => word.endsWith(".test.ts") && existsSync(join(ROOT, word)));
const isStrict = process.env.WEFT_TEST_STRICT === "1";
const tally = new Tally();

/** vitest answers an unknown option with a stack trace. */
function refuseUnknownOption(error: StepError): never {
  const [, option] = /Unknown option `(.*?)`/.exec(error.output) ?? [];
  throw option === undefined ? error : new StepError(`neither npm test nor vitest has the option ${option}: see \`npm test -- --help\``);
}

/**
 * Returns the test files to run.
 * @returns below ROOT
 */
async function chosenFiles(): Promise<string[]> {
  const unnamed = isAll ? testFiles().filter(isSelfContained) : filesOf("quick");
  if (whole) return unnamed;
  if (areFilesNamed) return words.map(normalize).map(withSlashes);
  const list = join(ROOT, `build/test-files-${process.pid}.json`);
  try {
    await run([process.execPath, VITEST, "list", ...words, "--filesOnly", `--json=${list}`]).catch(refuseUnknownOption);
    const found: { file: string }[] = existsSync(list) ? JSON.parse(readFileSync(list, "utf8")) : [];
    if (found.length === 0) throw new StepError(`"${words.join(" ")}" selects no test: give a file or a folder below test/`);
    const files = found.map(({ file }) => withSlashes(relative(ROOT, file)));
    // Options alone, such as `-t NAME`, select every file, and mustn't start the slow suite's builds.
    return files.length === testFiles().length ? unnamed : files;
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
  await buildOnly(stagesFor(files.flatMap(needsOf)));
  const missing = await prepare(files.flatMap((file) => prerequisitesOf(file, process.env)));
  if (missing.size > 0) throw new StepError(`the tests need what could not be made: ${[...missing].join(", ")}`);
  if (whole && isAll && tally.admits("native/", IS_WINDOWS ? ["linux"] : withImplied(["addon"]), lacks)) await testAddon(tally);

  const how = { words, env: whole ? SHORT : {}, allowSkipped: !whole, isConfined: whyUnconfined === null };
  const inUserNamespace = files.filter((file) => prefix.length > 0 && needsOf(file).includes("namespaces"));
  const others = files.filter((file) => !inUserNamespace.includes(file));
  if (others.length > 0) await runFiles(tally, "test", others, how);
  if (inUserNamespace.length > 0) await runFiles(tally, "user-namespace", inUserNamespace, { ...how, prefix });
  if (whole) console.log(isAll ? AFTER_ALL : AFTER_QUICK);
}

if (words.includes("--help") || words.includes("-h")) console.log(HELP);
else await tally.conclude(isStrict, main);
