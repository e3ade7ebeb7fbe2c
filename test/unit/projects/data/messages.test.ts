// What hosts say about their copies of a project, and that following it works.
import { describe, expect, it } from "vitest";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { ownerOf, projectOn, told, toldOfMembers } from "../../../support/projects/stories.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";

const SITE = "a up db app:site, b up db app:site";
const SHARE = "weft project share shop";
const SEPARATE = "weft project separate shop";
const APPLY = "`weft project apply --network shop_default --new-subnet`";
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };

describe("a spare", () => {
  it("is reported until it is stopped, which keeps its volumes", async () => {
    const story = await toldOfMembers(SITE, "a b c");
    const { text, steps } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell("b stop db"),
    );
    expect([text, steps[0]!.text]).toEqual([expect.stringContaining("name db stays with the one on a"), "docker stop shop-db-1"]);
    expect(projectOn(story, "c")).toMatchObject({ owners: [{ service: "db", host: "a", spares: ["b"] }] });
  });

  it("names `weft project move` while the owner has no container", async () => {
    const story = await toldOfMembers(`${SITE}, a down, b down, b up db app:site`);
    const { steps } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell("a move shop/db b"),
    );
    await story.tell("a up db app:site");
    expect([steps[0]!.text, story.databases(), story.codes()]).toEqual(["weft project move shop/db b", "a>b b>b", ["a second-copy"]]);
  });

  it.each([
    ["another host", "c up db", "c"],
    ["the reinstalled host", "b reinstall, b join, b share, b up db", "b"],
  ])("that replaces a lost owner on %s gets no clients until its dump is loaded", async (_, steps, host) => {
    const story = await toldOfMembers(`b up db, a up app:site, b crash, a expel b, a stop app, a start app, ${steps}`, "a b c");
    expect(story.databases()).toBe("a>");
    const advice = await expectRemedy(
      "second-copy",
      () => story.diagnostics(host),
      () => story.tell(`a move shop/db ${host}`),
    );
    expect([advice.steps[0]!.text, story.databases()]).toEqual([`weft project move shop/db ${host}`, `a>${host}`]);
  });

  it.each([
    ["without a label", "app:vault", "app:ro"],
    ["despite the label that version 0.7.0 wrote", "app:vault=false", "app:ro=false"],
  ])("ends with `:ro`, %s", async (_, writable, readOnly) => {
    const story = await toldOfMembers(`a up ${writable}, b up ${writable}`);
    const { text } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell(`a up ${readOnly}, b up ${readOnly}`),
    );
    expect([text, await story.members("shop-app"), story.codes()]).toEqual([expect.stringContaining("/data"), "a b", []]);
  });

  it("on a laptop is only advised to change its own copy", async () => {
    const story = await toldOfMembers("a up db app, l up db app", "a l");
    const { remedy } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("l"),
      () => story.tell("l separate"),
    );
    expect(remedy).toBe(`run \`docker stop shop-db-1\`. To use this copy's data instead, run \`${SEPARATE}\``);
    expect(story.databases()).toBe("a>a l>l");
  });
});

describe("an owner that is down", () => {
  it("is reported until its data is restored elsewhere", async () => {
    const story = await DataStory.begin("a");
    story.cluster.world.network.hasProbes = true;
    await story.tell("a restart, b join, b up db app:site, a share, a up db app:site, b crash, a waits");
    const { steps } = await expectRemedy(
      "owner-down",
      () => story.diagnostics("a"),
      () => story.tell("a move shop/db a force"),
    );
    expect([steps[0]!.text, story.databases()]).toEqual(["weft project move --force shop/db a", "a>a"]);
  });

  it("is also reported after its removal from the cluster", async () => {
    const story = await toldOfMembers("b up db app:site, a up db app:site, a stop db, b crash, a expel b");
    const { steps } = await expectRemedy(
      "owner-down",
      () => story.diagnostics("a"),
      () => story.tell("a start db, a move shop/db a"),
    );
    expect([steps[0]!.text, story.databases()]).toEqual(["weft project move shop/db a", "a>a"]);
  });
});

