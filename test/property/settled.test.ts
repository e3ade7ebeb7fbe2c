// After each step of any story, each daemon has declared what a fresh computation gives: to the data path, and to the host's firewall.
// At the end, a restarted daemon declares the same. A change that isn't announced to all that depend on it leaves a difference.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { sampleRuns } from "../support/sample.ts";
import { DIRECTED_STORIES } from "../support/stories/directed-stories.ts";
import { clusterStories, loneStories, tell } from "../support/stories/random-stories.ts";
import { Stage } from "../support/stories/stage.ts";

const RUNS = Math.min(Number(process.env.WEFT_PROPERTY_RUNS ?? sampleRuns(5)), 2000);
const TIMEOUT_MS = 60_000 + 5000 * RUNS;
/** The same stories in each quick run (test/runner/jobs.ts). */
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

it.each(DIRECTED_STORIES)("declarations follow $name", ({ roles, tell }) => Stage.play(roles, tell));

it.each([
  { where: "on one host", roles: null, stories: loneStories, numRuns: RUNS },
  { where: "in a cluster", roles: ["manager", "worker"] as const, stories: clusterStories, numRuns: Math.ceil(RUNS / 3) },
])("declarations follow random stories $where", { timeout: TIMEOUT_MS }, async ({ roles, stories, numRuns }) => {
  const effective = new Set<string>();
  const property = fc.property(stories, (story) =>
    Stage.play(roles, async (stage) => {
      for (const change of await tell(stage, story)) effective.add(change);
    }),
  );
  await fc.assert(property, { numRuns, seed: SEED });
  // Stories whose steps are all refused would prove nothing.
  expect(effective.size).toBeGreaterThan(Math.min(numRuns, 20));
});
