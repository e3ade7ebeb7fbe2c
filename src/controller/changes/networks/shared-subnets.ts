// Lets a host's own network have the subnet of a project's overlay that only other hosts use.
//
// A host also joins such an overlay for its front door. That is welcome, because Docker then chooses other subnets by itself. But a project
// that names its subnet must still start, so the host leaves again, and the door stays.
import { tryParsePrefix } from "../../../net/prefix.ts";
import { subnetsOverlap } from "../../../records/project-networks.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { isUsedElsewhereOnly } from "../../plan/host-conflicts.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { leaveHeld } from "../endpoints/host.ts";

/** Reports whether the request names a subnet of the network, and may have it too. Subnets that Weft chooses avoid all networks. */
export function sharesSubnet(
  context: Pick<Context, "state" | "features">,
  network: NetworkRecord,
  { ipam = [] }: CreateNetworkRequest,
): boolean {
  // The project's containers on this host may only be stopped.
  const isOfEngine = enginesOf(context).plugins.some((plugin) => plugin.staticAddresses?.(network.id) !== undefined);
  if (isOfEngine || !isUsedElsewhereOnly(context, network)) return false;
  // 0.0.0.0/16 asks for any subnet of that size.
  return subnetsOverlap(network, { ipam: ipam.flatMap(({ subnet }) => (subnet && tryParsePrefix(subnet)?.value ? { subnet } : [])) });
}

/** Takes this host off the overlays whose subnets the local network could have otherwise. To be called without locks. */
export async function leaveSharedSubnets(context: Context, request: CreateNetworkRequest): Promise<void> {
  const isInTheWay = ({ host, ...network }: NetworkRecord): boolean =>
    host !== undefined && network.exposed === undefined && sharesSubnet(context, network, request);
  for (const { id } of [...context.state.networks.values()].filter(isInTheWay)) {
    await context.locks.run([exclusive(networkLock({ id }))], async () => {
      const network = context.state.networks.get(id);
      if (network !== undefined && isInTheWay(network)) await leaveHeld(context, network);
    });
  }
}
