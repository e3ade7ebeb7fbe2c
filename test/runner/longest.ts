// Says where the time of a run went. The gate prints this near its end, because CI services cut long logs and keep no reports.
import { existsSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";

const COUNT = 15;

/**
 * Returns the sum of the files' durations, and the longest files. Empty: there is no report.
 * @param path of vitest's report
 */
export function longestFiles(path: string) {
  if (!existsSync(path)) return "";
  const { testResults }: { testResults: { name: string; startTime: number; endTime: number }[] } = JSON.parse(readFileSync(path, "utf8"));
  const files = testResults.map(({ name, startTime, endTime }) => ({ name: relative(ROOT, name), seconds: (endTime - startTime) / 1000 }));
  const sum = files.reduce((total, { seconds }) => total + seconds, 0);
  const longest = files.sort((a, b) => b.seconds - a.seconds).slice(0, COUNT);
  const lines = longest.map(({ name, seconds }) => `${seconds.toFixed(0).padStart(6)} s  ${name}`);
  return [`The tests of ${relative(ROOT, path)} took ${sum.toFixed(0)} s in sum. The longest files:`, ...lines].join("\n");
}
