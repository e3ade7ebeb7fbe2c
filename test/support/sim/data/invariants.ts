// The invariants of projects with data. They compare what users see (sights.ts) with what they know (model.ts).
//
// Most hold after every step. Those that need an answer from another host only hold once the hosts have been in touch.
import assert from "node:assert/strict";
import { type HostFacts, LAPTOP, MANAGER, type Model } from "./model.ts";
import { asksForCopies, domainsOf, runs, type Sight } from "./sights.ts";

/** A host whose daemon runs. */
interface Subject {
  readonly model: Model;
  readonly name: string;
  readonly host: HostFacts;
  readonly sight: Sight;
}

const hasCode = ({ messages }: Sight, ...codes: string[]): boolean => messages.some(({ code }) => codes.includes(code));
const sharesDomain = (one: Sight | undefined, other: Sight | undefined): boolean =>
  domainsOf(one).some((domain) => domainsOf(other).includes(domain));

/** 1. The names, the VIP and the domains of a service with an owner only reach that host. */
function onlyTheOwnerAnswers({ model, name, host, sight }: Subject): void {
  const { owner, db, spans, vip } = sight;
  if (owner === undefined || !model.isCurrent(name)) return;
  const isAllowed = (other: string): boolean => other === owner || model.mayCopy(other) || !model.isCurrent(other);
  // A domain in the labels of `db` leads to the same service.
  assert.ok(vip.every(isAllowed), `1: the VIP on ${name} leads to ${vip.join(" and ")}, but the owner is ${owner}`);
  if (!spans || db === null) return;
  assert.deepEqual(
    db.filter((other) => other !== name && !isAllowed(other)),
    [],
    `1: db on ${name} leads to other data than ${owner}'s`,
  );
  if (db.includes(name) && !isAllowed(name)) {
    assert.deepEqual(db, [name], `1: db on ${name} leads to two sets of data`);
    assert.ok(!host.isBound, `1: ${name} has left the data of ${owner} for its own`);
  }
  const mustReach = name === owner || (host.isBound && host.choice !== "separate");
  if (mustReach && owner !== "" && model.isCurrent(owner) && runs(model.at(owner).sight, "db") && model.at(owner).sight!.spans)
    assert.ok(db.includes(owner) || model.at(owner).choice === "separate", `1: db on ${name} doesn't lead to its owner ${owner}`);
}

/** 1. A new copy with the owner's domain is a spare, so `up` on two hosts gives two apps and one database. */
function commonDomainMeansOneDatabase({ model, name, host, sight }: Subject): void {
  const { owner, db, spans } = sight;
  if (!owner || owner === name || !spans || name === LAPTOP || !model.isCurrent(name) || !model.isCurrent(owner)) return;
  if (host.hasRunAlone || host.choice === "separate" || model.mayCopy(name)) return;
  if (model.at(owner).sight!.spans && sharesDomain(sight, model.at(owner).sight))
    assert.ok(!db?.includes(name), `1: ${name} serves the site of ${owner} from other data`);
}

/** 2. Only a command or the manual's steps change the owner, and these do. */
function onlyUsersMove(model: Model): void {
  const { isAlive, sight } = model.at(MANAGER);
  if (!isAlive || sight === undefined) return;
  const { owner } = sight;
  if (model.chosen !== undefined) assert.equal(owner, model.chosen, "2: `move` has had no effect");
  if (model.chosen !== undefined || owner === model.owner) return;
  assert.notEqual(owner, LAPTOP, "2: a laptop has become the owner");
  if (model.ownerFacts === undefined) return;
  if (owner === "" && !model.ownerFacts.isJoined) return;
  assert.ok(owner, `2: the owner ${model.owner} was forgotten`);
  assert.ok(model.at(owner).isHeir, `2: ${owner} has taken over from ${model.owner}`);
}

/** 2. The first host to run `db` owns it, and so does one that follows the manual. */
function firstAndHeirOwn({ model, name, host, sight }: Subject): void {
  if (!model.isCurrent(name) || name === LAPTOP || !sight.spans || !runs(sight, "db")) return;
  assert.notEqual(sight.owner, undefined, `2: db runs on ${name}, and has no owner`);
  const former = model.ownerFacts;
  if (!host.isHeir || former === undefined || former.deployment !== host.deployment) return;
  const isKnownRemoved = !former.isJoined || model.isCurrent(model.owner!);
  const isPlain = !host.isApart && !host.hasRunAlone && host.choice !== "separate" && !model.isAwaited;
  const heirs = model.named(({ isHeir }) => isHeir);
  const mayBeRestart = host.hasLackedDb && !former.isUp && former.isJoined;
  if (isKnownRemoved && isPlain && heirs.length === 1 && !former.has("db") && !mayBeRestart)
    assert.equal(sight.owner, name, `2: the manual's steps haven't moved db to ${name}`);
}

