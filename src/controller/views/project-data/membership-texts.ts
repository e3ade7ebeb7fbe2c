// Says why a host's copy of a project isn't a member of the cluster's, and what the user can do. Compose's error, the warnings and
// `weft project data` use the same sentences.

import { shellWord } from "../../../base/shell-word.ts";
import { someOf } from "../../../base/text.ts";
import { command, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import { sorted } from "../../../projects/data/hosts.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { hostFor, type PlacementContext, placementOf } from "../../plan/placements.ts";
import { listedOf } from "../../state/projects.ts";
import { namesakeHosts } from "./namesakes.ts";

export const share = (project: string): Phrase => [command(`weft project share ${shellWord(project)}`)];
export const separate = (project: string): Phrase => [command(`weft project separate ${shellWord(project)}`)];

export const hostName = ({ cluster }: Pick<PlacementContext, "cluster">, node: string): string =>
  cluster?.node(node)?.name ?? "a former host";

/** "a and b" */
export const ownerNames = (context: PlacementContext, owners: readonly Ownership[]): string =>
  someOf(sorted(owners.map(({ owner }) => hostName(context, owner))));

/** "the cluster already has a project shop, on a" */
export function alreadyThere(context: PlacementContext, project: string): string {
  const hosts = someOf(namesakeHosts(context, project));
  return `the cluster already has a project ${project}${hosts && `, on ${hosts}`}`;
}

export function toChoose(context: PlacementContext, project: string): Phrase {
  const owners = placementOf(context, project).owners.filter(({ owner }) => owner !== context.cluster?.self?.id);
  const data = owners.length === 0 ? "" : `, with the data on ${ownerNames(context, owners)}`;
  const choices = say`run ${share(project)} to make this host a part of it${data}, or ${separate(project)} for an independent copy, such as staging`;
  const reclaim = toReclaim(context, project);
  return reclaim === null ? choices : say`${reclaim}. Otherwise ${choices}`;
}

export const whyRefused = (context: PlacementContext, project: string): Phrase =>
  say`${alreadyThere(context, project)}, so its containers only start here once you choose: ${remedy`${toChoose(context, project)}`}`;

/** `ownId`: the id in this host's files. */
export function whyOther(context: PlacementContext, project: string, ownId: string | undefined): string {
  const { id } = placementOf(context, project);
  return `project ${project} has the id ${ownId} here, but ${id ?? "none"} in the cluster, so it is another project`;
}

/** The services with an owner that this host has a container of, if it may become their owner. */
export function movableHere(context: PlacementContext, project: string): Ownership[] {
  const { owners, here } = placementOf(context, project);
  if (!hostFor(context, project, context.cluster!.node(context.cluster!.self!.id)!).mayDeploy) return [];
  return owners.filter(({ name }) => here?.copies.has(name) || listedOf(context, project).some(({ composeName }) => composeName === name));
}

/**
 * "if b has the current data of db, run `weft project move shop b` on a manager", for the services whose owner has left. A host that joins
 * again has a new id, so it no longer owns its data, which is newer than any backup. Null: there are none.
 */
function toReclaim(context: PlacementContext, project: string): Phrase | null {
  const lost = movableHere(context, project).flatMap(({ name, owner }) => (owner !== "" && !context.cluster!.node(owner) ? name : []));
  if (lost.length === 0) return null;
  const host = hostName(context, context.cluster!.self!.id);
  const references = lost.length === placementOf(context, project).owners.length ? [project] : lost.map((name) => `${project}/${name}`);
  const moves = references.map((reference): Phrase => [command(`weft project move ${shellWord(reference)} ${host}`)]);
  return say`if ${host} has the current data of ${someOf(lost)}, run ${moves.reduce((all, move) => say`${all} and ${move}`)} on a manager`;
}
