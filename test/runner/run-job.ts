// Runs one job of the slow suite in a vitest of its own. Its output goes to a log, and whatever it leaves behind is removed.
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, closeSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";
import type { Job } from "./jobs.ts";
import { SLOW_FOLDER } from "./results.ts";
import { killAll, leftBy, sweep } from "./sweep.ts";
import { verdict } from "./verdict.ts";

const KINDS = ["running", "passed", "failed"] as const;

/** Returns the path of a job's last log of that kind. */
export const logOf = (name: string, kind: (typeof KINDS)[number]) => join(SLOW_FOLDER, kind, `${name.replaceAll("/", "-")}.log`);

/**
 * @param how options for vitest, prerequisites that couldn't
 * be made, and a signal that ends the job at once
 */
export async function runJob(
  { name, variant, file, env }: Job,
  { options, lacks, signal }: { options: readonly string[]; lacks: readonly string[]; signal: AbortSignal },
): Promise<{ tests: number; seconds: number; failures: string[] }> {
  for (const kind of KINDS) mkdirSync(dirname(logOf(name, kind)), { recursive: true });
  if (lacks.length > 0) {
    const failure = `it needs ${lacks.join(" and ")}, which could not be made: see the output of that step`;
    writeFileSync(logOf(name, "failed"), `${failure}\n`);
    return { tests: 0, seconds: 0, failures: [failure] };
  }
  const started = performance.now();
  const runId = randomUUID();
  const log = logOf(name, "running");
  const [report, pidFile] = [`${log}.json`, `${log}.pids`];
  rmSync(report, { force: true });
  writeFileSync(pidFile, "");
  const reporters = ["--reporter=verbose", "--reporter=json", `--outputFile.json=${report}`];
  const output = openSync(log, "w");
  // It has a process group of its own, so that Ctrl-C doesn't reach it.
  const child = spawn(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...reporters, ...options, join(ROOT, file)], {
    cwd: ROOT,
    env: {
      ...process.env,
      ...env,
      NO_COLOR: "1",
      WEFT_BUILT: "1",
      WEFT_TEST_FILES: file,
      WEFT_TEST_RUN: runId,
      WEFT_TEST_PIDS: pidFile,
    },
    stdio: ["ignore", output, output],
    detached: true,
  });
  closeSync(output);
  const stop = () => void killAll(runId);
  signal.addEventListener("abort", stop);
  const [exitCode] = await once(child, "exit");
  signal.removeEventListener("abort", stop);
  // Some files of the gate skip cases in other worlds than their usual one.
  const { passed, failures } = verdict(report, exitCode ?? 1, { allowSkipped: variant !== "" });
  const pids = readFileSync(pidFile, "utf8")
    .split("\n")
    .filter((pid) => pid !== "");
  for (const path of [report, pidFile]) rmSync(path, { force: true });
  const left = await leftBy(runId, pids);
  if (left.length > 0) {
    failures.push(...left.map((line) => `left behind: ${line}`));
    appendFileSync(log, `left behind:\n${left.join("\n")}\n`);
  }
  await sweep(runId, pids).catch((error) => failures.push(`what it left behind could not be removed: ${error.message}`));
  if (!signal.aborted) renameSync(log, logOf(name, failures.length === 0 ? "passed" : "failed"));
  return { tests: passed, seconds: Math.round((performance.now() - started) / 1000), failures };
}
