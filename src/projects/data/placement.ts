// Puts the rules together: whether this host is a member, who owns each service with data, and what this host's containers are.
//
//   membership.ts ─> owners.ts ─> roles.ts
import { asPreviousReleaseSees } from "../../previous-release/projects.ts";
import type { ClaimedData, OwnerDecision, Owners, Ownership, ServiceCopy, Sharing } from "../data-records.ts";
import { type Host, type ProjectOnHost, projectOnHost } from "./hosts.ts";
import { type ClusterProject, isHome, type Membership, membershipOf } from "./membership.ts";
import { withNewest } from "./moves.ts";
import { describeOwn, type OwnContainers } from "./own-claim.ts";
import { ownersOf } from "./owners.ts";
import { type RoleFacts, roleOf } from "./roles.ts";

export interface PlacementFacts {
  readonly row: Owners | undefined;
  /** The owners that this and other servers remember. */
  readonly seen: readonly OwnerDecision[];
  readonly self: Host;
  readonly others: readonly ProjectOnHost[];
  /** Null: this host has no container of the project on the cluster's networks. */
  readonly containers: OwnContainers | null;
  readonly sharing: Sharing;
  /** Whether any host of the cluster still runs the previous release. */
  readonly isUpgrading: boolean;
}

export interface OwnPlacement extends ProjectOnHost {
  /** For this host's claim. */
  readonly claimed: ClaimedData;
}

export interface Placement extends ClusterProject {
  readonly owners: readonly Ownership[];
  readonly others: readonly ProjectOnHost[];
  /** Of this host's copy, wherever its containers are. */
  readonly membership: Membership;
  /** Null: this host has no container of the project on the cluster's networks. */
  readonly here: OwnPlacement | null;
}

export function placementFrom({ row, seen, self, others, containers, sharing, isUpgrading }: PlacementFacts): Placement {
  const members = others.filter(({ membership }) => membership === "member");
  const stored = { exists: row !== undefined || members.length > 0, host: row?.host, owners: withNewest(row?.services ?? [], seen) };
  const id = members.find((one) => one.id !== undefined && isHome(stored, one.node))?.id ?? row?.id;
  const membership = membershipOf({ ...stored, id }, self.node, sharing, containers?.before?.membership === "member");
  const services = asPreviousReleaseSees(containers === null ? [] : describeOwn(containers), members, stored.owners, sharing);
  const part = projectOnHost(self, { membership, services });
  const running = membership === "member" && containers !== null ? [part, ...members] : members;
  const owners = ownersOf(stored.owners, running, stored.exists ? stored.host : self.node);
  const placement: Placement = { ...stored, id, owners, others, membership, here: null };
  if (containers === null) return placement;

  // A new id changes the rules of the previous release, also on hosts on which the project is down.
  const isTooEarly = isUpgrading && stored.exists && sharing.id !== id;
  const givesId = membership === "member" && isHome(placement, self.node) && !isTooEarly;
  const facts: RoleFacts = { self: part, members, owners, sharing };
  const claimed: ClaimedData = {
    membership,
    ...(givesId && sharing.id !== undefined && { id: sharing.id }),
    services: services.map((copy) => withRole(facts, copy, containers.running.has(copy.name))),
  };
  return { ...placement, id: claimed.id ?? id, here: { ...projectOnHost(self, claimed), claimed } };
}

function withRole(facts: RoleFacts, { role: _role, isRunning: _isRunning, ...copy }: ServiceCopy, isRunning: boolean): ServiceCopy {
  const role = copy.isLocal ? undefined : roleOf(facts, copy);
  return role === undefined ? copy : { ...copy, role, ...(isRunning && { isRunning }) };
}

/** All hosts that have containers of the project on the cluster's networks, this one first. */
export const partsOf = ({ here, others }: Placement): readonly ProjectOnHost[] => (here === null ? others : [here, ...others]);
