// Finds the workers that a change of a row concerns. They get it immediately. The others get it a little later, together with further
// changes (`newsMs`), or never if it is outside their part (parts.ts).
import { FORMER_NAME_PREFIX } from "../../records/former-names.ts";
import type { Id } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import type { Replica } from "../replica.ts";
import { type EndpointRow, NODE_PREFIX, type NodeId, networkIn, RING_KEY } from "../rows.ts";
import type { Changed } from "./journal.ts";
import { differsOnlyIn, type Fields, hostOf, isEndpoint, isForWorkers, serviceOf } from "./parts.ts";

export interface Concerned {
  /** Hosts whose own rows have changed. */
  readonly hosts: Set<NodeId>;
  /** Networks whose endpoints have changed. */
  readonly networks: Set<Id>;
  /** Whether all workers are concerned. */
  isUrgent: boolean;
  /** Whether a member of a service with published ports has changed. All hosts send clients to such members. */
  isPublished: boolean;
  /** Whether a member of a sleeping service has begun to serve. Clients are waiting for that. */
  isAwaited: boolean;
  /** Whether all workers get something. */
  isNews: boolean;
}

/** The fields of a host's row on which no other host's traffic depends. */
const DESCRIPTIVE = ["labels", "version", "attached", "authority", "caddy"];
/** What a host first reports just after it has joined. */
const FIRST_REPORT = [...DESCRIPTIVE, "mtuBytes", "relays"];

/** Reports whether workers can get the change later. They get the row of a new worker with its first endpoint on their networks. */
function canWait({ key, before = null, value }: Changed): boolean {
  const [old, row] = [before as Fields | null, value as Fields | null];
  if (row === null) return false;
  if (!key.startsWith(NODE_PREFIX) || (old === null && row.role === "manager")) return false;
  return old === null || differsOnlyIn(old.mtuBytes === undefined ? FIRST_REPORT : DESCRIPTIVE, old, row);
}

const serves = (endpoint: Json | undefined): boolean => (endpoint as Partial<EndpointRow> | null | undefined)?.member?.state === "serving";

export function concernedBy(changes: readonly Changed[], { services }: Pick<Replica, "services">): Concerned {
  const concerned: Concerned = {
    hosts: new Set(),
    networks: new Set(),
    isUrgent: false,
    isPublished: false,
    isAwaited: false,
    isNews: false,
  };
  for (const change of changes) {
    const { key, before, value } = change;
    // The hosts on its network get it with the endpoint's change, and others with their next batch.
    if (key.startsWith(FORMER_NAME_PREFIX)) continue;
    const host = key.startsWith(NODE_PREFIX) ? key.slice(NODE_PREFIX.length) : hostOf(key, value ?? before);
    if (host !== null) concerned.hosts.add(host);
    if (isEndpoint(key)) {
      concerned.networks.add(networkIn(key));
      for (const row of [before, value].map((endpoint) => services.get(serviceOf(endpoint) ?? ""))) {
        if (row === undefined) continue;
        concerned.isPublished ||= row.service.ports.length > 0;
        concerned.isAwaited ||= row.service.sleep !== undefined && serves(value) && !serves(before);
        for (const { networkId } of row.vips) concerned.networks.add(networkId);
      }
      concerned.isNews ||= (serviceOf(before) ?? serviceOf(value)) !== undefined;
    } else if (isForWorkers(change) || key === RING_KEY) {
      concerned.isNews = true;
      concerned.isUrgent ||= !canWait(change);
    }
  }
  return concerned;
}
