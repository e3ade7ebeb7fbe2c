// How many owners each kind of change recomputes on one host, with 2 hosts and with 4 that have six times the sandboxes.
// A number that starts to grow with the cluster means that an input has become too coarse. After `-u`, review the difference.
import { expect, it } from "vitest";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { HEALTH, NETWORKS, on } from "../../../support/stories/cast.ts";
import { announceLeaving, NO_PATH, rename, updateNode } from "../../../support/stories/cluster-steps.ts";
import { changeCard } from "../../../support/stories/host-steps.ts";
import { computedDuring } from "../../../support/stories/plan.ts";
import { Stage } from "../../../support/stories/stage.ts";

/** The first two hosts get `size` plain sandboxes each, and as many services with a member on both. */
async function populate(stage: Stage, size: number): Promise<void> {
  const [a, b] = stage.daemons.map(({ controller }) => controller);
  for (const network of [NETWORKS.far, NETWORKS.safe, NETWORKS.pods]) await a!.networks.create(network);
  await a!.services.create({ name: "shop", ...on("safe"), health: HEALTH, publish: [parsePortSpec("9000:80")] });
  for (let n = 0; n < size; n++) await a!.services.create({ name: `s${n}`, ...on("far") });
  await stage.step("services are created");
  for (const { sandboxes } of [a!, b!]) {
    await sandboxes.create({ name: "shop-1", service: "shop" });
    for (let n = 0; n < size; n++) {
      await sandboxes.create({ name: `plain${n}`, ...on("far") });
      await sandboxes.create({ name: `member${n}`, service: `s${n}` });
    }
  }
  await a!.sandboxes.create({ name: "closed", ...on("far"), ingress: ["client"], egress: ["example.com"] });
  await stage.step("sandboxes are created");
}

/** "Here" is the first host, whose computations are counted. */
function changesOn(stage: Stage): Record<string, () => Promise<unknown>> {
  const [a, b] = [stage.daemons[0]!, stage.daemons[1]!];
  const [here, there] = [a.controller, b.controller];
  const sandbox = (name: string) => here.sandboxes.inspect(name).sandbox;
  const policy = { name: "p", subject: { name: "plain0" }, ingress: [] };
  return {
    nothing: async () => {},
    "a sandbox is created here": () => here.sandboxes.create({ name: "new", ...on("far") }),
    "it publishes a port": () => here.sandboxes.update("new", { publishAdd: [parsePortSpec("8000:80")] }),
    "it is removed": () => here.sandboxes.remove("new", true),
    "a sandbox is created there": () => there.sandboxes.create({ name: "new", ...on("far") }),
    "it is removed there": () => there.sandboxes.remove("new", true),
    "a name is looked up": () => here.allowlists.lookup(sandbox("closed").id)!.open("example.com", ["198.51.100.1"], false),
    "a member fails its check here": async () => a.machine.sick.add(sandbox("shop-1").namespacePath),
    "a member's weight changes there": () => there.sandboxes.update("member0", { serviceWeight: 2 }),
    "a service is created": () => here.services.create({ name: "other", ...on("far") }),
    "a network is created": () => here.networks.create(NETWORKS.web),
    "a policy closes one sandbox": () => here.policies.apply("far", [policy], false),
    "a host claims a range": () => there.sandboxes.create({ name: "pod", ...on("pods") }),
    "a host joins": () => stage.join("worker"),
    "it gets a label": () => updateNode(stage, stage.daemons.at(-1)!, { labelsAdd: { zone: "x" } }),
    "it gets a door": () => updateNode(stage, stage.daemons.at(-1)!, { labelsAdd: { "weft.door": "on" } }),
    "it is renamed": () => rename(stage.daemons.at(-1)!, "other"),
    "it drains": () => updateNode(stage, stage.daemons.at(-1)!, { availability: "drain" }),
    "it leaves": () => stage.daemons.at(-1)!.host.cluster!.leave(true),
    "a host is down": async () => here.clusterHost.nodeEvent("down", a.host.cluster!.node(b.host.nodeId)!),
    "a path is lost": async () => a.keys.take(b.host.address, NO_PATH),
    "all members there announce that they leave": () => announceLeaving(a, b),
    "this host gets an address": () => changeCard(a, { addresses: ["198.19.0.5/24"] }),
    "the audit finds nothing": () => here.auditHost(),
    "the round of each minute": () => here.clusterHost.follow(),
    "this host's MTU changes": async () => a.host.setMtu(1400),
  };
}

async function count(hosts: number, size: number): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const story = async (stage: Stage): Promise<void> => {
    await populate(stage, size);
    for (const [what, change] of Object.entries(changesOn(stage)))
      counts.set(what, (await computedDuring(stage.daemons[0]!, () => stage.step(what, change()))).length);
  };
  // Without gossip, whose verdicts would fall into one count or another.
  await Stage.play(Array(hosts - 1).fill("worker"), story, { hasProbes: false });
  return counts;
}

it("a change recomputes only the owners that it concerns", { timeout: 120_000 }, async () => {
  const [small, large] = [await count(2, 1), await count(4, 6)];
  const table = Array.from(small, ([what, owners]) => `${what}: ${owners}, ${large.get(what)}`);
  expect(table.join("\n")).toMatchInlineSnapshot(`
    "nothing: 0, 0
    a sandbox is created here: 16, 16
    it publishes a port: 16, 16
    it is removed: 16, 16
    a sandbox is created there: 2, 2
    it is removed there: 2, 2
    a name is looked up: 2, 2
    a member fails its check here: 3, 3
    a member's weight changes there: 3, 3
    a service is created: 10, 10
    a network is created: 5, 5
    a policy closes one sandbox: 21, 21
    a host claims a range: 1, 1
    a host joins: 7, 7
    it gets a label: 1, 1
    it gets a door: 5, 10
    it is renamed: 3, 3
    it drains: 1, 1
    it leaves: 7, 12
    a host is down: 2, 7
    a path is lost: 2, 7
    all members there announce that they leave: 2, 7
    this host gets an address: 8, 8
    the audit finds nothing: 0, 0
    the round of each minute: 7, 14
    this host's MTU changes: 17, 44"
  `);
});
