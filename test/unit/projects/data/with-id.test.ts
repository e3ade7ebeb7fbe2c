// Which copy of a database each host's app gets if the project has an id. Unless a story says otherwise, all files have the id "one".
import { describe, expect, it } from "vitest";
import { ID_LABEL } from "../../../../src/records/project-ids.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { idOf, notesOf, ownerOf, told } from "../../../support/projects/id-stories.ts";
import { sample } from "../../../support/sample.ts";
import { look } from "../../../support/sim/data/sights.ts";

const PLAIN = "a up db app, b up db app";
const SITE = "a up db app:site, b up db app:site";
const SPLIT = "b up db, a up app";
const SHARE = "weft project share shop";
const SEPARATE = "weft project separate shop";

describe("the same name and id are one project", () => {
  it.each(
    sample(3, [
      [SITE, "a>a b>a", "b"],
      ["a up db app, b up app db", "a>a b>a", "b"],
      [PLAIN, "a>a b>a", "b"],
      ["a up db app, b up db app blog", "a>a b>a", "b"],
      ["a up db app, b up db:tmpfs app", "a>a b>a", "b"],
      ["a up db:checked app, b up db:checked app", "a>a b>a", "b"],
      ["a up db:vault app, b up db:vault app", "a>a b>a", "b"],
      [`${SPLIT}, a up db app`, "a>b", "a"],
      [`${PLAIN}, a stop db`, "a> b>", "b"],
      [`${PLAIN}, a restart, b restart`, "a>a b>a", "b"],
      [`${PLAIN}, a crash, b reboot`, "b>a", "b"],
      [`${PLAIN}, a permit b off`, "a>a b>a", "b"],
    ]),
  )("%s", async (steps, databases, spare) => {
    const story = await told(steps);
    expect(story.databases()).toBe(databases);
    expect(story.codes()).toEqual([`${spare} second-copy`]);
    expect(idOf(story, "c")).toBe("one");
  });

  it("so one of two hosts that start at once owns the data", async () => {
    const story = await told("b up db app & c up db app");
    const owner = ownerOf(story);
    expect(story.databases()).toBe(`b>${owner} c>${owner}`);
  });

  it("so an app with a domain and a volume needs no label", async () => {
    const story = await told("a up app:vault, b up app:vault");
    expect(await story.members("shop-app")).toBe("a");
    expect(story.codes()).toEqual(["b second-copy"]);
  });

  it.each([
    ["is renamed", `${PLAIN}, b rm db, b up cache:db, a rm db, a up cache:db`, "a"],
    ["is renamed while the owner is down", "a up db app, a down, b up cache:db app, a up cache:db app", "a"],
    ["is added on another's volume", `${PLAIN}, b up cache:db, a up cache:db`, "a"],
    ["is renamed after a move", `${PLAIN}, a stop db, a move shop/db b, a up cache:db, b up cache:db`, "b"],
    ["is new, and first starts beside a spare", `${PLAIN}, b up cache, a up cache`, "a"],
    ["replaces a spare", `${PLAIN}, b down, b up cache app, a up cache`, "a"],
    ["is new, and first starts on a host without spares", "a up db app, b up app cache, a up cache", "b"],
  ])("so the data in use decides who owns a service that %s", async (_, steps, owner) => {
    const story = await told(steps);
    expect([story.finds("a", "cache"), story.finds("b", "cache")]).toEqual([owner, owner]);
  });

  it("with real copies if the owner asks for them too", async () => {
    const story = await told("a up db app, b up db:copies app");
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("a up db:copies");
    expect(story.databases()).toBe("a>a b b>a b");
    expect(story.codes()).toEqual([]);
  });
});

