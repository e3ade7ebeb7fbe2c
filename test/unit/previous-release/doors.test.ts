// A cluster whose manager, and so whose front door, has the previous release. Its warning and revocations are tested with the others, in
// test/unit/doors/warnings.test.ts and test/unit/theft.
import { expect, it } from "vitest";
import { parseDomains } from "../../../src/net/domain.ts";
import { DataStory } from "../../support/sim/data-stories.ts";
import { earlierVersion } from "../../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

it("gives a host's programs their stand-in when the last door is upgraded", async () => {
  const story = await DataStory.begin("a b", { a: earlier });
  const { cluster } = story;
  const { networks, services, doors } = story.at("a").on.controller;
  await cluster.finish(networks.create({ name: "apps", driver: "overlay" }));
  await cluster.finish(services.create({ name: "web", networks: [{ network: "apps" }], domains: parseDomains("shop.internal") }));
  await cluster.finish(doors.openService(true));
  await story.tell("a waits");
  const { controller, nat } = story.at("b").on;
  expect(controller.doors.service(true)).not.toBeNull();
  expect(nat.plan.programs ?? []).toEqual([]);
  await story.tell("a upgrade, a waits");
  expect(nat.plan.programs?.length).toBeGreaterThan(0);
});
