// The rules of docs/data-owners.md, as a table. Host a owns `db` of the project with the id "production", and has run `web`
// with a domain. Each row says what happens on host b.
import { describe, expect, it } from "vitest";
import type { ListedContainer } from "../../../../src/projects/claim.ts";
import { type ProjectOnHost, projectOnHost } from "../../../../src/projects/data/hosts.ts";
import { type PlacementFacts, placementFrom } from "../../../../src/projects/data/placement.ts";
import { NO_SHARING, type Owners, type Sharing } from "../../../../src/projects/data-records.ts";

type Service = Omit<ListedContainer, "project" | "networks">;

const ID = "production";
const MONDAY = "2027-01-04T00:00:00.000Z";
const TUESDAY = "2027-01-05T00:00:00.000Z";

const DB: Service = { composeName: "db", dataPath: "/data", copies: "none", domains: [] };
const WEB: Service = { composeName: "web", copies: "implied", domains: ["shop.example.com"] };
const STAGING: Service = { ...WEB, domains: ["staging.example.com"] };

const ROW: Owners = {
  id: ID,
  services: [{ name: "db", owner: "a", since: MONDAY, hasData: true, copies: "false", domains: [], had: [] }],
  domains: { db: [], web: ["shop.example.com"] },
};

interface Row {
  readonly starts: readonly Service[];
  /** Unless it says otherwise, the host's files have the project's id. */
  readonly remembers?: Partial<Sharing>;
  readonly hasNoId?: true;
  readonly facts?: Partial<PlacementFacts>;
}

function factsOf({ starts, remembers, hasNoId, facts }: Row): PlacementFacts {
  const sharing = { ...NO_SHARING, ...(!hasNoId && { id: ID }), ...remembers };
  const listed = starts.map((one) => ({ ...one, project: "shop", networks: ["network"], isRunning: true }));
  const running = new Map(starts.map(({ composeName }) => [composeName, { startedAt: TUESDAY, labels: {} }]));
  return {
    row: ROW,
    seen: [],
    host: { node: "b", name: "b", number: 2, mayDeploy: true },
    others: [],
    containers: { running, listed, isOfCluster: () => true, before: undefined, sharing },
    listed,
    sharing,
    mayMove: true,
    isMember: () => true,
    hasNetwork: () => false,
    now: TUESDAY,
    ...facts,
  };
}

/** Host a, while it runs these services. */
function onA(...starts: Service[]): ProjectOnHost[] {
  const host = { node: "a", name: "a", number: 1, mayDeploy: true };
  const { claimed } = placementFrom(factsOf({ starts, facts: { host } })).here!;
  return [projectOnHost(host, { names: [], services: [], ...claimed })];
}

/** "member: db is spare; a owns db" */
function outcomeOf(row: Row): string {
  const { membership, owners, here } = placementFrom(factsOf(row));
  const roles = Array.from(here!.roles, ([name, role]) => `${name} is ${role}`).join(", ");
  return `${membership?.kind}: ${roles || "no copy"}; ${owners.map(({ name, owner }) => `${owner} owns ${name}`).join(", ")}`;
}

function table(rows: readonly (readonly [sentence: string, row: Row, outcome: string])[]): void {
  it.each(rows)("%s", (_, row, outcome) => expect(outcomeOf(row)).toBe(outcome));
}

const SPARE = "member: db is spare; a owns db";
const COPIES = { ...DB, copies: "true" };
const VAULT: Service = { ...WEB, dataPath: "/vault", copies: "false" };
const READING = { ...WEB, copies: "false", hasReadOnlyMount: true };

