// Each case also runs the migration on its own result. test/unit/projects/data/upgrade.test.ts has the real records of 0.7.0.
import { describe, expect, it } from "vitest";
import { readSharing } from "../../../../src/projects/data-records.ts";
import { projectMembers } from "../../../../src/store/migrations/007-project-members.ts";
import type { JsonObject } from "../../../../src/store/migrations/migration.ts";
import type { Json } from "../../../../src/store/store.ts";

function once(stored: JsonObject): JsonObject {
  const entries = new Map(Object.entries(stored));
  for (const [key, value] of [...projectMembers.host!(entries)]) {
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
  }
  return Object.fromEntries(entries);
}

function migrated(stored: JsonObject): JsonObject {
  const result = once(stored);
  expect(once(result)).toEqual(result);
  return result;
}

function migratedRow(claim: Json): Json | undefined {
  const result = projectMembers.row!("claim/shop/b", claim);
  expect(projectMembers.row!("claim/shop/b", result!)).toEqual(result);
  return result;
}

const DB = { name: "db", hasData: true };

/** A claim with `db` on the cluster's network, and the word for its role. */
const claimWith = (role: string, data: JsonObject = {}): JsonObject => ({
  names: ["db"],
  networks: ["1"],
  copies: [{ name: "db", role }],
  data: { services: [DB], own: [], ...data },
});

/** What host b has stored. Unless `row` says otherwise, host a owns `db`. */
interface Host {
  readonly sharing: JsonObject;
  readonly claim?: JsonObject;
  readonly row?: JsonObject;
  readonly isLaptop?: true;
}

function sharingAfter({ sharing, claim, row, isLaptop }: Host): Json | undefined {
  const after = migrated({
    "cluster/self": { id: "b" },
    "cluster/rows/node/b": { role: "worker", labels: isLaptop ? {} : { "weft.deploy": "on" } },
    "cluster/rows/owner/shop": { services: [{ name: "db", owner: "a" }], ...row },
    "network/1": { cluster: true },
    "sharing/shop": { uses: [], own: [], past: [], ...sharing },
    ...(claim && { "claim/shop": claim }),
  })["sharing/shop"];
  if (after !== undefined) expect(readSharing(after)).toEqual(after);
  return after;
}

const ID = { id: "one" };
const SHARED = { choice: "shared" };
const WITH_SPARE = { ...SHARED, spares: ["db"] };
const SEPARATE = { choice: "separate" };
const USED = { joined: "", uses: ["db"] };
const ALONE = { alone: { names: ["db"], data: ["db"], domains: [], hasIpam: true } };
const OWNED_HERE = { services: [{ name: "db", owner: "b" }] };

it.each<[string, Host, Json | undefined]>([
  ["has run `share`", { sharing: SHARED }, SHARED],
  ["has used the owner's data", { sharing: USED }, SHARED],
  ["did so under 0.6.0", { sharing: { uses: ["db"] } }, SHARED],
  ["has a spare", { sharing: USED, claim: claimWith("second") }, WITH_SPARE],
  ["owns the data", { sharing: { joined: "" }, row: OWNED_HERE }, SHARED],
  ["was a member by its id", { sharing: { ...ID, joined: "one" }, row: ID }, { ...SHARED, ...ID }],
  ["is one without the id", { sharing: USED, row: ID, claim: claimWith("second", { membership: "member" }) }, WITH_SPARE],
  ["has run `separate`", { sharing: SEPARATE, row: ID }, SEPARATE],
  ["has done so as the owner", { sharing: SEPARATE, row: { ...ID, ...OWNED_HERE } }, { ...SEPARATE, keepsVisitors: true }],
  ["has clashed", { sharing: { ...ALONE, hasClashed: true } }, SEPARATE],
  ["lacks the project's id", { sharing: ALONE, row: ID }, SEPARATE],
  ["is a laptop with its own data", { sharing: { joined: "", own: ["db"] }, isLaptop: true }, SEPARATE],
  ["is a laptop without any", { sharing: { joined: "" }, isLaptop: true }, SHARED],
  ["has another id", { sharing: { id: "two" }, row: ID }, { id: "two" }],
  ["has the id, and its own data", { sharing: { ...ID, ...ALONE }, row: ID }, ID],
  ["has the id, and other domains", { sharing: ID, row: ID, claim: claimWith("second", { membership: "waiting" }) }, ID],
  ["has kept `db` to itself", { sharing: { joined: "", own: ["db"] } }, { own: ["db"], keepsVisitors: true }],
  ["has only run it on Docker's bridge", { sharing: { alone: { ...ALONE.alone, hasIpam: false } } }, undefined],
])("a host that %s", (_, host, after) => expect(sharingAfter(host)).toEqual(after));

