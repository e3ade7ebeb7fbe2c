// `npm run slow`: runs the tests that take too long for the gate, all of them or a part. `npm run nightly` is the same with --deep.
import { randomInt } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { build, SENDER_STAGE, VECTORS_STAGE } from "../../scripts/build.ts";
import { nodeModules, setup, TEST_PACKAGES } from "../../scripts/setup.ts";
import { bold, ROOT, report, StepError, step } from "../../scripts/steps.mjs";
import { provideTcpToolchain } from "../../scripts/tcp-toolchain.mjs";
import { AREAS, areasOf, shortName } from "./areas.ts";
import { touchedBy } from "./changed.ts";
import { Checkout } from "./checkout.ts";
import type { Job } from "./jobs.ts";
import { allJobs, DEEP_SIZES, runsAlone, selected } from "./jobs.ts";
import { prerequisitesOf } from "./needs.ts";
import { prepare } from "./prerequisites.ts";
import { runQueue } from "./queue.ts";
import { DURATIONS, Results, SLOW_FOLDER } from "./results.ts";
import { runJob } from "./run-job.ts";
import { parseShard, shards } from "./shards.ts";
import { clock, progressLine, table } from "./table.ts";

const HELP = `Usage: npm run slow -- [AREA | FILE]... [OPTION]...

Runs the files of test/nightly, as root. Logs and results are in build/slow.

Areas:
  ${Object.keys(AREAS)
    .join(", ")
    .replaceAll(/(.{80,}?) /g, "$1\n  ")}

Options:
  --changed         only the areas that your changes touch, committed or not
  --base COMMIT     what --changed compares with (default: origin's main branch)
  --resume          leave out what has passed on this code. Comments don't count, nor do documents
                    that a test doesn't read
  --shard N/COUNT   run one of COUNT parts that take about the same time
  --jobs COUNT      files at a time (default: one more than the CPUs, at most 4)
  --list            show what would run, and what it must download or build
  --prepare         download and build that, and run nothing
  --deep            random seeds and larger numbers; also repeat tests with the newest Docker and
                    podman, several workers, and each supported Node (\`npm run nightly\`)
  --format json     end with the results as one line of JSON
  --save-durations  write the durations into ${DURATIONS}, which balances shards

Examples:
  npm run slow -- docker podman
  npm run slow -- cluster-families
  npm run slow -- --changed --resume
  npm run nightly -- workers-4 --shard 1/2`;

/** For a job that has no recorded duration. */
const USUAL_S = 60;
/** With the sizes of the deep run, some tests take hours. */
const DEEP_TEST_MS = 4 * 60 * 60 * 1000;

function parseOptions() {
  const [flag, text] = [{ type: "boolean" }, { type: "string" }] as const;
  const flags = { changed: flag, resume: flag, list: flag, prepare: flag, deep: flag, help: flag, "save-durations": flag };
  try {
    return parseArgs({ allowPositionals: true, options: { ...flags, base: text, shard: text, jobs: text, format: text } });
  } catch (error) {
    throw new StepError(`${(error as Error).message.split(". ")[0]}: see \`npm run slow -- --help\``);
  }
}

/** Returns the deep run's settings, and prints them so that a failure can be repeated. A resumed run keeps its seeds. */
function deepSettings(resume: boolean) {
  const path = join(SLOW_FOLDER, "seeds.json");
  const drawn = { WEFT_FUZZ_SEED: String(randomInt(2 ** 31)), WEFT_WORLD_SEED: String(randomInt(2 ** 31)) };
  const usual: Record<string, string> = { ...DEEP_SIZES, ...(resume && existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : drawn) };
  const settings = Object.entries(usual).map(([name, value]) => [name, process.env[name] ?? value]);
  mkdirSync(SLOW_FOLDER, { recursive: true });
  writeFileSync(path, JSON.stringify(Object.fromEntries(settings.filter(([name = ""]) => name in drawn))));
  console.log(bold(settings.map((pair) => pair.join("=")).join(" ")));
  return Object.fromEntries(settings);
}

/** Returns the jobs that the changes touch, and prints why. */
function touchedJobs(jobs: readonly Job[], { base, paths }: ReturnType<Checkout["changes"]>) {
  const touched = touchedBy(paths, [...new Set(jobs.map(({ file }) => file))]);
  console.log(bold(`Files changed since ${base.slice(0, 8)}, in more than comments: ${paths.length}`));
  for (const { path, areas, tests } of touched) {
    const names = tests.length > 4 ? `${tests.length} files` : tests.map(shortName).join(", ");
    console.log(`  ${path.padEnd(50)} ${areas.length > 0 ? `areas: ${areas.join(", ")}` : names || "no slow test"}`);
  }
  console.log();
  return jobs.filter(({ file }) => touched.some(({ tests }) => tests.includes(file)));
}

