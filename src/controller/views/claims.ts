// Collects what src/projects/wanted.ts decides from: the claims of all hosts, and the services that exist or are kept.

import { mayDeploy } from "../../cluster/deploy.ts";
import { isSamePlace } from "../../net/domain.ts";
import { withPreviousWords } from "../../previous-release/projects.ts";
import { OPTION_LABELS, SERVICE_LABEL } from "../../projects/labels.ts";
import { type Ask, isMeant, type LiveService, serviceFor } from "../../projects/matching.ts";
import type { AwaitedPlace, Claim, ServiceClaim } from "../../projects/records.ts";
import type { Facts } from "../../projects/wanted.ts";
import { replicaNamesOf } from "../../records/compose-references.ts";
import { sharesDockersRange } from "../../records/docker-ranges.ts";
import { loginsOf } from "../../records/domains.ts";
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { policyOf } from "../../records/roles.ts";
import { isKeptApart, isOfCluster, placedProjects, placementOf } from "../plan/placements.ts";
import type { ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";
import { keptServices, otherClaims, projectRows, projectsOf } from "../state/projects.ts";
import { networksOf } from "./membership.ts";
import { hasOwnCopy } from "./project-data/namesakes.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features" | "clock">;

/**
 * The container's networks that can have a service, which can't have both the cluster's and others. The cluster's come first, unless the
 * container's project is separate here.
 */
export function serviceNetworksOf(
  context: Pick<ViewContext, "state" | "drivers" | "cluster" | "features">,
  sandbox: SandboxRecord,
): NetworkRecord[] {
  const { state, drivers } = context;
  const { id, labels } = sandbox;
  const names = replicaNamesOf(sandbox);
  const isApart = names !== null && isKeptApart(context, names);
  const all = state.endpointsOfSandbox(id).map(({ networkId }) => state.networks.get(networkId)!);
  const own = all.filter((network) => !policyOf(network).isAutomatic).sort(byName);
  const able = own.filter(({ driver }) => drivers.get(driver).domain !== undefined && drivers.get(driver).withRanges === undefined);
  // The door is the only client of a service that just has domains, and needs no addresses of a LAN if there is another way.
  const hasOtherClients = [SERVICE_LABEL, ...OPTION_LABELS].some((label) => labels[label]);
  const needed = able.filter((network) => hasOtherClients || !sharesDockersRange(network));
  // If none can, the service's refusal says why.
  return [able.filter(({ cluster }) => cluster !== isApart), needed, able].find((some) => some.length > 0) ?? own;
}

export const hasMembersElsewhere = ({ cluster }: Pick<ViewContext, "cluster">, { id }: ServiceRecord): boolean =>
  (cluster?.membersOf(id).length ?? 0) > 0;

export const hasMembers = (context: Pick<ViewContext, "state" | "cluster">, service: ServiceRecord): boolean =>
  context.state.membersOfService(service.id).length > 0 || hasMembersElsewhere(context, service);

const selfOf = ({ cluster }: Pick<Records, "cluster">): string => cluster?.self?.id ?? "";

/** Reports whether this host sets up the cluster's services. Until all managers know claims, each does that for its own containers. */
export function leadsCluster(context: Pick<Records, "cluster">): boolean {
  const { cluster } = context;
  if (!cluster?.self || !cluster.isConnected || cluster.services() === null) return false;
  return projectRows(context)?.isLeading() ?? cluster.whyNoManager() === null;
}

export function liveServices(context: Records): LiveService[] {
  const { state, cluster, clock } = context;
  const [self, nowMs, leads] = [selfOf(context), Date.parse(clock.nowIso()), leadsCluster(context)];
  return Array.from(state.services.values(), (record) => {
    const members = state.membersOfService(record.id);
    const others = (cluster?.membersOf(record.id) ?? []).map(({ node }) => node);
    return {
      ...{ record, networks: networksOf(context, record).map(({ id }) => id), isChangeable: leads || !record.cluster },
      hosts: new Set([...others, ...(members.length > 0 ? [self] : [])]),
      unlabelled: new Set([...others, ...(members.some(({ asleep }) => asleep?.container !== undefined) ? [self] : [])]),
      unusedMs: nowMs - (projectsOf(context).unusedSince.get(record.id) ?? nowMs),
    };
  });
}

/** A claim of this host. */
export function ownAsk(context: Records, services: readonly LiveService[], project: string, claim: ServiceClaim): Ask {
  const node = context.cluster?.node(selfOf(context));
  const networks = claim.networks.filter((id) => context.state.networks.has(id));
  const isShared = networks.length > 0 && networks.every((id) => isOfCluster(context, id));
  const ask = { ...claim, networks, project, host: selfOf(context), hostName: node?.name ?? "", isOwn: true, isShared };
  const isForCluster = serviceFor(services, ask)?.record.cluster ?? isShared;
  return { ...ask, isShared: isShared && isForCluster, mayDeploy: !isForCluster || node === undefined || mayDeploy(node) };
}

export function factsOf(context: Records): Facts {
  const services = liveServices(context);
  const own = [...projectsOf(context).claims].flatMap(([project, claim]) =>
    claim.services
      .map((one) => ownAsk(context, services, project, one))
      .filter(({ isShared, composeName }) => !(isShared && composeName !== undefined && isKeptApart(context, { project, composeName }))),
  );
  const others = otherClaims(context).flatMap(({ claim, ...whose }) =>
    claim.services.map((one): Ask => {
      const networks = one.networks.filter((id) => isOfCluster(context, id));
      return { ...one, ...whose, networks, host: claim.node!, isOwn: false, isShared: true };
    }),
  );
  // Other hosts have no say in a service that only this host has.
  const isLocal = (ask: Ask): boolean => !ask.isOwn && serviceFor(services, ask)?.record.cluster === false;
  const asks = [...own, ...others].filter((ask) => ask.networks.length > 0 && !isLocal(ask));
  const reserved = context.cluster?.services()?.map(({ service }) => service.name) ?? [];
  const apart = placedProjects(context).filter((project) => hasOwnCopy(context, project));
  return { asks, services, reserved, apart, kept: keptServices(context), nowMs: Date.parse(context.clock.nowIso()) };
}

/** What the cluster gets of this host's claim. Null: nothing of it is on the cluster's networks. */
export function sharedClaim(context: Records, { asks, services, kept }: Facts, project: string, claim: Claim): Claim | null {
  const shared = claim.services.flatMap((one): ServiceClaim | [] => {
    const ask = asks.find((other) => other.isOwn && other.project === project && other.composeName === one.composeName);
    if (!ask?.isShared) return [];
    const own = serviceFor(services, ask) ? undefined : kept.find(({ record, isShared }) => !isShared && isMeant(record, ask));
    return { ...one, networks: [...ask.networks], ...(own && { kept: own.record }) };
  });
  const networks = claim.networks.filter((id) => isOfCluster(context, id));
  const isInCluster = networks.length + shared.length > 0;
  const awaited = awaitedPlaces(claim).filter(({ isShared }) => isInCluster || isShared);
  if (!isInCluster && awaited.length === 0 && claim.newerOwners === undefined) return null;
  const row: Claim = {
    names: networks.length === 0 ? [] : claim.names,
    networks,
    services: shared,
    ...(claim.isRunning && { isRunning: true }),
    ...(claim.data && { data: claim.data }),
    ...(awaited.length > 0 && { awaited }),
    ...(claim.newerOwners && { newerOwners: claim.newerOwners }),
  };
  return withPreviousWords(row, placementOf(context, project).owners);
}

/** Leaves out the domains that a running container asks for, because other hosts know these from its claim. */
function awaitedPlaces({ services, awaited = [] }: Claim): AwaitedPlace[] {
  const asked = services.flatMap(({ isStopped, domains, places }) => (isStopped ? [] : (domains ?? places ?? [])));
  return awaited.filter(({ domain }) => !asked.some((one) => isSamePlace(one, domain)));
}

/** This host's services of Compose files whose name the cluster now has too. They return with a suffix, unless a login names them. */
export function inTheWay(context: Records): LiveService[] {
  const rows = context.cluster?.services() ?? [];
  if (rows.length === 0) return [];
  const services = liveServices(context);
  const isInTheWay = ({ record: { id, name, cluster, composeName } }: LiveService): boolean =>
    !cluster &&
    composeName !== undefined &&
    rows.some(({ service }) => service.name === name && service.id !== id) &&
    !context.state.membersOfService(id).some(({ asleep }) => asleep !== undefined) &&
    !services.some(({ record }) => loginsOf(record).some(({ service }) => service === name));
  return services.filter(isInTheWay);
}
