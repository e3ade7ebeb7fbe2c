// Which copy of a database each host's app gets. test/nightly/docker-split-projects.test.ts has real Dockers and real queries.
import { describe, expect, it } from "vitest";
import { expectRemedy, pasted, sentences } from "../../../support/diagnostics.ts";
import { sample } from "../../../support/sample.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";

async function told(steps: string, joined = "a b c"): Promise<DataStory> {
  const story = await DataStory.begin(joined);
  await story.tell(steps);
  return story;
}

const SPLIT = "b up db, a up app";
const SITE = "a up db app:site, b up db app:site";

describe("a later copy is a spare", () => {
  it.each(
    sample(5, [
      [SITE, "a>a b>a", "b"],
      ["a up db app:site, b up app:site db", "a>a b>a", "b"],
      ["a up db app:site, b up db:tmpfs app:site", "a>a b>a", "b"],
      ["a up db app:site, b up db, b up app:site", "a>a b>a", "b"],
      [`${SITE}, a stop db`, "a> b>", "b"],
      [`${SITE}, a rm db, a waits, a waits, b stop, b start`, "a> b>", "b"],
      [`${SITE}, a down, b down, b up db app:site`, "b>", "b"],
      [`${SITE}, a down, b down, b up db app:site, a up db app:site`, "a>a b>a", "b"],
      [`${SITE}, a down, b down, b up db app:site, a up app:site`, "a> b>", "b"],
      ["a up db app:site, b up app:site, a down, b down, b up db app:site", "b>", "b"],
      ["a up db app:site, b up app:site, a down, b down, b up db app:site, a up db app:site", "a>a b>a", "b"],
      ["a up db app, b up app, a down, b down, b up db app, a up db app", "a>a b>a", "b"],
      // `down` leaves the services of other profiles, and orphans.
      ["a up db app:site api, b up app:site, a rm app db, b down, b up db app:site, a up db app:site", "a>a b>a", "b"],
      ["a up db app:site api, b up db app:site, a rm app db, b down, b up db app:site, a up db app:site", "a>a b>a", "b"],
      ["a up db app api, b up app, a rm db app, b down, b up db app, a up db app", "a>a b>a", "b"],
      [`${SPLIT}, b down, a down, a up db app, b up db`, "a>b", "a"],
      [`${SITE}, a restart, b restart`, "a>a b>a", "b"],
      [`${SITE}, a crash, b restart`, "b>a", "b"],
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
      ["a up db app, a rm db, b up db, a up db app", "a>b", "a"],
    ]),
  )("%s", async (steps, databases, spare) => {
    const story = await told(steps);
    expect(story.databases()).toBe(databases);
    expect(story.codes().filter((code) => !code.includes("deploy"))).toEqual([`${spare} second-copy`]);
  });

  it("has no name for containers outside the project either, and other hosts don't get its aliases", async () => {
    const story = await told(SITE);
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
    const story = await told("a up db:checked app:site, b up db:checked app:site");
    expect([await story.members("shop-db"), await story.members("shop-app")]).toEqual(["a", "a b"]);
    await story.tell("a move shop/db b force");
    expect([await story.members("shop-db"), story.said]).toEqual(["b", [expect.stringContaining("`docker compose stop db` there")]]);
  });

  it("is reported until it is stopped, which keeps its volumes", async () => {
    const story = await told(SITE);
    const { text, steps } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell("b stop db"),
    );
    expect([text, steps[0]!.text]).toEqual([expect.stringContaining("the name db stays with the one on a"), "docker stop shop-db-1"]);
    expect(story.at("c").on.controller.projects.list()).toMatchObject([{ owners: [{ service: "db", host: "a", spares: ["b"] }] }]);
  });
});

describe("the manual's steps move a database", () => {
  it.each(
    sample(4, [
      ["a up db app:site, a down, b up db, a up app:site", "a>b"],
      ["a up db app, a down, b up db, a up app", "a>b"],
      ["a up db app:site, a down, b up db app:site", "b>b"],
      ["a up db app:site, a rm db, b up db", "a>b"],
      [`${SITE}, a rm db, b down, b up db app:site`, "a>b b>b"],
      [`${SPLIT}, b rm db, a down, a up db app`, "a>a"],
      ["a up db app:site, b up app:site, a down, b down, b up db, a up app:site", "a>b"],
      [`${SPLIT}, b crash, a expel b, a down, a up db app`, "a>a"],
      [`${SPLIT}, b down, c up db`, "a>c"],
      [`${SPLIT}, b crash, a expel b, c up db`, "a>c"],
    ]),
  )("%s", async (steps, databases) => {
    const story = await told(steps);
    expect([story.databases(), story.codes()]).toEqual([databases, []]);
  });

  it("which a note says, with the way back", async () => {
    const story = await told("a up db app:site, a down, b up db app:site, a up db app:site");
    expect([story.databases(), sentences(story.diagnostics("a"))[0]]).toEqual(["a>b b>b", expect.stringContaining("which took over")]);
    const { steps } = await expectRemedy(
      "data-moved",
      () => story.diagnostics("b"),
      () => story.tell("b stop db, a move shop/db a"),
    );
    expect([steps[0]!.text, story.databases()]).toEqual(["weft project move shop/db a", "a>a b>a"]);
  });
});

