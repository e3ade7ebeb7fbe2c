// Refuses a new spare that would look healthy and do nothing (src/projects/data/idle-spares.ts).
import { forbidden, type WeftError } from "../../../base/errors.ts";
import { command, type Phrase, say } from "../../../base/phrase.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { awaitedAs, type FirstStart, wouldIdle } from "../../../projects/data/idle-spares.ts";
import { placementFrom } from "../../../projects/data/placement.ts";
import type { Ownership } from "../../../projects/data-records.ts";
import { COPIES_LABEL, copiesAskedBy, type Labels } from "../../../projects/labels.ts";
import { type ComposeNames, dependsOnOf } from "../../../records/projects.ts";
import { isOfCluster, type PlacementContext, placementFacts } from "../../plan/placements.ts";
import { listedOf } from "../../state/projects.ts";
import { hostName } from "./membership-texts.ts";

/** `dataPath`: in the container. Undefined: only the owner's copy has data, or a label gives the service an owner. */
export function whyIdle(context: PlacementContext, project: string, entry: Ownership, dataPath: string | undefined): Phrase {
  const { name } = entry;
  const owner = hostName(context, entry.owner);
  const what = `service ${name} would do nothing on this host: as a spare of the copy on ${owner}, it can't connect to the project's services`;
  const toRead =
    dataPath === undefined
      ? `It has no data here, so give it the same mounts and labels on ${owner}`
      : `It is a spare because it has data in ${dataPath}. If nothing writes there, mount that with \`:ro\` on all hosts`;
  const toCopy = `For a worker or a replica, but never for a database that clients write to, let each copy have different data with the label \`${COPIES_LABEL}: "true"\` on all hosts`;
  const move = command(`weft project move ${shellWord(`${project}/${name}`)} ${hostName(context, context.cluster!.self!.id)}`);
  const toMove = say`To move it here, stop it on ${owner}, and run ${move} on a manager`;
  return say`${what}. ${toRead}. ${toCopy}. Otherwise leave it out here, by starting the other services by name. ${toMove}`;
}

/** For a container that is about to run for the first time. Without Docker's list of its mounts, nothing is refused. */
export async function refusalOfIdleSpare(
  context: PlacementContext,
  { project, composeName: name }: ComposeNames,
  labels: Labels,
  { lacksPorts, dependencies }: FirstStart,
): Promise<WeftError | undefined> {
  const facts = placementFacts(context, project);
  const listed = listedOf(context, project).map((one) => (one.composeName === name ? { ...one, copies: copiesAskedBy(labels) } : one));
  const own = listed.find(({ composeName }) => composeName === name);
  if (facts === null || own === undefined) return undefined;
  const running = new Map([...(facts.containers?.running ?? []), [name, labels]]);
  const containers = { running, listed, isOfCluster: (id: string) => isOfCluster(context, id), before: facts.containers?.before };
  const { here, owners } = placementFrom({ ...facts, containers });
  if (here?.copies.get(name)?.role !== "spare") return undefined;

  const inFiles = (await dependencies?.()) ?? new Map();
  const all = [...listed.map(({ dependsOn = {} }) => dependsOn), ...inFiles.values()];
  const dependsOn = { ...inFiles.get(name), ...dependsOnOf({ labels }) };
  if (!wouldIdle({ name, labels, lacksPorts, dependsOn, awaitedAs: awaitedAs(name, all) })) return undefined;
  return forbidden(whyIdle(context, project, owners.find((entry) => entry.name === name)!, own.dataPath));
}
