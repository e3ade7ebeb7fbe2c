// Tells `weft project convert --cluster` which id a project's files on this host may get.

import { command, render, say } from "../../../base/phrase.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { hasJoined } from "../../../projects/data/membership.ts";
import { obstacleToId } from "../../../projects/data/without-id/getting-an-id.ts";
import { hostFor, type PlacementContext, placementOf } from "../../plan/placements.ts";
import { sharingOf } from "../../state/projects.ts";
import { CONVERT, ownerNames, share, whyNoId } from "./membership-texts.ts";
import { isLaptop, namesakeHosts } from "./namesakes.ts";

/** The fields are those of CheckProjectIdResponse in project.proto. */
export interface IdCheck {
  readonly id?: string;
  readonly whyNone?: string;
  readonly refusal?: string;
}

export function checkId(context: PlacementContext, project: string): IdCheck {
  const { cluster } = context;
  const self = cluster?.node(cluster.self?.id ?? "");
  if (cluster === undefined || self === undefined) return {};
  const placement = placementOf(context, project);
  const { id, owners, others, here } = placement;
  const sharing = sharingOf(context, project);
  if (sharing.choice === "separate") return {};
  const isJoined = hasJoined({ host: hostFor(context, project, self), owners, sharing }, id ?? "");
  if (id !== undefined && isJoined) return { id };

  const namesakes = someOf(namesakeHosts(context, project));
  if (!isJoined && (id !== undefined || namesakes !== "" || owners.length > 0)) {
    const what = `the cluster already has a project ${project}${namesakes && ` on ${namesakes}`}`;
    const forget = command(`weft project rm ${shellWord(project)}`);
    const toFree = say`If that is a test copy, free the name instead: take it down, and run ${forget} on a manager`;
    return { whyNone: render(say`${what}: if both are one project, run ${share(project)}. ${toFree}. Then run ${CONVERT} again`) };
  }
  if (isLaptop(context, project)) return { whyNone: render(say`this host may not deploy: run ${CONVERT} on a server, and copy the files`) };
  const members = others.filter(({ isKeptApart }) => !isKeptApart);
  const obstacle = here === null ? undefined : obstacleToId({ owners, members, recorded: {} }, here);
  if (obstacle === undefined) return {};
  if (obstacle.kind === "not-owner")
    return { whyNone: render(say`its data is on ${ownerNames(context, placement)}: run ${CONVERT} there first, and then here again`) };
  return { refusal: render(whyNoId(context, project, placement, obstacle), "compose") };
}
