// Only `weft project move` changes the owner of a member's data, and only `weft project rm` forgets it.
import { describe, expect, it } from "vitest";
import { idOf, ownerOf, projectOn, told, toldOfMembers } from "../../../support/projects/stories.ts";
import { sample } from "../../../support/sample.ts";

const PLAIN = "a up db app, b up db app";
const SITE = "a up db app:site, b up db app:site";

it.each(
  sample(3, [
    ["a up db app, a down, b up db app", "b>"],
    ["a up db app:site, a down, b up db, a up app:site", "a>"],
    ["a up db app, a rm db, b up db", "a>"],
    [`${SITE}, a rm db, b down, b up db app:site`, "a> b>"],
    ["a up db app, a down, a waits, a waits, b up db app, a up db app", "a>a b>a"],
    [`${PLAIN}, a drain a, a waits`, "a>a b>a"],
  ]),
)("the owner stays after %s", async (steps, databases) => {
  const story = await toldOfMembers(steps);
  expect([story.databases(), ownerOf(story)]).toEqual([databases, "a"]);
});

describe("weft project move", () => {
  it("makes the former owner's copy a spare", async () => {
    const story = await toldOfMembers(`${PLAIN}, a stop db, a move shop/db b, a down, a up db app`);
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", ["a second-copy"]]);
  });

  it("holds until the new owner has started", async () => {
    const story = await toldOfMembers("a up db app, b up app, a stop db, a move shop b");
    expect(story.said).toEqual([expect.stringContaining("doesn't run on the cluster's networks on b: start it there")]);
    await story.tell("a down, a up db app");
    expect(story.databases()).toBe("a> b>");
    await story.tell("b up db");
    expect(story.databases()).toBe("a>b b>b");
  });

  it("leaves both hosts members, although neither has run `share`", async () => {
    const story = await told("a up db app, a down, a move shop c, a move shop b, b up db app, a up app, c up app", "a b c");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b c>b", []]);
  });

  it("takes along a service's former name, so that a release can be rolled back", async () => {
    const story = await toldOfMembers(`${PLAIN}, a rm db, b rm db, a up cache:db, b up cache:db, a stop cache, a move shop/cache b`);
    expect(story.said).toEqual([]);
    await story.tell("a rm cache, b rm cache, a up db, b up db");
    expect(story.databases()).toBe("a>b b>b");
  });

  it("names a service that has other data besides the moved volume", async () => {
    const story = await toldOfMembers("a up db api:backup app, b up db api:backup app, a stop db, a move shop/db b");
    expect(story.said).toEqual([expect.stringMatching(/^shop\/api also mounts this data.*`weft project move shop\/api b`$/)]);
    expect(story.finds("b", "api")).toBe("a");
    await story.tell("a stop api, a move shop/api b");
    expect(story.said).toEqual([]);
    expect(story.finds("a", "api")).toBe("b");
  });

  it.each([
    ["a move shop/db b", "shop/db still runs on a, where open connections would go on writing"],
    ["b move shop/db b force", "the owner can't be changed here"],
    ["a move shop/app b", "project shop has no service app with data: it has db"],
    ["a move shoe/db b", "project shoe not found"],
    ["a move shop/db d force", "node d not found"],
    ["a move shop/db l force", "host l may not deploy, so it can't own data"],
  ])("refuses %s, and changes nothing", async (step, message) => {
    const story = await toldOfMembers(SITE, "a b l");
    await expect(story.tell(step)).rejects.toThrow(message);
    expect(story.databases()).toBe("a>a b>a");
  });

  it("refuses a host that it knows to be separate", async () => {
    const story = await told("b up db app, b stop db, a separate, a up db app");
    await expect(story.tell("a move shop a")).rejects.toThrow("host a has a separate copy of project shop: run `weft project share shop`");
    expect(ownerOf(story)).toBe("b");
  });

  it("names `share` for a host whose copy runs by itself", async () => {
    const story = await told("a up db app, c up db app, c join, a down, a move shop c", "a b");
    expect(story.said).toEqual([expect.stringContaining("run `weft project share shop` there")]);
    expect(story.at("c").on.controller.projects.previewShare("shop")).toMatchObject({ hosts: ["a"], hostOnlyNetworks: ["shop_default"] });
    await story.tell("c share, c recreate, a up app");
    expect([story.databases(), story.codes()]).toEqual(["a>c c>c", []]);
  });
});

describe("weft project rm", () => {
  it("forgets the owner", async () => {
    const story = await toldOfMembers(`${SITE}, a down, b down, a waits`);
    expect(projectOn(story, "b")).toMatchObject({ state: "dormant", owners: [{ service: "db", host: "a" }] });
    await story.tell("a forget, b up db app:site");
    expect([story.databases(), story.codes()]).toEqual(["b>b", []]);
  });

  it("forgets the id", async () => {
    const story = await told("a id one, a up db app, a down, a waits, a forget");
    expect(idOf(story)).toBeUndefined();
    await story.tell("b id two, b up db app");
    expect([story.databases(), idOf(story), story.codes()]).toEqual(["b>b", "two", []]);
  });
});
