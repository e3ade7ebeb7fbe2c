// Which host owns `db` in a project without an id. These rules are those of version 0.6.0, and don't change.
import { describe, expect, it } from "vitest";
import type { ProjectOnHost } from "../../../../../src/projects/data/hosts.ts";
import { nextOwners, type OwnerFacts } from "../../../../../src/projects/data/without-id/owners.ts";
import type { Ownership } from "../../../../../src/projects/data-records.ts";
import { APP, DB, dbOn, laptop, SHOP, STAGING, server } from "../../../../support/projects/without-id.ts";

type Given = Partial<OwnerFacts>;

const EARLY = "2026-01-01T00:00:00Z";
const LATE = "2026-01-02T00:00:00Z";
const NOW = "2026-01-03T00:00:00Z";

/** By default, host a has owned `db`, and has removed the project's network. */
function nextOfDb(given: Given): Ownership | undefined {
  const facts: OwnerFacts = {
    before: [dbOn("a")],
    parts: [],
    mayMove: true,
    isMember: () => true,
    hasNetwork: () => false,
    now: NOW,
    ...given,
  };
  return nextOwners(facts).find(({ name }) => name === "db");
}

const RAN = { ...DB, past: "ran" };
const WAS_REPLICA = { ...DB, past: "replica" };
const WAS_DOWN = { ...DB, past: "down" };

describe("the first owner", () => {
  it.each<[string, ProjectOnHost[], string | undefined]>([
    ["a service without data has none", [server("a", { db: APP })], undefined],
    ["the label gives one to a service without data", [server("a", { db: { ...APP, copies: "false" } })], "a"],
    ["a laptop's data has none", [laptop({ db: DB })], undefined],
    ["a server owns it although a laptop was first", [laptop({ db: DB }, { upAt: EARLY }), server("b", { db: DB }, { upAt: LATE })], "b"],
    ["the only copy of version 0.5.0 beats a used copy", [server("a", { db: RAN }), server("b", { db: { ...DB, role: "sole" } })], "b"],
    ["so does a copy that other hosts depend on", [server("a", { db: RAN }), server("b", { db: { ...DB, role: "lent" } })], "b"],
    ["a used copy beats an earlier start", [server("a", { db: DB }, { upAt: EARLY }), server("b", { db: RAN }, { upAt: LATE })], "b"],
    [
      "a copy with data beats an earlier one without",
      [server("a", { db: APP }, { upAt: EARLY }), server("b", { db: DB }, { upAt: LATE })],
      "b",
    ],
    ["of equal copies, the earlier start wins", [server("a", { db: DB }, { upAt: LATE }), server("b", { db: DB }, { upAt: EARLY })], "b"],
    ["of equal starts, the host that joined first wins", [server("b", { db: DB }), server("a", { db: DB })], "a"],
    ["a spare never becomes it", [server("a", { db: { ...RAN, role: "second" } }), server("b", { db: DB })], "b"],
    ["a spare that was a replica can become it", [server("a", { db: { ...WAS_REPLICA, role: "second" } })], "a"],
    ["it is unknown if only spares are left", [server("a", { db: { ...DB, role: "second" } })], ""],
  ])("%s", (_, parts, owner) => {
    expect(nextOfDb({ before: [], parts })?.owner).toBe(owner);
  });

  it("passes its past on to the row", () => {
    expect(nextOfDb({ before: [], parts: [server("a", { db: RAN })] })).toEqual(dbOn("a", { past: "ran" }));
  });
});

describe("replicas from before the upgrade", () => {
  const onShop = server("a", { db: WAS_REPLICA }, { domains: SHOP });

  it.each<[string, ProjectOnHost[], true | undefined]>([
    ["two copies that ran are replicas", [server("a", { db: RAN }), server("b", { db: RAN })], true],
    ["so are two that were down", [server("a", { db: WAS_DOWN }), server("b", { db: WAS_DOWN })], true],
    ["one that ran and one that was down aren't", [server("a", { db: RAN }), server("b", { db: WAS_DOWN })], undefined],
    ["one that ran and a new one aren't", [server("a", { db: RAN }), server("b", { db: DB })], undefined],
    ["a replica stays one while its partner is away", [onShop], true],
    ["copies of different sites aren't replicas", [onShop, server("b", { db: WAS_REPLICA }, { domains: STAGING })], undefined],
  ])("%s", (_, parts, isReplicated) => {
    expect(nextOfDb({ before: [], parts })?.isReplicated).toBe(isReplicated);
  });

  const ran = dbOn("a", { past: "ran" });
  const late = server("b", { db: RAN });

  it.each<[string, Ownership, ProjectOnHost, true | undefined]>([
    ["a replica whose host is upgraded late is recognised", dbOn("a"), server("b", { db: WAS_REPLICA }), true],
    ["so is a copy that ran, if the owner's ran too", ran, late, true],
    ["it isn't while its host is outdated", ran, { ...late, isOutdated: true }, undefined],
    ["it isn't if the row knows it already", { ...ran, had: [...ran.had, { node: "b", arrival: "" }] }, late, undefined],
    ["it isn't after a move", { ...ran, moved: { from: "c", at: EARLY } }, late, undefined],
    ["it isn't if its host keeps it to itself", ran, { ...late, own: ["db"] }, undefined],
  ])("%s", (_, last, part, isReplicated) => {
    expect(nextOfDb({ before: [last], parts: [server("a", { db: DB }), part] })?.isReplicated).toBe(isReplicated);
  });
});

