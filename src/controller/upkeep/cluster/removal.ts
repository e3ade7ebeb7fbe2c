// Removes from this host what was removed from the cluster.

import type { Id, ServiceRecord } from "../../../records/records.ts";
import { removeNetwork } from "../../changes/networks/removal.ts";
import { keepService } from "../../changes/projects/kept-services.ts";
import { evict } from "../../changes/sandboxes/eviction.ts";
import { removeService, updateService } from "../../changes/services/change.ts";
import type { Context } from "../../state/context.ts";
import { isLeaving, keepPolicies } from "../../state/kept-policies.ts";
import { projectsOf } from "../../state/projects.ts";

/** Removes a network that the cluster no longer has. Sandboxes and services that are still on it are disconnected. */
export async function dropNetwork(context: Context, id: Id): Promise<void> {
  const { state } = context;
  const network = state.networks.get(id);
  if (network === undefined) return;
  try {
    if (isLeaving(context) && projectsOf(context).claims.has(network.project ?? "")) await keepPolicies(context, network, true);
    for (const { sandboxId, service } of state.endpointsOfNetwork(id)) {
      if (sandboxId !== null) await evict(context, sandboxId, id);
      else if (service !== null && state.services.has(service.id)) await updateService(context, service.id, { networkRemove: [id] });
    }
    await removeNetwork(context, id, network.name, true);
  } catch (error) {
    // A command may have removed it in the meantime.
    if (state.networks.has(id)) throw error;
  }
}

/** Removes a service that the cluster no longer has. Its members remain as ordinary sandboxes. */
export async function dropService(context: Context, id: Id): Promise<void> {
  try {
    // Its containers may go on with networks of this host.
    const isUsed = (service: ServiceRecord): boolean => isLeaving(context) && projectsOf(context).claims.has(service.project ?? "");
    await removeService(context, id, true, async (service) => (isUsed(service) ? await keepService(context, service, false) : undefined));
  } catch (error) {
    // A command may have removed it in the meantime.
    if (context.state.services.has(id)) throw error;
  }
}
