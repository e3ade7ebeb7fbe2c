// What is different with Docker's swarm, whose tasks reach the daemon through the managed plugin (native/src/programs/docker).
//
//   docker network create --config-only ─ on each node ─> names a Weft network
//   docker network create --scope swarm --config-from ─ on a manager ─> CreateNetwork on each node that gets a task
//
// All these networks use the same Weft network, and each node asks Weft for the addresses of its own tasks. So the network must belong to
// Weft's cluster: hosts outside a cluster would each have a different network.
//
// The plugin tells Docker that its networks are local. Otherwise the swarm's manager would choose the addresses itself, and give each
// service a virtual address that Docker only serves on its own overlays.

import { forbidden, invalidArgument } from "../../base/errors.ts";
import { NETWORK_OPTION } from "../../controller/views/engine-options.ts";
import type { NetworkRecord } from "../../records/records.ts";

/** The name that docs/docker.md gives the plugin. */
const PLUGIN = "weft:swarm";
const SERVICE_LABEL = "com.docker.swarm.service.name";
const STACK_LABEL = "com.docker.stack.namespace";

/** Reports whether the id belongs to a swarm network. Docker itself uses 64 hexadecimal digits. */
export const isOfSwarm = (networkId: string): boolean => !/^[0-9a-f]{64}$/.test(networkId);

export const howToConfigure = (network: string): string =>
  `docker network create --config-only --ipam-driver ${PLUGIN} --ipam-opt ${NETWORK_OPTION}=${network} -o ${NETWORK_OPTION}=${network} ${network}-config`;

/**
 * The port on which the nodes of a swarm exchange names of tasks. Docker starts a swarm without it too, and only mentions that in its log.
 */
const GOSSIP_PORT = 7946;

/** Throws if tasks on other nodes couldn't reach those on this node, or not by name. */
export function checkShared({ name, cluster }: NetworkRecord, clusterPort: number): void {
  if (!cluster) {
    throw forbidden(
      `Weft network ${name} exists only on this host, but swarm tasks need one that spans all nodes: join the nodes with \`weft cluster init\` and \`weft cluster join\`, and create the network with \`weft network create -d overlay\``,
    );
  }
  if (clusterPort === GOSSIP_PORT) {
    throw forbidden(
      `Weft uses port ${GOSSIP_PORT} of this host, which the swarm's nodes need to exchange names: set another port with cluster.port, and restart Weft and then Docker`,
    );
  }
}

export const withoutNetwork = (): Error =>
  invalidArgument(
    `a swarm network needs a Weft network: run \`${howToConfigure("shop")}\` on each node, and then \`docker network create -d ${PLUGIN} --scope swarm --config-from shop-config shop\` on a manager`,
  );

/**
 * The names with which tasks find a service: its own, and the same without its stack's. Only Docker's managers know other names that users
 * choose.
 */
export function serviceNames(labels: Readonly<Record<string, string>>): readonly string[] {
  const { [SERVICE_LABEL]: service, [STACK_LABEL]: stack } = labels;
  if (!service) return [];
  const short = stack && service.startsWith(`${stack}_`) ? [service.slice(stack.length + 1)] : [];
  return [service, ...short].flatMap((name) => [name, `tasks.${name}`]);
}
