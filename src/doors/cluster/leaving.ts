// Waits until other hosts have left a network to which no domain leads any more, so that a manager lets it be removed. A host leaves in
// three steps, each of which reaches the manager by itself: its door's endpoint, the host's own endpoint, and then their addresses.
import { type Clock, type Timers, waitUntil } from "../../base/clock.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import { type EndpointRow, isOfHost } from "../../cluster/rows.ts";
import { DOOR } from "../../records/doors.ts";
import type { Id } from "../../records/records.ts";

/** A door may have to finish a reload first. */
const DOORS_MS = 15_000;
/** A host where the network is exposed looks the same, but stays. This only delays the manager's error. */
const HOSTS_MS = 5000;

type Hosts = Pick<Cluster, "endpointsOf" | "hasLeftAddresses" | "distances">;

/** Hosts that are down won't leave. */
function rowsOfHostsUp(cluster: Hosts, networkId: Id): EndpointRow[] {
  const distances = cluster.distances();
  return cluster.endpointsOf(networkId).filter(({ node }) => distances.get(node) !== Number.POSITIVE_INFINITY);
}

const isOfDoor = (row: EndpointRow): boolean => row.aliases.includes(DOOR);

/** Reports whether other hosts are on the network, but with nothing that a user has put there. */
export function isBeingLeft(cluster: Hosts, networkId: Id): boolean {
  const rows = rowsOfHostsUp(cluster, networkId);
  if (rows.some((row) => !isOfDoor(row) && !isOfHost(row))) return false;
  return rows.length > 0 || cluster.hasLeftAddresses(networkId);
}

/** Never rejects: the manager names the hosts that stay. */
export async function untilLeft(cluster: Hosts, networkId: Id, time: { readonly clock: Clock; readonly timers: Timers }): Promise<void> {
  const wait = (isDone: () => boolean, limitMs: number): Promise<unknown> =>
    waitUntil(time, isDone, limitMs, () => new Error()).catch(() => {});
  await wait(() => !isBeingLeft(cluster, networkId) || !rowsOfHostsUp(cluster, networkId).some(isOfDoor), DOORS_MS);
  await wait(() => !isBeingLeft(cluster, networkId), HOSTS_MS);
}
