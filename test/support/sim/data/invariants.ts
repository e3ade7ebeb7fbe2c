// The invariants of test/sim/project-data.test.ts. They compare what users see (sights.ts) with what they know (model.ts).
//
// Those about what a name must never lead to hold after every step. The others only hold once the hosts have been in touch.
import assert from "node:assert/strict";
import { type HostFacts, LAPTOP, MANAGER } from "./host-facts.ts";
import type { Model } from "./model.ts";
import { hasCode, runs, type Sight } from "./sights.ts";

/** A host of the cluster whose daemon runs. */
interface Subject {
  readonly model: Model;
  readonly host: HostFacts;
  readonly sight: Sight;
}

const without = (found: readonly string[] | null, ...allowed: string[]): string[] => (found ?? []).filter((one) => !allowed.includes(one));

/** As `weft project ls` shows it. */
const shownName = (owner: HostFacts): string => (owner.isJoined ? owner.name : "");

/** The hosts behind the cluster's domains. */
const visited = ({ sites }: Sight): string[] => sites.flatMap(({ isOfCluster, backends }) => (isOfCluster ? backends : []));

/** 1. Only members get onto the cluster's network, and they do get there. simulation.ts checks the refusals. */
function filesMakeNoMember({ model, host }: Subject): void {
  const membership = model.membershipOf(host);
  if (host.spans) assert.ok(membership === "member" || host.isLeaving, `1: ${host.name} is "${membership}", but on the cluster's network`);
}

/** 2. No owner changes without `move`, and hosts that are in touch agree. */
function onlyMoveChangesTheOwner({ model, host, sight }: Subject): void {
  if (host.name !== MANAGER && !model.isInTouch(host)) return;
  const allowed = model.owner === undefined ? [undefined] : model.ownersFor(host).map(shownName);
  assert.ok(
    allowed.some((name) => name === sight.owner),
    `2: ${host.name} shows the owner "${sight.owner}" instead of "${allowed.join('" or "')}"`,
  );
  if (model.isWhole && model.isSure) assert.equal(sight.id, model.project?.id, `2: ${host.name} shows the id "${sight.id}"`);
}

/** The hosts whose `db` may answer this one's clients. */
function mayAnswer(model: Model, host: HostFacts): string[] {
  const mayCopy = (one: HostFacts): boolean =>
    one.asksForCopies && (model.project!.hasCopies !== false || !model.isInTouch(host) || !model.isCurrent(one));
  return [...model.ownersFor(host).filter(({ isJoined }) => isJoined), ...model.hosts.filter(mayCopy)].map(({ name }) => name);
}

/** 3. A member's names, the VIP and the visitors of `db` only reach the owner, and they do reach it. */
function onlyTheOwnerAnswers({ model, host, sight }: Subject): void {
  const { name } = host;
  const { owner } = model;
  if (owner === undefined) return;
  const allowed = mayAnswer(model, host);
  // A host that is out of touch may still say that it serves.
  if (model.isInTouch(host)) assert.deepEqual(without(sight.vip, ...allowed), [], `3: the VIP on ${name} leads to a spare`);
  if (!model.takesPart(host) || sight.db === null) return;
  assert.deepEqual(without(sight.db, ...allowed), [], `3: db on ${name} leads to other data than the owner's`);
  if (!model.isSure || !model.isCurrent(host) || !model.isCurrent(owner)) return;
  // The managers keep a laptop's containers out of a project with domains.
  const isWithheld = owner.name === LAPTOP && model.sharedDomains.size > 0;
  const isServing = model.takesPart(owner) && runs(owner.sight, "db") && !owner.isDrained && !isWithheld;
  if (isServing) assert.ok(sight.db.includes(owner.name), `3: db on ${name} misses its owner`);
}

/** 3. Members reach each other's apps, whatever their files say. */
function membersAreOneProject({ model, host, sight }: Subject): void {
  const isServing = (one: HostFacts): boolean => model.takesPart(one) && model.isCurrent(one) && one.name !== LAPTOP && !one.isDrained;
  if (!model.isSure || !isServing(host) || sight.app === null) return;
  const apps = model.hosts.filter((one) => isServing(one) && !one.isStranger && runs(one.sight, "app"));
  if (apps.length > 0) assert.ok(sight.app.length > 0, `3: app on ${host.name} leads nowhere, although it runs on ${apps[0]!.name}`);
}

