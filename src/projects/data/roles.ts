// The roles of this host's copies (answering.ts) in a project with an id, and what the host remembers and tells the others about them.
import type { ListedCopy, Ownership, Sharing } from "../data-records.ts";
import type { Claim } from "../records.ts";
import { isWantedCopy, type Role, type Roles } from "./answering.ts";
import { needsOwner, type ProjectOnHost, sorted } from "./hosts.ts";

export interface RoleFacts {
  readonly self: ProjectOnHost;
  /** The other hosts that are members. */
  readonly members: readonly ProjectOnHost[];
  readonly owners: readonly Ownership[];
  readonly sharing: Sharing;
  /** The services that run here, and when they started. */
  readonly startedAt: ReadonlyMap<string, string>;
}

/**
 * With an id, a domain doesn't ask for copies of data. And `:ro` beats the label `weft.copies: "false"` beside a domain, because
 * `weft project convert` writes that for version 0.6.0. Claims have the result, so that version sees it too.
 */
export function withEffectiveLabel(copy: ListedCopy): ListedCopy {
  const { hasData, copies, domains = [], hasReadOnlyMount } = copy;
  if (hasData) return copies === "implied" ? { ...copy, copies: "false" } : copy;
  return copies === "false" && domains.length > 0 && hasReadOnlyMount ? { ...copy, copies: "implied" } : copy;
}

const isInCluster = ({ owners, members }: RoleFacts, name: string): boolean =>
  owners.some((entry) => entry.name === name) || members.some(({ mayDeploy, copies }) => mayDeploy && copies.has(name));

export function memberRoles(facts: RoleFacts): Roles {
  const { self, owners, sharing } = facts;
  const roleOf = (entry: Ownership): Role => (entry.owner === self.node ? "owner" : isWantedCopy(entry, self) ? "copy" : "spare");
  const roles = new Map(owners.filter(({ name }) => self.copies.has(name)).map((entry) => [entry.name, roleOf(entry)]));
  const isLaptop = !self.mayDeploy && sharing.choice !== "shared";
  // A laptop owns nothing, so no other host may use data that only it has.
  const withData = [...self.copies.values()].flatMap(({ name, hasData = true }) => (hasData ? name : []));
  const own = isLaptop ? sorted([...sharing.own, ...withData]).filter((name) => !owners.some((entry) => entry.name === name)) : [];
  const used = isLaptop ? [] : owners.flatMap(({ name, owner }) => (owner === self.node ? [] : name));
  const spares = sorted([...(sharing.spares ?? []), ...[...roles].flatMap(([name, role]) => (role === "spare" ? name : []))]);
  const { isApart: _, ...remembered } = sharing;
  return {
    roles,
    keptHere: own,
    contested: own.filter((name) => isInCluster(facts, name)),
    sharing: { ...remembered, own, uses: sorted([...sharing.uses, ...used]), past: [], ...(spares.length > 0 && { spares }) },
  };
}

/**
 * For a host that isn't a member. After `separate`, what only this host has keeps its visitors until its network is recreated, but not if
 * all data is on other hosts: the cluster's visitors would get this host's copy whenever the members are down.
 */
export function rolesApart(facts: RoleFacts): Roles {
  const { self, owners, sharing, startedAt } = facts;
  const isDataElsewhere = owners.length > 0 && owners.every(({ owner }) => owner !== self.node);
  const roles = new Map<string, Role>();
  for (const name of self.copies.keys()) {
    const isOwner = owners.some((entry) => entry.name === name && entry.owner === self.node);
    if (sharing.choice !== "separate" || isDataElsewhere) roles.set(name, "own");
    else if (isInCluster(facts, name)) roles.set(name, isOwner ? "owner" : "own");
  }
  const own = [...roles].flatMap(([name, role]) => (role === "own" ? name : []));
  const inUse = own.filter((name) => startedAt.has(name) && needsOwner(self.copies.get(name)!));
  return { roles, keptHere: own, contested: own, sharing: { ...sharing, own: sorted([...sharing.own, ...inUse]) } };
}

/** The field `copies` of this host's claim, which hosts of all versions read (hosts.ts). */
export function rolesForClaim({ owners, startedAt }: RoleFacts, { roles, sharing }: Roles): NonNullable<Claim["copies"]> {
  return owners.flatMap(({ name, copies }) => {
    const role = roles.get(name);
    const since = startedAt.get(name);
    if (role === undefined && !sharing.uses.includes(name)) return [];
    const answering = copies === "true" ? "replica" : "lent";
    const deferring = since === undefined ? "remote" : "second";
    return { name, role: role === "owner" || role === "copy" ? answering : deferring, ...(since !== undefined && { since }) };
  });
}
