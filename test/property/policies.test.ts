// Policies mean what Kubernetes' mean: for random pods, policies and packets, the engine and `weft policy explain` answer as an evaluator of others did.
// test/nightly/policy-verdicts.test.ts has it answer again, for more of them.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { BUILDS } from "../support/engine/wasm.ts";
import { clusterWorldOf } from "../support/policies/cluster-policy-cases.ts";
import { decided, forwarded, type PolicyCase, worldOf } from "../support/policies/policy-cases.ts";

describe.each([
  { of: "hosts", file: "policies.json", world: worldOf },
  { of: "Kubernetes clusters", file: "cluster-policies.json", world: clusterWorldOf },
])("policies of $of", ({ file, world }) => {
  const recorded = JSON.parse(readFileSync(join(ROOT, "test/vectors", file), "utf8")) as (PolicyCase & { answers: string })[];

  it("are explained as Kubernetes means them", () => {
    for (const { answers, ...one } of recorded) expect([one, decided(one, world(one))]).toEqual([one, answers]);
  });

  it.each(BUILDS)("let the engine forward what they allow (%s)", (build) => {
    for (const { answers, ...one } of recorded) expect([one, forwarded(build, one, world(one))]).toEqual([one, answers]);
  });
});
