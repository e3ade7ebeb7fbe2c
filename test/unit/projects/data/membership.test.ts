// What a host's copy of a project reaches before and after `share` or `separate`. rules.test.ts has the rules themselves.
import { describe, expect, it } from "vitest";
import type { Code } from "../../../../src/diagnostics/diagnostic.ts";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import { idOf, ownerOf, projectOn, told, toldOfMembers } from "../../../support/projects/stories.ts";
import { sample } from "../../../support/sample.ts";
import { look } from "../../../support/sim/data/sights.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";

const SITE = "a up db app:site, b up db app:site";
const CHOOSE = /`weft project share shop`.*`weft project separate shop`/;

/** The domains that lead to services of this host alone. */
const ownDomains = (story: DataStory, host: string): string[] =>
  story
    .at(host)
    .on.controller.doors.servicesWithDomains()
    .flatMap(({ cluster, domains = [] }) => (cluster ? [] : domains.map(({ name }) => name)));

/** What the plugin asks for when a container starts on a new network with `ipam: { driver: weft }`. */
function claimOnB(story: DataStory, changes: object = {}, wasUsed = false): Promise<NetworkRecord> {
  const settings = { options: {}, subnets: [], internal: false, enableIpv4: true, enableIpv6: false };
  const claim = { project: "shop", composeName: "shop_default", ...settings, ...changes };
  return story.cluster.finish(story.at("b").on.controller.projects.claimNetwork(claim, undefined, wasUsed));
}

describe("`share` and `separate`", () => {
  const choose = (story: DataStory, name: string, choice: "shared" | "separate"): Promise<readonly string[]> =>
    story.cluster.finish(story.at("b").on.controller.projects.choose(name, choice));

  describe.each(["shared", "separate"] as const)("with the choice %s", (choice) => {
    it("warn of a name that no host has started, and leave other projects alone", async () => {
      const story = await told("a up db app");
      expect(await choose(story, "shoe", choice)).toEqual([
        "no host has started a project shoe yet: check its name with `weft project ls`",
      ]);
      await expect(story.tell("b up app")).rejects.toThrow(CHOOSE);
    });

    it("refuse a name that Compose doesn't allow", async () => {
      const story = await DataStory.begin("a b");
      for (const name of ["", "Shop", "shop/db", "-shop", "shop\n", "s".repeat(256)])
        await expect(choose(story, name, choice), name).rejects.toThrow("invalid project name");
    });
  });

  it.each([
    ["b share", "a>a b>a"],
    ["b separate", "a>a b>b"],
    ["b share, b separate", "a>a b>b"],
    ["b separate, b share", "a>a b>a"],
  ])("count before `join` too: %s", async (choices, databases) => {
    const story = await told(`a up db app, ${choices}, b join, b up db app`, "a");
    expect(story.databases()).toBe(databases);
  });

  it("aren't needed by the host that runs a project before `weft cluster init`", async () => {
    const story = new DataStory();
    await story.tell("a up db app, a join, b join, a down, a waits");
    await expect(story.tell("b up db app")).rejects.toThrow(CHOOSE);
    await story.tell("a up db app");
    expect([story.databases(), story.codes()]).toEqual(["a>a", []]);
  });

  it("aren't needed by another project on the project's network", async () => {
    const story = await told("a up db app");
    await story.cluster.finish(story.at("b").compose.up("backup", { job: {} }, { external: "shop_default" }));
    expect(story.finds("b", "db", "backup-job-1")).toBe("a");
  });

  it("can follow a refused start, which leaves nothing behind", async () => {
    const story = await told("a up db app:site");
    for (const _ of [1, 2]) await expect(story.tell("b up db app:site")).rejects.toThrow(CHOOSE);
    expect([story.at("b").on.controller.sandboxes.list(), story.codes(), projectOn(story, "a")!.hosts]).toEqual([[], [], [""]]);
    await story.tell("b share, b up db app:site");
    expect([story.databases(), await story.members("shop-app")]).toEqual(["a>a b>a", "a b"]);
  });
});

describe.each([
  ["is separate", "b separate"],
  ["has another id", "a id one, b id two"],
])("a copy that %s", (_, choice) => {
  it.each(
    sample(2, [
      ["a up db app api, b up db app", "a>a b>b"],
      ["a up db app api, b up app", "a>a b>"],
      ["a up db app:site api, b up db app:site, b stop db", "a>a b>"],
      ["a up db app api, a down, b up db app, a up db app api", "a>a b>b"],
      ["a up db:copies app api, b up db:copies app, a stop db", "a> b>b"],
    ]),
  )("shares no names: %s", async (steps, databases) => {
    const story = await told(`${choice}, ${steps}`);
    expect([story.databases(), story.finds("a", "app"), ownerOf(story), story.codes()]).toEqual([databases, "a", "a", []]);
    expect(story.finds("b", "api")).not.toBe("a");
  });
});

