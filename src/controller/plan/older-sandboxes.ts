// Containers and sandboxes from before version 0.8.0 keep its wider rules for names, because their traffic may depend on them:
//
//   a wildcard opens private addresses                    as for *.rds.amazonaws.com
//   `internet` with a UDP port allows all lookups         as for a VPN client that looks up its server
//   more of a list's names resolve outside                views/listed-names.ts
//   db.NETWORK may lead to another project's container    src/dns/project-view.ts
//
// views/older-sandboxes.ts warns of each.
import type { SandboxRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";

/** Reports whether the sandbox, or its container, was created before the upgrade. */
export function hasOlderRules(
  { state, grandfathering }: Pick<PlanContext, "state" | "grandfathering">,
  { id }: Pick<SandboxRecord, "id">,
): boolean {
  const sandbox = state.sandboxes.get(id);
  return grandfathering.predates("0.8.0", sandbox?.containerCreatedAt ?? sandbox?.createdAt);
}
