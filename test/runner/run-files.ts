// Runs test files in one vitest, for `npm test` and the gate, and looks for what they left behind.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { green, ROOT } from "../../scripts/steps.mjs";
import { CONFINED } from "./confinement.ts";
import { hostState, leftovers } from "./leftovers.ts";
import type { Tally } from "./tally.ts";
import { verdict } from "./verdict.ts";

export const VITEST = "node_modules/vitest/vitest.mjs";
const DURATIONS_REPORTER = "./test/support/vitest/durations-reporter.ts";

/** The sizes of a whole run. WEFT_FUZZ counts frames for each fuzzed part of the engine, and `npm run nightly` uses millions. */
export const SHORT = { WEFT_FUZZ: process.env.WEFT_FUZZ ?? "30000", WEFT_TEST_LENGTH: "short" };

/** Returns where vitest reports on the run with this name. */
const reportPath = (name: string): string => join(ROOT, `build/${name}-report.json`);

/** Returns where the run with this name leaves the durations of its files. */
export const durationsPath = (name: string): string => join(ROOT, `build/${name}-durations.json`);

/**
 * @param name of the report, build/NAME-report.json, which also has each test's duration
 * @param files below ROOT
 * @param how `words`: arguments for vitest. `prefix`: a command that starts it. `isConfined`: see confinement.ts
 */
export async function runFiles(
  tally: Tally,
  name: string,
  files: readonly string[],
  {
    words = [],
    env = {},
    prefix = [],
    allowSkipped = false,
    isConfined,
  }: {
    words?: readonly string[];
    env?: Record<string, string>;
    prefix?: readonly string[];
    allowSkipped?: boolean;
    isConfined: boolean;
  },
) {
  const report = reportPath(name);
  for (const path of [report, durationsPath(name)]) rmSync(path, { force: true });
  const runId = randomUUID();
  // Windows limits a variable to 32,767 characters.
  const list = join(ROOT, `build/test-files-${runId}.txt`);
  writeFileSync(list, files.join(" "));
  const before = hostState();
  const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`, `--reporter=${DURATIONS_REPORTER}`];
  const [program = "", ...argv] = [...prefix, process.execPath, VITEST, "run", ...reporters, ...words];
  const child = spawn(program, argv, {
    cwd: ROOT,
    env: {
      ...process.env,
      ...env,
      [CONFINED]: isConfined ? "1" : "0",
      WEFT_BUILT: "1",
      WEFT_TEST_RUN: runId,
      WEFT_TEST_DURATIONS: durationsPath(name),
      WEFT_TEST_LIST: list,
    },
    stdio: ["ignore", "inherit", "inherit"],
  });
  const [code] = await once(child, "close");
  rmSync(list);
  const { passed, failures } = verdict(report, code ?? 1, { allowSkipped });
  const left = await leftovers(before, runId);
  if (left.length === 0 && process.platform === "linux")
    console.log(green("nothing was left behind: no namespace, interface, mount or process"));
  tally.passed += passed;
  tally.failures.push(...failures, ...left.map((line) => `left behind: ${line}`));
}