describe("a copy keeps answering", () => {
  const entry = { name: "db", owner: "a", copies: "implied" };
  const hadDb = { ...USED, domains: { db: [] } };

  it.each<[string, Host, string | undefined]>([
    ["if it does so now", { sharing: USED, claim: claimWith("replica") }, ""],
    ["if it did before `down`", { sharing: hadDb, row: { services: [entry] } }, ""],
    ["until the next move", { sharing: hadDb, row: { services: [{ ...entry, moved: { from: "c", at: "noon" } }] } }, "noon"],
    ["since 0.5.0", { sharing: hadDb, row: { services: [{ ...entry, copies: "none", isReplicated: true }] } }, ""],
    ["but not a new one", { sharing: USED, row: { services: [entry] } }, undefined],
    ["nor a spare", { sharing: hadDb, row: { services: [entry] }, claim: claimWith("second") }, undefined],
    ["nor one that was a spare by the id before `down`", { sharing: hadDb, row: { ...ID, services: [entry] } }, undefined],
  ])("%s", (_, host, movedAt) => {
    const { spares: _spares, ...after } = sharingAfter(host) as typeof WITH_SPARE;
    expect(after).toEqual({ ...SHARED, replicas: movedAt === undefined ? undefined : [{ name: "db", movedAt }] });
  });
});

it.each<[word: string, data: JsonObject, role: string, membership: string]>([
  ["sole", {}, "owner", "member"],
  ["lent", {}, "owner", "member"],
  ["replica", {}, "copy", "member"],
  ["second", {}, "spare", "member"],
  ["remote", {}, "spare", "member"],
  ["second", { own: ["db"] }, "own", "waiting"],
  ["second", { own: ["db"], isSeparate: true }, "own", "separate"],
  ["second", { own: ["db"], membership: "other" }, "own", "other"],
])("a claim with %s and %j has the role %s and is %s, in a host's store and in the cluster's rows", (word, data, role, membership) => {
  const after = claimWith(word, { ...data, membership, services: [{ ...DB, role }] });
  expect(migratedRow(claimWith(word, data))).toEqual(after);
  expect(migrated({ "claim/shop": claimWith(word, data) })["claim/shop"]).toEqual(after);
});

describe("a claim of 0.5.0", () => {
  const claim = { names: ["app", "db"], networks: ["1"], copies: [{ name: "db", role: "lent", since: "noon" }] };

  it("gets its services, and makes its host a member", () => {
    const data = { membership: "member", services: [{ name: "app" }, { ...DB, role: "owner", isRunning: true }] };
    const after = migrated({ "claim/shop": claim, "network/1": { cluster: true } });
    expect([after["claim/shop"], migratedRow(claim)]).toEqual([
      { ...claim, data },
      { ...claim, data },
    ]);
    expect(after["sharing/shop"]).toMatchObject(SHARED);
  });

  it("stays as it is on a host-only network", () => {
    const stored = { "claim/shop": claim, "network/1": { cluster: false } };
    expect(migrated(stored)).toEqual(stored);
  });
});

it("forgets a project's domains, and the project if it had nothing else", () => {
  const empty = { networks: [], services: [] };
  const domains = { app: ["shop.example.com"] };
  const stored = { "project/a": { ...empty, domains }, "project/b": { ...empty, networks: [{}], domains }, "project/c": empty };
  expect(migrated(stored)).toEqual({ "project/b": { ...empty, networks: [{}] }, "project/c": empty });
});

it.each<[Json]>([[null], [7], [[]], [{ names: 1, data: "none", uses: "none" }]])("leaves the damaged value %j unchanged", (value) => {
  const stored = Object.fromEntries(["claim/shop", "sharing/shop", "project/shop", "cluster/self"].map((key) => [key, value]));
  expect(migrated(stored)).toEqual(stored);
  expect(migratedRow(value)).toEqual(value);
});

it("leaves a damaged record unchanged beside a claim, and damaged services in a claim", () => {
  expect(migrated({ "claim/shop": claimWith("lent"), "sharing/shop": 7 })["sharing/shop"]).toBe(7);
  for (const services of ["none", [7]]) expect(migratedRow(claimWith("lent", { services }))).toEqual(claimWith("lent", { services }));
});
