// Moves a service into its project's record when it has no container or network any more, and creates it again from there.
//
// The record is written before the service is removed, and deleted after its successor exists. So a crash leaves at worst both.
import { parseAddress } from "../../../net/address.ts";
import { isSamePlace } from "../../../net/domain.ts";
import { containsAddress, parsePrefix } from "../../../net/prefix.ts";
import { isSameService, type Kept, leftRestricted } from "../../../projects/holds.ts";
import { isMadeByLabels, labelledDomains, PUBLISH } from "../../../projects/labels.ts";
import type { Ask } from "../../../projects/matching.ts";
import { rivalsOf } from "../../../projects/rivals.ts";
import { isWorthKeeping } from "../../../projects/settings.ts";
import { specOf } from "../../../records/published-ports.ts";
import type { AwaitedNetwork, Id, NetworkRecord, ServiceRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { changeProject, forgetServices, keptServices, projectRows, projectsOf } from "../../state/projects.ts";
import type { CreateServiceRequest, ServiceNetworkRequest } from "../../types.ts";
import { factsOf, leadsCluster, liveServices } from "../../views/claims.ts";
import { networksOf } from "../../views/membership.ts";
import { withoutOptions } from "../../views/service-labels.ts";
import { createService, removeService, updateService } from "../services/change.ts";

/** What the service needs to return to this network. */
export function awaiting({ state }: Context, { id }: ServiceRecord, network: NetworkRecord): AwaitedNetwork[] {
  const vip = state.endpointsOfService(id).find(({ networkId, service }) => networkId === network.id && !service?.entrance);
  if (vip === undefined || network.composeName === undefined) return [];
  return [{ name: network.composeName, ipv4: vip.requested.ipv4, ipv6: vip.requested.ipv6 }];
}

/** Stores the service in its project. `isShared`: in the cluster's row, if the cluster has such rows. */
export async function keepService(context: Context, service: ServiceRecord, isShared: boolean, unusedMs = 0): Promise<void> {
  const networks = networksOf(context, service);
  const project = service.project ?? networks.find((one) => one.project !== undefined)?.project ?? service.name;
  const awaited = isMadeByLabels(service) ? [] : networks.flatMap((network) => awaiting(context, service, network));
  const record = awaited.length === 0 ? service : { ...service, awaitedNetworks: [...(service.awaitedNetworks ?? []), ...awaited] };
  const since = new Date(Date.parse(context.clock.nowIso()) - unusedMs).toISOString();
  const rivals = service.domains === undefined ? [] : rivalsOf({ record, since }, factsOf(context).asks);
  const withRivals = rivals.length === 0 ? record : { ...record, rivals };
  const isNeeded = isWorthKeeping(withoutOptions(withRivals), unusedMs) || leftRestricted(service, []).length > 0;
  const kept = isNeeded ? [{ record: withRivals, since }] : [];
  await changeProject(context, project, isShared && projectRows(context) !== undefined, (before) => ({
    ...before,
    services: [...before.services.filter((one) => !isSameService(one.record, service)), ...kept],
  }));
}

/** Stores in each service which other projects were refused its domains. They may be gone before the service is. */
export async function noteRivals(context: Context, refused: readonly Ask[]): Promise<void> {
  const asks = refused.filter(({ mayDeploy }) => mayDeploy);
  if (asks.length === 0) return;
  const nowMs = Date.parse(context.clock.nowIso());
  for (const { record, unusedMs, isChangeable } of liveServices(context)) {
    const rivals = rivalsOf({ record, since: new Date(nowMs - unusedMs).toISOString() }, asks);
    if (isChangeable && rivals.length > (record.rivals?.length ?? 0)) await updateService(context, record.id, { fields: { rivals } });
  }
}

export async function retireService(context: Context, id: Id): Promise<void> {
  const nowMs = Date.parse(context.clock.nowIso());
  const unusedMs = nowMs - (projectsOf(context).unusedSince.get(id) ?? nowMs);
  await removeService(context, id, false, (service) => keepService(context, service, service.cluster, unusedMs));
}

/** Deletes the kept services that have a successor, and those that only held a domain for five minutes. */
export async function forgetOutdated(context: Context): Promise<void> {
  const nowMs = Date.parse(context.clock.nowIso());
  const services = [...context.state.services.values()];
  const served = services.flatMap(({ domains = [] }) => domains);
  // A service that is being retired still has its domains.
  const restricts = (record: ServiceRecord): boolean =>
    services.some(({ id }) => id === record.id) || leftRestricted(record, served).length > 0;
  const isOutdated = ({ record, since, isShared }: Kept): boolean =>
    (!isShared || leadsCluster(context)) &&
    (!(isWorthKeeping(withoutOptions(record), nowMs - Date.parse(since)) || restricts(record)) ||
      services.some((one) => one.id !== record.id && isSameService(one, record) && (one.cluster || !isShared)));
  await forgetServices(context, keptServices(context).filter(isOutdated));
}

/** The request for a service like the kept one. It lacks the domains and ports of labels, which may have changed. */
export function requestFor(kept: ServiceRecord): CreateServiceRequest {
  const { name, mode, aliases, health, drainMs, sleep, createdAt, passwords, auth, project, composeName, formerDomains } = kept;
  const { labels, ports } = isMadeByLabels(kept) ? withoutOptions(kept, [[PUBLISH]]) : kept;
  const labelled = labelledDomains(kept);
  return {
    ...{ name, mode, affinity: kept.affinity ? "client" : "none", prefer: kept.prefersNear ? "near" : "none", aliases: [...aliases] },
    ...{ drainMs, labels: { ...labels }, publish: ports.map(specOf), ...(health && { health }), ...(sleep && { sleep }) },
    domains: (kept.domains ?? []).filter((domain) => !labelled.some((one) => isSamePlace(one, domain))),
    fields: {
      ...{ createdAt, ...(passwords && { passwords }), ...(auth && { auth }), ...(formerDomains && { formerDomains }) },
      ...(kept.rivals && { rivals: kept.rivals }),
      ...(kept.inheritsAccess && { inheritsAccess: true }),
      ...{ ...(project && { project }), ...(composeName && { composeName }) },
    },
  };
}

/** A fixed VIP only returns if the new network has the same subnet. */
function attachment(network: NetworkRecord, { ipv4, ipv6 }: AwaitedNetwork): ServiceNetworkRequest {
  const fits = (address: string | null): address is string =>
    address !== null && network.ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), parseAddress(address)));
  return { network: network.id, ...(fits(ipv4) && { ipv4 }), ...(fits(ipv6) && { ipv6 }) };
}

