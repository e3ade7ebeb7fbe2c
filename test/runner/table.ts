// Prints the results of the slow suite: a line when a job ends, and a table at the end.
import { relative } from "node:path";
import { bold, dim, green, ROOT, red } from "../../scripts/steps.mjs";
import type { Result } from "./results.ts";
import { logOf } from "./run-job.ts";

/** `result` is absent if the job didn't run. `earlier`: it is from an earlier run. */
export interface Row {
  name: string;
  result?: Result;
  earlier: boolean;
  history: readonly Result[];
}

/** @returns such as "1:05" or "2:00:09" */
export function clock(seconds: number): string {
  const [hours, minutes, rest] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, Math.floor(seconds) % 60];
  const two = (value: number) => String(value).padStart(2, "0");
  return hours > 0 ? `${hours}:${two(minutes)}:${two(rest)}` : `${minutes}:${two(rest)}`;
}

/** @param position such as "3/140" */
export function progressLine({ name, passed, seconds, failures }: Result, position: string) {
  const line = `${position.padStart(7)}  ${passed ? green("passed") : red("FAILED")}  ${clock(seconds).padStart(7)}  ${name}`;
  return [line, ...failures.slice(0, 5).map((failure) => dim(`${" ".repeat(26)}${failure.slice(0, 110)}`))].join("\n");
}

/** Returns the table, with failures at the end, where they stay on the screen. The others are sorted by duration. */
export function table(rows: readonly Row[]) {
  const rank = ({ result }: Row) => (result === undefined ? 1 : result.passed ? 0 : 2);
  const sorted = [...rows].sort((a, b) => rank(a) - rank(b) || (a.result?.seconds ?? 0) - (b.result?.seconds ?? 0));
  const width = Math.max(4, ...rows.map(({ name }) => name.length));
  const line = ([name = "", result = "", tests = "", time = "", before = ""]: string[]) =>
    `${name.padEnd(width)}  ${result.padEnd(13)}  ${tests.padStart(5)}  ${time.padStart(7)}  ${before}`.trimEnd();
  const lines = sorted.map(({ name, result, earlier, history }) => {
    const failed = history.filter(({ passed }) => !passed).length;
    const before = failed === 0 ? "" : `${failed} of ${history.length} runs`;
    if (result === undefined) return dim(line([name, "not run", "", "", before]));
    const text = line([
      name,
      result.passed ? (earlier ? "passed before" : "passed") : "FAILED",
      String(result.tests),
      clock(result.seconds),
      before,
    ]);
    return result.passed ? text : red(text);
  });
  const failures = sorted.flatMap(({ name, result }) =>
    result?.passed === false
      ? ["", `${bold(name)}: ${relative(ROOT, logOf(name, "failed"))}`, ...result.failures.map((one) => `  ${one}`)]
      : [],
  );
  return [bold(line(["TEST", "RESULT", "TESTS", "TIME", "HAS FAILED IN"])), ...lines, ...failures].join("\n");
}
