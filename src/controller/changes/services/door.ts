// Creates and removes the service `door` with its network: the cluster's, or this host's own. src/doors starts its members.
//
// Unlike the ports of other services, its ports needn't be free on all hosts. A host on which another program has one leaves it to that
// program, and warns about it (apply/service-ports.ts).
import { addressInUse, alreadyExists, invalidArgument, WeftError } from "../../../base/errors.ts";
import { isOfHost } from "../../../cluster/rows.ts";
import { canonicalAddress } from "../../../net/address.ts";
import type { Protocol } from "../../../net/port-spec.ts";
import { HTTP_PORT, HTTPS_PORT } from "../../../records/domains.ts";
import {
  DOOR,
  DOOR_LABELS,
  DOOR_NETWORK,
  type DoorBinding,
  HOST_DOOR,
  HOST_DOOR_NETWORK,
  isDoor,
  USUAL_BINDING,
} from "../../../records/doors.ts";
import { specOf, textOf } from "../../../records/published-ports.ts";
import type { NetworkRecord, PublishedPort, ServiceRecord } from "../../../records/records.ts";
import { isElsewhere, refusedPorts } from "../../apply/service-ports.ts";
import type { Context } from "../../state/context.ts";
import { doorNetwork, doorService } from "../../views/doors.ts";
import { createNetwork } from "../networks/create.ts";
import { removeNetwork } from "../networks/removal.ts";
import { refusalsByHost } from "./agreed-ports.ts";
import { createService, removeService, updateService } from "./change.ts";
import { renameOwnDoor } from "./door-names.ts";

/** On the service, unless its place is the usual one. Its ports only move when the settings differ from this. */
const PLACE_LABEL = "weft.door.place";

export const placeText = ({ addresses, httpPort, httpsPort }: DoorBinding): string => [...addresses, httpPort, httpsPort].join(" ");
const placeLabel = (place: DoorBinding): Record<string, string> =>
  placeText(place) === placeText(USUAL_BINDING) ? {} : { [PLACE_LABEL]: placeText(place) };

const portsAt = ({ addresses }: DoorBinding, hostPort: number, port: number, protocol: Protocol): PublishedPort[] =>
  (addresses.length === 0 ? [null] : addresses.map((one) => canonicalAddress(one))).map((hostAddress) => ({
    ...{ protocol, hostAddress, hostPort, port, count: 1 },
  }));

export const tcpPorts = (place: DoorBinding): PublishedPort[] => [
  ...portsAt(place, place.httpPort, HTTP_PORT, "tcp"),
  ...portsAt(place, place.httpsPort, HTTPS_PORT, "tcp"),
];

/** Visitors can do without HTTP/3, and a VPN may have its port. Caddy tells them 443, so no other will do. */
const http3Ports = (place: DoorBinding): PublishedPort[] =>
  place.httpsPort === HTTPS_PORT ? portsAt(place, HTTPS_PORT, HTTPS_PORT, "udp") : [];

const isFree = ({ reasons }: { readonly reasons: object }): boolean => Object.keys(reasons).length === 0;

/** A port that this host's other door has counts as free. */
export async function refusalsFor(context: Context, ports: readonly PublishedPort[], isShared: boolean): ReturnType<typeof refusalsByHost> {
  const other = doorService(context, !isShared);
  if (other === null) return await refusalsByHost(context, ports, isShared);
  const here = { ...(await refusedPorts(context, ports, other.id)), host: "" };
  return isShared && !isFree(here) ? await refusalsByHost(context, ports, true) : [here];
}

async function ifFree(context: Context, ports: readonly PublishedPort[], isShared: boolean): Promise<readonly PublishedPort[]> {
  return isShared || ports.length === 0 || isFree((await refusalsFor(context, ports, false))[0]!) ? ports : [];
}

const GATEWAY = "br-weft-doors";

/** Throws if the service doesn't exist and couldn't be created. `isShared`: it would belong to the cluster. */
export async function checkDoorService(context: Context, isShared: boolean, place: DoorBinding = USUAL_BINDING): Promise<void> {
  if (doorService(context, isShared) !== null) return;
  refuseTakenNames(context, namesFor(context, isShared));
  refuseOtherAddresses(place, isShared);
  const refusals = await refusalsFor(context, tcpPorts(place), isShared);
  // Another host may have created it in the meantime.
  if (doorService(context, isShared) !== null || refusals.some(isFree)) return;
  const texts = refusals.map(({ host, reasons }) => `${isShared ? `host ${host}: ` : ""}port ${Object.entries(reasons)[0]!.join(": ")}`);
  throw addressInUse(
    `domains need ports ${place.httpPort} and ${place.httpsPort}${isShared ? " on at least one host" : ""}: ${texts.join("; ")}. To move the front door, set door.httpPort, door.httpsPort or door.addresses`,
  );
}

