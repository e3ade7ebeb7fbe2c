// The commands of docs/nat.md, on a cloud VM behind a 1:1 NAT, a server with a public address, and one behind a router with forwarded
// ports. test/nightly/clouds*.test.ts have the other cases.
import { afterAll, expect, it } from "vitest";
import { Lab } from "../support/hosts.ts";
import { blocksOf, expectShown, run } from "../support/manual/pages.ts";
import { inhabit, pageHost, pairsOf, readable, shown, talkers, way, whole } from "../support/topologies/cloud-steps.ts";
import { CLUSTER_PORTS, Clouds } from "../support/topologies/clouds.ts";

const PAGE = "docs/nat.md";
const PUBLIC = ["198.51.100.7", "203.0.113.9", "203.0.113.20"] as const;

const lab = new Lab();
afterAll(() => lab.dispose());

it("connects hosts at two providers and at home, directly and encrypted", async () => {
  const clouds = await Clouds.create(lab);
  const machines = await Promise.all([
    clouds.machine("aws", "aws", 5, { public: PUBLIC[0] }),
    clouds.server("hetzner", PUBLIC[1]),
    clouds.machine("home", "home", 10, { open: CLUSTER_PORTS }),
  ]);
  const capture = await clouds.capture();
  const steps = blocksOf(PAGE).flatMap((block) => block.steps);
  await expectShown(PAGE, await run(steps, Object.fromEntries(machines.map((one) => [one.name, pageHost(one)]))));

  await inhabit("shop", ...machines);
  await whole("shop", machines);
  expect(await Promise.all(machines.map((one) => shown(machines[0], one, "PublicAddress")))).toEqual(PUBLIC);
  for (const [from, to] of pairsOf(machines)) expect(await way(from, to), `from ${from.name} to ${to.name}`).toBe("public");

  const file = await capture.stop();
  expect(await readable(file)).toEqual([]);
  expect(await talkers(file, "esp")).toEqual(
    PUBLIC.flatMap((from) => PUBLIC.flatMap((to) => (from === to ? [] : `${from} > ${to}`))).sort(),
  );
  for (const { daemon } of machines) await daemon.law();
});
