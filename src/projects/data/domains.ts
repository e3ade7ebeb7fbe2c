// Compares the domains of a project's services between hosts. People copy a project's files with its id, and change the domain for staging.
import { domainText } from "../../net/domain.ts";
import { labelledOrMistake } from "../access.ts";
import type { ListedContainer } from "../claim.ts";
import type { DomainsByService, OwnerDecision } from "../data-records.ts";
import { DOMAIN_LABEL, type Labels } from "../labels.ts";
import { overlap, type ProjectOnHost, sorted } from "./hosts.ts";

/** A service whose domains on this host have nothing in common with those in the cluster. Either list may be empty. */
export interface OtherDomains {
  readonly service: string;
  readonly here: readonly string[];
  readonly there: readonly string[];
}

export interface ClusterDomains {
  readonly owners: readonly OwnerDecision[];
  /** The other hosts that are members. */
  readonly members: readonly ProjectOnHost[];
  /** What the owners have had, from the cluster's row. */
  readonly recorded: DomainsByService;
}

/** Undefined: the label can't be read. */
export function labelledDomainTexts(labels: Labels): string[] | undefined {
  const domains = labelledOrMistake(labels[DOMAIN_LABEL]);
  return typeof domains === "string" ? undefined : domains.map(domainText);
}

/** Leaves out the services whose label can't be read. */
export function domainsByService(containers: readonly Pick<ListedContainer, "composeName" | "domains">[]): Record<string, string[]> {
  const found = new Map<string, string[]>();
  for (const { composeName, domains } of containers)
    if (domains !== undefined) found.set(composeName, sorted([...(found.get(composeName) ?? []), ...domains]));
  return Object.fromEntries(found);
}

export const domainsOn = ({ copies }: ProjectOnHost): Record<string, string[]> =>
  Object.fromEntries([...copies].flatMap(([name, { domains }]) => (domains === undefined ? [] : [[name, domains]])));

const isOwner = (owners: readonly OwnerDecision[], { node }: ProjectOnHost): boolean => owners.some(({ owner }) => owner === node);

/** What the cluster's row records next. A service stays in it without a container, because `down` removes them one by one. */
export const ownersDomains = ({ owners, members, recorded }: ClusterDomains): DomainsByService =>
  Object.assign({}, recorded, ...members.filter((host) => isOwner(owners, host)).map(domainsOn));

/** A service may be called "constructor". */
const listOf = (domains: DomainsByService, service: string): (readonly string[])[] =>
  Object.hasOwn(domains, service) ? [domains[service]!] : [];

/**
 * The first of this host's services whose domains differ from the owner's or, if no owner runs it, from those on all other servers.
 * `accepted`: the domains that this host has had as a member. So nothing happens to it when another host changes its label.
 */
export function otherDomains(own: DomainsByService, accepted: DomainsByService, cluster: ClusterDomains): OtherDomains | undefined {
  const servers = cluster.members.filter(({ mayDeploy }) => mayDeploy);
  for (const [service, here] of Object.entries(own)) {
    const listsOn = (hosts: readonly ProjectOnHost[]): (readonly string[])[] => hosts.flatMap((host) => listOf(domainsOn(host), service));
    const onOwners = listsOn(servers.filter((host) => isOwner(cluster.owners, host)));
    const known = onOwners.length > 0 ? onOwners : [...listOf(cluster.recorded, service), ...listsOn(servers)];
    const matches = (there: readonly string[]): boolean => overlap(here, there) || here.length + there.length === 0;
    if (known.length > 0 && ![...known, ...listOf(accepted, service)].some(matches)) return { service, here, there: known[0]! };
  }
  return undefined;
}
