// Reports the copies that a project's id keeps apart, the ids that have no effect yet, and the members that lack the id.

import { type Diagnostic, diagnostic, remedy } from "../../../diagnostics/diagnostic.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { type PlacementContext, placementOf } from "../../plan/placements.ts";
import { sharingOf } from "../../state/projects.ts";
import { type Placed, placedHere } from "./data-warnings.ts";
import { CONVERT, whyNoId, whyOther, whyWaiting } from "./membership-texts.ts";
import { localNetworks, recreateNetworks, spanningNetworks } from "./namesakes.ts";

/** Warnings and notes. */
export function idDiagnostics(context: PlacementContext): Diagnostic[] {
  if (!context.cluster?.self) return [];
  const placed = placedHere(context);
  const here = sorted([...placed.map(({ project }) => project), ...localNetworks(context).map(({ project, name }) => project ?? name)]);
  return [
    ...here.flatMap((project) => ofCopyApart(context, project) ?? []),
    ...placed.flatMap((one) => ofIdleId(context, one) ?? ofMissingId(context, one) ?? []),
  ];
}

function ofCopyApart(context: PlacementContext, project: string): Diagnostic | undefined {
  const placement = placementOf(context, project);
  const { membership, owners } = placement;
  if (membership?.kind === "waiting") return diagnostic("project-waiting", project)`${whyWaiting(context, project, placement, membership)}`;
  if (membership?.kind !== "other") return undefined;
  const { id } = sharingOf(context, project);
  const networks = spanningNetworks(context, project);
  if (id !== undefined && networks.length > 0) {
    const warn = diagnostic("project-not-separated", project);
    return warn`project ${project} has another id than the cluster's, but its containers are still on the cluster's network, where they get no visitors: ${remedy`${recreateNetworks(networks)}`}`;
  }
  // A different id is what the manual asks of a staging copy.
  const isMeant = id !== undefined && placement.id !== undefined && !owners.some(({ owner }) => owner === context.cluster!.self!.id);
  return diagnostic(isMeant ? "project-other" : "project-clash", project)`${whyOther(context, project, placement, id)}`;
}

function ofIdleId(context: PlacementContext, placed: Placed): Diagnostic | undefined {
  const { project, idObstacle } = placed;
  if (idObstacle === undefined) return undefined;
  const warn = diagnostic("project-id-idle", project);
  return warn`the id of project ${project} has no effect yet, because ${whyNoId(context, project, placed, idObstacle)}`;
}

function ofMissingId(context: PlacementContext, { project, id, membership }: Placed): Diagnostic | undefined {
  if (membership?.kind !== "member" || sharingOf(context, project).id !== undefined) return undefined;
  const tell = diagnostic("project-id-missing", project);
  return tell`project ${project} has an id in the cluster, but its network here lacks the label ${ID_LABEL}: ${id!}. This host stays a part of it, but a copy of these files wouldn't be: ${remedy`run ${CONVERT} in its folder, which adds that line`}`;
}