/** The cluster's door may have addresses of other hosts. */
function refuseOtherAddresses(place: DoorBinding, isShared: boolean): void {
  const other = isShared ? undefined : tcpPorts(place).find(isElsewhere);
  if (other !== undefined) throw invalidArgument(`the setting door.addresses has ${other.hostAddress}: use addresses of this host`);
}

interface Names {
  readonly service: string;
  readonly network: string;
}

function namesFor(context: Context, isShared: boolean): Names {
  const isSecond = !isShared && (doorService(context, true) ?? doorNetwork(context, true)) !== null;
  return isSecond ? { service: HOST_DOOR, network: HOST_DOOR_NETWORK } : { service: DOOR, network: DOOR_NETWORK };
}

function refuseTakenNames({ state }: Context, names: Names): void {
  for (const [kind, other] of [
    ["service", state.serviceByName(names.service)],
    ["network", state.networkByName(names.network)],
  ] as const) {
    if (other === undefined || isDoor(other)) continue;
    throw alreadyExists(
      `domains need a ${kind} named ${other.name}, but you already have one with this name: recreate yours with another name`,
    );
  }
}

/** Creates the service, or moves its ports if the settings have changed. */
export async function openDoorService(context: Context, isShared: boolean, place: DoorBinding = USUAL_BINDING): Promise<void> {
  const service = doorService(context, isShared);
  if (service !== null) return await movePorts(context, service, place);
  await checkDoorService(context, isShared, place);
  if (isShared) await renameOwnDoor(context);
  const names = namesFor(context, isShared);
  const network = doorNetwork(context, isShared) ?? (await createDoorNetwork(context, isShared, names.network));
  await createService(context, {
    ...{ name: names.service, networks: [{ network: network.id }], prefer: "near", health: { protocol: "tcp", port: 443 } },
    labels: { ...DOOR_LABELS, ...placeLabel(place) },
    publish: [...tcpPorts(place), ...(await ifFree(context, http3Ports(place), isShared))].map(specOf),
  });
}

/** The old ports close first, because a new one may overlap with them. */
async function movePorts(context: Context, { id, labels, ports, cluster }: ServiceRecord, place: DoorBinding): Promise<void> {
  const labelAdd = placeLabel(place);
  if (labels[PLACE_LABEL] === labelAdd[PLACE_LABEL]) return;
  refuseOtherAddresses(place, cluster);
  const without = (these: readonly PublishedPort[], those: readonly PublishedPort[]): PublishedPort[] =>
    these.filter((one) => !those.some((other) => textOf(other) === textOf(one) && other.port === one.port));
  const old = without(ports, [...tcpPorts(place), ...http3Ports(place)]);
  // Until the second step, the label matches no settings, so any others are applied too.
  if (old.length > 0) await updateService(context, id, { publishRemove: old.map(specOf), labelAdd: { [PLACE_LABEL]: "moving" } });
  const added = [...without(tcpPorts(place), ports), ...(await ifFree(context, without(http3Ports(place), ports), cluster))];
  await updateService(context, id, { publishAdd: added.map(specOf), labelAdd, labelRemove: PLACE_LABEL in labelAdd ? [] : [PLACE_LABEL] });
}

async function createDoorNetwork(context: Context, isShared: boolean, name: string): Promise<NetworkRecord> {
  // Rules that open another firewall for it still apply when the network is created again.
  const options = isShared || context.host.hasLink(GATEWAY) ? {} : { "com.docker.network.bridge.name": GATEWAY };
  const request = { name, driver: isShared ? "overlay" : "bridge", labels: DOOR_LABELS, options };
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
  const service = doorService(context, isShared);
  if (service !== null) await removeService(context, service.id);
  const network = doorNetwork(context, isShared);
  if (network === null || state.endpointsOfNetwork(network.id).length > 0) return;
  if (isShared && cluster?.endpointsOf(network.id).some((row) => !isOfHost(row))) return;
  await removeNetwork(context, network.id);
}
