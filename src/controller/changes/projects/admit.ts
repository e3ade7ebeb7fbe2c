// Prepares the start of a Compose container on the cluster's networks, so that its role is known from its first packet on.

import { labelledDomainTexts } from "../../../projects/data/domains.ts";
import { isOneOff, type Labels } from "../../../projects/labels.ts";
import { isProjectNetwork } from "../../../records/network-claims.ts";
import { composeNamesOf, shownNetworkName } from "../../../records/projects.ts";
import type { Id } from "../../../records/records.ts";
import { placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { changeSharing, projectsOf } from "../../state/projects.ts";
import { refusalOfOneOff, refusalWithoutId } from "../../views/project-data/refused-starts.ts";
import { refreshProjects } from "./sharing.ts";

export interface StartingContainer {
  readonly name: string;
  readonly labels: Labels;
  readonly network: Id;
}

/** Call this before a container gets an interface. A restart is never refused. */
export async function admit(context: Context, { labels, network }: StartingContainer): Promise<void> {
  const names = composeNamesOf({ engine: "docker", labels });
  const record = context.state.networks.get(network);
  if (names === null || !record?.cluster) return;
  const { project, composeName } = names;
  await refreshProjects(context, project, composeName);
  // Without a record, the next daemon would take the container for one from an earlier version.
  await changeSharing(context, project, (before) => before);
  const starting = { composeName, domains: labelledDomainTexts(labels) ?? [] };
  if (placementOf(context, project).membership !== undefined) {
    const refusal = isOneOff({ labels }) ? refusalOfOneOff(context, project, starting) : undefined;
    if (refusal !== undefined) throw refusal;
    return;
  }
  const listed = projectsOf(context).listed?.filter((one) => one.project === project) ?? [];
  const ownNetwork = { name: shownNetworkName(record), hasIpam: isProjectNetwork(record) && record.project === project };
  const refusal = refusalWithoutId(context, project, ownNetwork, [starting, ...listed]);
  if (refusal !== undefined) throw refusal;
}
