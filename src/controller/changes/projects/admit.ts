// Prepares the start of a Compose container on the cluster's networks, so that its role is known from its first packet on.

import { forbidden, hasCode, unavailable } from "../../../base/errors.ts";
import { say } from "../../../base/phrase.ts";
import type { FirstStart } from "../../../projects/data/idle-spares.ts";
import { asMember } from "../../../projects/data/membership.ts";
import { isOneOff, type Labels } from "../../../projects/labels.ts";
import { composeNamesOf } from "../../../records/projects.ts";
import type { Id } from "../../../records/records.ts";
import { placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { changeSharing, projectRows, projectsOf, sharingOf } from "../../state/projects.ts";
import { refusalOfIdleSpare } from "../../views/project-data/idle-spares.ts";
import { separate, whyRefused } from "../../views/project-data/membership-texts.ts";
import { refreshProjects } from "./sharing.ts";

export interface StartingContainer {
  readonly name: string;
  readonly labels: Labels;
  readonly network: Id;
  /** Set if it was created after the upgrade, and has never run. */
  readonly firstStart?: FirstStart;
}

/** Call this before a container gets an interface. A restart is never refused. */
export async function admit(context: Context, { labels, network, firstStart }: StartingContainer): Promise<void> {
  const names = composeNamesOf({ engine: "docker", labels });
  if (names === null || !context.state.networks.get(network)?.cluster) return;
  const { project, composeName } = names;
  // The last list may have the mounts of a new container's predecessor.
  await refreshProjects(context, project, firstStart ? undefined : composeName);
  const before = projectsOf(context).claims.get(project)?.data?.services ?? [];
  const isKnown = placementOf(context, project).here !== null && before.some(({ name }) => name === composeName);
  if (!isKnown || isOneOff({ labels })) await requireChoice(context, project, firstStart !== undefined);
  const refusal = firstStart && !isOneOff({ labels }) ? await refusalOfIdleSpare(context, names, labels, firstStart) : undefined;
  if (refusal !== undefined) throw refusal;
}

/**
 * Makes the project this host's if no other has started it. Throws if one has, and nobody has chosen what this host's copy is. But what
 * isn't new starts anyway, and stays apart from the cluster's project.
 */
export async function requireChoice(context: Context, project: string, isNew: boolean): Promise<void> {
  const { exists, membership } = placementOf(context, project);
  if (!exists && membership === "member") await startFirst(context, project, isNew);
  if (isNew && placementOf(context, project).membership === "waiting") throw forbidden(whyRefused(context, project));
}

/** Of two hosts that start at once, a manager lets one create the row. */
async function startFirst(context: Context, project: string, isNew: boolean): Promise<void> {
  const rows = projectRows(context);
  if (rows === undefined) return;
  const node = context.cluster!.self!.id;
  const { id, choice } = sharingOf(context, project);
  try {
    await rows.createOwners(project, { host: node, ...(id !== undefined && { id }), services: [] });
  } catch (error) {
    if (!hasCode(error, "UNAVAILABLE")) throw error;
    if (choice === "shared" || !isNew) return;
    throw unavailable(
      say`this host can't find out whether another one has started project ${project}: ${error as Error}. Start it again when a manager answers, or run ${separate(project)} to keep it on this host`,
    );
  }
  const { membership, host } = placementOf(context, project);
  if (membership === "member") await changeSharing(context, project, (before) => asMember(before, node, host));
}
