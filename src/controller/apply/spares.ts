// Tells the plan which containers are spares (plan/spare-rules.ts). Roles follow from state that announces no changes, so the plan can't
// compute them itself.

import { roleHere, sharedContainers } from "../plan/placements.ts";
import { isOlderSpare } from "../plan/spares.ts";
import type { ApplyContext } from "../state/context.ts";

/** Reports whether anything has changed, which the caller then settles. Spares from before the upgrade keep their traffic. */
export function followSpares(context: ApplyContext): boolean {
  const { cluster, spares } = context;
  const containers = cluster?.self ? sharedContainers(context) : [];
  const found = containers.filter((one) => roleHere(context, one) === "spare" && !isOlderSpare(context, one));
  const gone = [...spares.keys()].filter((id) => !found.some(({ sandbox }) => sandbox.id === id));
  const added = found.filter(({ sandbox }) => !spares.has(sandbox.id));
  for (const id of gone) spares.delete(id);
  for (const { sandbox, project } of added) spares.set(sandbox.id, project);
  return gone.length + added.length > 0;
}
