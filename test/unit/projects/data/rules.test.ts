// The rules of docs/data-owners.md as one table, on a simulated cluster (test/support/sim/data-stories.ts explains the steps).
//
// The servers a, b and c and the laptop l have the same files. Each row ends with a start. Its outcome is "refused", or says for each host
// whose `db` its app gets: "b>a" means that the app on b uses the data on a.
import { describe, expect, it } from "vitest";
import { DataStory } from "../../../support/sim/data-stories.ts";

type Row = readonly [rule: string, before: string, start: string, outcome: string];

const REFUSED = "refused";
const UP = "up db app";
const A = `a ${UP}`;
const B = `b ${UP}`;
const SHARED = `${A}, b share, ${B}`;

const RULES: Readonly<Record<string, readonly Row[]>> = {
  "a project belongs to the host that starts it first": [
    ["which needs no command", "", B, "b>b"],
    ["also while it is down", `${A}, a down`, B, REFUSED],
    ["also without data", "a up app, a down", "b up app", REFUSED],
    ["also if that is a laptop", `l ${UP}`, A, REFUSED],
    ["until `weft project rm`", `${A}, a down, a forget`, B, "b>b"],
    ["but only on the cluster's networks", A, "b bridge db app", "a>a b>b"],
  ],
  "on any other host, its containers don't start until somebody chooses": [
    ["with a database", A, B, REFUSED],
    ["with only the app", A, "b up app", REFUSED],
    ["with the same domain", "a up db app:site", "b up db app:site", REFUSED],
    ["with the same id", `a id one, b id one, ${A}`, B, REFUSED],
    ["on a laptop", A, "l up app", REFUSED],
    ["after `down` on a host that ran it before `join`", `${A}, c ${UP}, c join, c down`, `c ${UP}`, REFUSED],
    ["but what runs there keeps its data through a reboot", `${A}, c ${UP}, c join`, "c reboot", "a>a c>c"],
    ["`share` gives it the owner's data", `${A}, b share`, B, "a>a b>a"],
    ["whatever its domain", "a up db app:site, b share", "b up db app:other", "a>a b>a"],
    ["also on a laptop", `${A}, l share`, `l ${UP}`, "a>a l>a"],
    ["also before any host has started it", `b share, ${A}`, B, "a>a b>a"],
    ["also while the owner is gone, and twice", `${B}, b crash, a waits, a share, a share, ${A}`, "b reboot", "a>b b>b"],
    ["and holds through `down` and reboots", `${SHARED}, b down, b reboot`, B, "a>a b>a"],
    ["but not for a new project with its name", `${SHARED}, a down, b down, a forget, l ${UP}`, B, REFUSED],
    ["`separate` gives it its own data", `${A}, b separate`, B, "a>a b>b"],
    ["and holds through `down` and reboots", `${A}, b separate, ${B}, b down, b reboot`, B, "a>a b>b"],
    ["another id counts as `separate`", `a id one, b id two, ${A}`, B, "a>a b>b"],
    ["also if the project has none", `b id two, ${A}`, B, "a>a b>b"],
    ["also after `share`", `a id one, ${SHARED}, b down, b id two`, B, "a>a b>b"],
    ["also after `share` while it is down", `a id one, b id two, ${A}, ${B}, b down, b share`, B, "a>a b>b"],
    ["but a member can't get the project's first id", `${SHARED}, b down, b id two`, B, REFUSED],
    ["a member starts without a manager", `${SHARED}, b stop, a crash, b waits, b reboot, a reboot`, "b start", "a>a b>a"],
    ["a first start needs one", "a crash, b waits", B, REFUSED],
    ["unless it is separate", "a crash, b waits, b separate", B, "b>b"],
  ],
  "only `weft project move` changes the owner of data": [
    ["not `down`", `${A}, b share, a down`, B, "b>"],
    ["not `rm`", `${A}, b share, a rm db`, B, "a> b>"],
    ["not the removal of its host", `${B}, a share, b crash, a expel b`, A, "a>"],
    ["not a domain", "a up db:vault app, b share", "b up db:vault app", "a>a b>a"],
    ["but `move`", `${SHARED}, a stop db, a move shop/db b`, "a start", "a>b b>b"],
    ["which also makes a host a member", `${A}, a stop db, a move shop/db b`, B, "a>b b>b"],
    ["and labels give each host a copy", "a up db:copies app, b share", "b up db:copies app", "a>a b b>a b"],
  ],
};

describe.each(Object.entries(RULES))("%s", (_, rows) => {
  it.each(rows)("%s: %s, and then %s", async (_rule, before, start, outcome) => {
    const story = await DataStory.begin(/\bl /.test(`${before} ${start}`) ? "a b l" : "a b");
    if (before !== "") await story.tell(before);
    const databases = story.databases();
    if (outcome === REFUSED) await expect(story.tell(start)).rejects.toThrow("`weft project separate shop`");
    else await story.tell(`${start}, a waits`);
    expect(story.databases()).toBe(outcome === REFUSED ? databases : outcome);
  });
});

it("of two hosts that start at once, one is refused, and its error names both commands", async () => {
  const story = await DataStory.begin("a b c");
  await expect(story.tell(`${B} & c ${UP}`)).rejects.toThrow(/`weft project share shop`.*`weft project separate shop`/);
  expect(["b>b", "c>c"]).toContain(story.databases());
});
