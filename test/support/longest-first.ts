// The order of test files. In a fresh clone, vitest knows no durations and starts large files first. A short file that takes minutes
// would then run last, while the other workers are idle.
import { basename } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The host tests that take a minute or more, the longest first. */
const LONGEST = ["oldest-kernel", "host-events", "compose", "sleep", "docker", "debian-package", "earlier-release", "domains", "routed"];

function rankOf({ moduleId, project }: TestSpecification): number {
  const at = project.name === "host" ? LONGEST.indexOf(basename(moduleId, ".test.ts")) : -1;
  return at < 0 ? LONGEST.length : at;
}

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const groupOf = ({ project }: TestSpecification): number => project.config.sequence.groupOrder;
    return (await super.sort(files)).toSorted((a, b) => groupOf(a) - groupOf(b) || rankOf(a) - rankOf(b));
  }
}
