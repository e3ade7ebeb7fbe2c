// The role of a host's copy in a project without an id. These rules are those of version 0.6.0, and don't change.
// Unless a row says otherwise, host a owns `db`, and host b has just started `db` and `app`.
import { describe, expect, it } from "vitest";
import type { Role } from "../../../../../src/projects/data/answering.ts";
import { type RoleFacts, rolesOf } from "../../../../../src/projects/data/without-id/roles.ts";
import { NO_SHARING, type Sharing } from "../../../../../src/projects/data-records.ts";
import { APP, DB, dbOn, laptop, SHOP, STAGING, server } from "../../../../support/projects/without-id.ts";

type Given = Partial<RoleFacts>;

const BOTH = { db: DB, app: APP };
const OWNER = server("a", BOTH);

const factsOf = (given: Given): RoleFacts => ({
  self: server("b", BOTH),
  others: [OWNER],
  owners: [dbOn("a")],
  sharing: NO_SHARING,
  isComplete: true,
  recorded: [],
  ...given,
});

const remembering = (sharing: Partial<Sharing>): Given => ({ sharing: { ...NO_SHARING, ...sharing } });

const OWNERS_DOMAIN: Given = { owners: [dbOn("a", { domains: [...SHOP] })] };
const COMMON_DOMAIN: Given = { ...OWNERS_DOMAIN, self: server("b", BOTH, { domains: SHOP }) };
const OWNER_ASKS: Given = { owners: [dbOn("a", { copies: "true" })] };
const OWNER_IMPLIES: Given = { owners: [dbOn("a", { copies: "implied" })] };
const SPLIT: Given = { others: [OWNER, server("c", { app: APP }, { uses: ["db"] })] };
const KEPT_ITS_OWN = remembering({ own: ["db"] });

const ASKING = { ...DB, copies: "true" };
const IMPLYING = { ...DB, copies: "implied" };
const movedFromB = { from: "b", at: "2026-01-01T00:00:00Z" };

describe("the role of db", () => {
  it.each<[string, Given, Role]>([
    ["the owner's copy is the owner", { self: OWNER, others: [] }, "owner"],
    ["the owner stays the owner after `separate`", { self: OWNER, others: [], ...remembering({ choice: "separate" }) }, "owner"],

    ["`separate` beats a common domain", { ...COMMON_DOMAIN, ...remembering({ choice: "separate" }) }, "own"],

    ["`share` makes a spare without a domain", remembering({ choice: "shared" }), "spare"],
    ["`share` makes a laptop's copy a spare", { self: laptop(BOTH), ...remembering({ choice: "shared" }) }, "spare"],
    [
      "`share` makes a real copy if both ask for it",
      { ...OWNER_ASKS, self: server("b", { db: ASKING }), ...remembering({ choice: "shared" }) },
      "copy",
    ],
    ["`move` makes the former owner a spare", { owners: [dbOn("a", { moved: { ...movedFromB, isChosen: true } })] }, "spare"],
    ["a takeover leaves the former owner its own data", { owners: [dbOn("a", { moved: movedFromB })] }, "own"],

    ["a laptop keeps its own copy despite a common domain", { ...OWNERS_DOMAIN, self: laptop(BOTH, { domains: SHOP }) }, "own"],
    ["a laptop keeps its own copy despite its labels", { ...OWNER_ASKS, self: laptop({ db: ASKING }) }, "own"],
    [
      "a laptop that was balanced before the upgrade stays so",
      { ...OWNER_IMPLIES, self: laptop({ db: { ...IMPLYING, past: "ran" } }) },
      "copy",
    ],
    [
      "a server that may no longer deploy keeps the database that it has used",
      { self: laptop(BOTH), recorded: ["db"], ...remembering({ uses: ["db"] }) },
      "spare",
    ],

    ["a host that has used the owner's copy gets a spare", remembering({ uses: ["db"] }), "spare"],
    [
      "the label on both makes a real copy, also of used data",
      { ...OWNER_ASKS, self: server("b", { db: { ...ASKING, past: "alone" } }) },
      "copy",
    ],
    ["the label on this host alone makes no real copy", { self: server("b", { db: ASKING }) }, "own"],

    ["a host that has kept its own copy goes on without a common domain", { ...SPLIT, ...KEPT_ITS_OWN }, "own"],
    [
      "it also goes on while it has no container",
      { ...OWNERS_DOMAIN, self: server("b", { app: APP }, { domains: SHOP }), ...KEPT_ITS_OWN },
      "own",
    ],
    [
      "it also goes on with a common domain if its data has been in use",
      { ...OWNERS_DOMAIN, self: server("b", { db: { ...DB, past: "ran" } }, { domains: SHOP }), ...KEPT_ITS_OWN },
      "own",
    ],
    ["its unused copy becomes a spare when a common domain appears", { ...COMMON_DOMAIN, ...KEPT_ITS_OWN }, "spare"],

    ["a domain or service label on both makes a real copy", { ...OWNER_IMPLIES, self: server("b", { db: IMPLYING }) }, "copy"],
    ["replicas from before the upgrade stay real copies", { owners: [dbOn("a", { isReplicated: true })] }, "copy"],

    [
      "such labels don't merge data that has been used alone",
      { ...OWNER_IMPLIES, self: server("b", { db: { ...IMPLYING, past: "alone" } }) },
      "own",
    ],
    [
      "a common domain doesn't replace data that has been in use",
      { ...OWNERS_DOMAIN, self: server("b", { db: { ...DB, past: "ran" } }, { domains: SHOP }) },
      "own",
    ],

    ["a common domain makes a spare", COMMON_DOMAIN, "spare"],
    ["a common domain doesn't wait for Docker's list", { ...COMMON_DOMAIN, isComplete: false }, "spare"],
    [
      "a copy that was down at the upgrade counts as unused",
      { ...OWNERS_DOMAIN, self: server("b", { db: { ...DB, past: "down" } }, { domains: SHOP }) },
      "spare",
    ],

    ["without a common domain, the role waits for Docker's list", { isComplete: false }, "pending"],

    ["a third host of a split project gets a spare", SPLIT, "spare"],
    ["it keeps its own copy if it has a service that no other server has", { ...SPLIT, self: server("b", { ...BOTH, api: APP }) }, "own"],
    ["it keeps its own copy if only the owner has a domain", { ...SPLIT, ...OWNERS_DOMAIN }, "own"],
    [
      "a laptop that uses the owner's copy doesn't make a project split",
      { others: [OWNER, laptop({ app: APP }, { uses: ["db"] })] },
      "own",
    ],
    ["a second host without a domain keeps its own copy", {}, "own"],
    ["a second host with another domain keeps its own copy", { ...OWNERS_DOMAIN, self: server("b", BOTH, { domains: STAGING }) }, "own"],
  ])("%s", (_, given, role) => {
    expect(rolesOf(factsOf(given)).roles.get("db")).toBe(role);
  });
});

