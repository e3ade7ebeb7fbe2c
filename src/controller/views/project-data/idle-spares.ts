// Refuses a new spare that would look healthy and do nothing (src/projects/data/idle-spares.ts).
import { forbidden, type WeftError } from "../../../base/errors.ts";
import { type Phrase, say } from "../../../base/phrase.ts";
import { label } from "../../../diagnostics/diagnostic.ts";
import { type ServiceOutline, wouldIdle } from "../../../projects/data/idle-spares.ts";
import { type Placement, placementFrom } from "../../../projects/data/placement.ts";
import { COPIES_LABEL, copiesAskedBy } from "../../../projects/labels.ts";
import { isOfCluster, type PlacementContext, placementFacts } from "../../plan/placements.ts";
import { listedOf } from "../../state/projects.ts";
import { hostName } from "./membership-texts.ts";

/** `dataPath`: in the container. Undefined: only the owner's copy has data, or a label gives the service an owner. */
export function whyIdle(context: PlacementContext, { owners }: Placement, name: string, dataPath: string | undefined): Phrase {
  const owner = hostName(context, owners.find((entry) => entry.name === name)!.owner);
  const what = `service ${name} would do nothing on this host: as a spare of the copy on ${owner}, it can't connect to the project's services`;
  const both = say`To let both work, give the service ${label(COPIES_LABEL, "true")} on all hosts`;
  if (dataPath === undefined) return say`${what}. ${both}`;
  return say`${what}. It is a spare because it has data in ${dataPath}. ${both}. If nothing writes to ${dataPath}, mount that with \`:ro\` on all hosts instead`;
}

/** For a container that is about to run for the first time. Without Docker's list of its mounts and dependents, nothing is refused. */
export function refusalOfIdleSpare(context: PlacementContext, project: string, service: ServiceOutline): WeftError | undefined {
  const { name, labels } = service;
  const facts = placementFacts(context, project);
  const listed = listedOf(context, project).map((one) => (one.composeName === name ? { ...one, copies: copiesAskedBy(labels) } : one));
  const own = listed.find(({ composeName }) => composeName === name);
  if (facts === null || own === undefined || !wouldIdle(service, listed)) return undefined;
  const running = new Map([...(facts.containers?.running ?? []), [name, labels]]);
  const containers = { running, listed, isOfCluster: (id: string) => isOfCluster(context, id), before: facts.containers?.before };
  const placement = placementFrom({ ...facts, containers });
  return placement.here?.copies.get(name)?.role === "spare" ? forbidden(whyIdle(context, placement, name, own.dataPath)) : undefined;
}
