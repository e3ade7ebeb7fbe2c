// Gives this host another address on overlays where its own belongs to another endpoint by now. That happens if its state directory
// was restored, and the managers have freed that address since. Its sandboxes there leave through the new one.
import type { HostEndpoint, Id, NetworkRecord } from "../../../records/records.ts";
import { addRoutes } from "../../apply/sandboxes.ts";
import { viewEndpoints } from "../../plan/endpoints.ts";
import { routeChanges, sandboxInterfaces } from "../../plan/interfaces.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, networkLock, sandboxLock } from "../../state/locks.ts";
import { claimAddresses, joinHeld, leaveHeld } from "./host.ts";

export async function moveDisplacedHost(context: Context, id: Id): Promise<void> {
  const { state, locks, log } = context;
  if (!isDisplaced(context, state.networks.get(id))) return;
  const lost = await locks.run([exclusive(networkLock({ id }))], async (): Promise<HostEndpoint | null> => {
    const network = state.networks.get(id);
    if (network?.host === undefined || !isDisplaced(context, network)) return null;
    const { host } = network;
    log("warn", "another host uses this host's address on a network: choosing a new address", {
      network: network.name,
      lost: host.ipv4 ?? host.ipv6,
    });
    // Without a manager, it keeps what it has.
    const lease = await claimAddresses(context, network);
    await leaveHeld(context, network);
    await joinHeld(context, state.networks.get(id)!, {}, lease);
    return host;
  });
  if (lost === null) return;
  for (const { sandboxId } of state.endpointsOfNetwork(id)) if (sandboxId !== null) await moveRoutes(context, sandboxId, id, lost);
}

function isDisplaced({ cluster }: Pick<Context, "cluster">, network: NetworkRecord | undefined): boolean {
  if (network?.host === undefined) return false;
  const { ipv4, ipv6 } = network.host;
  for (const row of cluster?.endpointsOf(network.id) ?? []) {
    if (row.node !== cluster?.self?.id && ((ipv4 !== null && row.ipv4 === ipv4) || (ipv6 !== null && row.ipv6 === ipv6))) return true;
  }
  return false;
}

/** `lost`: the next hop that the sandbox still has. */
async function moveRoutes(context: Context, sandboxId: Id, networkId: Id, lost: HostEndpoint): Promise<void> {
  const { locks, namespaces, state } = context;
  await locks.run([exclusive(sandboxLock({ id: sandboxId }))], async () => {
    const sandbox = state.sandboxes.get(sandboxId);
    if (sandbox === undefined) return;
    const endpoints = viewEndpoints(context, sandbox);
    const former = endpoints.map((view) => (view.network.id === networkId ? { ...view, network: { ...view.network, host: lost } } : view));
    const changes = routeChanges(sandboxInterfaces(former, sandbox), sandboxInterfaces(endpoints, sandbox));
    await addRoutes(context, sandbox, changes.add);
    if (changes.remove.length > 0) await namespaces.deleteRoutes(sandbox.namespacePath, changes.remove);
  });
}