const OTHER_DATA: Given = {
  self: server("b", { postgres: DB, app: APP }),
  owners: [dbOn("a"), dbOn("b", { name: "postgres" })],
};

describe("the names that only lead to this host", () => {
  it.each<[string, Given, string[], string[]]>([
    ["a spare keeps none", COMMON_DOMAIN, [], []],
    ["a host with its own db also keeps its app", {}, ["app", "db"], ["app", "db"]],
    ["a service that no other server has isn't contested", { self: server("b", { db: DB, api: APP }) }, ["api", "db"], ["db"]],
    ["a pending copy is kept, but not contested", { isComplete: false }, ["db"], []],
    ["a laptop keeps data that has no owner", { self: laptop({ cache: DB, app: APP }) }, ["cache"], []],
    ["a host whose data has another name keeps its app", OTHER_DATA, ["app"], ["app"]],
  ])("%s", (_, given, keptHere, contested) => {
    const roles = rolesOf(factsOf(given));
    expect(roles.keptHere).toEqual(keptHere);
    expect(roles.contested).toEqual(contested);
  });
});

describe("what the host remembers", () => {
  const past = [{ name: "db", how: "ran" }];

  it.each<[string, Given, Partial<Sharing>]>([
    ["a spare has used the owner's copy", COMMON_DOMAIN, { uses: ["db"] }],
    ["so has an app without a db", { self: server("b", { app: APP }) }, { uses: ["db"] }],
    ["a laptop's app leaves no trace", { self: laptop({ app: APP }) }, {}],
    ["a host with its own db remembers all that it keeps", {}, { own: ["app", "db"] }],
    ["it remembers nothing until the labels of its db are known", { self: server("b", { db: { hasData: true }, app: APP }) }, {}],
    ["a pending copy leaves no trace", { isComplete: false }, {}],
    ["a host whose data has another name stays apart", OTHER_DATA, { isApart: true, own: ["app"] }],
    ["a copy's past is kept until the row has recorded the copy", { self: OWNER, others: [], ...remembering({ past }) }, { past }],
    ["then its past is forgotten", { self: OWNER, others: [], recorded: ["db"], ...remembering({ past }) }, {}],
  ])("%s", (_, given, sharing) => {
    expect(rolesOf(factsOf(given)).sharing).toEqual({ ...NO_SHARING, ...sharing });
  });
});