describe("only `weft project move` changes an owner", () => {
  it.each(
    sample(3, [
      ["a up db app, a down, b up db app", "b>"],
      ["a up db app:site, a down, b up db, a up app:site", "a>"],
      ["a up db app, a rm db, b up db", "a>"],
      [`${SITE}, a rm db, b down, b up db app:site`, "a> b>"],
      ["a up db app, a down, a waits, a waits, b up db app, a up db app", "a>a b>a"],
      [`${PLAIN}, a drain a, a waits`, "a>a b>a"],
    ]),
  )("not %s", async (steps, databases) => {
    const story = await told(steps);
    expect(story.databases()).toBe(databases);
    expect(ownerOf(story)).toBe("a");
  });

  it("which makes the former owner's copy a spare", async () => {
    const story = await told(`${PLAIN}, a stop db, a move shop/db b, a down, a up db app`);
    expect(story.databases()).toBe("a>b b>b");
    expect(story.codes()).toEqual(["a second-copy"]);
  });

  it("which takes along a service's former name, so that a release can be rolled back", async () => {
    const story = await told(`${PLAIN}, a rm db, b rm db, a up cache:db, b up cache:db, a stop cache, a move shop/cache b`);
    expect(story.said).toEqual([]);
    await story.tell("a rm cache, b rm cache, a up db, b up db");
    expect(story.databases()).toBe("a>b b>b");
  });

  it("which names a service that has other data besides the moved volume", async () => {
    const story = await told("a up db api:backup app, b up db api:backup app, a stop db, a move shop/db b");
    expect(story.said).toEqual([expect.stringMatching(/^shop\/api also mounts this data.*`weft project move shop\/api b`$/)]);
    expect(story.finds("b", "api")).toBe("a");
    await story.tell("a stop api, a move shop/api b");
    expect(story.said).toEqual([]);
    expect(story.finds("a", "api")).toBe("b");
  });

  it.each([
    ["another host", "c up db", "c"],
    ["the reinstalled host", "b reinstall, b id one, b join, b up db", "b"],
  ])("so a replacement's database on %s gets no clients until its dump is loaded", async (_, steps, host) => {
    const story = await told(`b up db, a up app:site, b crash, a expel b, a stop app, a start app, ${steps}`);
    expect(story.databases()).toBe("a>");
    const advice = await expectRemedy(
      "second-copy",
      () => story.diagnostics(host),
      () => story.tell(`a move shop/db ${host}`),
    );
    expect(advice.steps[0]!.text).toBe(`weft project move shop/db ${host}`);
    expect(story.databases()).toBe(`a>${host}`);
  });

  it("but `weft project rm` forgets the owner and the id", async () => {
    const story = await told(`${PLAIN}, a down, b down, a waits, a forget`);
    expect(idOf(story)).toBeUndefined();
    await story.tell("c id two, c up db app");
    expect(story.databases()).toBe("c>c");
    expect(idOf(story)).toBe("two");
    expect(story.codes()).toEqual([]);
  });
});

describe("another project of the same name", () => {
  describe.each([
    ["with another id", "b id two"],
    ["without an id", "b id"],
  ])("%s", (_, files) => {
    it.each(
      sample(2, [
        ["a up db app api, b up db app", "a>a b>b"],
        ["a up db app api, b up app", "a>a b>"],
        ["a up db app:site api, b up db app:site, b stop db", "a>a b>"],
        ["a up db app api, a down, b up db app, a up db app api", "a>a b>b"],
      ]),
    )("shares no names: %s", async (steps, databases) => {
      const story = await told(`${files}, ${steps}`);
      expect(story.databases()).toBe(databases);
      expect(story.finds("b", "api")).not.toBe("a");
      expect(story.finds("a", "app")).toBe("a");
      expect(ownerOf(story)).toBe("a");
    });
  });

  it("is told how to replace one that is down for good", async () => {
    const story = await told("a up db app, a down, b id two, b up db app");
    expect(JSON.stringify(story.diagnostics("b"))).toContain("weft project rm shop");
  });

  it("is one whose id the cluster's project doesn't have", async () => {
    const story = await told("a up db app:site, b up db app:site", { withId: "b" });
    expect(story.databases()).toBe("a>a b>b");
    expect(idOf(story)).toBeUndefined();
  });

  it.each([
    ["b id one", "a>a b>a"],
    ["b separate", "a>a b>"],
  ])("only has a note if it has an id, until %s", async (steps, databases) => {
    const story = await told("b id two, a up db app, b up app");
    expect(story.codes()).toEqual([]);
    const { remedy } = await expectRemedy(
      "project-other",
      () => story.diagnostics("b"),
      () => story.tell(steps),
    );
    expect(remedy).toContain(SEPARATE);
    expect(remedy).toContain(`set ${ID_LABEL} to one`);
    expect(story.databases()).toBe(databases);
  });

  it.each([
    ["b id one", "a>a b>a"],
    ["b share, b recreate", "a>a b>a"],
    ["b separate", "a>a b>"],
  ])("has a warning if it has none, until %s", async (steps, databases) => {
    const story = await told("a up db app, b up app", { withId: "a" });
    await expectRemedy(
      "project-clash",
      () => story.diagnostics("b"),
      () => story.tell(steps),
    );
    expect(story.databases()).toBe(databases);
    expect(story.codes()).toEqual([]);
  });

  it("can't be shared if it has another id", async () => {
    const story = await told(`b id two, ${PLAIN}`);
    await expect(story.tell("b share")).rejects.toThrow("two");
    expect(story.databases()).toBe("a>a b>b");
  });

  it("isn't a container of another project on the cluster's network, which needs no id", async () => {
    const story = await told(PLAIN);
    await story.cluster.finish(story.at("c").compose.up("backup", { job: {} }, { external: "shop_default" }));
    expect(story.finds("c", "db", "backup-job-1")).toBe("a");
  });
});

