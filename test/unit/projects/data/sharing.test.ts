// Projects with one name that may be different deployments: new ones, those from before the join, and a laptop's.

import { describe, expect, it } from "vitest";
import type { Code } from "../../../../src/diagnostics/diagnostic.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";
import { SPANNING } from "../../../support/sim/sim-compose.ts";

async function told(steps: string, joined = "a b"): Promise<DataStory> {
  const story = await DataStory.begin(joined);
  await story.tell(steps);
  return story;
}

const APPLY = "`weft project apply --network shop_default --new-subnet`";
const TWINS = "a up db api app, b up db api app";

describe("a new namesake without a common domain", () => {
  it.each([
    [TWINS, "a>a b>b"],
    ["a up db app, b up app db", "a>a b>b"],
    [`${TWINS}, b stop db`, "a>a b>"],
    [`${TWINS}, b rm db, b waits, b waits`, "a>a b>"],
    [`${TWINS}, a stop db`, "a> b>b"],
    [`${TWINS}, a rm db, b down, b up db app`, "a> b>b"],
    [`${TWINS}, a down, b down, b up db app, a up db app`, "a>a b>b"],
    [`${TWINS}, b down, b up app`, "a>a b>"],
    [`${TWINS}, b stop db, b restart`, "a>a b>"],
    [`${TWINS}, c join, c up app`, "a>a b>b c>a"],
    ["b up db app, b down, a up db app, b up db app, b stop db", "a>a b>"],
  ])("keeps its own database: %s", async (steps, databases) => {
    const story = await told(steps);
    expect([story.databases(), story.codes()]).toEqual([databases, ["b project-clash"]]);
  });

  it("doesn't reach the other's data through an app either", async () => {
    const story = await told(TWINS);
    expect([story.finds("a", "api"), story.finds("b", "api")]).toEqual(["a", "b"]);
    await story.tell("b rm api");
    expect(story.finds("b", "api")).toBe("");
  });

  it.each([
    ["a up db app:site, b up app:site, a down, c up db app, a up db app:site", "a>a b>a c>c"],
    ["a up db app:site, a down, c up db app, b up app:site, a up db app:site", "a>a b>a c>c"],
  ])("doesn't get a site's data while its owner is down: %s", async (steps, databases) => {
    const story = await told(steps, "a b c");
    expect([story.databases(), story.codes()]).toEqual([databases, ["c project-clash"]]);
  });

  it.each([
    ["db api app", "cache api app"],
    ["db api app:site", "cache api app blog:site"],
    ["db api app:site", "api app blog:site"],
  ])("nor if a has %s, and b %s", async (onA, onB) => {
    const story = await told(`a up ${onA}, b up ${onB}, b down, b up ${onB}, a stop api`);
    expect([story.finds("a", "api"), story.codes()]).toEqual(["", ["b project-clash"]]);
    await story.tell("a start api, b stop api");
    expect(story.finds("b", "api")).toBe("");
    await story.tell("b share");
    expect([story.finds("b", "api"), story.codes()]).toEqual(["a", []]);
  });

  it("still gets the services that it lacks", async () => {
    const story = await told("a up db cache app, b up cache app");
    expect([story.databases(), story.finds("a", "cache"), story.finds("b", "cache")]).toEqual(["a>a b>a", "a", "b"]);
    await story.tell("b up db cache app");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("uses the first one's after `share`, which says what is left to do", async () => {
    const story = await told(`${TWINS}, a share`);
    expect([story.databases(), story.said]).toEqual(["a>a b>b", [expect.stringContaining("`weft project share shop` there too")]]);
    const { steps } = await expectRemedy(
      "project-clash",
      () => story.diagnostics("b"),
      () => story.tell("b share"),
    );
    expect(steps.slice(0, 2).map(({ text }) => text)).toEqual(["weft project separate shop", "weft project share shop"]);
    expect([story.databases(), story.said]).toEqual(["a>a b>a", [expect.stringContaining("`docker compose stop db`")]]);
  });

  it("gets a network of its own after `separate`", async () => {
    const story = await told(`${TWINS}, b separate`);
    expect(story.said).toEqual([expect.stringContaining(APPLY)]);
    await expectRemedy(
      "project-not-separated",
      () => story.diagnostics("b"),
      () => story.tell("b recreate"),
    );
    const { controller } = story.at("b").on;
    expect([story.databases(), story.codes()]).toEqual(["a>a b>b", []]);
    expect(controller.networks.inspect("shop_default").network).toMatchObject({ cluster: false, composeName: "shop_default" });
    expect(controller.projects.list()).toMatchObject([{ sharing: "separate", owners: [{ host: "a", separate: [] }] }]);
  });

  it("stays a copy if both have the label", async () => {
    const story = await told(`${TWINS}, a up db:copies, b up db:copies, b stop db`);
    expect([story.databases(), story.codes()]).toEqual(["a>a b>a", []]);
  });
});

it("lets a copy with another domain start after `separate`, also on the manager", async () => {
  const story = await told("b up db app:site");
  await expect(story.tell("a up db app:other")).rejects.toThrow(
    `run \`weft project separate shop\`, and then ${APPLY}, and start the project again`,
  );
  await story.tell("a separate, a recreate, a waits");
  const served = story.at("a").on.controller.doors.servicesWithDomains();
  expect(served.map(({ domains, cluster }) => `${domains![0]!.name} ${cluster}`).sort()).toEqual([
    "other.example.com false",
    "shop.example.com true",
  ]);
  expect([story.databases(), story.codes()]).toEqual(["a>a b>b", []]);
  await expect(story.at("a").on.controller.projects.choose("shoe", "shared")).rejects.toThrow("project shoe not found");
});

describe("a project from before the join", () => {
  it.each([
    ["a up db app, b up db app, b join", "both have data"],
    ["a up db app:site, b up db app:site, b join", "both have data"],
    ["a up app:site, b up app:other, b join", "they have different domains"],
    ["a up db app, a down, b up db app, b join", "both have data"],
    ["a up db app, b up db app, b down, b join", "both have data"],
    ["b up db app, b join, a up db app", "both have data"],
  ])("is reported if it clashes: %s", async (steps, reason) => {
    const story = await told(steps, "a");
    expect(sentences(story.diagnostics("b"))).toEqual([expect.stringContaining(`separate from project shop on a, because ${reason}`)]);
  });

  it.each(["app", "app:site", "app:other"])("stays separate through `down` and `up`, with %s", async (app) => {
    const story = await told(`a up db app:site, b up db ${app}, b join, b down, b up db ${app}, b stop db, b waits`, "a");
    expect([story.databases(), story.codes(), await story.members("shop-app")]).toEqual(["a>a b>", ["b project-clash"], "a"]);
    const own = story.at("b").on.controller.doors.servicesWithDomains();
    expect(own.filter(({ cluster }) => !cluster)).toHaveLength(app === "app" ? 0 : 1);
    await story.tell("b separate");
    expect([story.said, story.codes()]).toEqual([[], []]);
  });

  it("leaves its network's name to the cluster, and keeps running", async () => {
    const story = await told("a up db app, b up db app, b join, b waits", "a");
    const networks = story.at("b").on.controller.networks.list();
    expect(networks.flatMap(({ project, cluster }) => (project === "shop" ? cluster : []))).toEqual([true, false]);
    expect([story.databases(), story.at("b").on.controller.networks.inspect("shop").network.cluster]).toEqual(["a>a b>b", false]);
  });

  it("merges after `share`, once its network is recreated", async () => {
    const story = await told("a up db app:site, b up db app:site, b join, b waits, b share", "a");
    expect(story.databases()).toBe("a>a b>b");
    expect(story.said).toEqual([expect.stringContaining(APPLY)]);
    await expectRemedy(
      "project-not-joined",
      () => story.diagnostics("b"),
      () => story.tell("b recreate"),
    );
    expect([story.databases(), story.codes(), await story.members("shop-app")]).toEqual(["a>a b>a", ["b second-copy"], "a b"]);
  });

  it("doesn't become the owner by `share`, even while the owner is down", async () => {
    const story = await told("a up db app:site, b up db app:site, b join, b waits, a down, b share, b recreate, a up db app:site", "a");
    expect([story.databases(), story.codes()]).toEqual(["a>a b>a", ["b second-copy"]]);
  });

  it.each(["a down", "l join, l up app:site, a down"])("gets its domain at once, although its namesake had it until %s", async (steps) => {
    const story = await told(`a up db app:site, b up db app:site, b down, b join, b waits, ${steps}, b up db app:site`, "a");
    const own = story.at("b").on.controller.doors.servicesWithDomains();
    expect(own.filter(({ cluster }) => !cluster)).toHaveLength(1);
    expect(story.codes()).not.toContain(`b ${"labels-refused" satisfies Code}`);
  });

  it("merges if only one side has data", async () => {
    const story = await told("a up app, b up db, b join", "a");
    expect(story.codes()).toEqual(["b project-not-joined"]);
    await story.tell("b recreate");
    expect([story.databases(), story.codes()]).toEqual(["a>b", []]);
  });

  it("starts again without a manager", async () => {
    const story = await told("b up db app:site, b join, a crash, b waits, b down, b up db app:site", "a");
    expect([story.databases(), story.at("b").on.controller.doors.servicesWithDomains().length]).toEqual(["b>b", 1]);
  });

  it("may have the fixed subnet of its namesake", async () => {
    const story = await told("a up app, b separate");
    const settings = { options: {}, internal: false, enableIpv4: true, enableIpv6: false };
    const { ipam } = story.at("a").on.controller.networks.inspect("shop").network;
    const subnets = [{ subnet: ipam[0]!.subnet, auxAddresses: {} }];
    const claim = story.at("b").on.controller.projects.claimNetwork({ project: "shop", composeName: "shop_default", subnets, ...settings });
    expect(await story.cluster.finish(claim)).toMatchObject({ cluster: false, ipam: [{ subnet: ipam[0]!.subnet }] });
  });
});

it("keeps a host's data in use if its namesake got the `ipam` line first", async () => {
  const story = await told("a bridge db app:site, b up db app:site, a recreate");
  expect([story.databases(), story.codes().filter((code) => code.startsWith("a"))]).toEqual(["a>a b>b", ["a project-clash"]]);
  expect(story.at("a").compose.driverOf("shop")).toBe(SPANNING);
});

describe("a laptop", () => {
  it.each([
    ["l up db app:site", "a>a l>l"],
    ["l up db:tmpfs app:site", "a>a l>l"],
    ["l up db app:site, l stop db", "a>a l>"],
    ["l up db app:site, l down, l up app:site", "a>a l>"],
    ["l up db app:site, a stop db", "a> l>l"],
    ["l up app:site, l up db app:site", "a>a l>l"],
    ["l up app:site, l up db app:site, l rm db", "a>a l>"],
    ["l up app:site, l up db app:site, a stop db", "a> l>l"],
    ["a down, l up db app:site, a up db app:site", "a>a l>l"],
  ])("keeps to its own database: %s", async (steps, databases) => {
    const story = await told(`a up db app:site, ${steps}`, "a l");
    expect([story.databases(), story.codes(), await story.members("shop-app")]).toEqual([databases, [], "a"]);
  });

  it("never answers for the project on a server, and never keeps one from owning the data", async () => {
    const story = await told("l up db app, a up db app:site, a stop db", "a l");
    await story.cluster.finish(story.at("a").compose.up("backup", { job: {} }, { external: "shop_default" }));
    expect([story.databases(), story.finds("a", "db", "backup-job-1"), story.finds("a", "app", "backup-job-1")]).toEqual([
      "a> l>l",
      "outside",
      "a",
    ]);
  });

  it("still serves a database that no server has", async () => {
    expect((await told("l up db, a up app", "a l")).databases()).toBe("a>l");
  });

  it.each(["share", "separate"])("reaches the cluster's database if it has never had one, and is told so until `%s`", async (verb) => {
    const story = await told("a up db app, l up app", "a l");
    expect(story.databases()).toBe("a>a l>a");
    await expectRemedy(
      "project-uses-cluster",
      () => story.diagnostics("l"),
      () => story.tell(`l ${verb}`),
    );
    expect(story.databases()).toBe(verb === "share" ? "a>a l>a" : "a>a l>");
  });

  it("is only advised to change its own copy, if that is a spare", async () => {
    const story = await told("a up db app, l up db app, l share, l recreate", "a l");
    const { remedy } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("l"),
      () => story.tell("l separate"),
    );
    expect(remedy).toBe("run `docker stop shop-db-1`. To use this copy's data instead, run `weft project separate shop`");
    expect(story.databases()).toBe("a>a l>l");
  });

  it("uses the cluster's after `share`, although it has had its own", async () => {
    const story = await told("a up db app, l up db app", "a l");
    await expectRemedy(
      "project-separate",
      () => story.diagnostics("l"),
      () => story.tell("l share, l recreate"),
    );
    expect([story.databases(), story.codes()]).toEqual(["a>a l>a", ["l second-copy"]]);
  });
});
