// What becomes of projects with data that version 0.5.0 has stored. It knew no owners: each host only claimed a role for its copy. A daemon
// that has just been upgraded hasn't got Docker's list of containers yet.
import { describe, expect, it } from "vitest";
import type { JsonObject } from "../../../../src/store/migrations/migration.ts";
import type { Json } from "../../../../src/store/store.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import type { MemoryStore } from "../../../support/fakes/memory-store.ts";
import { sample } from "../../../support/sample.ts";
import { DataStory, HOSTS } from "../../../support/sim/data-stories.ts";
import { earlierVersion } from "../../../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

/** What 0.5.0 has claimed for `db` after the story's steps, by host. It gave no role to a service whose labels ask for load balancing. */
type Roles = Readonly<Record<string, string>>;

function asStoredThen({ data: _, newerOwners: __, copies = [], ...claim }: JsonObject, role: string | undefined): Json {
  const copy = (copies as JsonObject[]).find(({ name }) => name === "db");
  return { ...claim, ...(role !== undefined && { copies: [{ ...copy, name: "db", role }] }) };
}

/** Tells the steps to hosts of 0.7.0, turns what they have stored into the shapes of 0.5.0, and upgrades all hosts. */
async function upgraded(steps: string, roles: Roles, joined = "a b"): Promise<DataStory> {
  const story = await DataStory.begin(joined, Object.fromEntries(HOSTS.map((name) => [name, earlier])));
  await story.tell(steps);
  const names = new Map(story.alive.map((name) => [story.at(name).on.host.nodeId, name]));
  await story.restartAll(async (directory: MemoryStore, host: string) => {
    const entries = await directory.list("");
    const deletes = entries.flatMap(({ key }) => (/^(cluster\/rows\/)?(owner|sharing)\//.test(key) ? key : []));
    const puts = entries
      .filter(({ key }) => /^(cluster\/rows\/)?claim\//.test(key))
      .map(({ key, value }) => {
        const claim = value as JsonObject;
        return { key, value: asStoredThen(claim, roles[claim.node === undefined ? host : names.get(String(claim.node))!]) };
      });
    // It remembered the domains that a host had served, also after `down`.
    if (new RegExp(`${host} up [^,]*app:site`).test(steps))
      puts.push({ key: "project/shop", value: { networks: [], services: [], domains: { app: ["shop.example.com"] } } });
    await directory.commit({ puts, deletes });
  });
  return story;
}

const LISTED = "a lists, b lists";
const SITE = "a up db app:site, b up db app:site";
const TWINS = "a up db app, b up db app";
const SPLIT = "b up db, a up app";
const DOWN = "a down, b down";
const BOTH = "a>a b b>a b";
const REPLICAS = { a: "replica", b: "replica" };
const LENT = { a: "remote", b: "lent" };
const SECOND = { a: "second", b: "lent" };

it.each([
  [TWINS, REPLICAS, BOTH, ["a copies-differ", "b copies-differ"]],
  [SPLIT, LENT, "a>b", []],
  [`${SPLIT}, a up db app`, SECOND, "a>b", ["a second-copy"]],
  [`${SPLIT}, a up db app, b down`, SECOND, "a>", ["a second-copy"]],
  ["a up db app:site, b up db api, b up app:other", REPLICAS, BOTH, ["a copies-differ", "b copies-differ", "b labels-refused"]],
])("no app changes its database after %s, whether Docker has answered or not", async (steps, roles, databases, codes) => {
  const story = await upgraded(steps, roles);
  expect(story.databases()).toBe(databases);
  for (const step of ["b lists", "a lists"]) {
    await story.tell(step);
    expect(story.databases(), step).toBe(databases);
  }
  expect(story.codes().sort()).toEqual(codes);
});

describe("replicas stay replicas", () => {
  it.each(
    sample(3, [
      [TWINS, `${DOWN}, b up db app, a up db app`],
      [SITE, `${DOWN}, ${SITE}`],
      [TWINS, "b rm db, b up db app"],
    ]),
  )("%s, and after the upgrade %s", async (before, after) => {
    const story = await upgraded(before, REPLICAS);
    await story.tell(`${LISTED}, ${after}`);
    expect(story.databases()).toBe(BOTH);
    await story.tell("b stop db");
    expect(story.databases()).toBe("a>a b>a");
  });

  it("but a host that was down has left no trace, so it has to choose", async () => {
    const story = await upgraded(`${SITE}, b down`, REPLICAS);
    await expect(story.tell(`${LISTED}, b up db app:site`)).rejects.toThrow("`weft project share shop`");
  });

  it("until their user follows the warning", async () => {
    const story = await upgraded(SITE, REPLICAS);
    await story.tell(LISTED);
    const { steps } = await expectRemedy(
      "copies-differ",
      () => story.diagnostics("b"),
      () => story.tell("a move shop/db b"),
    );
    expect([steps[0]!.text, story.databases(), story.codes()]).toEqual(["weft project move shop/db b", "a>b b>b", ["a second-copy"]]);
  });
});

it.each(
  sample(2, [
    [SPLIT, "a up db app", LENT, "a>b"],
    [`${SPLIT}, a up db app`, `${DOWN}, a up db app`, SECOND, "a>"],
    [`${SPLIT}, a up db app, b down`, "b share, b up db, a move shop/db b", SECOND, "a>b"],
    [SPLIT, "c share, c up db app", LENT, "a>b c>b"],
  ] as const),
)("a split project keeps its database: %s, and after the upgrade %s", async (before, after, roles, databases) => {
  const story = await upgraded(before, roles, "a b c");
  await story.tell(`${LISTED}, ${after}`);
  expect(story.databases()).toBe(databases);
});

describe("a laptop", () => {
  it("is no replica of the servers' database, although they have replicas", async () => {
    const story = await upgraded(TWINS, REPLICAS, "a b l");
    await story.tell(`${LISTED}, l share, l up db app`);
    expect([story.finds("a", "db"), story.finds("b", "db")]).toEqual(["a b", "a b"]);
  });

  it("gets none of the clients of a site", async () => {
    const story = await upgraded("a up db:vault app, l up db:vault app", {}, "a l");
    await story.tell("a lists, l lists");
    expect(story.finds("a", "db")).toBe("a");
  });

  it("stays a member of a service without a domain, also before Docker has answered", async () => {
    // Under 0.5.0, it became a member without `share`, whose record goes with the others.
    const story = await upgraded("a up db:service app, l share, l up db:service app", {}, "a l");
    await story.tell("a lists");
    expect(story.databases()).toBe("a>a l l>a l");
  });
});
