// Writes the rows of former names (src/records/former-names.ts) together with the change that takes a name away. So every host learns both
// at once, and so does a host that joins later.
import { forbidden } from "../../base/errors.ts";
import { lostNameKeys, type NameHolder } from "../../records/former-names.ts";
import type { Json } from "../../store/store.ts";
import type { Replica } from "../replica.ts";
import {
  ENDPOINT_PREFIX,
  type EndpointRow,
  holderOf,
  NETWORK_PREFIX,
  type NodeRow,
  networkIn,
  networkKey,
  SERVICE_PREFIX,
  type ServiceRow,
} from "../rows.ts";
import type { Changes } from "./changes.ts";

interface Rows {
  readonly replica: Replica;
  has(key: string): boolean;
  revisionOf(key: string): number;
}

const ofEndpoint = (row: EndpointRow | null | undefined): NameHolder[] => (row ? [holderOf(row)] : []);

function ofService(row: ServiceRow | null | undefined): NameHolder[] {
  if (!row) return [];
  const { name, aliases, project } = row.service;
  return row.vips.map(({ networkId }) => ({ networkId, project, names: [name, ...aliases] }));
}

/** `value` null: the row is deleted. */
function lostBy(replica: Replica, key: string, value: Json): string[] {
  const id = key.slice(key.lastIndexOf("/") + 1);
  if (key.startsWith(ENDPOINT_PREFIX))
    return lostNameKeys(ofEndpoint(replica.endpointsOf(networkIn(key)).get(id)), ofEndpoint(value as unknown as EndpointRow | null));
  if (key.startsWith(SERVICE_PREFIX))
    return lostNameKeys(ofService(replica.services.get(id)), ofService(value as unknown as ServiceRow | null));
  return [];
}

/** Returns the changes together with their effect on the former names. */
export function withFormerNames(rows: Rows, changes: Changes): Changes {
  const { replica } = rows;
  const puts = [...changes.puts];
  const deletes = [...changes.deletes];
  const lost = [...puts.flatMap(([key, value]) => lostBy(replica, key, value)), ...deletes.flatMap((key) => lostBy(replica, key, null))];
  const stored = replica.formerNames.storing(lost, { revisionOf: (key) => rows.revisionOf(key) });
  const removed = deletes.filter((key) => key.startsWith(NETWORK_PREFIX));
  const stays = (id: string): boolean => rows.has(networkKey(id)) && !removed.includes(networkKey(id));
  const orphans = removed.length === 0 ? [] : replica.formerNames.orphans(stays);
  return { checks: changes.checks, puts: [...puts, ...stored.puts], deletes: new Set([...deletes, ...stored.deletes, ...orphans]) };
}

/** The changes that forget a project's names. `wanted`: its scope, or one key. */
export function forgettingNames({ replica }: Pick<Rows, "replica">, caller: NodeRow, wanted: string): Changes {
  if (caller.role !== "manager")
    throw forbidden(`host ${caller.name} is a worker, and the cluster's projects are changed only on managers`);
  return { checks: [], puts: [], deletes: replica.formerNames.within(wanted) };
}
