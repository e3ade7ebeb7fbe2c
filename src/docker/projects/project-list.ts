// Tells the controller which Compose containers Docker has, including stopped ones (src/projects/claim.ts).

import { basename } from "node:path";
import { compareText } from "../../base/text.ts";
import type { ListedContainer } from "../../projects/claim.ts";
import { COPIES_LABEL, copiesAskedBy, DOMAIN_LABEL, isOneOff, type Labels } from "../../projects/labels.ts";
import { startOf } from "../../records/compose-start.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { composeNamesOf, dependsOnOf, PROJECT_LABEL } from "../../records/projects.ts";
import { completeLists, type DockerContext } from "../host.ts";
import { isRunning, type Listed, type NetworkAnswer } from "../mirror/answers.ts";
import { dataPaths } from "./data-paths.ts";

/** Without a complete list, the controller keeps what it has. */
export function listProjects(context: DockerContext): void {
  const { host, docker, records } = context;
  const lists = completeLists(context);
  if (lists === null) return;
  const all = lists.containers;
  const paths = dataPaths(docker.dockerd, all);
  const containers = all.flatMap((one): ListedContainer | [] => {
    const labels = one.Labels ?? {};
    const names = isOneOff({ labels }) ? null : composeNamesOf({ engine: "docker", labels });
    if (names === null) return [];
    const own = docker.networksOf(one).flatMap((id) => records.network(id) ?? []);
    const networks = lists.networks.filter(({ Id }) => docker.networksOf(one).includes(Id) && records.network(Id)?.claim !== undefined);
    // On other networks, labels decide nothing but whether Weft reports its copies.
    const given = own.length === 0 && isRunning(one) ? labels : givenLabels(context, one);
    const data = paths.get(one);
    return {
      ...names,
      networks: own.flatMap(({ network }) => network || []),
      isRunning: isRunning(one),
      hasDomain: Boolean((given ?? labels)[DOMAIN_LABEL]),
      hasReadOnlyMount: one.Mounts?.some(({ RW }) => !RW) ?? false,
      dependsOn: dependsOnOf({ labels }),
      projectIds: projectIdsOn(networks, names.project),
      ...(labels[COPIES_LABEL] && { copiesFiles: startOf(labels).files.map((path) => basename(path)) }),
      ...(data !== undefined && { dataPath: data.paths[0]!, dataSources: data.sources }),
      ...(given !== undefined && { copies: copiesAskedBy(given) }),
    };
  });
  // The order of the snapshot changes with each event.
  const keyOf = ({ project, composeName }: ListedContainer): string => `${project} ${composeName}`;
  host.projects.noteListed(containers.sort((a, b) => compareText(keyOf(a), keyOf(b))));
}

/** A container may also be on another project's network. */
const projectIdsOn = (networks: readonly NetworkAnswer[], project: string): string[] =>
  networks.flatMap(({ Labels: labels }) => (labels?.[PROJECT_LABEL] === project ? (labels[ID_LABEL] ?? []) : []));

/** The labels that aren't its image's (../labels.ts). Undefined: it has never joined one of Weft's networks. */
function givenLabels({ records }: DockerContext, { Id, Labels: labels }: Listed): Labels | undefined {
  const keys = records.givenLabels(Id);
  return keys && Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => keys.includes(key)));
}
