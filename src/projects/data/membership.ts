// Decides whether this host's copy of a project with an id is a part of the cluster's project. docs/data-owners.md has the rules.
import type { DomainsByService, Ownership, Sharing } from "../data-records.ts";
import { type ClusterDomains, type OtherDomains, otherDomains } from "./domains.ts";
import type { Host } from "./hosts.ts";

export type Membership =
  /** It uses the owners' data. */
  | { readonly kind: "member" }
  /** It has another id, or none. */
  | { readonly kind: "other" }
  /** By `weft project separate`, or on a laptop that has its own data. */
  | { readonly kind: "separate" }
  /** It has the id, but may come from copied files, so a user has to choose: the data of these services has been in use here. */
  | { readonly kind: "waiting"; readonly dataInUse: readonly string[] }
  /** Likewise, because of its domains. */
  | { readonly kind: "waiting"; readonly otherDomains: OtherDomains };

export interface MembershipFacts extends ClusterDomains {
  /** The id of the cluster's project. */
  readonly id: string;
  readonly owners: readonly Ownership[];
  readonly host: Pick<Host, "node" | "mayDeploy">;
  /** The services that have containers on this host, and their domains. */
  readonly services: readonly string[];
  readonly domains: DomainsByService;
  /** Whether it has had containers as a member since its last `down`. */
  readonly isUpAsMember: boolean;
  /** What this host remembers, which includes its own id. */
  readonly sharing: Sharing;
}

export function membershipOf(facts: MembershipFacts): Membership {
  const { id, owners, host, sharing } = facts;
  if (sharing.choice === "separate") return { kind: "separate" };
  if (sharing.id === undefined ? !hasJoined(facts, id) : sharing.id !== id) return { kind: "other" };
  if (owners.some(({ owner }) => owner === host.node)) return { kind: "member" };

  const inUse = servicesInUse(sharing);
  if (!host.mayDeploy && sharing.choice !== "shared") {
    // A server that may no longer deploy keeps the database that it has used.
    const own = [...inUse, ...facts.services.filter((name) => !sharing.uses.includes(name))];
    if (owners.some(({ name }) => own.includes(name))) return { kind: "separate" };
  }
  // This reason comes first: it suggests a staging copy, whose user shouldn't be offered a move.
  const differing = otherDomains(domainsToCompare(facts), sharing.domains ?? {}, facts);
  if (differing !== undefined) return { kind: "waiting", otherDomains: differing };
  const dataInUse = owners.flatMap(({ name, copies }) => (inUse.includes(name) && copies !== "true" ? name : []));
  return dataInUse.length > 0 ? { kind: "waiting", dataInUse } : { kind: "member" };
}

/**
 * A member that is up stays one when a new domain reaches it before the owner. `share` also accepts the first domains of the services that
 * had no container at that time.
 */
function domainsToCompare({ domains, isUpAsMember, sharing }: MembershipFacts): DomainsByService {
  const counts = ([service]: [string, unknown]): boolean =>
    Object.hasOwn(sharing.domains ?? {}, service) ? !isUpAsMember : sharing.choice !== "shared";
  return Object.fromEntries(Object.entries(domains).filter(counts));
}

/** Reports whether this host has run the cluster's project, or its user has asked for that. `id`: empty if that has none. */
export function hasJoined({ host, owners, sharing }: Pick<MembershipFacts, "host" | "owners" | "sharing">, id: string): boolean {
  if (sharing.choice === "shared" || owners.some(({ owner }) => owner === host.node)) return true;
  // Version 0.6.0 only recorded which data a host has used.
  return sharing.joined === undefined ? sharing.uses.length > 0 : ["", id].includes(sharing.joined);
}

/** The services whose copies on this host have had clients that didn't use the owner's. */
function servicesInUse({ own, alone, past, uses, choice }: Sharing): string[] {
  if (choice === "shared") return own;
  const earlier = past.filter(({ name, how }) => how === "alone" || (how !== "down" && !uses.includes(name)));
  return [...own, ...(alone?.data ?? []), ...earlier.map(({ name }) => name)];
}