describe("a copy with the same id waits", () => {
  describe.each([
    ["whose data is from before the join", "a up db app, b up db app, b join", "a"],
    ["whose data is from Docker's bridge", "a up db app, b bridge db app, b down, b up db app", "a b"],
    ["whose data is from before it had the id", "b id, a up db app, b up db app, b id one", "a b"],
    ["with another domain", "a up db app:site, b up db app:other", "a b"],
    ["without the domain", "a up db app:site, b up db app", "a b"],
    ["with another domain, while the owner is down", "a up db app:site, a down, b up db app:other, a up db app:site", "a b"],
    ["that has first only started its spare", "a up db app:site, b up db, b up app:other", "a b"],
  ])("%s", (_, steps, joined) => {
    it.each([
      ["b share, b recreate", "a>a b>a"],
      ["b separate, b recreate", "a>a b>b"],
    ])("with one warning, until %s", async (choice, databases) => {
      const story = await told(steps, { joined });
      expect(story.databases()).toBe("a>a b>b");
      expect(story.finds("a", "app")).toBe("a");
      expect(story.codes()).toEqual(["b project-waiting"]);
      const advice = await expectRemedy(
        "project-waiting",
        () => story.diagnostics("b"),
        () => story.tell(choice),
      );
      expect(advice.steps.map(({ text }) => text)).toEqual(expect.arrayContaining([SHARE, SEPARATE]));
      expect(advice.remedy).not.toContain("name:");
      expect(story.databases()).toBe(databases);
    });
  });

  it("also through `down`, and while the owner is down", async () => {
    const story = await told("a up db app, b up db app, b join, a down, b down, b up db app, a up db app", { joined: "a" });
    expect(story.databases()).toBe("a>a b>b");
    expect(story.codes()).toEqual(["b project-waiting"]);
  });

  it("and gets none of the visitors meanwhile", async () => {
    const story = await told("a up db app:site, b up db app:other");
    expect(await story.members("shop-app")).toBe("a");
  });

  it("but not while a new domain is rolled out from the owner", async () => {
    const story = await told(`${SITE}, a up app:other`);
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("b up app:other");
    expect(story.databases()).toBe("a>a b>a");
    expect(story.codes()).toEqual(["b second-copy"]);
  });

  it("nor if a new domain reaches a member first", async () => {
    const story = await told(`${SITE}, b up app:other`);
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("a up app:other, b down, b up db app:other");
    expect(story.databases()).toBe("a>a b>a");
  });

  it.each([
    ["b share", "a>a b>a"],
    ["b separate", "a>a b>b"],
    ["a up app:other", "a>a b>a"],
  ])("and a former member with another domain doesn't start on its spare, until %s", async (step, databases) => {
    const story = await told(`${SITE}, b down`);
    await expect(story.tell("b up db app:other")).rejects.toThrow(new RegExp(`${SHARE}.*${SEPARATE}`));
    expect(story.databases()).toBe("a>a");
    await story.tell(`${step}, b up db app:other`);
    expect(story.databases()).toBe(databases);
  });

  it.each([
    ["a new host", "a up db app:site"],
    ["a former member", `${SITE}, b down`],
  ])("but not on %s that has run `share` before it had containers", async (_, steps) => {
    const story = await told(`${steps}, b share, b up db app:other`);
    expect(story.databases()).toBe("a>a b>a");
    await story.tell("b down");
    await expect(story.tell("b up db app")).rejects.toThrow(SHARE);
  });

  it("and `separate` holds although the id matches", async () => {
    const story = await told(`${SITE}, b separate, b down, b reboot, b up db app:site`);
    expect(story.databases()).toBe("a>a b>b");
    expect(await story.members("shop-app")).toBe("a");
  });

  it("and after `separate`, it doesn't get the visitors while no member has the app", async () => {
    const story = await told(`${SITE}, b separate, a rm app`);
    expect(story.finds("a", "app", "shop-db-1")).not.toBe("b");
    const backends = look(story, "a", () => true).sites.flatMap((site) => site.backends);
    expect(backends).toEqual([]);
  });
});