it("members whose databases are on networks of their own hosts are told so, until each copy has the label", async () => {
  const story = await toldOfMembers("a up app:site, b up app:site");
  // Each host's `db` is on a second network, which only that host has.
  const list = async (copies: string): Promise<void> => {
    for (const host of ["a", "b"]) {
      const { controller } = story.at(host).on;
      const networks = [controller.networks.inspect("shop_default").network.id];
      const container = { project: "shop", isRunning: true, hasDomain: false };
      controller.projects.noteListed([
        { ...container, composeName: "app", networks },
        { ...container, composeName: "db", networks: [], copies, dataPath: "/data" },
      ]);
    }
    await story.cluster.settle();
  };
  await list("none");
  expect(story.codes()).toEqual(["a data-split", "b data-split"]);
  await expectRemedy(
    "data-split",
    () => [...story.diagnostics("a"), ...story.diagnostics("b")],
    () => list("true"),
  );
});

describe("a copy from before the join", () => {
  it.each([
    ["b share, b recreate", "a>a b>a", ["b second-copy"]],
    ["b separate", "a>a b>b", []],
    ["a down, a move shop b, b recreate, a up app:site", "a>b b>b", []],
  ])("has one warning, until %s", async (choice, databases, codes) => {
    const story = await told(`${SITE}, b join`, "a");
    expect([story.databases(), story.codes()]).toEqual(["a>a b>b", ["b project-waiting"]]);
    const { steps } = await expectRemedy(
      "project-waiting",
      () => story.diagnostics("b"),
      () => story.tell(choice),
    );
    expect(steps.map(({ text }) => text)).toEqual([SHARE, SEPARATE, "weft project move shop b"]);
    expect([story.databases(), story.codes()]).toEqual([databases, codes]);
  });

  it("isn't offered the cluster's data on a laptop", async () => {
    const story = await told("a up db app, l up db app, l join", "a");
    const { steps } = await expectRemedy(
      "project-waiting",
      () => story.diagnostics("l"),
      () => story.tell("l separate"),
    );
    expect(steps.map(({ text }) => text)).toEqual([SHARE, SEPARATE]);
  });

  it("is told to recreate its network after `share`", async () => {
    const story = await told(`${SITE}, b join, b waits, b share`, "a");
    expect([story.databases(), story.said]).toEqual(["a>a b>b", [expect.stringContaining(APPLY)]]);
    await expectRemedy(
      "project-not-joined",
      () => story.diagnostics("b"),
      () => story.tell("b recreate"),
    );
    expect([story.databases(), story.codes(), await story.members("shop-app")]).toEqual(["a>a b>a", ["b second-copy"], "a b"]);
  });
});

it.each([
  ["b recreate", "a>a b>a"],
  ["b separate", "a>a b>b"],
])("a member on Docker's bridge is told that it uses its own database, until %s", async (step, databases) => {
  const story = await toldOfMembers("a up db app, b bridge db app");
  const { steps } = await expectRemedy(
    "project-not-joined",
    () => story.diagnostics("b"),
    () => story.tell(step),
  );
  expect([steps.map(({ text }) => text), story.databases()]).toEqual([[SHARE, SEPARATE], databases]);
});

it("a copy with another id only has a note, until `separate`", async () => {
  const story = await told("a id one, b id two, a up db app, b up db app");
  expect(story.codes()).toEqual([]);
  const { text, steps } = await expectRemedy(
    "project-other",
    () => story.diagnostics("b"),
    () => story.tell("b separate"),
  );
  expect([text, steps.map((step) => step.text)]).toEqual([expect.stringContaining("the id two here, but one in the cluster"), [SEPARATE]]);
});

describe("`separate` on a member", () => {
  it("says how to leave the cluster's network, and `share` how to end open connections", async () => {
    const story = await toldOfMembers("a up db app, b up db app, b separate");
    expect([story.databases(), story.said]).toEqual(["a>a b>b", [expect.stringContaining(APPLY)]]);
    await story.tell("b share");
    expect([story.databases(), story.said]).toEqual(["a>a b>a", [expect.stringContaining("`docker compose stop db`")]]);
  });

  it("is reported until the copy has a network of its own", async () => {
    const story = await toldOfMembers("a up db app, b up db app, b separate");
    await expectRemedy(
      "project-not-separated",
      () => story.diagnostics("b"),
      () => story.tell("b recreate"),
    );
    const { network } = story.at("b").on.controller.networks.inspect("shop_default");
    expect([story.databases(), story.codes(), network.cluster]).toEqual(["a>a b>b", [], false]);
    expect(projectOn(story, "b")).toMatchObject({ sharing: "separate", owners: [{ host: "a", separate: [] }] });
  });

  it("warns if other hosts use its data", async () => {
    const story = await toldOfMembers("a up db app, b up app, a separate");
    expect(story.said).toEqual([expect.stringContaining("other hosts use this host's db"), expect.stringContaining(APPLY)]);
  });
});

