// Encrypts one of Weft's own overlays while it is in use (plan/own-overlays.ts). This changes a single row of the cluster, which each host
// then follows like any other (upkeep/cluster/follower.ts). So a crash leaves nothing half done, and a host that was off catches up.
import type { NetworkRecord } from "../../../records/records.ts";
import { isOwnOverlay } from "../../plan/own-overlays.ts";
import { isEncrypted } from "../../plan/peers.ts";
import type { Context } from "../../state/context.ts";

/** Does nothing if the network is a user's, of which views/plain-networks.ts warns. Only for managers. */
export async function encryptNetwork(context: Context, { id }: Pick<NetworkRecord, "id">): Promise<void> {
  const before = context.cluster?.networks()?.find((row) => row.id === id);
  if (before === undefined || !isOwnOverlay(before) || isEncrypted(context, before)) return;
  await context.cluster!.changeNetwork({ before, after: context.drivers.get(before.driver).encrypted!(before, context.host) });
  context.log("info", "network encrypted", { name: before.name });
}