describe("a laptop", () => {
  it.each(
    sample(2, [
      ["a up db app, l up app", "a>a l>a"],
      ["a up db app, l up db app", "a>a l>l"],
      ["a up db app, l up app, l up db", "a>a l>l"],
      ["a up db app, l up db app, l stop db", "a>a l>"],
      ["a up db app, l up db app, l rm db, l waits", "a>a l>"],
      ["a up db app, l up db app, l down, l up app", "a>a l>"],
      ["l up db app, a up db app", "a>a l>l"],
      ["a up db:copies app, l up db:copies app", "a>a l>l"],
      ["a up db app, l up db app, l share, l recreate", "a>a l>a"],
      ["a up db app, a down, l up db app, a up app", "a>outside l>l"],
    ]),
  )("only uses the cluster's data without a copy of its own: %s", async (steps, databases) => {
    const story = await told(steps, { joined: "a l" });
    expect(story.databases()).toBe(databases);
    expect(ownerOf(story)).toBe("a");
  });

  it("doesn't give the cluster's project its id", async () => {
    const story = await told("l id two, l up db app, a up db app, b up db app", { joined: "a b l" });
    expect(story.databases()).toBe("a>a b>a l>l");
    expect(idOf(story)).toBe("one");
  });
});

describe("`:ro` is enough to end a spare", () => {
  it.each([
    ["without a label", "app:vault", "app:ro"],
    ["despite the label that `convert` wrote", "app:vault=false", "app:ro=false"],
  ])("%s", async (_, writable, readOnly) => {
    const story = await told(`a up ${writable}, b up ${writable}`);
    const { text } = await expectRemedy(
      "second-copy",
      () => story.diagnostics("b"),
      () => story.tell(`a up ${readOnly}, b up ${readOnly}`),
    );
    expect(text).toContain("/data");
    expect(await story.members("shop-app")).toBe("a b");
    expect(story.codes()).toEqual([]);
  });

  it("but not if the label is the user's, on a service without a domain", async () => {
    const story = await told("a up db:ro=false app, b up db:ro=false app");
    expect(story.databases()).toBe("a>a b>a");
  });
});

describe("giving a running project its id", () => {
  const NO_ID = { withId: "" };

  it.each(
    sample(2, [
      [SITE, "a", "a>a b>a"],
      [SPLIT, "b", "a>b"],
      [`${SPLIT}, a up db app, c up app`, "b", "a>b c>b"],
      ["a up db app:site, a down, b up db, a up app:site", "b", "a>b"],
    ]),
  )("cuts nothing apart: %s, on its owner %s", async (steps, owner, databases) => {
    const story = await told(`${steps}, ${owner} id one`, NO_ID);
    expect(story.databases()).toBe(databases);
    expect(ownerOf(story)).toBe(owner);
    expect(idOf(story)).toBe("one");
  });

  it.each(["a id one", "b share"])("on another host only takes effect after %s", async (step) => {
    const story = await told(`${SITE}, b id one`, NO_ID);
    expect(story.databases()).toBe("a>a b>a");
    expect(idOf(story)).toBeUndefined();
    await expectRemedy(
      "project-id-idle",
      () => story.diagnostics("b"),
      () => story.tell(step),
    );
    expect(story.databases()).toBe("a>a b>a");
    expect(idOf(story)).toBe("one");
  });

  it("keeps a host without the line a member through `down`, with a note that names the line", async () => {
    const story = await told("a up db app, b up app, a id one, b down, b reboot, b up db app", NO_ID);
    expect(story.databases()).toBe("a>a b>a");
    expect(notesOf(story)).toEqual(["b project-id-missing"]);
    const { text, steps } = await expectRemedy(
      "project-id-missing",
      () => story.diagnostics("b"),
      () => story.tell("b id one"),
    );
    expect(text).toContain(`${ID_LABEL}: one`);
    expect(steps[0]!.text).toBe("weft project convert --cluster");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("keeps a host that is down meanwhile a member", async () => {
    const story = await told("a up db app, b up app, b down, a id one, b up app", NO_ID);
    expect(story.databases()).toBe("a>a b>a");
  });

  it("ends the takeover by a new copy", async () => {
    const story = await told("a up db app, a id one, a down, c id one, c up db app", NO_ID);
    expect(story.databases()).toBe("c>");
    expect(ownerOf(story)).toBe("a");
  });

  it("waits while several copies with data serve, until the user chooses", async () => {
    const story = await told(`${PLAIN}, a id one`, NO_ID);
    expect(story.databases()).toBe("a>a b>b");
    expect(idOf(story)).toBeUndefined();
    await expectRemedy(
      "project-id-idle",
      () => story.diagnostics("a"),
      () => story.tell("b share"),
    );
    expect(story.databases()).toBe("a>a b>a");
    expect(idOf(story)).toBe("one");
  });
});
