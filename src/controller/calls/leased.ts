// Removes the sandboxes and networks of a client's lease that has ended (upkeep/client-leases.ts).
import { hasCode, ifFound } from "../../base/errors.ts";
import { isOfHost } from "../../cluster/rows.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { holdOf } from "../changes/networks/removal.ts";
import type { Context } from "../state/context.ts";
import { withAllEndpoints } from "../views/networks.ts";
import { NETWORKS, SANDBOXES } from "./objects.ts";

/** Returns the names of the networks that are still in use. A failure is thrown at the end, so that one object doesn't keep the others. */
export async function removeLeased(context: Context, lease: Id): Promise<string[]> {
  const { state } = context;
  const sandboxes = [...state.sandboxes.values()].filter((one) => one.lease === lease);
  const results = await Promise.allSettled(sandboxes.map(async ({ id }) => await SANDBOXES.remove(context, id, true)));
  const failures: unknown[] = results.flatMap((one) => (one.status === "rejected" ? [one.reason] : []));
  const networks = (): NetworkRecord[] => [...state.networks.values()].filter((one) => one.lease === lease);
  // A configuration is in use until the networks that were created from it are gone.
  for (const network of networks().sort((a, b) => Number(a.configOnly) - Number(b.configOnly))) {
    await removeUnused(context, network).catch((error: unknown) => {
      if (!hasCode(error, "FORBIDDEN")) failures.push(error);
    });
  }
  // Somebody else may have removed an object in the meantime.
  for (const failure of failures) ifFound(failure);
  return networks().map(({ name }) => name);
}

/** The removal refuses a network in use too, but only after the front door has left it. */
async function removeUnused(context: Context, network: NetworkRecord): Promise<void> {
  const { id, exposed } = network;
  // Docker's containers may only be stopped, or about to start after a reboot.
  if (holdOf(context, network) !== null) return;
  if (context.state.endpointsOfNetwork(id).length > 0) return;
  const isUsedElsewhere = (): boolean => [...(context.cluster?.endpointsOf(id) ?? [])].some((row) => !isOfHost(row));
  if (await withAllEndpoints(context, id, isUsedElsewhere)) return;
  if (exposed !== undefined) await NETWORKS.hide(context, id);
  await NETWORKS.remove(context, id);
}