/** 4. Separate, other and waiting copies only reach their own host. */
function outsidersStayOut({ model, host, sight }: Subject): void {
  if (model.takesPart(host) || sight.db === null) return;
  const what = `4: the copy on ${host.name} is "${model.membershipOf(host)}"`;
  assert.deepEqual(without([...sight.db, ...sight.app!], host.name), [], `${what}, but reaches other hosts`);
  const isSettled = model.isCurrent(host) && model.isSure && !host.isDrained;
  if (runs(sight, "db") && isSettled) assert.deepEqual(sight.db, [host.name], `${what}, but lacks its own db`);
}

/** 4. Neither the cluster's names nor its visitors reach them. An owner that separates serves until its network is recreated. */
function nothingReachesOutsiders({ model, host, sight }: Subject): void {
  if (!model.isInTouch(host)) return;
  const reached = [...(model.takesPart(host) ? [...(sight.db ?? []), ...(sight.app ?? [])] : []), ...visited(sight)];
  const isOutsider = (one: HostFacts): boolean => !model.takesPart(one) && model.isCurrent(one) && !(one.keepsVisitors && one.spans);
  for (const other of reached.map((name) => model.at(name)))
    assert.ok(!isOutsider(other), `4: ${host.name} reaches the copy on ${other.name}, which is "${model.membershipOf(other)}"`);
}

/** 5. A site that a host has brought keeps its service and its restriction there. */
function broughtSiteStays({ host, sight }: Subject): void {
  const { name, brought } = host;
  const container = [...sight.containers.values()].find(({ labels, isRunning }) => isRunning && labels["weft.domain"] !== undefined);
  if (brought === undefined || container === undefined || host.spans || host.isDrained || name === LAPTOP) return;
  const site = sight.sites.find(({ domain, backends }) => domain === brought && backends.includes(name));
  assert.ok(site !== undefined, `5: ${name} no longer serves ${brought}`);
  assert.equal(site.isRestricted, container.labels["weft.domain"]!.includes("from="), `5: ${brought} has another restriction`);
}

/** 6. The cluster's visitors reach neither a laptop nor a site that stays on its host. */
function noNewEntrance({ model, host: { name }, sight }: Subject): void {
  for (const { domain, isOfCluster, backends } of sight.sites) {
    if (!isOfCluster) assert.deepEqual(without(backends, name), [], `6: ${name}'s own ${domain} leads to other hosts`);
    if (!isOfCluster || name === LAPTOP) continue;
    const isClosed = (other: string): boolean => other === LAPTOP || !model.at(other).spans;
    assert.deepEqual(backends.filter(isClosed), [], `6: the cluster's ${domain} leads to a laptop or a host-only site`);
    assert.ok(model.sharedDomains.has(domain), `6: the host-only ${domain} has become the cluster's`);
  }
}

/** 8. Every spare has a message, a waiting copy has exactly one warning, and no host is told that it is something else. */
function hostsTell({ model, host, sight }: Subject): void {
  if (!model.isCurrent(host) || !model.isSure || sight.db === null) return;
  const { name, network } = host;
  const membership = model.membershipOf(host);
  const hasTwin = model.takesPart(host) && runs(sight, "db") && host !== (model.owner ?? host);
  const isCopy = host.asksForCopies && (model.project?.hasCopies ?? sight.db.includes(name));
  const expected: Readonly<Record<string, boolean>> = {
    "second-copy": hasTwin && !isCopy,
    "project-waiting": membership === "waiting" && network === "host-only",
    "project-other": membership === "other" && network === "host-only",
    "project-not-separated": host.isLeaving && membership === "separate" && host.spans,
  };
  for (const [code, isDue] of Object.entries(expected))
    assert.equal(hasCode(sight, code), isDue, `8: the copy on ${name} is "${membership}", and ${isDue ? "lacks" : "has"} ${code}`);
  // A label that names the cluster's service has its own warning.
  if (expected["project-waiting"] && model.isWhole && !host.file[0]!.startsWith("db:service"))
    assert.deepEqual(sight.warnings, ["project-waiting"], `8: the waiting copy on ${name} has the warnings ${sight.warnings.join(", ")}`);
}

const OF_EACH_HOST = [
  filesMakeNoMember,
  onlyMoveChangesTheOwner,
  onlyTheOwnerAnswers,
  membersAreOneProject,
  outsidersStayOut,
  nothingReachesOutsiders,
  broughtSiteStays,
  noNewEntrance,
  hostsTell,
];

/** Throws at the first violation. Invariant 7 is about the steps themselves (simulation.ts). */
export function checkInvariants(model: Model): void {
  for (const host of model.hosts.filter(({ isAlive, isJoined }) => isAlive && isJoined))
    for (const check of OF_EACH_HOST) check({ model, host, sight: host.sight! });
}
