// The order of test files. In a fresh clone, vitest knows no durations and starts large files first. A short file that takes minutes
// would then run last, while the other workers are idle.
import { relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { ROOT, withSlashes } from "../../../scripts/steps.mjs";
import { recordedSeconds } from "../../runner/durations.ts";

/** Each project runs in one piece, because its files share processes. The last one has short files, which fill the gaps at the end. */
const PROJECTS = ["host", "kernel", "unit-ipv6", "unit"];
/** Each new engine causes a full garbage collection, which is quick while little code is loaded. */
const WITH_ENGINES = /\/test\/(datapath|fuzz|unit\/datapath|unit\/wasm)\//;

const projectRank = ({ project }: TestSpecification): number => PROJECTS.indexOf(project.name);
const engineRank = ({ moduleId }: TestSpecification): number => (WITH_ENGINES.test(moduleId) ? 0 : 1);
const secondsOf = ({ moduleId }: TestSpecification): number => recordedSeconds(withSlashes(relative(ROOT, moduleId))) ?? 0;

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const bySize = await super.sort(files);
    return bySize.toSorted((a, b) => projectRank(a) - projectRank(b) || engineRank(a) - engineRank(b) || secondsOf(b) - secondsOf(a));
  }
}