describe("a copy that arrives on host b", () => {
  const ARRIVED = { ...DB, arrival: LATE };
  const onlyDb = server("b", { db: ARRIVED });
  const withApp = server("b", { db: ARRIVED, app: APP });
  const hadCopy = (arrival: string, rest: Partial<Ownership> = {}): Ownership =>
    dbOn("a", { had: [...dbOn("a").had, { node: "b", arrival }], ...rest });
  const site = dbOn("a", { domains: [...SHOP], sites: ["app"] });
  const usedByB = dbOn("a", { clients: ["b"], apps: ["app"] });
  const ownersApp = server("a", { app: APP });
  const ownersOrphan = server("a", { api: APP });

  it.each<[string, Given, string]>([
    ["doesn't take over while the owner has a container", { parts: [server("a", { db: DB }), onlyDb] }, "a"],
    ["takes over after `down` on the owner", { parts: [onlyDb] }, "b"],
    ["takes over from an unknown owner", { before: [dbOn("", { had: [] })], parts: [onlyDb] }, "b"],
    ["doesn't take over while no manager can store that", { parts: [onlyDb], mayMove: false }, "a"],
    ["doesn't take over from a chosen owner that hasn't started yet", { before: [dbOn("a", { had: [] })], parts: [onlyDb] }, "a"],

    ["doesn't take over if its host keeps it to itself", { parts: [{ ...onlyDb, own: ["db"] }] }, "a"],
    ["doesn't take over on a host that may not deploy", { parts: [{ ...onlyDb, mayDeploy: false }] }, "a"],
    ["doesn't take over with other domains", { before: [site], parts: [{ ...withApp, domains: STAGING }] }, "a"],
    ["doesn't take over beside the site's app without its domain", { before: [site], parts: [withApp] }, "a"],
    ["takes over then on an outdated host, which lists domains late", { before: [site], parts: [{ ...withApp, isOutdated: true }] }, "b"],

    ["doesn't take over if it was added to a running project", { parts: [server("b", { db: DB })] }, "a"],
    ["doesn't take over if it was there before the owner's was removed", { before: [hadCopy(LATE)], parts: [ownersApp, onlyDb] }, "a"],
    ["doesn't take over if it has run alone", { parts: [server("b", { db: { ...ARRIVED, past: "alone" } })] }, "a"],

    ["takes over as an older copy after `rm` of only that service", { before: [hadCopy(EARLY)], parts: [ownersApp, withApp] }, "b"],
    ["doesn't take over as an older copy after `down`", { before: [hadCopy(EARLY)], parts: [withApp] }, "a"],
    ["nor if `down` has left an orphan", { before: [hadCopy(EARLY, { apps: ["app"] })], parts: [ownersOrphan, withApp] }, "a"],

    ["doesn't take over if a client merely comes up first after `down`", { before: [usedByB], parts: [withApp] }, "a"],
    ["nor if that `down` has left an orphan", { before: [usedByB], parts: [ownersOrphan, withApp], hasNetwork: () => true }, "a"],
    ["takes over if the client starts only the database", { before: [usedByB], parts: [onlyDb] }, "b"],
    ["takes over on a client after `rm` of all services", { before: [usedByB], parts: [withApp], hasNetwork: () => true }, "b"],
    ["takes over on a client that is outdated", { before: [usedByB], parts: [{ ...withApp, isOutdated: true }] }, "b"],
    [
      "takes over on a client if the owner has left the cluster",
      { before: [usedByB], parts: [withApp], isMember: (node) => node !== "a" },
      "b",
    ],
  ])("%s", (_, given, owner) => {
    expect(nextOfDb(given)?.owner).toBe(owner);
  });

  it("is recorded with the time of its takeover, and without the former owner's domains and apps", () => {
    expect(nextOfDb({ before: [{ ...site, apps: ["app"] }], parts: [onlyDb] })).toEqual({
      ...hadCopy(LATE),
      owner: "b",
      sites: ["app"],
      apps: [],
      moved: { from: "a", at: NOW },
    });
  });
});

describe("the row", () => {
  it("stays while no host has the project", () => {
    expect(nextOfDb({})).toEqual(dbOn("a"));
  });

  it("ends when no host's copy has data any more", () => {
    expect(nextOfDb({ parts: [server("a", { db: APP })] })).toBeUndefined();
  });

  it("lists the owner's apps, its clients and the domains of both", () => {
    const client = server("b", { web: APP }, { uses: ["db"], domains: SHOP, sites: ["web"] });
    const entry = dbOn("a", { apps: ["app"], clients: ["b"], domains: [...SHOP], sites: ["web"] });
    expect(nextOfDb({ parts: [server("a", { db: DB, app: APP }), client] })).toEqual(entry);
  });
});
