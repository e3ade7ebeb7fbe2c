// The beginning and the end of a project's networks. Policies and users' services outlast them, and return with the next one of that name.
import { isOfHost } from "../../../cluster/rows.ts";
import { isMadeByLabels } from "../../../projects/labels.ts";
import { DOOR } from "../../../records/doors.ts";
import type { PolicyRecord } from "../../../records/policies.ts";
import type { ComposeNames } from "../../../records/projects.ts";
import type { Id, NetworkRecord, ServiceRecord } from "../../../records/records.ts";
import { isManaged } from "../../../records/traits.ts";
import type { Context } from "../../state/context.ts";
import { keepPolicies, ownPolicies, policiesFor } from "../../state/kept-policies.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import { allProjects, projectsOf } from "../../state/projects.ts";
import { hasMembers } from "../../views/claims.ts";
import { networksOf } from "../../views/membership.ts";
import { findNetwork } from "../../views/networks.ts";
import { changePolicies } from "../networks/policies.ts";
import { removeUserNetwork } from "../networks/removal.ts";
import { evict } from "../sandboxes/eviction.ts";
import { updateService } from "../services/change.ts";
import { awaiting, retireService } from "./kept-services.ts";
import { followDomainLabels } from "./reconcile.ts";

/** Call this before the first endpoint of a network that was created without `names`. */
export async function nameNetwork(context: Context, id: Id, names: ComposeNames): Promise<void> {
  const network = findNetwork(context, id);
  const withKept = (present: readonly PolicyRecord[]): PolicyRecord[] => [
    ...present,
    ...policiesFor(context, names, network.cluster, true).filter(({ name }) => !present.some((one) => one.name === name)),
  ];
  await changePolicies(context, network, id, withKept, names);
  // Its first container finds the services that users had on it.
  if (allProjects(context).some(({ project }) => project?.services.some(({ record }) => record.awaitedNetworks !== undefined)))
    await followDomainLabels(context);
  else projectsOf(context).changed();
}

/** Removes a network because its project no longer has it, as after `docker compose down`. */
export async function retireNetwork(context: Context, id: Id): Promise<NetworkRecord> {
  const { retiring } = projectsOf(context);
  const network = findNetwork(context, id);
  // The next network may come while something still keeps this one.
  await keepPolicies(context, network);
  retiring.add(id);
  try {
    return await removeUserNetwork(context, id, (_, one) => vacateNetwork(context, one, true));
  } finally {
    retiring.delete(id);
    projectsOf(context).changed();
  }
}

/** Call this before a network that `retireNetwork` couldn't remove is used again. A successor may have got other policies since. */
export async function reviveNetwork(context: Context, id: Id): Promise<void> {
  const network = findNetwork(context, id);
  const { project, composeName, cluster } = network;
  if (project === undefined || composeName === undefined) return;
  await changePolicies(context, network, id, () => policiesFor(context, { project, composeName }, cluster, true));
}

/** The policies that this host has kept of its own network with this name. A claim brings them to the cluster's. */
export const keptPolicies = (context: Context, names: ComposeNames): readonly PolicyRecord[] => ownPolicies(context, names);

/** Reports whether any project has kept policies, which a network must get before its first endpoint. */
export const keepsPolicies = (context: Context): boolean =>
  allProjects(context).some(({ project }) => project?.networks.some(({ policies }) => policies.length > 0) ?? true);

/**
 * Takes services off a network that is about to be removed. Does nothing if something else keeps the network. `isRetired`: users' services
 * and sandboxes leave too, if it is a project's network. Otherwise they would keep its subnet from the next one.
 */
export function vacateNetwork(context: Context, network: NetworkRecord, isRetired = false): Promise<void> {
  const { state, cluster } = context;
  const clears = isRetired && network.composeName !== undefined;
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    if (network.exposed !== undefined || (network.cluster && cluster?.whyNoManager())) return;
    if (cluster?.endpointsOf(network.id).some((row) => !isOfHost(row) && !row.aliases.includes(DOOR))) return;
    const [services, guests] = [new Set<ServiceRecord>(), new Set<Id>()];
    for (const endpoint of state.endpointsOfNetwork(network.id)) {
      const [service, sandbox] = [state.services.get(endpoint.service?.id ?? ""), state.sandboxes.get(endpoint.sandboxId ?? "")];
      const isOn = service !== undefined && networksOf(context, service).some(({ id }) => id === network.id);
      if (isOn && (clears || isMadeByLabels(service))) services.add(service);
      else if (sandbox !== undefined && isManaged(sandbox)) continue;
      // A sleeping container's placeholder goes when Docker reports the container's removal.
      else if (clears && sandbox !== undefined && sandbox.engine === undefined && sandbox.asleep?.container === undefined)
        guests.add(sandbox.id);
      else return;
    }
    for (const id of guests) {
      context.log("info", "disconnecting a sandbox, because its network's project is down", { sandbox: state.sandboxes.get(id)?.name });
      await evict(context, id, network.id);
      const { evicted } = projectsOf(context);
      evicted.set(network.composeName!, new Set(evicted.get(network.composeName!)).add(id));
    }
    for (const service of services) {
      const isOwn = isMadeByLabels(service);
      if (networksOf(context, service).length === 1 || (isOwn && !hasMembers(context, service))) await retireService(context, service.id);
      else {
        const awaitedNetworks = [...(service.awaitedNetworks ?? []), ...awaiting(context, service, network)];
        await updateService(context, service.id, { networkRemove: [network.id], ...(!isOwn && { fields: { awaitedNetworks } }) });
      }
    }
  });
}
