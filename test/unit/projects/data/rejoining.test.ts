// Host b owns `db`, is removed from the cluster, and joins again with its data, as docs/theft.md asks of a host that was copied.
import { describe, expect, it } from "vitest";
import type { Diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { told } from "../../../support/projects/id-stories.ts";
import type { DataStory } from "../../../support/sim/data-stories.ts";

const REMOVED = "a expel b, b leave";
const BACK = `${REMOVED}, b join, b stop, b start`;
const MOVE = "weft project move shop b";

const warningsOn = (story: DataStory, host: string): readonly Diagnostic[] => story.at(host).on.controller.warnings();

/** For each of the host's warnings, the commands that it names. */
const commandsOn = (story: DataStory, host: string): string[][] =>
  sentences(warningsOn(story, host)).map((text) => Array.from(text.matchAll(/`([^`]*)`/g), ([, command]) => command!));

const firstCommandsOn = (story: DataStory, host: string): (string | undefined)[] => commandsOn(story, host).map(([first]) => first);

describe.each([
  ["with an id", "a b c"],
  ["without an id", ""],
])("in a project %s", (_, withId) => {
  it.each(["app", "app:site"])("the owner, a client and a spare all advise the move first, for %s", async (app) => {
    const story = await told(`b up db ${app}, a up ${app}, c up db ${app}, ${BACK}`, { withId });
    expect(["a", "b", "c"].map((host) => firstCommandsOn(story, host))).toEqual([[MOVE], [MOVE], [MOVE]]);
    await story.tell("a move shop b, c stop db");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b c>b", []]);
  });

  it("the move leaves out the data that another host owns", async () => {
    const story = await told(`b up db app:site, a up cache app:site, ${BACK}`, { withId });
    for (const host of ["a", "b"]) expect(firstCommandsOn(story, host)).toEqual(["weft project move shop/db b"]);
    await story.tell("a move shop/db b");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
  });

  it("the owner advises it on a network of its own, where the others can't see its copy", async () => {
    const story = await told(`b up db app:site, a up app:site, ${REMOVED}, b join, b down, b up db app:site`, { withId });
    expect(sentences(warningsOn(story, "a"))).toEqual([expect.stringMatching(/let it join again, and follow its warnings\. Otherwise /)]);
    expect(firstCommandsOn(story, "b")).toEqual([MOVE]);
    await story.tell(`a move shop b, ${withId === "" ? "b share, " : ""}b recreate`);
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
  });

  it("no host offers the data of a copy that is separate", async () => {
    const story = await told(`b up db app:site, a up app:site, ${BACK}, b separate`, { withId });
    expect(commandsOn(story, "a")).toEqual([["weft project move shop/db a"]]);
  });

  it("no host offers the data of a copy with another domain", async () => {
    const story = await told(`b up db app:site, a up app:site, ${BACK}, b up app:other`, { withId });
    expect(commandsOn(story, "a")).toEqual([["weft project move shop/db a"]]);
  });
});