/** 3. Separate projects never reach each other's containers. */
function separateStaysSeparate({ model, name, host, sight }: Subject): void {
  const others = (found: readonly string[] | null): string[] => (found ?? []).filter((other) => other !== name);
  const isDeveloped = name === LAPTOP && host.choice !== "share" && (host.volume !== undefined || runs(sight, "db"));
  if (isDeveloped) assert.deepEqual(others(sight.db), [], "3: a laptop with its own db uses the cluster's");
  if (host.choice === "separate" || !sight.spans)
    assert.deepEqual(others([...(sight.db ?? []), ...(sight.app ?? [])]), [], `3: the separate project on ${name} reaches other hosts`);
  for (const other of others(sight.db)) {
    const there = model.at(other);
    if (other === LAPTOP && model.isCurrent(name))
      assert.ok(sight.owner === undefined || (there.choice === "share" && model.mayCopy(other)), `3: ${name} uses a laptop's data`);
    if (host.isBound || host.choice === "share" || model.mayCopy(name)) continue;
    if (host.isApart && !host.file.join().match(/:site|:vault/)) assert.fail(`3: ${name} has left its own data for that of ${other}`);
    // Without a domain, nothing tells a namesake's first start from the move that the owner's user has begun.
    if (runs(sight, "db") || (host.volume !== undefined && !host.hasOwned))
      assert.equal(there.deployment, host.deployment, `3: ${name} uses the data of its namesake on ${other}`);
  }
  if (host.isApart && host.has("app") && !model.mayCopy(name) && sight.db?.includes(name) && sight.owner !== name && name !== LAPTOP)
    assert.deepEqual(others(sight.app), [], `3: ${name} has its own data, and reaches other data through an app`);
}

/** 3. A project from before the join stays off the network of its namesake, and no name leads to an app that has other data. */
function namesakesStayOut({ model, name, host, sight }: Subject): void {
  assert.ok(!host.hasClashed || !sight.spans, `3: the project that ${name} has brought has merged with its namesake`);
  if (!model.isCurrent(name) || !host.has("app") || name === LAPTOP) return;
  const hasOtherData = (other: string): boolean => model.at(other).isApart && model.isCurrent(other) && !model.mayCopy(other);
  // A domain asks for load balancing, also between projects that may be different.
  const isBalanced = (other: string): boolean => asksForCopies(model.at(other).sight!.containers.get("app")?.labels);
  const strangers = (sight.app ?? []).filter(
    (other) => other !== name && other !== sight.owner && hasOtherData(other) && !isBalanced(other),
  );
  assert.deepEqual(strangers, [], `3: app on ${name} leads to an app with other data`);
}

/** 5. A site that a host has brought keeps its service, its data and its restriction there. */
function broughtSiteStays({ model, name, host, sight }: Subject): void {
  if (host.brought === undefined || host.isDrained || name === LAPTOP) return;
  if (!model.mayCopy(name))
    assert.deepEqual(
      (sight.db ?? []).filter((other) => other !== name),
      [],
      `5: the site that ${name} has brought uses other data`,
    );
  const container = [...sight.containers.values()].find(({ labels, isRunning }) => isRunning && labels["weft.domain"] !== undefined);
  if (container === undefined || (sight.spans && !model.isCurrent(name))) return;
  const site = sight.sites.find(({ domain, backends }) => domain === host.brought && backends.includes(name));
  assert.ok(site !== undefined, `5: ${name} no longer serves ${host.brought}`);
  assert.equal(site.isRestricted, container.labels["weft.domain"]!.includes("from="), `5: ${host.brought} has another restriction`);
}

/** 6. The cluster's visitors reach neither a laptop nor a site that stays on its host. */
function noNewEntrance({ model, name, sight }: Subject): void {
  for (const { domain, isOfCluster, backends } of sight.sites) {
    if (!isOfCluster)
      assert.deepEqual(
        backends.filter((other) => other !== name),
        [],
        `6: ${name}'s own ${domain} leads to other hosts`,
      );
    if (!isOfCluster || name === LAPTOP) continue;
    const isClosed = (other: string): boolean => other === LAPTOP || !model.at(other).sight!.spans;
    assert.deepEqual(backends.filter(isClosed), [], `6: the cluster's ${domain} leads to a laptop or a host-only site`);
    assert.ok(model.sharedDomains.has(domain), `6: the host-only ${domain} has become the cluster's`);
  }
}

/** 8. Hosts that are in touch agree, and say where data isn't used or is split. advice.ts runs what they advise. */
function hostsAgreeAndTell({ model, name, host, sight }: Subject): void {
  if (!model.isCurrent(name)) return;
  const { owner, db, spans } = sight;
  assert.equal(owner, model.at(MANAGER).sight!.owner, `8: ${name} and the manager show different owners`);
  if (!spans || !runs(sight, "db") || host.isDrained) return;
  const isSpare = !db!.includes(name);
  assert.equal(hasCode(sight, "second-copy"), isSpare, `8: on ${name}, db is ${isSpare ? "a spare without an error" : "no spare"}`);
  if (isSpare || owner === undefined || owner === name || name === LAPTOP) return;
  const labels = sight.containers.get("db")!.labels;
  const isSideBySide = db!.some((other) => other !== name && other !== LAPTOP);
  if (labels["weft.copies"] === "true" || (asksForCopies(labels) && labels["weft.domain"] === undefined)) return;
  if (isSideBySide || !model.mayCopy(name))
    assert.ok(
      hasCode(sight, "project-clash", "project-not-separated", "data-split", "copies-differ"),
      `8: nothing says that ${name} uses other data than ${owner}`,
    );
}

const OF_EACH_HOST = [
  onlyTheOwnerAnswers,
  commonDomainMeansOneDatabase,
  firstAndHeirOwn,
  separateStaysSeparate,
  namesakesStayOut,
  broughtSiteStays,
  noNewEntrance,
  hostsAgreeAndTell,
];

/** Throws at the first violation. Invariant 7 is about the steps themselves (simulation.ts). */
export function checkInvariants(model: Model): void {
  onlyUsersMove(model);
  for (const name of model.named(({ isAlive, sight }) => isAlive && sight !== undefined)) {
    const host = model.at(name);
    for (const check of OF_EACH_HOST) check({ model, name, host, sight: host.sight! });
  }
}
