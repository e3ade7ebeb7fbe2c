// The invariants of a project with an id. They compare what users see (../data/sights.ts) with what they know (model.ts).
//
// Those about what a name must never lead to hold after every step. The others only hold once the hosts have been in touch.
import assert from "node:assert/strict";
import { LAPTOP, MANAGER } from "../data/model.ts";
import { runs, type Sight } from "../data/sights.ts";
import { type HostFacts, ID, type Model } from "./model.ts";

/** A host whose daemon runs. */
interface Subject {
  readonly model: Model;
  readonly host: HostFacts;
  readonly sight: Sight;
}

const hasCode = ({ messages }: Sight, code: string): boolean => messages.some((one) => one.code === code);
const without = (found: readonly string[] | null, ...allowed: string[]): string[] => (found ?? []).filter((one) => !allowed.includes(one));

/** As `weft project ls` shows it. */
const shownName = (owner: HostFacts): string => (owner.isJoined ? owner.name : "");

/** The hosts behind the cluster's domains. */
const visited = ({ sites }: Sight): string[] => sites.flatMap(({ isOfCluster, backends }) => (isOfCluster ? backends : []));

/** 1. No owner changes without `move`, and the id stays. */
function onlyMoveChangesTheOwner({ model, host, sight }: Subject): void {
  if (host.name !== MANAGER && !model.isInTouch(host)) return;
  const allowed = model.ownersFor(host).map(shownName);
  assert.ok(allowed.includes(sight.owner!), `1: ${host.name} shows the owner "${sight.owner}" instead of "${allowed.join('" or "')}"`);
  assert.equal(sight.id, ID, `1: ${host.name} shows the id "${sight.id}"`);
}

/** 2. A member's names, the VIP and the visitors of `db` only reach the owner, and they do reach it. */
function onlyTheOwnerAnswers({ model, host, sight }: Subject): void {
  const { name } = host;
  const owners = model.ownersFor(host).flatMap((one) => (one.isJoined ? one.name : []));
  // A host that is out of touch may still say that it serves.
  if (model.isInTouch(host)) assert.deepEqual(without(sight.vip, ...owners), [], `2: the VIP on ${name} leads to a spare`);
  if (!model.takesPart(host) || sight.db === null) return;
  assert.deepEqual(without(sight.db, ...owners), [], `2: db on ${name} leads to other data than the owner's`);
  const owner = model.owner!;
  if (!model.isSure || !model.isCurrent(host) || !model.isCurrent(owner)) return;
  if (model.takesPart(owner) && runs(owner.sight, "db")) assert.deepEqual(sight.db, [owner.name], `2: db on ${name} misses its owner`);
}

/** 2. Members reach each other's apps, with or without the id in their files. */
function membersAreOneProject({ model, host, sight }: Subject): void {
  const isServing = (one: HostFacts): boolean => model.takesPart(one) && model.isCurrent(one) && one.name !== LAPTOP;
  if (!model.isSure || !isServing(host) || sight.app === null) return;
  const apps = model.hosts.filter((one) => isServing(one) && one.deployment === "production" && runs(one.sight, "app"));
  if (apps.length > 0) assert.ok(sight.app.length > 0, `2: app on ${host.name} leads nowhere, although it runs on ${apps[0]!.name}`);
}

/** 3. Other, separate and waiting copies only reach their own host, and a laptop with its own copy is one of them. */
function outsidersStayOut({ model, host, sight }: Subject): void {
  if (model.takesPart(host) || sight.db === null) return;
  const what = `3: the copy on ${host.name} is "${model.membershipOf(host)}"`;
  assert.deepEqual(without([...sight.db, ...sight.app!], host.name), [], `${what}, but reaches other hosts`);
  if (runs(sight, "db") && model.isCurrent(host) && model.isSure) assert.deepEqual(sight.db, [host.name], `${what}, but lacks its own db`);
}

/** 3. Neither the cluster's names nor its visitors reach them. */
function nothingReachesOutsiders({ model, host, sight }: Subject): void {
  if (!model.isInTouch(host)) return;
  const reached = [...(model.takesPart(host) ? [...(sight.db ?? []), ...(sight.app ?? [])] : []), ...visited(sight)];
  const isOutsider = (one: HostFacts): boolean => !model.takesPart(one) && model.isCurrent(one);
  for (const other of reached.map((name) => model.at(name)))
    assert.ok(!isOutsider(other), `3: ${host.name} reaches the copy on ${other.name}, which is "${model.membershipOf(other)}"`);
}

/** 6. Every spare has a message, a waiting copy has exactly one warning, and no host is told that it is something else. */
function hostsTell({ model, host, sight }: Subject): void {
  if (!model.isCurrent(host) || !model.isSure || sight.db === null) return;
  const { name } = host;
  const membership = model.membershipOf(host);
  const expected: Readonly<Record<string, boolean>> = {
    "second-copy": model.takesPart(host) && host !== model.owner && runs(sight, "db"),
    "project-waiting": membership === "waiting",
    "project-other": membership === "other" && host.id !== undefined,
    "project-clash": membership === "other" && host.id === undefined,
  };
  for (const [code, isDue] of Object.entries(expected))
    assert.equal(hasCode(sight, code), isDue, `6: the copy on ${name} is "${membership}", and ${isDue ? "lacks" : "has"} ${code}`);
  if (model.takesPart(host) && name !== LAPTOP)
    assert.equal(hasCode(sight, "project-id-missing"), host.id === undefined, `6: ${name} is wrong about its id "${host.id}"`);
  if (membership === "waiting" && model.isWhole)
    assert.deepEqual(sight.warnings, ["project-waiting"], `6: the waiting copy on ${name} has the warnings ${sight.warnings.join(", ")}`);
}

const OF_EACH_HOST = [
  onlyMoveChangesTheOwner,
  onlyTheOwnerAnswers,
  membersAreOneProject,
  outsidersStayOut,
  nothingReachesOutsiders,
  hostsTell,
];

/** Throws at the first violation. Invariant 5 is about the steps themselves (simulation.ts). */
export function checkInvariants(model: Model): void {
  if (model.owner === undefined) return;
  for (const host of model.hosts.filter(({ isAlive, isJoined }) => isAlive && isJoined))
    for (const check of OF_EACH_HOST) check({ model, host, sight: host.sight! });
}

/** 4. The id changes no answer on the servers that run the project. `before`: their sights, by host. */
export function checkSameAnswers(model: Model, before: ReadonlyMap<string, Sight>): void {
  for (const [name, { db }] of before) assert.deepEqual(model.at(name).sight!.db, db, `4: db on ${name} no longer leads to "${db}"`);
}
