// Checks the version of the manager that this host is about to follow. Its rows say which it has, so this happens before they are applied.
import type { Batch } from "../protocol.ts";
import { refuseLaterRows, thisVersion, versionRefusal } from "../protocol-number.ts";
import { type Replica, versionsIn } from "../replica.ts";
import { NODE_PREFIX, type NodeRow, readNode } from "../rows.ts";

export interface Meeting {
  readonly replica: Replica;
  /** The manager's first batch. */
  readonly batch: Batch;
  /** Reports whether this host has reached that manager. */
  readonly isReached: (manager: NodeRow) => boolean;
  /** This host's. */
  readonly version: string;
}

/** Throws FORBIDDEN if this host can't work with the manager or its rows. */
export function refuseManager({ replica, batch, isReached, version }: Meeting): void {
  refuseLaterRows(versionsIn(batch.rows), version);
  const managers = managersAfter(replica, batch);
  // A DNS name or a forwarded port may lead to any of them.
  const candidates = managers.some(isReached) ? managers.filter(isReached) : managers;
  const refusals = candidates.map((node) => versionRefusal({ ...node, who: `manager ${node.name}` }, thisVersion("this host", version)));
  if (refusals.length > 0 && !refusals.includes(null)) throw refusals[0];
}

function managersAfter(replica: Replica, { complete, rows }: Batch): NodeRow[] {
  const managers = new Map(complete ? [] : replica.managers);
  for (const { key, value } of rows) {
    if (!key.startsWith(NODE_PREFIX)) continue;
    const id = key.slice(NODE_PREFIX.length);
    managers.delete(id);
    if ((value as Partial<NodeRow> | null)?.role !== "manager") continue;
    try {
      managers.set(id, readNode(value));
    } catch {
      // The replica reports the row.
    }
  }
  return [...managers.values()];
}
