// Lets a host's own network have the subnet of a project's overlay that only other hosts use.
import { tryParsePrefix } from "../../../net/prefix.ts";
import { subnetsOverlap } from "../../../records/project-networks.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { isUsedElsewhereOnly } from "../../plan/host-conflicts.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import type { CreateNetworkRequest } from "../../types.ts";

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
