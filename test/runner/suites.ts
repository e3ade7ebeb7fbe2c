// Which command runs a test file. `npm test` must end within five minutes on two cores, from a fresh clone and on any machine. So it has
// the short files that need only Node, and real encrypted traffic between portable hosts. The gate has all others outside test/nightly.
import { recordedSeconds } from "./durations.ts";
import { testFiles } from "./imports.ts";
import { needsOnlyNode } from "./needs.ts";

/** `npm test`, the rest of .ci/run, or `npm run slow`. */
export type Suite = "quick" | "gate" | "slow";

const QUICK_SECONDS_MAX = 6;
const WITH_REAL_TRAFFIC = ["test/portable/cluster.test.ts", "test/portable/demo.test.ts"];

/** @param file below ROOT. One without a recorded duration counts as short */
export function suiteOf(file: string): Suite {
  if (file.startsWith("test/nightly/")) return "slow";
  if (!needsOnlyNode(file)) return "gate";
  return WITH_REAL_TRAFFIC.includes(file) || (recordedSeconds(file) ?? 0) <= QUICK_SECONDS_MAX ? "quick" : "gate";
}

export const filesOf = (suite: Suite): string[] => testFiles().filter((file) => suiteOf(file) === suite);
