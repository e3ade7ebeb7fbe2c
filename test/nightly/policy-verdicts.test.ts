// Policies against an evaluator that others wrote (test/support/policy-oracle), which Go builds. `-u` records some of its answers for
// test/property/policies.test.ts.
// @needs policy-oracle
import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { clusterPolicyCase, clusterWorldOf } from "../support/policies/cluster-policy-cases.ts";
import { decided, forwarded, type PolicyCase, policyCase, worldOf } from "../support/policies/policy-cases.ts";
import { policyOracle } from "../support/programs/go-programs.ts";

const PROGRAM = await policyOracle();
const RECORDED = 25;
const CASES = 2000;
const SEED = 34;

const answersTo = (cases: readonly PolicyCase[]): string[] =>
  execFileSync(PROGRAM, { input: JSON.stringify(cases), encoding: "utf8", maxBuffer: 2 ** 28 })
    .trimEnd()
    .split("\n");

describe.each([
  { of: "hosts", all: policyCase, world: worldOf, file: "policies.json", forEngine: 1 },
  // The engine knows no difference between the two.
  { of: "Kubernetes clusters", all: clusterPolicyCase, world: clusterWorldOf, file: "cluster-policies.json", forEngine: 10 },
])("policies of $of", ({ all, world, file, forEngine }) => {
  it("are answered as they were recorded", async () => {
    const cases = await fc.sample(all, { numRuns: RECORDED, seed: SEED });
    const answers = answersTo(cases);
    const lines = cases.map((one, at) => JSON.stringify({ ...one, answers: answers[at] }));
    await expect(`[\n${lines.join(",\n")}\n]\n`).toMatchFileSnapshot(`../vectors/${file}`);
  });

  it("mean the same to Weft, a hundred thousand times", async () => {
    const seed = Date.now() % 2 ** 31;
    const cases = await fc.sample(all, { numRuns: CASES, seed });
    const answers = answersTo(cases);
    let packets = 0;
    for (const [at, one] of cases.entries()) {
      expect([seed, one, decided(one, world(one))]).toEqual([seed, one, answers[at]]);
      if (at % forEngine === 0) expect([seed, one, forwarded("release", one, world(one))]).toEqual([seed, one, answers[at]]);
      packets += one.packets.length;
    }
    expect(packets).toBeGreaterThan(100_000);
  }, 1_800_000);
});
