// What an upgrade does to projects with data. The hosts begin with the real version 0.7.0, and a daemon that has just been upgraded hasn't
// got Docker's list of containers yet. test/sim/project-data-upgrades.test.ts has random histories.
import { describe, expect, it } from "vitest";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { sample } from "../../../support/sample.ts";
import { DataStory, HOSTS } from "../../../support/sim/data-stories.ts";
import { earlierVersion } from "../../../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

const A = "a upgrade, a lists";
const B = "b upgrade, b lists";
const UPGRADE = `${A}, ${B}`;
const IDS = "a id one & b id one";
const SPLIT = "b up db, a up app";
const SITE = "a up db app:site, b up db app:site";
const TWINS = "a up db app, b up db app";
const VAULTS = "a up db:vault app, b up db:vault app";
const BOTH = "a>a b b>a b";

async function storyOf(steps: string, joined = "a b"): Promise<DataStory> {
  const story = await DataStory.begin(joined, Object.fromEntries(HOSTS.map((name) => [name, earlier])));
  await story.tell(steps);
  return story;
}

describe.each(sample(3, [UPGRADE, `${B}, ${A}`, "a upgrade, b upgrade, b lists, a lists"]))(
  "no step of %s changes a database",
  (upgrade) => {
    it.each([
      [SITE, "a>a b>a", ["b second-copy"]],
      [TWINS, "a>a b>b", ["b project-waiting"]],
      [VAULTS, BOTH, ["a copies-differ", "b copies-differ"]],
      ["a up db:copies app, b up db:copies app", BOTH, []],
      [SPLIT, "a>b", []],
      [`${SPLIT}, a up db app`, "a>b", ["a second-copy"]],
      [`${IDS}, ${TWINS}`, "a>a b>a", ["b second-copy"]],
    ])("after %s", async (steps, databases, codes) => {
      const story = await storyOf(steps);
      for (const step of upgrade.split(", ")) {
        await story.tell(step);
        expect(story.databases(), step).toBe(databases);
      }
      expect(story.codes()).toEqual(codes);
    });
  },
);

it("a spare by the id stays one if it is down at its upgrade, after the owner's", async () => {
  const story = await storyOf(`${IDS}, ${VAULTS}, b down, ${UPGRADE}, b up db:vault app`);
  expect(story.databases()).toBe("a>a b>a");
});

it("a laptop's copy that has answered beside the owner's goes on", async () => {
  const story = await storyOf("a up db:service app, l share, l up db:service app", "a l");
  const databases = story.databases();
  await story.tell(`${A}, l upgrade, l lists`);
  expect([databases, story.databases()]).toEqual(["a>a l l>a l", "a>a l l>a l"]);
});

describe("copies that have answered side by side", () => {
  it("go on through `down`, until their user follows the warning", async () => {
    const story = await storyOf(`${VAULTS}, b down, ${UPGRADE}, a down, ${VAULTS}`);
    expect(story.databases()).toBe(BOTH);
    const { steps } = await expectRemedy(
      "copies-differ",
      () => story.diagnostics("b"),
      () => story.tell("a move shop/db b"),
    );
    expect([steps[0]!.text, story.databases(), story.codes()]).toEqual(["weft project move shop/db b", "a>b b>b", ["a second-copy"]]);
  });

  it("go on if the owner's files have an id that 0.7.0 has held back", async () => {
    const story = await storyOf(`${VAULTS}, a id one, ${A}, b down, b up db:vault app`);
    expect(story.databases()).toBe(BOTH);
    await story.tell(B);
    expect(story.databases()).toBe(BOTH);
  });

  it.each(sample(2, ["a move shop/db a", "a up db:vault=false", "b up db:vault=false"]))("end with %s", async (step) => {
    const story = await storyOf(`${VAULTS}, ${UPGRADE}, ${step}`);
    expect(story.databases()).toBe("a>a b>a");
  });
});

describe.each([
  ["the manager", A],
  ["the worker", B],
])("while only %s is upgraded", (_, upgrade) => {
  it.each(sample(2, [SITE, `${IDS}, ${TWINS}`]))("both hosts follow a move after %s", async (steps) => {
    const story = await storyOf(`${steps}, ${upgrade}, a stop db, a move shop/db b, a start`);
    expect([story.databases(), story.codes().filter((code) => !code.includes("version"))]).toEqual(["a>b b>b", ["a second-copy"]]);
  });

  it.each(sample(2, [SITE, "b up db app:site, a up db app:site"]))("`down` and `up` keep the owner after %s", async (steps) => {
    const story = await storyOf(steps);
    const databases = story.databases();
    await story.tell(`${upgrade}, a down, b down, ${steps.split(", ").reverse().join(", ")}`);
    expect(story.databases()).toBe(databases);
  });
});

it.each([
  ["share", "a>a b>a"],
  ["separate, b recreate", "a>a b>b"],
])("a host that has used its own data keeps it through a reboot, until it runs %s", async (choice, databases) => {
  const story = await storyOf(`${TWINS}, ${UPGRADE}, b reboot`);
  expect(story.databases()).toBe("a>a b>b");
  await story.tell(`b ${choice}`);
  expect(story.databases()).toBe(databases);
});
