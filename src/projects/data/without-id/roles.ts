// Decides the role of this host's copy of each service (../answering.ts), for a project without an id. These are the rules of version
// 0.6.0, and they get no further cases.
//
// Compose names a project after its folder, so the name alone doesn't make a copy a spare. That takes evidence that both hosts mean the
// same deployment. The host remembers both outcomes, so its containers don't change their database when the evidence comes and goes.

import type { Ownership, Sharing } from "../../data-records.ts";
import type { Claim } from "../../records.ts";
import { isWantedCopy, type Role, type Roles } from "../answering.ts";
import { asksForCopies, defers, holdsName, overlap, type ProjectOnHost, type ServiceCopy, sorted } from "../hosts.ts";
import { namesakeOf, whyClashing } from "./clash.ts";

export interface RoleFacts {
  readonly self: ProjectOnHost;
  readonly others: readonly ProjectOnHost[];
  readonly owners: readonly Ownership[];
  readonly sharing: Sharing;
  /** Whether `self` has all of the project's containers on this host. */
  readonly isComplete: boolean;
  /** The services for which the stored row knows that this host has had a copy. */
  readonly recorded: readonly string[];
}

export function rolesOf(facts: RoleFacts): Roles {
  const { self, others, owners, sharing } = facts;
  const roles = new Map<string, Role>();
  for (const entry of owners)
    if (self.copies.has(entry.name) || sharing.own.includes(entry.name)) roles.set(entry.name, roleOf(facts, entry));
  const having = (role: Role): string[] => [...roles.keys()].filter((name) => roles.get(name) === role);
  const hasOwner = (name: string): boolean => owners.some((entry) => entry.name === name);
  // If a proxy here fell back to the other deployment's app, it would get that one's data after all.
  const unowned = sorted([...sharing.own, ...self.copies.keys()]).filter((name) => !hasOwner(name));
  const isOther = isOtherProject(facts, roles);
  const isApart = having("own").length > 0 || isOther || sharing.choice === "separate";
  const ofLaptop = isLaptop(facts) ? unowned.filter((name) => self.copies.get(name)?.hasData ?? true) : [];
  const own = sorted([...having("own"), ...(isApart ? unowned : ofLaptop)]);
  // Labels are only known once a container has started, and may still make it a wanted copy.
  const isSettled = (name: string): boolean => sharing.own.includes(name) || self.copies.get(name)?.copies !== undefined;
  const isSure = having("own").every(isSettled);
  const accepted = [...having("spare"), ...having("copy"), ...(isOther ? [] : borrowed(facts))];
  const isElsewhere = (name: string): boolean => hasOwner(name) || others.some((part) => part.mayDeploy && part.copies.has(name));
  // Once a copy has its place, its past mustn't speak for it again after a later move.
  const isPlaced = ({ name }: Sharing["past"][number]): boolean =>
    [...having("owner"), ...accepted].includes(name) && facts.recorded.includes(name);
  const { isApart: _, ...remembered } = sharing;
  return {
    roles,
    keptHere: [...own, ...having("pending")],
    contested: own.filter(isElsewhere),
    sharing: {
      ...remembered,
      ...(isOther && { isApart: true }),
      own: own.filter((name) => sharing.own.includes(name) || (isSure && facts.isComplete)),
      uses: sorted([...sharing.uses, ...accepted]).filter((name) => !own.includes(name)),
      past: sharing.past.filter((one) => !isPlaced(one)),
    },
  };
}

const isLaptop = ({ self, sharing }: RoleFacts): boolean => !self.mayDeploy && sharing.choice !== "shared";

function roleOf(facts: RoleFacts, entry: Ownership): Role {
  const { self, sharing, isComplete } = facts;
  const { name } = entry;
  const copy = self.copies.get(name);
  if (entry.owner === self.node) return "owner";
  if (sharing.choice === "separate") return "own";
  const isWanted = copy !== undefined && isWantedCopy(entry, self);
  const accepted = isWanted ? "copy" : "spare";
  if (sharing.choice === "shared" || (entry.moved?.isChosen && entry.moved.from === self.node)) return accepted;
  // A laptop's Compose file has the labels of production. A server that may no longer deploy keeps the database that it has used.
  if (isLaptop(facts) && !facts.recorded.includes(name)) return isWanted && wasBalanced(copy) ? "copy" : "own";
  if (sharing.uses.includes(name) || (isWanted && copy.copies === "true")) return accepted;
  const hasCommonDomain = overlap(self.domains, entry.domains);
  // What has been in use here isn't replaced without the user's word.
  const wasInUse = copy?.past !== undefined && copy.past !== "down";
  if (sharing.own.includes(name) && (wasInUse || copy === undefined || !hasCommonDomain)) return "own";
  if (isWanted && copy.past !== "alone") return "copy";
  if (wasInUse) return "own";
  if (hasCommonDomain) return "spare";
  if (!isComplete) return "pending";
  return joinsSplitProject(facts, entry) ? "spare" : "own";
}