describe("the same name and id are one project", () => {
  table([
    ["the first server to start a service owns its data", { starts: [DB], facts: { row: undefined } }, "member: db is owner; b owns db"],
    ["an app uses the owner's data", { starts: [WEB] }, "member: no copy; a owns db"],
    ["a second copy is a spare", { starts: [DB, WEB] }, SPARE],
    ["also without a domain", { starts: [DB] }, SPARE],
    [
      "a domain doesn't ask for copies of data",
      { starts: [{ ...VAULT, copies: "implied" }], facts: { others: onA({ ...VAULT, copies: "implied" }) } },
      "member: web is spare; a owns db, a owns web",
    ],
    ["weft.copies on both hosts does", { starts: [COPIES], facts: { others: onA(COPIES) } }, "member: db is copy; a owns db"],
    ["but not only on the copy", { starts: [COPIES], facts: { others: onA(DB) } }, SPARE],
    ["or only on the owner", { starts: [DB], facts: { others: onA(COPIES) } }, SPARE],
    [":ro beats the label that converting writes", { starts: [READING], facts: { others: onA(READING) } }, "member: no copy; a owns db"],
    [
      "without a domain, that label gives an owner to a service without data",
      { starts: [{ composeName: "cron", copies: "false", hasReadOnlyMount: true, domains: [] }] },
      "member: cron is owner; b owns cron, a owns db",
    ],
  ]);
});

describe("only `weft project move` changes an owner", () => {
  const movedTo = (since: string): PlacementFacts["seen"] => [{ name: "db", owner: "b", since }];
  table([
    ["not `down` on the owner", { starts: [DB], facts: { others: [] } }, SPARE],
    ["not `rm` on the owner", { starts: [DB], facts: { others: onA(WEB) } }, SPARE],
    ["not the removal of its host", { starts: [DB], facts: { isMember: () => false } }, SPARE],
    ["not a backup from before a move", { starts: [DB], facts: { seen: movedTo(TUESDAY) } }, "member: db is owner; b owns db"],
    ["not a host that has missed a move", { starts: [DB], facts: { seen: movedTo("2027-01-03T00:00:00.000Z") } }, SPARE],
  ]);
});

describe("another id is another project", () => {
  const OTHER = "other: db is own, web is own; a owns db";
  table([
    ["also with the same domain", { starts: [DB, WEB], remembers: { id: "staging" } }, OTHER],
    ["also on a host that has run the project", { starts: [DB, WEB], remembers: { id: "staging", joined: ID } }, OTHER],
    ["so is a new copy without an id", { starts: [DB, WEB], hasNoId: true }, OTHER],
    ["but not one that ran before the project got its id", { starts: [DB, WEB], hasNoId: true, remembers: { joined: "" } }, SPARE],
    ["and so is a new copy with an id, if the project has none", { starts: [DB, WEB], facts: { row: { services: ROW.services } } }, OTHER],
  ]);
});

describe("people copy files", () => {
  const WAITING = "waiting: db is own, web is own; a owns db";
  const alone = { names: ["db"], data: ["db"], domains: [], hasIpam: false };
  const laptop = { host: { node: "l", name: "l", number: 3, mayDeploy: false } };
  table([
    ["a copy waits if its data has been in use", { starts: [DB, WEB], remembers: { alone } }, WAITING],
    ["until `share`", { starts: [DB, WEB], remembers: { alone, choice: "shared" } }, SPARE],
    ["a copy waits if it has other domains", { starts: [DB, STAGING] }, WAITING],
    ["or none", { starts: [DB, { ...WEB, domains: [] }] }, WAITING],
    ["also on a host that has run the project", { starts: [DB, STAGING], remembers: { joined: ID, domains: ROW.domains! } }, WAITING],
    [
      "but not because the owner has changed its domain",
      { starts: [DB, WEB], remembers: { joined: ID, domains: ROW.domains! }, facts: { others: onA(DB, STAGING) } },
      SPARE,
    ],
    ["`separate` holds although the id matches", { starts: [DB], remembers: { choice: "separate" } }, "separate: db is own; a owns db"],
    ["a laptop uses the cluster's data", { starts: [WEB], facts: laptop }, "member: no copy; a owns db"],
    ["unless it has its own copy", { starts: [DB, WEB], facts: laptop }, "separate: db is own, web is own; a owns db"],
    ["or has had one", { starts: [WEB], remembers: { own: ["db"] }, facts: laptop }, "separate: web is own; a owns db"],
  ]);
});
