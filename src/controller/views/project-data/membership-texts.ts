// Says why a host's copy of a project isn't a member of the cluster's, or why the project has no id yet, and what the user can do.
// Warnings, `weft project data` and `weft project convert` use the same sentences.

import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, label, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import type { OtherDomains } from "../../../projects/data/domains.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import type { Membership } from "../../../projects/data/membership.ts";
import type { Placement } from "../../../projects/data/placement.ts";
import type { IdObstacle } from "../../../projects/data/without-id/getting-an-id.ts";
import { COPIES_LABEL } from "../../../projects/labels.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import type { PlacementContext } from "../../plan/placements.ts";
import { hostName } from "./data-warnings.ts";
import { lostServices, toReclaim } from "./lost-owners.ts";
import { namesakeHosts } from "./namesakes.ts";

export const share = (project: string): Phrase => [command(`weft project share ${shellWord(project)}`)];
export const separate = (project: string): Phrase => [command(`weft project separate ${shellWord(project)}`)];
export const CONVERT: Phrase = [command("weft project convert --cluster")];

export const OWNER_LEFT = "the owner of the project's data has left the cluster, or has joined it again as a new host";

/** "a and b". Without `services`: of all. */
export function ownerNames(context: PlacementContext, { owners }: Pick<Placement, "owners">, services?: readonly string[]): string {
  return someOf(sorted(owners.flatMap(({ name, owner }) => ((services?.includes(name) ?? true) ? hostName(context, owner) : []))));
}

/** "web has staging.example.com here, and no domain in the cluster" */
export function domainsText({ service, here, there }: OtherDomains): string {
  return `${service} has ${someOf(here) || "no domain"} here, and ${someOf(there) || "no domain"} in the cluster`;
}

export function whyWaiting(
  context: PlacementContext,
  project: string,
  placement: Placement,
  waiting: Membership & { kind: "waiting" },
): Phrase {
  const what = `project ${project} has the id of the cluster's project, but only uses this host's containers, because`;
  const toSeparate = say`if it is another deployment, such as staging, run ${separate(project)}`;
  const owners = ownerNames(context, placement);
  const toShare = say`If both are one project, run ${share(project)}${owners && `, after which this host uses the data on ${owners}`}`;
  if ("otherDomains" in waiting)
    return say`${what} ${domainsText(waiting.otherDomains)}: ${remedy`${toSeparate}. ${toShare}. Both commands keep its volumes`}`;
  const host = hostName(context, context.cluster!.self!.id);
  const lost = lostServices(context, project, waiting.dataInUse);
  if (lost.length > 0)
    return say`${what} its own ${someOf(waiting.dataInUse)} has been in use, and ${OWNER_LEFT}: ${remedy`${toReclaim(context, project, lost, host)}. Otherwise, ${toSeparate}. To give up this host's data, run ${share(project)}. These commands keep its volumes`}`;
  const move = command(`weft project move ${shellWord(project)} ${host}`);
  const toKeep = say`If the right data is here, stop the other copy, and run ${move} on a manager instead`;
  return say`${what} its own ${someOf(waiting.dataInUse)} has been in use: ${remedy`${toSeparate}. ${toShare}. ${toKeep}. These commands keep its volumes`}`;
}

/** `ownId`: the id in this host's files. */
export function whyOther(context: PlacementContext, project: string, placement: Placement, ownId: string | undefined): Phrase {
  const { id, owners } = placement;
  const isUp = placement.others.some(({ mayDeploy, isKeptApart }) => mayDeploy && !isKeptApart);
  const hosts = isUp ? someOf(namesakeHosts(context, project)) : "";
  const theOther = hosts === "" ? `the cluster's project ${project}, which is down,` : `project ${project} on ${hosts}`;
  const what = `${theOther} has ${id === undefined ? "no id" : `the id ${id}`}, and this one has ${ownId ?? "none"}, so it is another project, and only runs on this host`;
  const toReplace =
    hosts === ""
      ? say`. To replace the other one, take this one down, and run ${command(`weft project rm ${shellWord(project)}`)} on a manager`
      : "";
  if (ownId === undefined)
    return say`${what}: ${remedy`to keep it so, run ${separate(project)}. If both are one project, run ${share(project)}, after which this host uses the cluster's data${toReplace}`}`;
  if (id === undefined)
    return say`${what}: ${remedy`to keep it so, run ${separate(project)}. If both are one project, run ${share(project)}, which gives both this id${toReplace}`}`;
  const toJoin = say`set ${ID_LABEL} to ${id} in its files, and run ${command("weft project apply")}`;
  const owned = owners.flatMap(({ name, owner }) => (owner === context.cluster?.self?.id ? name : []));
  if (owned.length > 0)
    return say`${what}, although the other one's ${someOf(owned)} has its data here: ${remedy`if both are one project, ${toJoin}. Otherwise run ${separate(project)}${toReplace}`}`;
  return say`${what}: ${remedy`${separate(project)} ends this note. If both are one project, ${toJoin}${toReplace}`}`;
}

/** To follow "because". */
export function whyNoId(context: PlacementContext, project: string, placement: Placement, obstacle: IdObstacle): Phrase {
  const toSeparate = say`If this is another deployment, run ${separate(project)}`;
  if (obstacle.kind === "not-owner") {
    const owners = ownerNames(context, placement);
    return say`its data is on ${owners}, where it has no id: ${remedy`give it the same id there, or run ${share(project)} to give the whole project this one. ${toSeparate}`}`;
  }
  if (obstacle.kind === "other-domains")
    return say`${domainsText(obstacle)}: ${remedy`run ${share(project)} to give the whole project this id. ${toSeparate}`}`;
  const { kind, service } = obstacle;
  const hosts = someOf(sorted(obstacle.hosts));
  const what = `more than one copy of ${service} is in use, also the one on ${hosts}`;
  const toCopy = say`To use all copies, each with its own data, give ${service} ${label(COPIES_LABEL, "true")} on all hosts`;
  const owner = ownerNames(context, placement, [service]);
  if (kind === "own")
    return say`${what}: ${remedy`on ${hosts}, run ${share(project)} to use the cluster's data instead, or ${separate(project)} if that is another deployment`}`;
  if (kind === "balanced")
    return say`${what}: ${remedy`back up all copies. To only use the one on ${owner}, give ${service} ${label(COPIES_LABEL, "false")} on all hosts. ${toCopy}`}`;
  const move = command(`weft project move ${shellWord(`${project}/${service}`)} ${owner}`);
  return say`${what}: ${remedy`back up all copies. To only use the one on ${owner}, run ${move} on a manager. ${toCopy}`}`;
}
