// Host b is removed from the cluster, and joins again with its data, as docs/theft.md asks of a host that was copied.
import { describe, expect, it } from "vitest";
import { sentences } from "../../../support/diagnostics.ts";
import { toldOfMembers } from "../../../support/projects/stories.ts";
import type { DataStory } from "../../../support/sim/data-stories.ts";

const REMOVED = "a expel b, b leave";
const BACK = `${REMOVED}, b join, b stop`;
const CHOICES = ["weft project share shop", "weft project separate shop"];

const warningsOn = (story: DataStory, host: string): string[] => sentences(story.at(host).on.controller.warnings());
const commandsIn = (text: unknown): string[] => Array.from(String(text).matchAll(/`([^`]*)`/g), ([, command]) => command!);
const refusalOf = (story: DataStory, step: string): Promise<unknown> => story.tell(step).catch(({ message }: Error) => message);

describe("an owner that joins again", () => {
  it.each(["app", "app:site"])("is advised the move first, which a client and a spare point to, for %s", async (app) => {
    const story = await toldOfMembers(`b up db ${app}, a up ${app}, c up db ${app}, ${BACK}`, "a b c");
    for (const host of ["a", "c"])
      expect(warningsOn(story, host)).toEqual([expect.stringContaining("let it join again, start the project")]);
    await story.tell("b start");
    expect(warningsOn(story, "b").map(commandsIn)).toEqual([["weft project move shop b", ...CHOICES]]);
    await story.tell("a move shop b, c stop db");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b c>b", []]);
  });

  it("isn't advised to take the data that another host owns", async () => {
    const story = await toldOfMembers(`b up db app:site, a up cache app:site, ${BACK}`);
    expect(commandsIn(await refusalOf(story, "b down, b up db app:site"))).toEqual(["weft project move shop/db b", ...CHOICES]);
    await story.tell("a move shop/db b, b up db app:site");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
  });

  it("has that advice in its warning if it runs on a network of its own", async () => {
    const story = await toldOfMembers(`b up db app:site, a up app:site, ${REMOVED}, b down, b up db app:site, b join`);
    expect(warningsOn(story, "b").map(commandsIn)).toEqual([["weft project move shop b", ...CHOICES]]);
    await story.tell("a move shop b, b recreate");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
  });
});

describe.each([
  ["b share", "a>a b>a"],
  ["b separate", "a>a b>b"],
])("until %s, a member that joins again", (choice, databases) => {
  it("restarts its containers with their own data, and is told to choose", async () => {
    const story = await toldOfMembers(`a up db app, b up db app, ${BACK}, b start`);
    expect([story.databases(), story.codes()]).toEqual(["a>a b>b", ["b project-waiting"]]);
    await story.tell(choice);
    expect(story.databases()).toBe(databases);
  });

  it("starts no new ones", async () => {
    const story = await toldOfMembers(`a up db app, b up db app, ${BACK}, b down`);
    expect(commandsIn(await refusalOf(story, "b up db app"))).toEqual(CHOICES);
    await story.tell(`${choice}, b up db app`);
    expect(story.databases()).toBe(databases);
  });
});

it("a separate host that joins again stays separate", async () => {
  const story = await toldOfMembers(`a up db app, b separate, ${REMOVED}, b join, b up db app`);
  expect([story.databases(), story.codes()]).toEqual(["a>a b>b", []]);
});
