// Random stories: their steps, the objects with which they begin, and how they are told.
import * as fc from "fast-check";
import { WeftError } from "../../../src/base/errors.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { random } from "../random.ts";
import { NETWORKS, on } from "./cast.ts";
import { CLUSTER_STEPS } from "./cluster-steps.ts";
import { HOST_STEPS } from "./host-steps.ts";
import { MEMBER_STEPS } from "./member-steps.ts";
import type { Change, Stage } from "./stage.ts";
import { USER_STEPS } from "./user-steps.ts";

export interface Step {
  readonly change: string;
  readonly seed: number;
}

const LOCAL_STEPS = { ...USER_STEPS, ...HOST_STEPS, ...MEMBER_STEPS };
const CHANGES: Readonly<Record<string, Change>> = { ...LOCAL_STEPS, ...CLUSTER_STEPS };

const FREQUENT = [
  ...["sandbox create", "sandbox create", "sandbox create", "sandbox connect", "sandbox update lists", "member create", "member create"],
  ...["policy apply", "name lookup", "network create", "pod add", "docker", "docker", "fault add"],
];

const storiesOf = (changes: readonly string[]): fc.Arbitrary<Step[]> =>
  fc.noBias(
    fc.array(fc.record({ change: fc.constantFrom(...changes, ...FREQUENT), seed: fc.nat() }), { minLength: 1, maxLength: 80, size: "max" }),
  );

export const loneStories = storiesOf(Object.keys(LOCAL_STEPS));
export const clusterStories = storiesOf([...Object.keys(CHANGES), ...Object.keys(CLUSTER_STEPS)]);

/** Creates what the steps are about. */
async function prepare(stage: Stage): Promise<void> {
  const { web, app, lan, far, safe, pods } = NETWORKS;
  const { networks, services } = stage.daemons[0]!.controller;
  const home = stage.isCluster ? "far" : "web";
  stage.networks = stage.isCluster
    ? ["web", "far", "far", "safe", "safe", "pods", "lab"]
    : ["web", "web", "app", "far", "safe", "lan", "lab"];
  for (const request of stage.isCluster ? [far, safe, pods] : [far, safe]) await networks.create(request);
  for (const { controller } of stage.daemons) for (const request of [web, app, lan]) await controller.networks.create(request);
  await stage.step("a service is created", services.create({ name: "s1", ...(stage.isCluster ? on("far", "safe") : on("web")) }));
  for (const { sandboxes } of stage.daemons.map(({ controller }) => controller)) {
    await sandboxes.create({ name: "a", service: "s1" });
    await sandboxes.create({ name: "b", ...on(home, stage.isCluster ? "pods" : "lan"), publish: [parsePortSpec("8000:80")] });
  }
  await stage.step("the story begins");
}

/** Returns the kinds of steps that have changed declarations. */
export async function tell(stage: Stage, story: readonly Step[]): Promise<string[]> {
  await prepare(stage);
  const effective: string[] = [];
  for (const { change, seed } of story) {
    const dice = random(seed);
    try {
      await CHANGES[change]!(dice.pick(stage.daemons), dice, stage);
    } catch (error) {
      if (!(error instanceof WeftError)) throw error; // a defect, not a refusal
    }
    if ((await stage.step(change)).length > 0) effective.push(change);
  }
  await stage.restart();
  return effective;
}
