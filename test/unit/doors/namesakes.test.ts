// The sites of projects that stay on their host although they have the `ipam` line.
import { expect, it } from "vitest";
import { DomainKinds } from "../../../src/doors/cluster/kinds.ts";
import { DataStory } from "../../support/sim/data-stories.ts";

/** For each domain at this door, whether it leads to a service of the cluster. */
function servedBy(story: DataStory, host: string, isShared: boolean): string[] {
  const services = new DomainKinds(story.at(host).on.controller.doors, host === "a").servedBy(isShared).servicesWithDomains();
  return services.flatMap(({ cluster, domains = [] }) => domains.map(({ name }) => `${name} ${cluster ? "cluster" : "own"}`));
}

it("gives a manager's own visitors its separate project, and other hosts' visitors the cluster's", async () => {
  const story = await DataStory.begin("a b");
  await story.tell("a bridge db app:site, b up db app:site, a separate, a recreate, a waits");
  expect([servedBy(story, "a", false), servedBy(story, "a", true)]).toEqual([["shop.example.com own"], ["shop.example.com cluster"]]);
});

it("keeps the site of a separate server that has joined without the permission to deploy", async () => {
  const story = await DataStory.begin("a");
  await story.tell("l up db app:site, l join, l separate, l down, l up db app:site");
  expect([servedBy(story, "l", false), story.codes()]).toEqual([["shop.example.com own"], []]);
  await story.tell("a permit l on, l share, l recreate");
  expect([servedBy(story, "l", false), story.databases(), story.codes()]).toEqual([["shop.example.com cluster"], "l>l", []]);
});
