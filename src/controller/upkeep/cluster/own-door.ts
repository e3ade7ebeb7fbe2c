// A host has one front door. While it runs its own, for domains on its own networks, it has no copy of the cluster's, whose service and
// network have the same names. It takes them again after its last such domain.
import { DOOR_NETWORK, isDoor } from "../../../records/doors.ts";
import type { NetworkRecord, ServiceRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { doorService, servicesWithDomains } from "../../views/doors.ts";
import { dropNetwork, dropService } from "./removal.ts";

/** Reports whether this host does without this record of the cluster, because it runs its own door. */
export const isReplacedByOwnDoor = (context: Context, record: NetworkRecord | ServiceRecord): boolean =>
  isDoor(record) && servicesWithDomains(context).some(({ cluster }) => !cluster);

/** Removes this host's copy of the cluster's door. Other hosts keep theirs. */
export async function leaveClustersDoor(context: Context): Promise<void> {
  const service = doorService(context);
  if (service?.cluster) await dropService(context, service.id);
  const network = context.state.networkByName(DOOR_NETWORK);
  if (network?.cluster && isDoor(network)) await dropNetwork(context, network.id);
}
