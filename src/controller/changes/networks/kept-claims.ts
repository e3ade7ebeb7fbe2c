// Keeps the addresses of stopped containers (state/reservations.ts) from preventing the removal of a cluster's network.
import type { ClusterView } from "../../../cluster/view.ts";
import { bareAddress } from "../../../net/text.ts";
import type { Id } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { reservationsOn } from "../../state/reservations.ts";

/** Tells the managers which addresses this host only keeps. */
export const announce = async (context: Context, cluster: ClusterView, networkId: Id): Promise<void> =>
  await cluster.announceKept?.(reservationsOn(context, networkId).map(({ address }) => ({ networkId, address: bareAddress(address) })));

/** Call this before this host asks a manager to remove the network, so that its own reservations don't prevent that. */
export async function letNetworkGo(context: Context, cluster: ClusterView, id: Id): Promise<void> {
  if (reservationsOn(context, id).length > 0) await announce(context, cluster, id);
}