/**
 * Reports whether this host clashes with the others although their data has other names, as with `db` and `postgres`. A proxy would still
 * reach the other deployment's data while its own `app` is stopped.
 */
function isOtherProject({ self, others, owners, sharing, recorded, isComplete }: RoleFacts, roles: ReadonlyMap<string, Role>): boolean {
  const there = namesakeOf(self.node, others, owners);
  if (sharing.choice !== undefined || !self.mayDeploy || overlap(self.domains, there.domains)) return false;
  if (sharing.isApart) return true;
  const owned = [...roles].flatMap(([name, role]) => (role === "owner" ? name : []));
  const isNew = isComplete && sharing.uses.length + recorded.length === 0 && owned.length === roles.size;
  const here = { names: [...self.copies.keys()], data: owned, domains: [...self.domains] };
  return isNew && there.data.length > 0 && overlap(here.names, there.names) && whyClashing(here, there) !== null;
}

/** Hosts that may not deploy could have members of services before the upgrade. */
const wasBalanced = (copy: ServiceCopy): boolean => copy.past === "ran" && copy.hasData !== false && asksForCopies(copy);

/** Reports whether the project already depends on one copy across hosts, and this host has nothing that tells it from them. */
function joinsSplitProject({ self, others }: RoleFacts, entry: Ownership): boolean {
  const servers = others.filter(({ mayDeploy }) => mayDeploy);
  return (
    self.domains.length + entry.domains.length === 0 &&
    servers.some(({ uses }) => uses.includes(entry.name)) &&
    [...self.copies.keys()].every((name) => servers.some(({ copies }) => copies.has(name)))
  );
}

/** The services that this host's containers can only get from their owners. */
function borrowed(facts: RoleFacts): string[] {
  const { self, owners, sharing, isComplete } = facts;
  const foreign = owners.flatMap(({ name, owner }) => (owner === self.node ? [] : name));
  const hasClients = [...self.copies.keys()].some((name) => !foreign.includes(name));
  if (!isComplete || !hasClients || isLaptop(facts) || sharing.own.length > 0) return [];
  return foreign.filter((name) => !self.copies.has(name));
}

/** The roles for this host's claim, in the words of version 0.5.0 (../hosts.ts). `startedAt`: of the services that run here. */
export function claimedRoles(
  { self, others, owners }: RoleFacts,
  { roles, sharing }: Roles,
  startedAt: ReadonlyMap<string, string>,
): NonNullable<Claim["copies"]> {
  const servers = others.filter(({ mayDeploy }) => mayDeploy);
  const wordFor = (name: string): string | null => {
    const entry = owners.find((one) => one.name === name);
    const role = roles.get(name);
    if (!self.copies.has(name)) {
      const dependsOnOthers = entry === undefined ? self.uses.includes(name) : entry.owner !== self.node;
      return dependsOnOthers && sharing.uses.includes(name) ? "remote" : null;
    }
    if (role === undefined) return null;
    if (role === "copy") return "replica";
    if (role !== "owner") return startedAt.has(name) ? "second" : "remote";
    if (servers.some(({ copies }) => holdsName(copies.get(name)?.role))) return "replica";
    return servers.some(({ uses }) => uses.includes(name)) && !asksForCopies(entry!, entry!.isReplicated) ? "lent" : "sole";
  };
  return sorted([...roles.keys(), ...sharing.uses]).flatMap((name) => {
    const role = wordFor(name);
    const since = startedAt.get(name);
    return role === null ? [] : { name, role, ...(since !== undefined && { since }) };
  });
}

/** What a host knows of a project that ran under an earlier version. `running`: its services that run on the cluster's networks. */
export function inheritedSharing(claim: Claim | undefined, running: readonly string[]): Pick<Sharing, "uses" | "past"> {
  const roleOfName = (name: string): string | undefined => claim?.copies?.find((one) => one.name === name)?.role;
  const held = sorted([...(claim?.names ?? []), ...running]).filter((name) => !defers(roleOfName(name)));
  return {
    uses: claim?.copies?.flatMap(({ name, role }) => (defers(role) ? name : [])) ?? [],
    past: held.map((name) => ({ name, how: roleOfName(name) === "replica" ? "replica" : "ran" })),
  };
}
