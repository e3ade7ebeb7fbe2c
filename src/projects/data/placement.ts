// Puts the rules together: which host owns each of a project's services with data, and what this host's containers are.
//
//   the project has an id     membership.ts ─> owners.ts ─> roles.ts
//   it has none               without-id/
//
// A project gets its id from the first server that starts it, or later from one that already runs it (without-id/getting-an-id.ts).
// Members repeat the id in their claims, so it applies before a manager has stored it.
import type { ListedContainer } from "../claim.ts";
import type { ClaimedData, DomainsByService, OwnerDecision, Owners, Ownership, Sharing } from "../data-records.ts";
import { CLAIM_LIMITS, type Claim } from "../records.ts";
import type { Roles } from "./answering.ts";
import { type ClusterDomains, domainsByService, domainsOn, ownersDomains } from "./domains.ts";
import { type Host, type ProjectOnHost, projectOnHost } from "./hosts.ts";
import { hasJoined, type Membership, membershipOf } from "./membership.ts";
import { withNewest } from "./moves.ts";
import { describeOwn, type OwnContainers } from "./own-claim.ts";
import { ownersOf } from "./owners.ts";
import { memberRoles, type RoleFacts, rolesApart, rolesForClaim, withEffectiveLabel } from "./roles.ts";
import { type IdObstacle, obstacleToId } from "./without-id/getting-an-id.ts";
import { nextOwners, type OwnerFacts } from "./without-id/owners.ts";
import { claimedRoles, rolesOf } from "./without-id/roles.ts";

export interface PlacementFacts extends Omit<OwnerFacts, "before" | "parts"> {
  readonly row: Owners | undefined;
  /** The owners that this and other servers remember. */
  readonly seen: readonly OwnerDecision[];
  readonly host: Host;
  readonly others: readonly ProjectOnHost[];
  /** Null: this host has no container of the project on the cluster's networks. */
  readonly containers: OwnContainers | null;
  /** All its containers here, on any network. */
  readonly listed: readonly ListedContainer[];
  readonly sharing: Sharing;
}

export interface OwnPlacement extends Roles {
  readonly part: ProjectOnHost;
  /** For this host's claim. */
  readonly claimed: Pick<Claim, "copies" | "data">;
}

export interface Placement {
  /** Of the cluster's project. */
  readonly id?: string;
  readonly owners: readonly Ownership[];
  /** What the owners have run. Only with an id. */
  readonly domains?: DomainsByService;
  readonly others: readonly ProjectOnHost[];
  /** Of this host's copy, wherever its containers are. Absent: the rules for projects without an id decide. */
  readonly membership?: Membership;
  /** Why this host's id can't become the project's yet. */
  readonly idObstacle?: IdObstacle;
  /** Null: this host has no container of the project on the cluster's networks. */
  readonly here: OwnPlacement | null;
}

/** What all steps share. `owners`: before the present containers are considered. */
interface Situation extends PlacementFacts, ClusterDomains {
  readonly owners: readonly Ownership[];
}

export function placementFrom(facts: PlacementFacts): Placement {
  const { row, host, sharing, containers } = facts;
  const members = facts.others.filter(({ isKeptApart }) => !isKeptApart);
  const situation = { ...facts, members, owners: withNewest(row?.services ?? [], facts.seen), recorded: row?.domains ?? {} };
  const servers = members.filter(({ mayDeploy, isSeparate }) => mayDeploy && !isSeparate);
  const id = row?.id ?? servers.find((one) => one.id !== undefined)?.id;
  if (id !== undefined) return withId(situation, id);
  if (sharing.id === undefined || sharing.choice === "separate") return withoutId(situation);

  const isFirst = servers.length + situation.owners.length === 0;
  if (!isFirst && !hasJoined(situation, sharing.id)) {
    const { owners } = withoutId({ ...situation, containers: null });
    return { owners, others: facts.others, membership: { kind: "other" }, here: apart(situation, owners, { kind: "other" }) };
  }
  if (containers === null || !host.mayDeploy) return withoutId(situation);
  if (isFirst) return withId(situation, sharing.id);
  const present = withoutId(situation);
  if (containers.listed === null) return present;
  const idObstacle = obstacleToId({ ...situation, owners: present.owners }, present.here!);
  return idObstacle === undefined ? withId(situation, sharing.id) : { ...present, idObstacle };
}

