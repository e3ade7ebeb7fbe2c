// Which copy of a database each member's app gets. test/nightly/docker-split-projects.test.ts has real Dockers and real queries.
import { describe, expect, it } from "vitest";
import { ownerOf, projectOn, toldOfMembers } from "../../../support/projects/stories.ts";
import { sample } from "../../../support/sample.ts";

const PLAIN = "a up db app, b up db app";
const SITE = "a up db app:site, b up db app:site";
const SPLIT = "b up db, a up app";

describe("a later copy is a spare", () => {
  it.each(
    sample(5, [
      [PLAIN, "a>a b>a", "b"],
      ["a up db app:site, b up app:site db", "a>a b>a", "b"],
      ["a up db app, b up db app blog", "a>a b>a", "b"],
      ["a up db app:site, b up db:tmpfs app:site", "a>a b>a", "b"],
      ["a up db app:site, b up db, b up app:site", "a>a b>a", "b"],
      [`${SITE}, a stop db`, "a> b>", "b"],
      [`${SITE}, a rm db, a waits, a waits, b stop, b start`, "a> b>", "b"],
      [`${SITE}, a down, b down, b up db app:site`, "b>", "b"],
      [`${SITE}, a down, b down, b up db app:site, a up db app:site`, "a>a b>a", "b"],
      [`${SITE}, a down, b down, b up db app:site, a up app:site`, "a> b>", "b"],
      ["a up db app:site, b up app:site, a down, b down, b up db app:site", "b>", "b"],
      ["a up db app, b up app, a down, b down, b up db app, a up db app", "a>a b>a", "b"],
      // `down` leaves the services of other profiles, and orphans.
      ["a up db app:site api, b up db app:site, a rm app db, b down, b up db app:site, a up db app:site", "a>a b>a", "b"],
      ["a up db app api, b up app, a rm db app, b down, b up db app, a up db app", "a>a b>a", "b"],
      [`${SPLIT}, b down, a down, a up db app, b up db`, "a>b", "a"],
      [`${SITE}, a restart, b restart`, "a>a b>a", "b"],
      [`${SITE}, a crash, b restart`, "b>a", "b"],
      [`${PLAIN}, a crash, b reboot`, "b>a", "b"],
      [`${SITE}, a permit b off`, "a>a b>a", "b"],
      [`${SPLIT}, a up db app`, "a>b", "a"],
      [`${SPLIT}, b up db app, a up db app`, "a>b b>b", "a"],
      [`${SPLIT}, a down, a up app db`, "a>b", "a"],
      [`${SPLIT}, b stop db, a up db app`, "a>", "a"],
      [`${SPLIT}, a up db app, b down, b up db`, "a>b", "a"],
      [`${SPLIT}, b down, a up db app, b up db`, "a>b", "a"],
      [`${SPLIT}, a up db app, b down, a down, a up db app`, "a>", "a"],
      [`${SPLIT}, a up db app, b crash, a expel b`, "a>", "a"],
      [`${SPLIT}, a permit b off, a up db app`, "a>b", "a"],
      ["b up db, c up app, a up db app", "a>b c>b", "a"],
      ["b up db app, a up app, a up db app", "a>b b>b", "a"],
      ["a up db app, a rm db, b up db, a up db app", "a>a", "b"],
    ]),
  )("%s", async (steps, databases, spare) => {
    const story = await toldOfMembers(steps, "a b c");
    expect(story.databases()).toBe(databases);
    expect(story.codes().filter((code) => !code.includes("deploy"))).toEqual([`${spare} second-copy`]);
  });

  it("has no name for containers outside the project either, and other hosts don't get its aliases", async () => {
    const story = await toldOfMembers(SITE);
    await story.cluster.finish(story.at("b").compose.up("backup", { job: {} }, { external: "shop_default" }));
    const found = (): string[] => ["db", "db.shop_default", "shop-db-1"].map((name) => story.finds("b", name, "backup-job-1"));
    expect(found()).toEqual(["a", "a", "a"]);
    await story.tell("a stop db");
    expect(found()).toEqual(["", "", ""]);
    const { host, controller } = story.at("a").on;
    const rows = host.cluster!.endpointsOf(controller.networks.inspect("shop_default").network.id);
    expect(rows.filter(({ name }) => name === "shop-db-1")).toMatchObject([{ aliases: [] }]);
  });

  it("is no member of the service, until its host is the owner", async () => {
    const story = await toldOfMembers("a up db:checked app:site, b up db:checked app:site");
    expect([await story.members("shop-db"), await story.members("shop-app")]).toEqual(["a", "a b"]);
    await story.tell("a move shop/db b force");
    expect([await story.members("shop-db"), story.said]).toEqual(["b", [expect.stringContaining("`docker compose stop db` there")]]);
  });

  it("also if it has a domain and no label", async () => {
    const story = await toldOfMembers("a up app:vault, b up app:vault");
    expect([await story.members("shop-app"), story.codes()]).toEqual(["a", ["b second-copy"]]);
  });

  it("also if two hosts start at once", async () => {
    const story = await toldOfMembers("b up db app & c up db app", "a b c");
    const owner = ownerOf(story);
    expect(story.databases()).toBe(`b>${owner} c>${owner}`);
  });
});

