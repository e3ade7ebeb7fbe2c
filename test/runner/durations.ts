// How many seconds each test file of the gate takes, on two cores and beside other files. The record decides which
// files `npm test` runs (suites.ts), and which start first. Each gate writes build/durations.json, which can replace it.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";

/** By the files' paths below ROOT. */
export type Durations = Readonly<Record<string, number>>;

export const RECORD = "test/durations.json";
const LONGEST_COUNT = 15;

export const readDurations = (path: string): Durations => JSON.parse(readFileSync(path, "utf8"));

export function writeDurations(path: string, durations: Durations): void {
  writeFileSync(path, `${JSON.stringify(durations, Object.keys(durations).sort(), 2)}\n`);
}

export const RECORDED = readDurations(join(ROOT, RECORD));

export const recordedSeconds = (file: string): number | undefined => RECORDED[file];

/** Says where the time went. The gate prints this near its end, because CI services cut long logs and keep no reports. */
export function longestFiles(durations: Durations): string {
  const files = Object.entries(durations).sort(([, a], [, b]) => b - a);
  const sum = files.reduce((total, [, seconds]) => total + seconds, 0);
  const lines = files.slice(0, LONGEST_COUNT).map(([file, seconds]) => `${seconds.toFixed(0).padStart(6)} s  ${file}`);
  return [`The test files took ${sum.toFixed(0)} s in sum. The longest:`, ...lines].join("\n");
}
