// Finds the containers that Compose has reconnected without their settings. From version 2.31, `up` recreates a network that has changed,
// and connects the unchanged containers to it without aliases, fixed addresses or options. Only the Compose file still has those, so Weft
// can't put them back.
//
// Compose gives each container its service's name as an alias. `docker network connect` doesn't, so a missing alias only counts on a
// network of the container's own project that is younger than the container, and that Weft hasn't seen it join while it ran.
import { isOneOff } from "../../projects/labels.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import type { Inspected, Listed } from "../mirror/answers.ts";

/** Unlike the names of its project and service, a container doesn't get this from an image that Compose has built. */
const HASH_LABEL = "com.docker.compose.config-hash";

/** The service whose recreation replaces the container. Undefined: there is none, as for `docker compose run`. */
export function composeServiceOf({ Labels }: Pick<Listed, "Labels">): string | undefined {
  const labels = Labels ?? {};
  return labels[HASH_LABEL] && labels[PROJECT_LABEL] && !isOneOff({ labels }) ? labels[COMPOSE_SERVICE_LABEL] : undefined;
}

/** The names of the Weft networks on which the container has lost its settings. */
export function networksWithoutSettings({ docker, records }: DockerContext, container: Inspected): string[] {
  const { Id, Created = "", Config, NetworkSettings } = container;
  const service = composeServiceOf(Config);
  if (service === undefined) return [];
  return Object.values(NetworkSettings?.Networks ?? {}).flatMap(({ NetworkID = "", Aliases }) => {
    if (Aliases?.includes(service) || records.network(NetworkID) === undefined) return [];
    if (records.connections.get(Id)?.byHand.includes(NetworkID)) return [];
    const network = docker.snapshot?.networks.find((one) => one.Id === NetworkID);
    if (network === undefined || network.Labels?.[PROJECT_LABEL] !== Config.Labels?.[PROJECT_LABEL]) return [];
    return Date.parse(network.Created ?? "") > Date.parse(Created) ? network.Name : [];
  });
}
