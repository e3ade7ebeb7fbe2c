// `npm run coverage`: runs the in-memory tests, prints how much of each folder of src they run, and writes a page for each file into
// coverage/. With arguments, such as `npm run coverage -- test/unit/dns`, vitest gets these.
//
// V8 counts only in the processes of the tests. Host tests start daemons as programs of their own, so they would add little and aren't run.
// The command needs no root. Without root, it leaves out test/kernel.
import { spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { build, VECTORS_STAGE } from "../../scripts/build.ts";
import { setup } from "../../scripts/setup.ts";
import { bold, ROOT, red, report, StepError, step } from "../../scripts/steps.mjs";
import { etcdServer } from "../support/programs/etcd-server.ts";

export interface Count {
  covered: number;
  total: number;
}

export type Counts = Record<"lines" | "branches" | "functions", Count>;

const FOLDER = join(ROOT, "coverage");
const SUMMARY = join(FOLDER, "coverage-summary.json");
const KINDS = ["lines", "branches", "functions"] as const;
/** Frames for each fuzzed part of the engine, as in `npm test`. */
const SHORT_FUZZ = "30000";
const NOT_COUNTED = `Only in-memory tests count. What runs in another process or thread doesn't: the
daemons and commands that host tests start, the workers, and the map in a browser.`;

/**
 * Runs vitest, passes its output through, and reports whether all tests passed.
 * @param more arguments
 */
function vitest(more: readonly string[]): Promise<boolean> {
  const coverage = [
    "enabled",
    "provider=v8",
    "include=src/**/*.ts",
    "exclude=**/generated/**",
    "reporter=html",
    "reporter=json-summary",
    `reportsDirectory=${FOLDER}`,
    "reportOnFailure",
  ].map((option) => `--coverage.${option}`);
  const argv = ["node_modules/vitest/vitest.mjs", "run", ...coverage, "--project=!host", ...more];
  const env = { WEFT_FUZZ: SHORT_FUZZ, ...process.env, WEFT_BUILT: "1" };
  const child = spawn(process.execPath, argv, { cwd: ROOT, env, stdio: ["ignore", "inherit", "inherit"] });
  return new Promise((resolve) => child.on("close", (code) => resolve(code === 0)));
}

/**
 * Adds up the files by the folders at the top of src.
 * @param files by path
 */
function byFolder(files: Record<string, Counts>): Map<string, Counts> {
  const folders: Map<string, Counts> = new Map();
  for (const [path, counts] of Object.entries(files)) {
    const name = relative(ROOT, path).split("/").slice(0, 2).join("/");
    const sum = folders.get(name);
    if (sum === undefined) folders.set(name, structuredClone(counts));
    else {
      for (const kind of KINDS) {
        sum[kind].covered += counts[kind].covered;
        sum[kind].total += counts[kind].total;
      }
    }
  }
  return folders;
}

const share = ({ covered, total }: Count) => (total === 0 ? 1 : covered / total);

const row = (name: string, cells: readonly string[]) => name.padEnd(18) + cells.map((cell) => cell.padStart(14)).join("");

/** Rounds down, so that 100% means all. */
function figures(name: string, counts: Counts) {
  const shares = KINDS.map((kind) => `${Math.floor(100 * share(counts[kind]))}%`);
  return row(name, [...shares, String(counts.lines.total - counts.lines.covered)]);
}

function printTable() {
  if (!existsSync(SUMMARY)) throw new StepError("vitest left no report of coverage, see above");
  const { total, ...files }: { total: Counts } & Record<string, Counts> = JSON.parse(readFileSync(SUMMARY, "utf8"));
  const folders = [...byFolder(files)].sort(([, a], [, b]) => share(a.lines) - share(b.lines));
  console.log(bold(row("folder", [...KINDS, "lines missed"])));
  for (const [name, counts] of folders) console.log(figures(name, counts));
  console.log(bold(figures("all", total)));
  console.log(`\n${NOT_COUNTED}\nEach line of each file: ${join(FOLDER, "index.html")}`);
}

if (process.argv.includes("--help")) {
  console.log(`Usage: npm run coverage -- [FILE | FOLDER]...

Runs the in-memory tests, or the given ones, and prints how much of each folder of src they cover.
coverage/ gets a page for each file. Other arguments go to vitest.

Example:
  npm run coverage -- test/unit/dns`);
  process.exit(0);
}

try {
  const vitestArguments = process.argv.slice(2);
  const whole = vitestArguments.length === 0;
  await setup();
  if (whole) await step("etcd", etcdServer);
  await build(whole ? [VECTORS_STAGE] : []);
  rmSync(SUMMARY, { force: true });
  const withoutKernel = whole && process.getuid?.() !== 0;
  // vitest's --exclude doesn't reach into projects, so this names the other folders.
  const others = readdirSync(join(ROOT, "test")).flatMap((name) => (name === "kernel" ? [] : [`test/${name}/`]));
  const passed = await vitest(withoutKernel ? others : vitestArguments);
  printTable();
  if (withoutKernel) console.log("The tests in test/kernel were left out, because they need root.");
  if (!passed) {
    console.error(red("Tests failed or weren't found, so the figures may be too low."));
    console.error("Some in-memory tests need programs that .ci/run installs.");
    process.exitCode = 1;
  }
} catch (error) {
  report(error);
  process.exitCode = 1;
}