describe("a separate copy", () => {
  it("has its own domain, also on the manager", async () => {
    const story = await told("b up db app:site, a separate, a up db app:other, a waits");
    expect([ownDomains(story, "a"), await story.members("shop-app")]).toEqual([["other.example.com"], "b"]);
    expect([story.databases(), story.codes()]).toEqual(["a>a b>b", []]);
  });

  it("doesn't take the project's name from the cluster", async () => {
    const story = await told("b separate, b up db app, a up db app");
    expect([story.databases(), ownerOf(story), story.codes()]).toEqual(["a>a b>b", "a", []]);
  });

  it("loses the cluster's visitors at once, also while no member has the app", async () => {
    const story = await toldOfMembers(`${SITE}, b separate, a rm app`);
    expect(story.finds("a", "app", "shop-db-1")).not.toBe("b");
    expect(look(story, "a", () => true).sites.flatMap(({ backends }) => backends)).toEqual([]);
  });

  it("may have the fixed subnet of its namesake", async () => {
    const story = await told("a up app, b separate");
    const { subnet } = story.at("a").on.controller.networks.inspect("shop").network.ipam[0]!;
    expect(await claimOnB(story, { subnets: [{ subnet, auxAddresses: {} }] })).toMatchObject({ cluster: false, ipam: [{ subnet }] });
  });
});

describe("an id", () => {
  it("on the owner's host becomes the project's, and members don't need it", async () => {
    const story = await toldOfMembers(`${SITE}, a id one, b down, b reboot, b up db app:site`);
    expect([story.databases(), idOf(story, "b")]).toEqual(["a>a b>a", "one"]);
    await story.tell("b id one");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("that differs can't be shared until the files have the cluster's", async () => {
    const story = await told("a id one, b id two, a up db app, b up db app");
    await expect(story.tell("b share")).rejects.toThrow(
      /id two here, but one in.*`weft project separate shop`, set weft-project-id to one/,
    );
    expect(story.databases()).toBe("a>a b>b");
    await story.tell("b separate, b id one, b share, b recreate");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("that the project lacks can be shared, and doesn't become the project's", async () => {
    const story = await told("b id two, a up db app, b up db app, b share, b recreate");
    expect([story.databases(), idOf(story)]).toEqual(["a>a b>a", undefined]);
  });

  it.each([
    ["b down, b id", "a>a b>a"],
    ["b separate", "a>a b>b"],
  ])("that only a member has keeps it from starting, until %s", async (remedy, databases) => {
    const story = await toldOfMembers("a up db app, b id two");
    await expect(story.tell("b up db app")).rejects.toThrow(/remove the label weft-project-id.*`weft project separate shop`/);
    await story.tell(`${remedy}, b up db app`);
    expect(story.databases()).toBe(databases);
  });
});

describe("a project from before the join", () => {
  it.each(
    sample(2, [
      "a up db app, b up db app, b join",
      "a up db app:site, b up db app:site, b join",
      "a up app:site, b up app:other, b join",
      "a up app, b up db, b join",
      "a up db app, a down, b up db app, b join",
      "a id one, b id one, a up db app, b up db app, b join",
    ]),
  )("waits: %s", async (steps) => {
    expect((await told(steps, "a")).codes()).toEqual(["b project-waiting"]);
  });

  it("keeps its own site and data meanwhile", async () => {
    const story = await told(`${SITE}, b join, b stop db, b waits`, "a");
    expect([story.databases(), await story.members("shop-app"), ownDomains(story, "b")]).toEqual(["a>a b>", "a", ["shop.example.com"]]);
  });

  it("leaves its network's name to the cluster, and keeps running", async () => {
    const story = await told("a up db app, b up db app, b join, b waits", "a");
    const networks = story.at("b").on.controller.networks.list();
    expect(networks.flatMap(({ project, cluster }) => (project === "shop" ? cluster : []))).toEqual([true, false]);
    expect([story.databases(), story.at("b").on.controller.networks.inspect("shop").network.cluster]).toEqual(["a>a b>b", false]);
  });

  it("gets a network of this host if Docker's has had containers", async () => {
    const story = await told("a up db app");
    await expect(claimOnB(story)).rejects.toThrow(CHOOSE);
    expect(await claimOnB(story, {}, true)).toMatchObject({ cluster: false, composeName: "shop_default" });
  });

  it("doesn't become the owner by `share`, even while the owner is down", async () => {
    const story = await told(`${SITE}, b join, b waits, a down, b share, b recreate, a up db app:site`, "a");
    expect([story.databases(), story.codes()]).toEqual(["a>a b>a", ["b second-copy"]]);
  });

  it("gets its domain at once after `separate`, although its namesake has just had it", async () => {
    const story = await told(`${SITE}, b down, b join, b waits, a down, b separate, b up db app:site`, "a");
    expect(ownDomains(story, "b")).toEqual(["shop.example.com"]);
    expect(story.codes()).not.toContain(`b ${"labels-refused" satisfies Code}`);
  });

  it("becomes the cluster's if no other host has started one", async () => {
    const story = await told("b up db app, b join, b down, b up db app, a share, a up app", "a");
    expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
  });

  it("starts again without a manager after `separate`", async () => {
    const story = await told("b up db app:site, b join, a crash, b waits, b down", "a");
    await expect(story.tell("b up db app:site")).rejects.toThrow("`weft project separate shop`");
    await story.tell("b separate, b up db app:site");
    expect([story.databases(), ownDomains(story, "b")]).toEqual(["b>b", ["shop.example.com"]]);
  });
});

it("a project on Docker's bridge doesn't lose its data if its namesake got the `ipam` line first", async () => {
  const story = await told("a bridge db app:site, b up db app:site");
  await expect(story.tell("a recreate")).rejects.toThrow(CHOOSE);
  await story.tell("a separate, a up db app:site");
  expect([story.databases(), story.codes()]).toEqual(["a>a b>b", []]);
});
