// Writes each file's duration for test/runner/durations.ts. vitest's JSON report lacks the time of `beforeAll`, where host tests start
// their daemons.
import { relative } from "node:path";
import type { Reporter, TestModule } from "vitest/node";
import { ROOT, withSlashes } from "../../../scripts/steps.mjs";
import { writeDurations } from "../../runner/durations.ts";

const secondsOf = (file: TestModule): number => Number((file.diagnostic().duration / 1000).toFixed(1));

export default class DurationsReporter implements Reporter {
  onTestRunEnd(files: readonly TestModule[]): void {
    const entries = files.map((file) => [withSlashes(relative(ROOT, file.moduleId)), secondsOf(file)]);
    writeDurations(process.env.WEFT_TEST_DURATIONS!, Object.fromEntries(entries));
  }
}