describe("weft project move", () => {
  it("is named when an older copy starts first, and ends the error", async () => {
    const story = await told(`${SITE}, a down, b down, b up db app:site`);
    const { steps } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell("a move shop/db b"),
    );
    await story.tell("a up db app:site");
    expect([steps[0]!.text, story.databases(), story.codes()]).toEqual(["weft project move shop/db b", "a>b b>b", ["a second-copy"]]);
  });

  it("makes the former owner a spare without a common domain too, and holds until the new owner has started", async () => {
    const story = await told("a up db app, b up app, a stop db, a move shop b");
    expect(story.said).toEqual([expect.stringContaining("doesn't run on b")]);
    await story.tell("a down, a up db app");
    expect(story.databases()).toBe("a> b>");
    await story.tell("b up db");
    expect(story.databases()).toBe("a>b b>b");
  });

  it.each([
    ["a move shop/db b", "shop/db still runs on a, where open connections would go on writing"],
    ["b move shop/db b force", "the owner can't be changed here"],
    ["a move shop/app b", "project shop has no service app with data: it has db"],
    ["a move shoe/db b", "project shoe not found"],
    ["a move shop/db d force", "node d not found"],
    ["a move shop/db l force", "host l may not deploy, so it can't own data"],
  ])("refuses %s, and changes nothing", async (step, message) => {
    const story = await told(SITE, "a b l");
    await expect(story.tell(step)).rejects.toThrow(message);
    expect(story.databases()).toBe("a>a b>a");
  });

  it("isn't needed after `weft project rm`, which forgets the owner", async () => {
    const story = await told(`${SITE}, a down, b down, a waits`);
    expect(story.at("b").on.controller.projects.list()).toMatchObject([{ state: "dormant", owners: [{ service: "db", host: "a" }] }]);
    await story.tell("a forget, b up db app:site");
    expect([story.databases(), story.codes()]).toEqual(["b>b", []]);
  });
});

it("says that the owner is down, until its data is restored elsewhere", async () => {
  const story = await DataStory.begin("a");
  story.cluster.world.network.hasProbes = true;
  await story.tell("a restart, b join, b up db app:site, a up db app:site, b crash, a waits");
  const { steps } = await expectRemedy(
    "owner-down",
    () => story.diagnostics("a"),
    () => story.tell("a move shop/db a force"),
  );
  expect([steps[0]!.text, story.databases()]).toEqual(["weft project move --force shop/db a", "a>a"]);
});

describe("labels", () => {
  it("give real copies if both hosts have them", async () => {
    const story = await told("a up db app:site, b up db:copies app:site");
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("a up db:copies");
    expect([story.databases(), story.codes()]).toEqual(["a>a b b>a b", []]);
    await story.tell("a up db");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("make an app stateless for all hosts when its volume becomes read-only", async () => {
    const story = await told(`${SITE}, a up db:tmpfs`);
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("b up db:tmpfs");
    expect([story.databases(), story.at("a").on.controller.projects.list()[0]!.owners]).toEqual(["a>a b b>a b", []]);
  });

  it("warn of a domain's service with data once another server has joined", async () => {
    const story = await told("a up app:vault", "a l");
    expect(story.codes()).toEqual([]);
    await story.tell("b join");
    const { steps } = await expectRemedy(
      "copies-undecided",
      () => story.diagnostics("a"),
      () => story.tell("a up app:owned"),
      { syntax: "compose" },
    );
    expect(pasted(steps[0]!.text)).toEqual({ labels: { "weft.copies": "false" } });
    await story.tell("b up app:owned");
    expect([await story.members("shop-app"), story.codes()]).toEqual(["a", ["b second-copy"]]);
  });

  it.each([
    ["app:owned", "a"],
    ["app:copies", "a b"],
  ])("leave a domain's second copy its visitors, with an error until it has %s", async (word, members) => {
    const story = await told("a up app:vault, b up app:vault");
    expect([await story.members("shop-app"), story.codes()]).toEqual(["a b", ["a data-split", "b data-split"]]);
    await expectRemedy(
      "data-split",
      () => [...story.diagnostics("a"), ...story.diagnostics("b")],
      () => story.tell(`b up ${word}, a down, a up ${word}`),
    );
    expect(await story.members("shop-app")).toBe(members);
  });
});

it("goes on saying so when the owner has been removed from the cluster", async () => {
  const story = await told("b up db app:site, a up db app:site, a stop db, b crash, a expel b", "a b");
  const { steps } = await expectRemedy(
    "owner-down",
    () => story.diagnostics("a"),
    () => story.tell("a start db, a move shop/db a"),
  );
  expect([steps[0]!.text, story.databases()]).toEqual(["weft project move shop/db a", "a>a"]);
});

it("tells a host that joins with the right data how to keep it", async () => {
  const story = await told("a up db app:site, b up db app:site, b join", "a");
  expect(sentences(story.diagnostics("b"))).toEqual([expect.stringContaining("run `weft project move shop b` on a manager")]);
  await story.tell("a down, a move shop b, b share, b recreate, b up db app:site, a up app:site");
  expect([story.databases(), story.codes()]).toEqual(["a>b b>b", []]);
});
