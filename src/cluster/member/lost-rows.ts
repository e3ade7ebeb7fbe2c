// After a backup or a snapshot was restored, a manager's rows may lack hosts, networks and services that exist. A host that accepted these
// rows would drop them. So it keeps its copy and names them to the manager, which knows whether they were removed. If they weren't, the
// host doesn't follow until an administrator decides which rows count.
import { unavailable, type WeftError } from "../../base/errors.ts";
import type { Batch } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import { networkKey, nodeKey, serviceKey } from "../rows.ts";

export interface LostRow {
  readonly key: string;
  /** "network web" */
  readonly title: string;
}

/** How many are named. */
const NAMED = 5;

/** The hosts, networks and services in the copy that the manager's rows lack. Short-lived hosts are removed without a record. */
export function lostRows({ rows }: Pick<Batch, "rows">, { nodes, networks, services }: Replica): LostRow[] {
  const kept = new Set(rows.map(({ key }) => key));
  const all = [
    ...[...nodes.values()].filter(({ isShortLived }) => !isShortLived).map(({ id, name }) => ({ key: nodeKey(id), title: `host ${name}` })),
    ...Array.from(networks.values(), ({ id, name }) => ({ key: networkKey(id), title: `network ${name}` })),
    ...Array.from(services.values(), ({ service: { id, name } }) => ({ key: serviceKey(id), title: `service ${name}` })),
  ];
  return all.filter(({ key }) => !kept.has(key));
}

/** `manager`: where it is reached. */
export function olderList(manager: string, lost: readonly LostRow[]): WeftError {
  const named = lost.slice(0, NAMED).map(({ title }) => title);
  const more = lost.length > NAMED ? [`${lost.length - NAMED} more`] : [];
  return unavailable(
    `the manager at ${manager} was restored from an older backup or snapshot, which lacks ${[...named, ...more].join(", ")}: restore a newer one. If you restored it on purpose, run \`weft cluster recover --force\` there`,
  );
}