/** The steps that bring users' services back to the networks of their projects, each with the service's name. */
export function returns(context: Context): (readonly [name: string, step: () => Promise<unknown>])[] {
  const { state } = context;
  const leads = leadsCluster(context);
  const back = ({ awaitedNetworks = [] }: ServiceRecord, fits: (network: NetworkRecord) => boolean) => {
    const usable = [...state.networks.values()].filter((one) => fits(one) && !projectsOf(context).retiring.has(one.id));
    const found = awaitedNetworks.map((one) => [one, usable.findLast(({ composeName }) => composeName === one.name)] as const);
    return {
      networks: found.flatMap(([one, network]) => (network === undefined ? [] : attachment(network, one))),
      awaitedNetworks: found.flatMap(([one, network]) => (network === undefined ? one : [])),
    };
  };
  const services = [...state.services.values()];
  const dormant = keptServices(context).filter(
    ({ record }) => !isMadeByLabels(record) && !services.some((one) => isSameService(one, record)),
  );
  return [
    ...dormant.flatMap(({ record, isShared }) => {
      // A host's own network of the same name may belong to another deployment.
      const { networks, awaitedNetworks } = back(record, ({ cluster }) => (cluster ? leads : !isShared));
      const request = requestFor(record);
      const step = () => createService(context, { ...request, networks, fields: { ...request.fields, awaitedNetworks } });
      return networks.length === 0 ? [] : [[record.name, step] as const];
    }),
    ...services.flatMap((service) => {
      const present = networksOf(context, service).map(({ id }) => id);
      const fits = ({ id, cluster }: NetworkRecord): boolean => !present.includes(id) && (!service.cluster || (cluster && leads));
      const { networks: networkAdd, awaitedNetworks } = back(service, fits);
      const step = () => updateService(context, service.id, { networkAdd, fields: { awaitedNetworks } });
      return networkAdd.length === 0 ? [] : [[service.name, step] as const];
    }),
  ];
}
