// Remembers the owners of this host's projects, so that a restored backup doesn't undo a move (src/projects/data/moves.ts).
import { decisionOf, newerThan, withNewest } from "../../../projects/data/moves.ts";
import type { OwnerDecision } from "../../../projects/data-records.ts";
import { ownersSeenHere } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { changeSharing, projectRows, projectsOf, sharingOf } from "../../state/projects.ts";

/** Only for the projects of which this host is or was a member. */
export async function rememberOwners(context: Context): Promise<void> {
  const node = context.cluster?.self?.id;
  const rows = projectRows(context)?.owners();
  if (node === undefined || rows === undefined || !context.cluster!.isConnected) return;
  for (const project of [...projectsOf(context).sharing.keys()]) {
    const stored = rows.get(project)?.services ?? [];
    const { choice, seen } = sharingOf(context, project);
    if (choice !== "shared" && seen === undefined) continue;
    const owners = withNewest(stored, ownersSeenHere(context, project)).map(decisionOf);
    await changeSharing(context, project, ({ seen: _, ...before }) =>
      owners.length === 0 ? before : { ...before, seen: { node, owners } },
    );
  }
}

/** What this host has to tell the cluster, by project. It is empty unless the cluster's rows have gone back in time. */
export function ownersNewerHere(context: Context): ReadonlyMap<string, OwnerDecision[]> {
  const newer = new Map<string, OwnerDecision[]>();
  for (const [project, { services }] of projectRows(context)?.owners() ?? []) {
    const owners = newerThan(services, ownersSeenHere(context, project));
    if (owners.length > 0) newer.set(project, owners);
  }
  return newer;
}