interface Described {
  readonly data: ClaimedData;
  readonly self: ProjectOnHost;
  readonly sharing: Sharing;
  readonly startedAt: ReadonlyMap<string, string>;
}

function described(host: Host, containers: OwnContainers, hasId: boolean): Described {
  const own = describeOwn(containers);
  const data = hasId ? { ...own.data, services: own.data.services.map(withEffectiveLabel) } : own.data;
  return {
    data,
    self: projectOnHost(host, { names: [], services: [], ...containers.before, data }),
    sharing: own.sharing,
    startedAt: new Map(Array.from(containers.running, ([name, one]) => [name, one.startedAt])),
  };
}

function ownPlacement(host: Host, data: ClaimedData, roles: Roles, copies: NonNullable<Claim["copies"]>): OwnPlacement {
  const claimed: OwnPlacement["claimed"] = {
    data: { ...data, own: [...roles.contested], ...(roles.sharing.choice === "separate" && { isSeparate: true }) },
    ...(copies.length > 0 && { copies: copies.slice(0, CLAIM_LIMITS.services) }),
  };
  return { ...roles, claimed, part: projectOnHost(host, { names: [], services: [], ...claimed }) };
}

/** Remembers that this host has run the cluster's project, and with which domains. */
const asJoined = (roles: Roles, self: ProjectOnHost, id: string): Roles => ({
  ...roles,
  sharing: { ...roles.sharing, joined: id, domains: { ...roles.sharing.domains, ...domainsOn(self) } },
});

function withId(situation: Situation, id: string): Placement {
  const { host, others, members, containers, listed, sharing } = situation;
  const own = containers && described(host, containers, true);
  const membership = membershipOf({
    ...situation,
    id,
    services: own ? [...own.self.copies.keys()] : listed.map(({ composeName }) => composeName),
    domains: own ? domainsOn(own.self) : domainsByService(listed),
    isUpAsMember: containers?.before?.data?.membership === "member",
    sharing: own?.sharing ?? sharing,
  });
  const isMember = own !== null && membership.kind === "member";
  const all = isMember ? [own.self, ...members] : members;
  const owners = ownersOf(situation.owners, all);
  const placement = { id, owners, domains: ownersDomains({ ...situation, owners, members: all }), others, membership };
  if (!isMember) return { ...placement, here: apart(situation, owners, membership) };
  const facts: RoleFacts = { ...own, members, owners };
  const roles = asJoined(memberRoles(facts), own.self, id);
  return { ...placement, here: ownPlacement(host, { ...own.data, membership: "member", id }, roles, rolesForClaim(facts, roles)) };
}

function apart({ host, members, containers }: Situation, owners: readonly Ownership[], { kind }: Membership): OwnPlacement | null {
  if (containers === null) return null;
  const own = described(host, containers, true);
  const facts: RoleFacts = { ...own, members, owners };
  const roles = rolesApart(facts);
  return ownPlacement(host, { ...own.data, membership: kind }, roles, rolesForClaim(facts, roles));
}

function withoutId(situation: Situation): Placement {
  const { host, others, members, containers, owners: before } = situation;
  if (containers === null) return { owners: nextOwners({ ...situation, before, parts: members }), others, here: null };
  const { data, self, sharing, startedAt } = described(host, containers, false);
  const owners = nextOwners({ ...situation, before, parts: [self, ...members] });
  const recorded = before.flatMap(({ name, had }) => (had.some(({ node }) => node === host.node) ? name : []));
  const facts = { self, others: members, owners, sharing, recorded, isComplete: containers.listed !== null };
  const found = rolesOf(facts);
  const roles = found.sharing.isApart || sharing.choice === "separate" ? found : asJoined(found, self, "");
  return { owners, others, here: ownPlacement(host, data, roles, claimedRoles(facts, roles, startedAt)) };
}
