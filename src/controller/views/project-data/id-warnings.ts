// Reports the copies that a project's id keeps apart, the ids that have no effect yet, and the members that lack the id.

import { someOf } from "../../../base/text.ts";
import { PROJECT_IDS } from "../../../cluster/features.ts";
import { type Diagnostic, diagnostic, remedy } from "../../../diagnostics/diagnostic.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { managersKnowIds, type PlacementContext, placementOf } from "../../plan/placements.ts";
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
  const { project, id, idObstacle, others, here } = placed;
  if ((id ?? here.sharing.id) === undefined || here.part.isKeptApart || here.part.isSeparate || !here.part.mayDeploy) return undefined;
  const warn = diagnostic("project-id-idle", project);
  if (idObstacle !== undefined)
    return warn`the id of project ${project} has no effect yet, because ${whyNoId(context, project, placed, idObstacle)}`;
  if (!managersKnowIds(context)) {
    const managers = someOf(context.cluster!.projectRows?.lackingManagers(PROJECT_IDS) ?? []);
    return warn`the manager ${managers} runs an older Weft, which ignores the id of project ${project}, so its data can get another owner without \`weft project move\`: ${remedy`upgrade Weft there`}`;
  }
  const split = others.filter(({ ignoresIds, mayDeploy, own }) => ignoresIds && mayDeploy && own.length > 0);
  if (id === undefined || split.length === 0) return undefined;
  const hosts = someOf(sorted(split.map(({ name }) => name)));
  return warn`project ${project} uses its own data on ${hosts}, whose older Weft ignores its id: ${remedy`run \`weft status\` there, and choose what it offers. Then upgrade Weft there`}`;
}

function ofMissingId(context: PlacementContext, { project, id, membership }: Placed): Diagnostic | undefined {
  if (membership?.kind !== "member" || sharingOf(context, project).id !== undefined) return undefined;
  const tell = diagnostic("project-id-missing", project);
  return tell`project ${project} has an id in the cluster, but its network here lacks the label ${ID_LABEL}: ${id!}. This host stays a part of it, but a copy of these files wouldn't be: ${remedy`run ${CONVERT} in its folder, which adds that line`}`;
}
