// Tells the controller which domains the labels of Docker's containers restrict, whether these run or not. Until a restricted path has its
// service, the domain above it would get its visitors. Until a restricted site has one, other services' paths below it would be open.
// Compose creates all containers before it starts the first, and a start may fail.
//
// Docker's list mixes the user's labels with the image's. Telling them apart takes two more requests, once for each container (labels.ts).
import { compareText } from "../../base/text.ts";
import { labelledOrMistake, restrictedKinds, restrictedPlaces } from "../../projects/access.ts";
import { DOMAIN_LABEL, isOneOff, projectOf } from "../../projects/labels.ts";
import { type AwaitedPlace, CLAIM_LIMITS } from "../../projects/records.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { type DockerContext, networkOf } from "../host.ts";
import { sortLabels } from "../labels.ts";
import { type Listed, nameOf } from "../mirror/answers.ts";

/** Without a list, the controller keeps what it has. */
export async function announceRestricted(context: DockerContext): Promise<void> {
  const { docker, records } = context;
  const unsorted = announce(context).filter(({ Id }) => records.givenLabels(Id) === undefined);
  const sort = async ({ Id }: Listed): Promise<void> => {
    const answer = await docker.details(Id);
    if (answer !== null) await sortLabels(docker.api, records, Id, answer);
    announce(context);
  };
  // Docker doesn't answer for a container while it starts, which mustn't delay the others. The next list repeats what has failed.
  await Promise.allSettled(unsorted.map(sort));
}

/** Returns the containers that have restricted domains. */
function announce(context: DockerContext): Listed[] {
  const { isRunning, snapshot } = context.docker;
  // The list needn't show the latest events. During a large `up` it rarely does, and a path's container is described from it anyway.
  if (!isRunning || snapshot?.installation !== context.records.installation.id) return [];
  const byProject = new Map<string, AwaitedPlace[]>();
  const restricting: Listed[] = [];
  // The order of the snapshot changes with each event.
  const labelled = snapshot.containers.filter(({ Labels }) => Labels?.[DOMAIN_LABEL]).sort((a, b) => compareText(nameOf(a), nameOf(b)));
  for (const container of labelled) {
    const places = placesOf(context, container);
    if (places.length === 0) continue;
    restricting.push(container);
    const project = projectOf({ engine: "docker", name: nameOf(container), labels: container.Labels! });
    byProject.getOrInsert(project, []).push(...places);
  }
  context.host.projects.noteAwaited(byProject);
  return restricting;
}

function placesOf({ host, docker, records }: DockerContext, container: Listed): AwaitedPlace[] {
  const labels = container.Labels!;
  // After a failed start, Docker may only list the container's first network as its mode.
  const mode = container.HostConfig?.NetworkMode;
  const all = { ...(mode && { [mode]: {} }), ...container.NetworkSettings?.Networks };
  const networks = docker.networksOf({ NetworkSettings: { Networks: all } }).flatMap((id) => records.network(id) ?? []);
  if (networks.length === 0 || isOneOff({ labels })) return [];
  const composeName = composeNamesOf({ engine: "docker", labels })?.composeName ?? nameOf(container);
  const isGiven = records.givenLabels(container.Id)?.includes(DOMAIN_LABEL) ?? false;
  // A project's overlay is only claimed when its first container starts.
  const isShared = networks.some(({ claim, network }) => claim !== undefined || networkOf(host, network)?.cluster);
  const domains = labelledOrMistake(labels[DOMAIN_LABEL]);
  return restrictedPlaces(labels[DOMAIN_LABEL]!).map((domain) => ({
    composeName: composeName.slice(0, CLAIM_LIMITS.characters),
    domain,
    ...(typeof domains !== "string" && { kinds: restrictedKinds(domains, domain) }),
    ...(isGiven && { isGiven }),
    ...(isShared && { isShared }),
  }));
}
