// Tells the controller which Compose containers Docker has, including stopped ones (src/projects/claim.ts).

import { compareText } from "../../base/text.ts";
import { domainText } from "../../net/domain.ts";
import { labelledOrMistake } from "../../projects/access.ts";
import type { ListedContainer } from "../../projects/claim.ts";
import { copiesAskedBy, DOMAIN_LABEL, isOneOff, type Labels } from "../../projects/labels.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { completeLists, type DockerContext } from "../host.ts";
import { isRunning, type Listed } from "../mirror/answers.ts";
import { dataPaths } from "./data-paths.ts";

/** Without a complete list, the controller keeps what it has. */
export function listProjects(context: DockerContext): void {
  const { host, docker, records } = context;
  const all = completeLists(context)?.containers;
  if (all === undefined) return;
  const paths = dataPaths(docker.dockerd, all);
  const containers = all.flatMap((one): ListedContainer | [] => {
    const labels = one.Labels ?? {};
    const names = isOneOff({ labels }) ? null : composeNamesOf({ engine: "docker", labels });
    if (names === null) return [];
    const own = docker.networksOf(one).flatMap((id) => records.network(id) ?? []);
    // On other networks, labels decide nothing but whether Weft reports its copies.
    const given = own.length === 0 && isRunning(one) ? labels : givenLabels(context, one);
    const domains = labelledOrMistake((given ?? labels)[DOMAIN_LABEL]);
    const dataPath = paths.get(one);
    return {
      ...names,
      networks: own.flatMap(({ network }) => network || []),
      awaitsNetwork: own.some(({ network, claim }) => network === "" && claim !== undefined),
      isRunning: isRunning(one),
      domains: typeof domains === "string" ? [] : domains.map(domainText),
      ...(dataPath !== undefined && { dataPath }),
      ...(given !== undefined && { copies: copiesAskedBy(given) }),
    };
  });
  // The order of the snapshot changes with each event.
  const keyOf = ({ project, composeName }: ListedContainer): string => `${project} ${composeName}`;
  host.projects.noteListed(containers.sort((a, b) => compareText(keyOf(a), keyOf(b))));
}

/** The labels that aren't its image's (../labels.ts). Undefined: it has never joined one of Weft's networks. */
function givenLabels({ records }: DockerContext, { Id, Labels: labels }: Listed): Labels | undefined {
  const keys = records.givenLabels(Id);
  return keys && Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => keys.includes(key)));
}