it.each([
  ["is renamed", `${PLAIN}, b rm db, b up cache:db, a rm db, a up cache:db`, "a"],
  ["is renamed while the owner is down", "a up db app, a down, b up cache:db app, a up cache:db app", "a"],
  ["is added on another's volume", `${PLAIN}, b up cache:db, a up cache:db`, "a"],
  ["is renamed after a move", `${PLAIN}, a stop db, a move shop/db b, a up cache:db, b up cache:db`, "b"],
  ["is new, and first starts beside a spare", `${PLAIN}, b up cache, a up cache`, "b"],
  ["is new, and first starts with a spare after `down`", `${PLAIN}, b down, b up db cache app, a up cache`, "b"],
  ["is new, and first starts on a host without spares", "a up db app, b up app cache, a up cache", "b"],
])("the data in use, or else the first start, decides who owns a service that %s", async (_, steps, owner) => {
  const story = await toldOfMembers(steps);
  expect([story.finds("a", "cache"), story.finds("b", "cache")]).toEqual([owner, owner]);
});

describe("labels", () => {
  it("give real copies if both hosts have them", async () => {
    const story = await toldOfMembers("a up db app:site, b up db:copies app:site");
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("a up db:copies");
    expect([story.databases(), story.codes()]).toEqual(["a>a b b>a b", []]);
    await story.tell("a up db");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("make an app stateless for all hosts when its volume becomes read-only", async () => {
    const story = await toldOfMembers(`${SITE}, a up db:tmpfs`);
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("b up db:tmpfs");
    expect([story.databases(), projectOn(story, "a")!.owners]).toEqual(["a>a b b>a b", []]);
  });

  it("keep the owner of a service without data or a domain", async () => {
    const story = await toldOfMembers("a up db:ro=false app, b up db:ro=false app");
    expect(story.databases()).toBe("a>a b>a");
  });
});

describe("a laptop that is a member", () => {
  it("doesn't get the data of a service that it tries out first", async () => {
    const story = await toldOfMembers("a up app, l up db app, a up db", "a l");
    expect([story.databases(), ownerOf(story)]).toEqual(["a>a l>a", "a"]);
  });

  it("never answers for the project on a server", async () => {
    const story = await toldOfMembers("a up db app:site, l up db app:site, a stop db", "a l");
    await story.cluster.finish(story.at("a").compose.up("backup", { job: {} }, { external: "shop_default" }));
    expect([story.databases(), story.finds("a", "app", "backup-job-1"), await story.members("shop-app")]).toEqual(["a> l>", "a", "a"]);
  });

  it("serves the database of a project that it has started first", async () => {
    expect((await toldOfMembers("l up db, a up app", "a l")).databases()).toBe("a>l");
  });
});