/** @returns whether all went well */
async function main(): Promise<boolean> {
  const { values: options, positionals: words } = parseOptions();
  if (options.help) {
    console.log(HELP);
    return true;
  }
  if (!/^[1-9]\d*$/.test(options.jobs ?? "1")) throw new StepError(`--jobs is "${options.jobs}": give a whole number, at least 1`);
  if ((options.format ?? "json") !== "json") throw new StepError(`--format is "${options.format}": give json, or leave it out for a table`);
  const aboutResults = ["format", "save-durations"].find((name) => name in options);
  if (aboutResults !== undefined && (options.list || options.prepare))
    throw new StepError(`--${aboutResults} needs results, but --${options.list ? "list" : "prepare"} runs no test: leave out one of them`);
  const { number, count } = parseShard(options.shard ?? "1/1");
  if (options.base !== undefined && !options.changed) throw new StepError("--base says what --changed compares with: add --changed");
  const named = selected(allJobs(options.deep === true), words);
  await nodeModules();
  const checkout = new Checkout();
  const wanted = options.changed ? touchedJobs(named, checkout.changes(options.base)) : named;
  if (wanted.length === 0) {
    console.log(options.format === "json" ? "[]" : "No slow test needs to run.");
    return true;
  }

  const durations: Record<string, number> = JSON.parse(readFileSync(join(ROOT, DURATIONS), "utf8"));
  const settings = options.deep && !options.list && !options.prepare ? deepSettings(options.resume === true) : {};
  const weighed = wanted.map((job) => {
    const env = { ...process.env, ...settings, ...job.env };
    const prerequisites = prerequisitesOf(job.file, env);
    const known = { seconds: durations[job.name] ?? USUAL_S, alone: runsAlone(job), code: checkout.codeOf(job.file, env) };
    return { ...job, env: { ...settings, ...job.env }, prerequisites, ...known };
  });
  const jobs = (shards(weighed, count)[number - 1] ?? []).sort((a, b) => Number(a.alone) - Number(b.alone) || b.seconds - a.seconds);
  const results = new Results();
  const due = jobs.filter(({ name, code }) => !(options.resume && results.last(name, code)?.passed));
  const prerequisites = due.flatMap((job) => job.prerequisites);
  const summary = `${due.length} of ${jobs.length} files to run, which took ${clock(due.reduce((sum, { seconds }) => sum + seconds, 0))} in sum`;

  if (options.list) {
    for (const { name, file, seconds } of due) console.log(`${name.padEnd(44)} ${clock(seconds).padStart(7)}  ${areasOf(file).join(", ")}`);
    console.log(`\n${summary}. They need:\n  ${[...new Set(prerequisites.map(({ name }) => name))].sort().join("\n  ")}`);
    return true;
  }

  let missing: ReadonlySet<string> = new Set();
  if (due.length > 0) {
    await setup({ packages: TEST_PACKAGES, privileged: true });
    await step("Rust for WebAssembly", provideTcpToolchain);
    await build(options.deep ? [SENDER_STAGE, VECTORS_STAGE] : [SENDER_STAGE]);
    console.log(bold("\nWhat the tests need. The first time takes long; build/ keeps it."));
    missing = await prepare(prerequisites);
  }
  if (options.prepare) return missing.size === 0;

  console.log(bold(`\n${summary}.`));
  const started = performance.now();
  const ran: Set<string> = new Set();
  await runQueue(due, Number(options.jobs ?? Math.min(availableParallelism() + 1, 4)), async (job, signal) => {
    const lacks = job.prerequisites.filter(({ name }) => missing.has(name)).map(({ name }) => name);
    const outcome = await runJob(job, { options: options.deep ? [`--testTimeout=${DEEP_TEST_MS}`] : [], lacks, signal });
    if (signal.aborted) return;
    const result = { name: job.name, code: job.code, passed: outcome.failures.length === 0, ...outcome };
    results.add(result);
    console.log(progressLine(result, `${ran.add(job.name).size}/${due.length}`));
  });

  const rows = jobs.map((job) => {
    const result = ran.has(job.name) || !due.includes(job) ? results.last(job.name, job.code) : undefined;
    return { name: job.name, ...(result && { result }), earlier: !ran.has(job.name), history: results.of(job.name) };
  });
  const passed = rows.flatMap(({ result }) => (result?.passed ? [result] : []));
  if (options["save-durations"]) saveDurations(durations, passed);
  const notRun = rows.filter(({ result }) => result === undefined).length;
  if (options.format === "json") console.log(JSON.stringify(rows.map(({ name, result }) => result ?? { name })));
  else {
    console.log(`\n${table(rows)}\n`);
    if (passed.length < rows.length) console.log("The same command with --resume runs only what hasn't passed.");
    const counts = `${passed.length} passed, ${rows.length - passed.length - notRun} failed${notRun > 0 ? `, ${notRun} not run` : ""}`;
    console.log(`Files: ${counts}, in ${clock((performance.now() - started) / 1000)}`);
  }
  return passed.length === rows.length;
}

/** Drops the jobs that no longer exist. */
function saveDurations(known: Record<string, number>, passed: readonly { name: string; seconds: number }[]) {
  const all = { ...known, ...Object.fromEntries(passed.map(({ name, seconds }) => [name, seconds])) };
  const existing = allJobs(true).flatMap(({ name }) => (name in all ? [[name, all[name]]] : []));
  writeFileSync(join(ROOT, DURATIONS), `${JSON.stringify(Object.fromEntries(existing), null, 2)}\n`);
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  report(error);
  process.exitCode = 1;
}
