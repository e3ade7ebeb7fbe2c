// How `weft cluster` and `weft status` show what this host knows about its cluster.
import type { ClusterStatusResponse__Output } from "../api/generated/weft/v1/ClusterStatusResponse.ts";
import type { NodeWay__Output } from "../api/generated/weft/v1/NodeWay.ts";
import { ago, figure } from "./text.ts";

export const clusterDocument = (status: ClusterStatusResponse__Output) => ({
  State: status.state,
  ClusterID: status.clusterId,
  NodeID: status.nodeId,
  Role: status.role,
  Nodes: status.nodes,
  Managers: status.managers,
  ManagerAddresses: status.managerAddresses,
  Follows: status.follows,
  Revision: figure(status.revision),
  CurrentAt: status.currentAt,
  Warnings: status.warnings,
  Notes: status.notes,
});

const ALONE = "alone: `weft cluster init` creates a cluster, `weft cluster join` joins one";

/** Explains the state, and how current the host is. The daemon's warnings explain the consequences. */
export function clusterStateText({ state, role, follows, currentAt }: ClusterStatusResponse__Output, nowMs: number): string {
  if (state === "alone") return ALONE;
  const last = currentAt === "" ? null : ago(currentAt, nowMs).toLowerCase();
  if (state === "cut-off") return last === null ? "cut off since the daemon started" : `cut off, last heard from a manager ${last}`;
  if (state === "removed") return "removed from the cluster: run `weft cluster leave`, then join again if this host belongs to it";
  if (state === "joining") return "joining: waiting for the cluster's networks";
  if (follows === "") return role === "manager" ? "this manager serves the cluster" : "following the cluster";
  return `following ${follows}${last === null ? "" : `, up to date as of ${last}`}`;
}

/** "direct", "by db-1", "none", "direct (TCP)"; empty: unknown. */
export function pathText(path: NodeWay__Output | null): string {
  if (path === null) return "";
  return `${path.kind === "relayed" ? `by ${path.by}` : path.kind}${path.overTcp ? " (TCP)" : ""}`;
}
