// Tells the controller which Compose containers Docker has, including stopped ones (src/projects/claim.ts).

import { compareText } from "../../base/text.ts";
import type { ListedContainer } from "../../projects/claim.ts";
import { isOneOff, type Labels } from "../../projects/labels.ts";
import { composeNamesOf, PROJECT_LABEL } from "../../records/projects.ts";
import { completeLists, type DockerContext } from "../host.ts";

/** Few people mount Docker's socket or /etc/localtime read-only. */
const NO_DATA = /^\/(run|var\/run|etc|dev|proc|sys)(\/|$)/;

/** Without a complete list, the controller keeps what it has. */
export function listProjects(context: DockerContext): void {
  const { host, docker, records } = context;
  const containers = completeLists(context)?.containers.flatMap((one): ListedContainer | [] => {
    const labels = one.Labels ?? {};
    const names = isOneOff({ labels }) ? null : composeNamesOf({ engine: "docker", labels });
    const networks = docker.networksOf(one).flatMap((id) => records.network(id)?.network || []);
    const hasVolume = (one.Mounts ?? []).some(
      ({ Type, Source, RW }) => RW && (Type === "volume" || (Type === "bind" && !NO_DATA.test(Source))),
    );
    return names === null ? [] : { ...names, networks, hasVolume };
  });
  // The order of the snapshot changes with each event.
  const keyOf = ({ project, composeName }: ListedContainer): string => `${project} ${composeName}`;
  if (containers !== undefined) host.projects.noteListed(containers.sort((a, b) => compareText(keyOf(a), keyOf(b))));
}

/** The labels of the project's containers. Empty if Docker doesn't answer, as while it restores its containers. */
export async function labelsOfProject({ docker }: DockerContext, project: string): Promise<Labels[]> {
  const all = (await docker.promptly())?.containers.map(({ Labels }) => Labels ?? {}) ?? [];
  return all.filter((labels) => labels[PROJECT_LABEL] === project && !isOneOff({ labels }));
}
