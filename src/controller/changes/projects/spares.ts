// Takes containers out of the cluster's services when their copy isn't the one that answers, and withdraws their names.
import { isDeepStrictEqual } from "node:util";
import { composeNamesIn, replicaNamesOf } from "../../../records/compose-references.ts";
import type { Id } from "../../../records/records.ts";
import { mayServe, unpublishedContainers } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { featureState } from "../../state/features.ts";
import { updateSandbox } from "../sandboxes/update.ts";
import { removePlaceholder } from "../sleep/placeholders.ts";
import { followsLabels } from "./claims.ts";
import { refusalOf } from "./services.ts";

/** The containers whose aliases the other hosts didn't get the last time. */
const unpublishedOf = featureState((): { ids: readonly Id[] } => ({ ids: [] }));

export async function withdrawSpares(context: Context): Promise<void> {
  const { state } = context;
  for (const { id } of [...state.sandboxes.values()]) {
    const sandbox = state.sandboxes.get(id);
    const service = state.services.get(sandbox?.service?.id ?? "");
    if (sandbox === undefined || !service?.cluster) continue;
    // A sleeping container has lost its labels, but its service has them.
    const isPlaceholder = sandbox.asleep?.container !== undefined;
    const names = isPlaceholder ? composeNamesIn(service) : replicaNamesOf(sandbox);
    if (names === null || mayServe(context, names)) continue;
    // It returns to the service if its host becomes the owner.
    if (!isPlaceholder && !followsLabels(context, sandbox)) enginesOf(context).refusedContainers.set(id, service.name);
    await refusalOf(isPlaceholder ? removePlaceholder(context, id) : updateSandbox(context, id, { service: "" }));
  }
  const last = unpublishedOf(context);
  const ids = unpublishedContainers(context).map(({ id }) => id);
  if (!isDeepStrictEqual(ids, last.ids)) context.cluster?.membersChanged();
  last.ids = ids;
}
