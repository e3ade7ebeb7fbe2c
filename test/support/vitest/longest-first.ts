// The order of test files. In a fresh clone, vitest knows no durations and starts large files first. A short file that takes minutes
// would then run last, while the other workers are idle.
import { basename } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The host tests that take a minute or more, the longest first. */
const LONGEST = [
  "journey",
  "docker-ports",
  "sleep",
  "datapath",
  "second-port",
  "faults",
  "domains",
  "cluster",
  "routed",
  "ufw",
  "forwarding",
  "door-guards",
  "fast-path-docker",
  "limits",
  "two-hosts",
];

/**
 * Unit tests come last, because most take less than a second, and each project in one piece, because its files share processes. The
 * engine's are first among them: each new engine causes a full garbage collection, which is quick while little code is loaded.
 * Simulations and portable hosts are the longest.
 */
function rankOf({ moduleId, project }: TestSpecification): number {
  if (project.name === "kernel") return LONGEST.length + 4;
  if (project.name === "unit-ipv6") return LONGEST.length + 5;
  if (project.name === "unit") {
    const hasEngines = /\/test\/(datapath|fuzz|unit\/datapath|unit\/wasm)\//.test(moduleId);
    return LONGEST.length + (hasEngines ? 1 : /\/test\/(sim|property|portable)\//.test(moduleId) ? 2 : 3);
  }
  const at = LONGEST.indexOf(basename(moduleId, ".test.ts"));
  return at < 0 ? LONGEST.length : at;
}

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b));
  }
}
