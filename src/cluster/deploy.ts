// Which hosts of a cluster may deploy: their containers' labels can have domains and published ports, and their containers get visitors.
import { mayBeDoor } from "../records/doors.ts";
import type { NodeRow } from "./rows.ts";

/** Managers and front doors can read the visitors' requests anyway. */
export const mayDeploy = (node: Pick<NodeRow, "role" | "labels" | "deploy">): boolean =>
  node.deploy === true || node.role === "manager" || mayBeDoor(node);
