// Creates and removes the service `door` with its network. src/doors starts its members.
//
// Unlike the ports of other services, its ports needn't be free on all hosts. A host on which another program has one leaves it to that
// program, and warns about it (apply/service-ports.ts).
import { addressInUse, alreadyExists, WeftError } from "../../../base/errors.ts";
import { isOfHost } from "../../../cluster/rows.ts";
import type { PortSpec, Protocol } from "../../../net/port-spec.ts";
import { DOOR, DOOR_LABELS, DOOR_NETWORK, isDoor } from "../../../records/doors.ts";
import type { NetworkRecord, PublishedPort } from "../../../records/records.ts";
import { isEncrypted } from "../../plan/peers.ts";
import type { Context } from "../../state/context.ts";
import { addressesOfService, doorService, servicesWithDomains } from "../../views/doors.ts";
import { createNetwork } from "../networks/create.ts";
import { removeNetwork } from "../networks/removal.ts";
import { refusalsByHost } from "./agreed-ports.ts";
import { createService, removeService } from "./change.ts";

const portAt = (port: number, protocol: Protocol): PublishedPort => ({ protocol, hostAddress: null, hostPort: port, port, count: 1 });
const PORTS = [portAt(80, "tcp"), portAt(443, "tcp")];
/** Visitors can do without it, and a VPN may have its port. */
const HTTP3 = portAt(443, "udp");

const specOf = ({ protocol, port }: PublishedPort): PortSpec => {
  const ports = { first: port, last: port };
  return { protocol, hostAddress: null, hostPorts: ports, ports };
};

const GATEWAY = "br-weft-doors";

/** Throws if the service doesn't exist and couldn't be created. `isShared`: it would belong to the cluster. */
export async function checkDoorService(context: Context, isShared: boolean): Promise<void> {
  const { state } = context;
  if (doorService(context) !== null) return;
  refuseTakenNames(context);
  const refusals = await refusalsByHost(context, PORTS, isShared);
  // Another host may have created it in the meantime.
  if (state.serviceByName(DOOR) !== undefined || refusals.some(({ refused }) => refused.length === 0)) return;
  const reasons = refusals.map(({ host, refused }) => `${isShared ? `host ${host}: ` : ""}port ${refused[0]}`);
  throw addressInUse(`domains need ports 80 and 443${isShared ? " on at least one host" : ""}: ${reasons.join("; ")}`);
}

function refuseTakenNames({ state }: Context): void {
  for (const [kind, other] of [
    ["service", state.serviceByName(DOOR)],
    ["network", state.networkByName(DOOR_NETWORK)],
  ] as const) {
    if (other === undefined || isDoor(other)) continue;
    throw alreadyExists(
      `domains need a ${kind} named ${other.name}, and one of yours has this name: create that one again with another name`,
    );
  }
}

export async function openDoorService(context: Context, isShared: boolean): Promise<void> {
  await checkDoorService(context, isShared);
  const network = context.state.networkByName(DOOR_NETWORK) ?? (await createDoorNetwork(context, isShared));
  const hasHttp3 = isShared || (await refusalsByHost(context, [HTTP3], false))[0]!.refused.length === 0;
  await createService(context, {
    ...{ name: DOOR, networks: [{ network: network.id }], labels: DOOR_LABELS, prefer: "near", health: { protocol: "tcp", port: 443 } },
    publish: [...PORTS, ...(hasHttp3 ? [HTTP3] : [])].map(specOf),
  });
}

/** It is encrypted if a network behind it is, because the network `ingress` may be created after its example. */
async function createDoorNetwork(context: Context, isShared: boolean): Promise<NetworkRecord> {
  const behind = servicesWithDomains(context).flatMap(({ id }) => addressesOfService(context, id));
  const options = {
    ...(isShared && behind.some(({ network }) => isEncrypted(context, network)) && { encrypted: "" }),
    // Rules that open another firewall for it still apply when the network is created again.
    ...(!isShared && !context.host.hasLink(GATEWAY) && { "com.docker.network.bridge.name": GATEWAY }),
  };
  const request = { name: DOOR_NETWORK, driver: isShared ? "overlay" : "bridge", labels: DOOR_LABELS, options };
  try {
    return await createNetwork(context, { ...request, enableIpv6: true });
  } catch (error) {
    if (!(error instanceof WeftError) || error.code === "ALREADY_EXISTS") throw error;
    return await createNetwork(context, request);
  }
}

/**
 * Removes what exists of the service and its network, if it belongs to the cluster or, without `isShared`, to this host. The network stays
 * as long as doors are on it.
 */
export async function closeDoorService(context: Context, isShared: boolean): Promise<void> {
  const { state, cluster } = context;
  const service = doorService(context);
  if (service?.cluster === isShared) await removeService(context, service.id);
  const network = state.networkByName(DOOR_NETWORK);
  if (network === undefined || !isDoor(network) || network.cluster !== isShared) return;
  if (state.endpointsOfNetwork(network.id).length > 0) return;
  if (isShared && cluster?.endpointsOf(network.id).some((row) => !isOfHost(row))) return;
  await removeNetwork(context, network.id);
}
