// Collects what src/records/inheritance.ts decides from, so that a path is protected before its site runs, and after it has gone:
//
//   the services that exist        also while they are stopped or asleep
//   those that projects keep       after `docker compose down`, until `weft project rm`
//   the claims of all hosts        for containers that haven't started, whose service isn't set up yet, or whose labels can't be read
//
// Everything about the cluster's services comes from its rows, so all hosts reach the same verdict.
import { RESTRICTIONS, type Restriction } from "../../net/access.ts";
import { type Domain, domainsAround, isSamePlace, isWildcard } from "../../net/domain.ts";
import { restrictedKinds } from "../../projects/access.ts";
import { isSameService, leftRestricted } from "../../projects/holds.ts";
import { isMadeByLabels } from "../../projects/labels.ts";
import { isMeant } from "../../projects/matching.ts";
import type { AwaitedPlace, ServiceClaim } from "../../projects/records.ts";
import { hasDomains, restrictionsOf } from "../../records/domains.ts";
import { type GuardedService, type SitesAround, sitesAround, type UnsettledSite, withInherited } from "../../records/inheritance.ts";
import type { ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { awaitedHere, keptServices, otherClaims, projectsOf } from "../state/projects.ts";

type InheritanceContext = Pick<ViewContext, "state" | "cluster" | "features">;

/** `cluster`: whether it is for a service of the cluster. */
type Whose = { readonly project: string; readonly cluster: boolean };

/** Hosts that may not deploy have no say in other hosts' doors. */
const trustedClaims = (context: InheritanceContext) => otherClaims(context).filter(({ mayDeploy }) => mayDeploy);

function allAsks(context: InheritanceContext, counts: (ask: ServiceClaim, project: string) => boolean): (ServiceClaim & Whose)[] {
  const isShared = ({ networks }: ServiceClaim): boolean => networks.some((id) => context.state.networks.get(id)?.cluster);
  const own = Array.from(projectsOf(context).claims, ([project, claim]) => ({ project, claim }));
  return [...own, ...trustedClaims(context)].flatMap(({ project, claim }) =>
    claim.services.flatMap((ask) => (counts(ask, project) ? { ...ask, project, cluster: claim.node !== undefined || isShared(ask) } : [])),
  );
}

/** What the service's containers ask for, on all hosts. */
export function asksOf(context: InheritanceContext, service: ServiceRecord): ServiceClaim[] {
  const asks = allAsks(
    context,
    (ask, project) => (ask.name === service.name || project === service.project) && isMeant(service, { ...ask, project }),
  );
  return asks.filter(({ cluster }) => cluster === service.cluster || !isMadeByLabels(service));
}

function allAwaited(context: InheritanceContext): (AwaitedPlace & Whose)[] {
  return [
    ...[...awaitedHere(context)].flatMap(([project, places]) => places.map((one) => ({ ...one, project, cluster: one.isShared === true }))),
    ...trustedClaims(context).flatMap(({ project, claim: { awaited = [] } }) => awaited.map((one) => ({ ...one, project, cluster: true }))),
  ];
}

/** A place in a label. `kinds`: its restrictions there. Absent: they aren't known. */
interface Labelled extends Whose {
  readonly composeName: string;
  readonly domain: Domain;
  readonly kinds?: readonly Restriction[];
  readonly isDoubtful?: boolean;
}

/** Reports whether the domain may be above one of the services in question. */
type Concerns = (domain: Domain) => boolean;

function labelledPlaces(context: InheritanceContext, concerns: Concerns): Labelled[] {
  const asks = allAsks(context, ({ domains, places = [] }) => (domains ?? places).some(concerns));
  const asked = asks.flatMap(({ project, cluster, composeName = project, domains, places = [] }): Labelled[] => {
    if (domains === null) return places.map((domain) => ({ project, cluster, composeName, domain }));
    return domains.map((domain) => ({ project, cluster, composeName, domain, kinds: restrictedKinds(domains, domain) }));
  });
  const awaited = allAwaited(context).map((one) => ({ ...one, isDoubtful: !one.isGiven }));
  return [...asked, ...awaited].filter(({ domain, kinds }) => concerns(domain) && kinds?.length !== 0);
}

const NOT_SERVED = "the restriction in its label isn't applied yet: start or remove its container";

function unsettledSites(context: InheritanceContext, services: readonly ServiceRecord[], concerns: Concerns): UnsettledSite[] {
  const served = services.flatMap((service) => service.domains!.map((domain) => ({ ...domain, service })));
  const labelled = labelledPlaces(context, concerns).flatMap((place): UnsettledSite | [] => {
    const { domain, kinds, project, composeName, cluster, isDoubtful = false } = place;
    const holders = domainsAround(served, domain).filter((one) => isSamePlace(one, domain));
    const holder = holders.find(({ service }) => service.cluster === cluster) ?? holders[0];
    const present = holder === undefined ? [] : restrictionsOf(holder.service, holder);
    // A copy of a project that asks in vain has no say in the original's site.
    if (holder !== undefined && holder.service.project !== project) return [];
    const lacking = kinds?.filter((kind) => !present.includes(kind)) ?? (present.length > 0 ? [] : RESTRICTIONS);
    const owner = { name: project, project, cluster, ...(composeName !== project && { composeName }) };
    return lacking.length === 0 ? [] : { name: domain.name, path: domain.path, owner, kinds: lacking, reason: NOT_SERVED, isDoubtful };
  });
  const closed = served.flatMap(({ name, path, redirect, service }): UnsettledSite | [] => {
    const reason = projectsOf(context).closed.get(service.id);
    return reason === undefined || redirect !== null ? [] : { name, path, owner: service, kinds: RESTRICTIONS, reason };
  });
  return [...closed, ...labelled];
}

/** What these services may inherit from. `isShared`: at the cluster's door, which knows nothing of this host's own sites. */
export function surroundingSites(context: InheritanceContext, heirs: readonly ServiceRecord[], isShared = false): SitesAround {
  const names = new Set(heirs.flatMap(({ domains = [] }) => domains.map(({ name }) => name)));
  const concerns: Concerns = ({ name }) => names.has(name) || isWildcard(name);
  const counts = ({ cluster }: Pick<ServiceRecord, "cluster">): boolean => cluster || !isShared;
  const all = [...context.state.services.values()].filter(counts);
  const services = all.filter(({ domains }) => domains?.some(concerns));
  const dormant = keptServices(context).flatMap(({ record }) => {
    if (!counts(record) || !record.domains?.some(concerns) || all.some((one) => isSameService(one, record))) return [];
    const served = services.flatMap(({ cluster, domains }) => (cluster || !record.cluster ? domains! : []));
    return { ...record, domains: leftRestricted(record, served) };
  });
  const unsettled = unsettledSites(context, services, concerns).filter(({ owner }) => counts(owner));
  return sitesAround([...services, ...dormant], unsettled);
}

/** Reports whether the service's paths stay open, because it or its containers were created before the upgrade to 0.8.0. */
export function isSpared(context: InheritanceContext, service: ServiceRecord): boolean {
  if (service.inheritsAccess) return false;
  const asks = asksOf(context, service);
  return !asks.some(({ inheritsAccess }) => inheritsAccess) && (asks.length > 0 || !isMadeByLabels(service));
}

/** Returns the services as a door applies them: with what their domains inherit, and with those closed that can't. */
export function guardedServices(context: InheritanceContext, services: readonly ServiceRecord[], isShared = false): GuardedService[] {
  if (!services.some(hasDomains)) return [...services];
  const around = surroundingSites(context, services, isShared);
  return services.map((service) => {
    const guarded = withInherited(service, around);
    return guarded === service || isSpared(context, service) ? service : guarded;
  });
}
