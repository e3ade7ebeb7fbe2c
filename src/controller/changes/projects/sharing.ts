// Keeps what this host remembers about each project's data (src/projects/data-records.ts), and stores a user's `share` or `separate`.

import { WeftError } from "../../../base/errors.ts";
import { render } from "../../../base/phrase.ts";
import { idOrMistake } from "../../../projects/data/ids.ts";
import { asMember, isHome, withOwnId } from "../../../projects/data/membership.ts";
import type { Sharing } from "../../../projects/data-records.ts";
import { CLAIM_LIMITS } from "../../../projects/records.ts";
import { placedProjects, placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { enginesOf } from "../../state/engines.ts";
import { changeSharing, listedOf, projectRows, projectsOf, sharingOf } from "../../state/projects.ts";
import { afterChoice, checkChoice, refusalOfNewId } from "../../views/project-data/choices.ts";

const listedIds = (context: Context, project: string): string[] => listedOf(context, project).flatMap(({ projectIds = [] }) => projectIds);

/** Call this before a project's network is claimed, after `refreshProjects`. `given`: that network's label. Throws for a wrong id. */
export async function takeId(context: Context, project: string, given: string | undefined): Promise<void> {
  // Outside a cluster, nobody waits for Docker's list, so it may be outdated.
  const id = idOrMistake(project, [given ?? "", ...(context.cluster?.self ? listedIds(context, project) : [])]);
  if (id instanceof WeftError) throw id;
  const refusal = refusalOfNewId(context, project, id);
  if (refusal !== undefined) throw refusal;
  if (id !== sharingOf(context, project).id)
    await changeSharing(context, project, (before) => withOwnId(before, id, placementOf(context, project)));
}

/** Brings Docker's list up to date. Compose creates all of a project's containers before it starts one. */
export async function refreshProjects(context: Context, project: string, service = ""): Promise<void> {
  // After a reboot, Docker only answers once its containers have started.
  const isKnown = projectsOf(context).claims.get(project)?.names.includes(service) ?? false;
  await Promise.all(enginesOf(context).plugins.map((one) => one.listProjects?.(!isKnown)));
}

/** Stores what follows from the containers and the rows as they are now. */
export async function followSharing(context: Context): Promise<void> {
  for (const project of placedProjects(context)) {
    // An earlier change that is still being stored may end the membership.
    await changeSharing(context, project, (before) =>
      isSettledMember(context, project)
        ? asMember(before, context.cluster!.self!.id, placementOf(context, project).host ?? before.host)
        : before,
    );
    if (sharingOf(context, project).replicas !== undefined)
      await changeSharing(context, project, (before) => withoutFormerReplicas(context, project, before));
  }
  await forgetUnused(context);
}

/** A host that a manager hasn't admitted, as with podman, only knows that it was first once it finds its claim alone in the rows. */
function isSettledMember(context: Context, project: string): boolean {
  const { exists, membership } = placementOf(context, project);
  const rows = projectRows(context);
  if (membership !== "member" || rows === undefined) return false;
  return exists || rows.claims().some((one) => one.project === project && one.claim.node === context.cluster!.self!.id && one.claim.data);
}

function withoutFormerReplicas(context: Context, project: string, { replicas = [], ...rest }: Sharing): Sharing {
  const staying = replicas.filter(({ name }) => {
    const containers = listedOf(context, project).filter(({ composeName }) => composeName === name);
    const hasNoData = containers.length > 0 && containers.every(({ dataPath }) => dataPath === undefined);
    return !hasNoData && placementOf(context, project).here?.copies.get(name)?.role !== "spare";
  });
  return staying.length === 0 ? rest : { ...rest, replicas: staying };
}

/** A CI runner has a new project for each job. */
async function forgetUnused(context: Context): Promise<void> {
  const { sharing, listed } = projectsOf(context);
  const excess = sharing.size - CLAIM_LIMITS.projects;
  if (excess <= 0 || listed === null) return;
  const isUnused = (project: string, { choice }: Sharing): boolean =>
    listedOf(context, project).length === 0 && (choice === undefined || (choice === "shared" && !placementOf(context, project).exists));
  const unused = [...sharing].filter((entry) => isUnused(...entry));
  for (const [project] of unused.slice(0, excess)) await changeSharing(context, project, () => null);
}

/** Returns what the user still has to do. */
export async function chooseSharing(context: Context, project: string, choice: NonNullable<Sharing["choice"]>): Promise<string[]> {
  checkChoice(context, project, choice);
  const placement = placementOf(context, project);
  const node = context.cluster?.self?.id;
  const hasSites = placement.here !== null && placement.membership === "member" && isHome(placement, node!);
  // The files of a project that is down may have changed, so its next start has to compare the ids.
  const forgetsId = listedOf(context, project).length === 0 && (!placement.exists || placement.membership !== "member");
  await changeSharing(context, project, (before): Sharing => {
    const { id: _id, ...withoutId } = before;
    if (choice === "shared") return asMember(forgetsId ? withoutId : before, node, placement.host);
    const { own: _own, replicas: _replicas, spares: _spares, node: _node, host: _host, ...rest } = before;
    return { ...rest, choice, ...(hasSites && { keepsVisitors: true }) };
  });
  context.log("info", choice === "shared" ? "project shared with the cluster" : "project separated from the cluster", { name: project });
  projectsOf(context).changed();
  return afterChoice(context, project, placement.membership).map((phrase) => render(phrase));
}