describe("on a host with a copy of its own", () => {
  const protect = (story: DataStory): Promise<unknown> =>
    story.cluster.finish(story.at("a").on.controller.services.update("shop-app", { passwordAdd: PASSWORD }));

  describe.each([
    ["which is separate", "a separate, a up db app:other"],
    ["which has another id", "a id two, a up db app:other"],
    ["which is on Docker's bridge", "a bridge db app:other"],
  ])("%s, `weft project rm`", (_, copy) => {
    it("only names this host's containers", async () => {
      const story = await told(`b up db app:site, ${copy}`);
      await expect(story.tell("a forget")).rejects.toThrow("project shop has containers on this host: remove them first");
    });

    it.each(["b stop app", "b down"])("leaves the cluster's project its data and password after %s", async (step) => {
      const story = await told("b up db app:site");
      await protect(story);
      await story.tell(`${copy}, ${step}, ${"a waits, ".repeat(7)}a down, a forget`);
      expect([story.said, ownerOf(story)]).toEqual([[], "b"]);
      await story.tell("b up db app:site");
      expect((await story.cluster.finish(story.at("b").on.controller.services.inspect("shop/app"))).service.passwords).toEqual(PASSWORD);
    });
  });

  it("`weft project rm` keeps the choice, so repeating it never reaches the cluster's project", async () => {
    const story = await told("b up db app, b down, a separate, a up db app, a down, a forget, a forget, a up db app, b up app");
    expect(story.databases()).toBe("a>a b>");
    expect(ownerOf(story)).toBe("b");
    await story.tell("a down, b down, a share, a forget");
    expect(ownerOf(story)).toBeUndefined();
  });

  it("`weft project rm` says whose containers it names on a host without a copy", async () => {
    const story = await told("a up db app");
    await expect(story.tell("b forget")).rejects.toThrow("the cluster's project shop has containers on host a");
  });

  it("its site gets none of the settings that the cluster keeps", async () => {
    const story = await told("a up db app:site");
    await protect(story);
    await story.tell(`a down, ${"a waits, ".repeat(7)}b separate, b up db app:other`);
    const sites = story.at("b").on.controller.doors.servicesWithDomains();
    expect(sites.map(({ domains, passwords }) => [domains![0]!.name, passwords])).toEqual([["other.example.com", undefined]]);
  });

  it("a path that the cluster's project keeps closed has no advice", async () => {
    const story = await told("a up app, b separate");
    const { compose } = story.at("a");
    await story.cluster.finish(compose.upOnly("blog", { web: { "weft.domain": "example.com" } }));
    await story.cluster.finish(compose.upOnly("shop", { app: { "weft.domain": "example.com/admin,from=lan" } }));
    await story.tell(`a down${", a waits".repeat(7)}`);
    const reasons = ["a", "b"].map((host) => story.at(host).on.controller.doors.closedPlaces()[0]?.reason);
    expect(reasons).toEqual([
      expect.stringContaining("`weft project rm shop/app`"),
      "it was restricted on service shop/app of the cluster's project, which this host isn't a part of",
    ]);
  });

  it.each([
    ["runs", "a waits"],
    ["is down", `a down${", a waits".repeat(7)}`],
  ])("a domain that the cluster's project protects while it %s needs another domain", async (_, steps) => {
    const story = await told("a up db app:site");
    await protect(story);
    await story.tell(`${steps}, b separate, b up db app:site`);
    expect(sentences(story.diagnostics("b"))).toEqual([
      expect.stringMatching(
        /shop\.example\.com belongs to the cluster's project shop, which this host isn't a part of: use another domain$/,
      ),
    ]);
    await expectRemedy(
      "labels-refused",
      () => story.diagnostics("b"),
      () => story.tell("b up app:other"),
    );
  });
});
