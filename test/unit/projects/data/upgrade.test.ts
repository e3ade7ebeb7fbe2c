// What an upgrade does to projects with data. The hosts begin with the real version 0.7.0, and a daemon that has just been upgraded hasn't
// got Docker's list of containers yet.
import { describe, expect, it } from "vitest";
import { sample } from "../../../support/sample.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";
import { earlierVersion } from "../../../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

const MANAGER_FIRST = "a upgrade, a lists, b upgrade, b lists";
const MANAGER_LAST = "b upgrade, b lists, a upgrade, a lists";
const DOCKER_LAST = "a upgrade, b upgrade, b lists, a lists";
const SPLIT = "b up db, a up app";

describe.each(sample(3, [MANAGER_FIRST, MANAGER_LAST, DOCKER_LAST]))("no step of %s changes an app's database", (upgrade) => {
  it.each([
    ["a up db app:site, b up db app:site", "a>a b>a"],
    ["a up db app, b up db app", "a>a b>b"],
    ["a up db:copies app, b up db:copies app", "a>a b b>a b"],
    [SPLIT, "a>b"],
    [`${SPLIT}, a up db app`, "a>b"],
    ["a id one & b id one, a up db app, b up db app", "a>a b>a"],
  ])("after %s", async (steps, databases) => {
    const story = await DataStory.begin("a b", { a: earlier, b: earlier });
    await story.tell(steps);
    const codes = story.codes();
    for (const step of upgrade.split(", ")) {
      await story.tell(step);
      expect(story.databases(), step).toBe(databases);
    }
    expect(story.codes()).toEqual(codes);
  });
});
