// What an upgrade does to projects with data. The hosts begin with the real version 0.5.0, and a daemon that has just been upgraded hasn't
// got Docker's list of containers yet.
import { describe, expect, it } from "vitest";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { sample } from "../../../support/sample.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";
import { earlierVersion } from "../../../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

async function told(steps: string, joined = "a b", outdated = joined): Promise<DataStory> {
  const story = await DataStory.begin(joined, Object.fromEntries(outdated.split(" ").map((name) => [name, earlier])));
  await story.tell(steps);
  return story;
}

const MANAGER_FIRST = "a upgrade, a lists, b upgrade, b lists";
const MANAGER_LAST = "b upgrade, b lists, a upgrade, a lists";
const DOCKER_LAST = "a upgrade, b upgrade, b lists, a lists";

const SITE = "a up db app:site, b up db app:site";
const TWINS = "a up db app, b up db app";
const SPLIT = "b up db, a up app";
const DOWN = "a down, b down";
const BOTH = "a>a b b>a b";

describe.each(sample(3, [MANAGER_FIRST, MANAGER_LAST, DOCKER_LAST]))("no step of %s changes an app's database", (upgrade) => {
  it.each([
    [TWINS, BOTH, ["a copies-differ", "b copies-differ"]],
    [SPLIT, "a>b", []],
    [`${SPLIT}, a up db app`, "a>b", ["a second-copy"]],
    [`${SPLIT}, a up db app, b down`, "a>", ["a second-copy"]],
    ["a up db app:site, b up db api, b up app:other", "a>a b>b", ["b labels-refused", "b project-clash"]],
  ])("after %s", async (steps, databases, codes) => {
    const story = await told(steps);
    for (const step of upgrade.split(", ")) {
      await story.tell(step);
      expect(story.databases(), step).toBe(databases);
    }
    expect(story.codes()).toEqual(codes);
  });
});

describe("replicas stay replicas", () => {
  it.each(
    sample(3, [
      `${TWINS}, ${MANAGER_FIRST}, ${DOWN}, b up db app, a up db app`,
      `${SITE}, ${MANAGER_LAST}, ${DOWN}, ${SITE}`,
      `${SITE}, ${DOWN}, ${MANAGER_FIRST}, b up db app:site, a up db app:site`,
      `${SITE}, b down, ${MANAGER_FIRST}, b up db app:site`,
      `${SITE}, b crash, ${MANAGER_FIRST}`,
      `${TWINS}, b upgrade, b lists, ${DOWN}, a upgrade, ${TWINS}`,
      `${TWINS}, b upgrade, b lists, b rm db, b up db app`,
    ]),
  )("%s", async (steps) => {
    const story = await told(steps);
    expect(story.databases()).toBe(BOTH);
    await story.tell("b stop db");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("until their user follows the warning", async () => {
    const story = await told(`${SITE}, ${MANAGER_FIRST}`);
    const { steps } = await expectRemedy(
      "copies-differ",
      () => story.diagnostics("b"),
      () => story.tell("a move shop/db b"),
    );
    expect([steps[0]!.text, story.databases(), story.codes()]).toEqual(["weft project move shop/db b", "a>b b>b", ["a second-copy"]]);
  });
});

describe("a split project keeps its database", () => {
  it.each(
    sample(2, [
      [`${SPLIT}, ${MANAGER_FIRST}, a up db app`, "a>b"],
      [`${SPLIT}, a up db app, ${MANAGER_LAST}, ${DOWN}, a up db app`, "a>"],
      [`${SPLIT}, a up db app, b down, ${MANAGER_FIRST}, b up db`, "a>b"],
      [`${SPLIT}, b upgrade, c up db app`, "a>b c>b"],
    ]),
  )("%s", async (steps, databases) => {
    expect((await told(steps, "a b c")).databases()).toBe(databases);
  });
});

describe("a laptop", () => {
  it("is no replica of the servers' database, although they have replicas", async () => {
    const story = await told(`${TWINS}, ${MANAGER_FIRST}, l up db app`, "a b l");
    expect([story.finds("a", "db"), story.finds("b", "db")]).toEqual(["a b", "a b"]);
    await story.tell("l upgrade, l lists, l share");
    expect(story.finds("a", "db")).toBe("a b");
  });

  it("stops using the data of a site", async () => {
    const story = await told("a up db:vault app, l up db:vault app, a upgrade, a lists, l upgrade, l lists", "a l");
    expect([story.databases(), story.codes()]).toEqual(["a>a l>l", []]);
  });

  it("stays a member of a service without a domain, also before Docker has answered", async () => {
    const story = await told("a up db:service app, l up db:service app, a upgrade, a lists, l upgrade", "a l");
    expect(story.databases()).toBe("a>a l l>a l");
  });
});

it("names an outdated host that starts a copy, and the advice ends the split", async () => {
  const story = await told(SITE, "a b", "b");
  expect(story.databases()).toBe("a>a b>a b");
  const { text, steps } = await expectRemedy(
    "data-split",
    () => story.diagnostics("a"),
    () => story.tell("b rm db"),
  );
  expect([text, steps[0]!.text]).toEqual([expect.stringContaining("also runs on b"), "docker compose rm -sf db"]);
  await story.tell("b upgrade, b up db app:site");
  expect([story.databases(), story.codes()]).toEqual(["a>a b>a", ["b second-copy"]]);
});

it("refuses `move` until all managers are upgraded, and names them", async () => {
  const story = await told(`${SPLIT}, c up app, a promote c, a waits, a upgrade, a lists, a waits, b stop db`, "a b c");
  await expect(story.tell("a move shop/db a")).rejects.toThrow("owners need a newer version of Weft on all managers: upgrade c");
  await story.tell("c upgrade, c lists, a waits, a move shop/db a, a up db app");
  expect(story.databases()).toBe("a>a c>a");
});
