// The host's own front door and the cluster's have the same names, until a host has both. Its own is then renamed while it serves.
import { DOOR, DOOR_NETWORK, HOST_DOOR, HOST_DOOR_NETWORK, isDoor } from "../../../records/doors.ts";
import { networkKey, serviceKey } from "../../../store/keys.ts";
import { settleRest } from "../../apply/settle.ts";
import { commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock, serviceLock } from "../../state/locks.ts";

/** Call this before the host gets the cluster's door. If a user has taken the other names, the caller meets the conflict and reports it. */
export async function renameOwnDoor(context: Context): Promise<void> {
  const { state, locks } = context;
  const [service, network] = [state.serviceByName(DOOR), state.networkByName(DOOR_NETWORK)];
  if (service !== undefined && isDoor(service) && !service.cluster) {
    await locks.run([exclusive(serviceLock(service))], async () => {
      const held = state.services.get(service.id);
      if (held === undefined || state.serviceByName(HOST_DOOR) !== undefined) return;
      await commit(context, [put(serviceKey(held.id), { ...held, name: HOST_DOOR })]);
      await settleRest(context);
    });
  }
  if (network !== undefined && isDoor(network) && !network.cluster) {
    await locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock(network))], async () => {
      const held = state.networks.get(network.id);
      if (held === undefined || state.networkByName(HOST_DOOR_NETWORK) !== undefined) return;
      await commit(context, [put(networkKey(held.id), { ...held, name: HOST_DOOR_NETWORK })]);
      await settleRest(context);
    });
  }
}
