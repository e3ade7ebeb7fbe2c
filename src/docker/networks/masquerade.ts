// Says whether one of Docker's networks could be recreated with the driver weft and `weft.ports.masquerade`. That depends on the Weft
// network that it would get, and so on its other options, which converting keeps. A network that doesn't exist counts as one without any.
import { forbidden } from "../../base/errors.ts";
import type { ComposeNames } from "../../records/projects.ts";
import { findNetwork } from "../addresses/ipam.ts";
import type { DockerHost } from "../host.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import { GENERIC, readNetworkOptions } from "../protocol/options.ts";
import type { DockerNetworks } from "./networks.ts";

export interface MasqueradeContext {
  readonly host: DockerHost;
  readonly docker: Pick<DockerMirror, "network">;
  readonly networks: Pick<DockerNetworks, "driverFor">;
}

/** Returns why it couldn't, to follow "because", and null if it could. `isForCluster`: it gets `ipam: { driver: weft }`. */
export async function masqueradeObstacle(
  context: MasqueradeContext,
  names: ComposeNames,
  isForCluster: boolean,
  isShared = false,
): Promise<string | null> {
  const { host, docker, networks } = context;
  const present = await docker.network(encodeURIComponent(names.composeName)).catch(({ message }: Error) => {
    throw forbidden(`cannot ask Docker for network ${names.composeName} (${message}): start Docker`);
  });
  const options = readNetworkOptions({ [GENERIC]: present?.Options ?? {} });
  const { projects } = host;
  if (options.existing !== undefined) return projects.masqueradeObstacleOf(findNetwork(host, options.existing));
  if (isForCluster) return projects.claimMasqueradeObstacle(names, isShared);
  return projects.driverMasqueradeObstacle(networks.driverFor(names.composeName, options));
}
