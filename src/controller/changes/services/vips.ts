// Plans and reserves the addresses of services. A service has an endpoint on each of its networks, which holds its VIP there, and another
// one for its published ports (plan/service-ports.ts). So address pools, network use and leaks are handled as for sandboxes.
import { alreadyExists, forbidden, invalidArgument, notFound } from "../../../base/errors.ts";
import type { Driver } from "../../../drivers/driver.ts";
import { randomMac } from "../../../net/mac.ts";
import { bareAddress } from "../../../net/text.ts";
import { isEncrypted } from "../../../records/encryption.ts";
import type { EndpointRecord, NetworkRecord, PublishedPort, ServiceRecord } from "../../../records/records.ts";
import { endpointKey } from "../../../store/keys.ts";
import { endConnections } from "../../apply/host-rules.ts";
import { checkEndpoint } from "../../checks/endpoint-request.ts";
import { asItIs, type PlannedEndpoint, planEndpoint } from "../../checks/modes.ts";
import type { EndpointView } from "../../plan/endpoints.ts";
import { refuseEgressNetwork } from "../../plan/gwbridge.ts";
import { isShared } from "../../plan/shared-services.ts";
import { put } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import type { ServiceNetworkRequest, UpdateServiceRequest } from "../../types.ts";
import { findNetwork, heldNetwork } from "../../views/networks.ts";
import { vipsOf } from "../../views/services.ts";
import { requestAddresses } from "../endpoints/addresses.ts";
import { withEgress } from "../endpoints/gwbridge.ts";
import { type ReservedEndpoint, releaseAddresses } from "../endpoints/reserve.ts";
import { withDefaultBridge } from "../networks/idle-bridge.ts";
import { ensureDefaultNetwork } from "../networks/predefined.ts";
import { orReleasePorts, routedNetworks } from "../ports.ts";
import { ensureIngress } from "./ingress.ts";

/** An endpoint that a service is about to get. */
export type PlannedVip = PlannedEndpoint & { readonly entrance: boolean };

export async function planNetworks(
  context: Context,
  service: ServiceRecord,
  requests: readonly ServiceNetworkRequest[] = [],
): Promise<PlannedVip[]> {
  if (requests.length === 0) {
    const network = await ensureDefaultNetwork(context);
    if (network === null)
      throw invalidArgument(`service ${service.name} needs a network, and this daemon has no default network: use --network`);
    return [planVip(context, service, { network: network.id })];
  }
  return planVips(context, service, requests);
}

function planVips(context: Context, service: ServiceRecord, requests: readonly ServiceNetworkRequest[]): PlannedVip[] {
  const planned = requests.map((request) => planVip(context, service, request));
  for (const [index, { network }] of planned.entries()) {
    if (planned.findIndex((other) => other.network.id === network.id) < index) {
      throw invalidArgument(`network "${network.name}" is specified multiple times: a service has one VIP per network`);
    }
  }
  return planned;
}

function planVip(context: Context, { mode }: ServiceRecord, request: ServiceNetworkRequest): PlannedVip {
  const planned = planEndpoint(context, request);
  const { network, driver } = planned;
  refuseEgressNetwork(network);
  checkEndpoint(context, planned);
  if (driver.withRanges !== undefined) {
    throw forbidden(
      `network ${network.name} can't have a service, because its hosts share no link: use an overlay, and connect the members to it too`,
    );
  }
  if (driver.domain === undefined) {
    throw forbidden(
      `network ${network.name} can't have a service, because it doesn't connect sandboxes: use a bridge, overlay or macvlan network`,
    );
  }
  if (mode === "dnsrr" && (request.ipv4 || request.ipv6)) {
    throw invalidArgument(`${request.ipv4 || request.ipv6} can't be used: a service in endpoint mode dnsrr has no address of its own`);
  }
  return { ...planned, entrance: false };
}

/** How the request changes the service's networks. */
export function changedNetworks(
  context: Context,
  service: ServiceRecord,
  { networkAdd = [], networkRemove = [] }: UpdateServiceRequest,
): { readonly kept: readonly PlannedVip[]; readonly left: readonly EndpointRecord[]; readonly joined: readonly PlannedVip[] } {
  const vips = vipsOf(context, service);
  const left = networkRemove.map((reference) => {
    const network = findNetwork(context, reference);
    const vip = vips.find(({ networkId }) => networkId === network.id);
    if (vip === undefined) throw notFound(`service ${service.name} is not on network ${network.name}`);
    return vip;
  });
  const joined = planVips(context, service, networkAdd);
  for (const { network } of joined) {
    if (vips.some(({ networkId }) => networkId === network.id))
      throw alreadyExists(`service ${service.name} is already on network ${network.name}`);
  }
  const kept = vips
    .filter((vip) => !left.includes(vip))
    .map((vip) => ({ ...planEndpoint(context, { network: vip.networkId }), entrance: false }));
  if (kept.length + joined.length === 0)
    throw invalidArgument(`service ${service.name} needs a network: add another network first, or remove the service`);
  return { kept, left, joined };
}

/**
 * Runs `work` with the service's networks. If it publishes ports, they include the network where clients arrive: the ingress network for a
 * cluster service, or else the egress network if it is needed for that.
 */
export function withNetworks<T>(
  context: Context,
  publishes: boolean,
  planned: readonly PlannedVip[],
  work: (networks: readonly PlannedVip[]) => Promise<T>,
): Promise<T> {
  const networks = planned.map(({ network }) => network);
  return withDefaultBridge(context, networks, async () => {
    const current = planned.map((one) => asItIs(context, one));
    if (!publishes) return await work(current);
    const withEntrance = (network: NetworkRecord | null): Promise<T> =>
      work(network === null ? current : [...current, entranceOn(network, context.drivers.get(network.driver))]);
    return await orReleasePorts(context, async () => {
      const encrypts = ({ network }: PlannedVip): boolean => isEncrypted(network);
      if (isShared(current)) return await withEntrance(await ensureIngress(context, current.some(encrypts)));
      // Docker's containers have no endpoint on the egress network.
      if (current.some(({ network }) => network.host !== undefined && !network.cluster)) return await work(current);
      return await withEgress(context, current, withEntrance);
    });
  });
}

const entranceOn = (network: NetworkRecord, driver: Driver): PlannedVip => ({
  request: { network: network.id },
  network,
  driver,
  entrance: true,
});

export const asSandboxNetworks = (networks: readonly PlannedVip[]) =>
  networks.map(({ network, driver }) => ({ network, driver, endpoint: { gwPriority: 0 } }));

/** The entrance for published ports, if the host routes one of the networks. */
export function entranceVips(networks: readonly PlannedVip[], ports: readonly PublishedPort[]): PlannedVip[] {
  const [routed] = ports.length === 0 ? [] : routedNetworks(asSandboxNetworks(networks));
  return routed === undefined ? [] : [entranceOn(routed.network, routed.driver)];
}

export async function releaseVips(context: Context, vips: readonly EndpointView[]): Promise<void> {
  await releaseAddresses(context, vips);
  await endConnections(context, vips);
}

export async function reserveVips(context: Context, service: ServiceRecord, planned: readonly PlannedVip[]): Promise<ReservedEndpoint[]> {
  const reserved: ReservedEndpoint[] = [];
  try {
    for (const one of planned) reserved.push(await reserveVip(context, service, one));
    return reserved;
  } catch (error) {
    for (const { release } of reserved) await release();
    throw error;
  }
}

async function reserveVip(context: Context, service: ServiceRecord, planned: PlannedVip): Promise<ReservedEndpoint> {
  const { ipam } = context;
  const { request, entrance } = planned;
  const network = heldNetwork(context, planned.network.id, request.network);
  const { id } = network;
  const needsAddress = entrance || service.mode === "vip";
  const mac = needsAddress && (await ipam.requiresMac(id)) ? randomMac(context.randomBytes) : null;
  const lease = needsAddress
    ? await requestAddresses(context, network, { ipv4: request.ipv4 || null, ipv6: request.ipv6 || null, mac, forService: true })
    : { ipv4: null, ipv6: null, puts: [] };
  if (needsAddress && lease.ipv4 === null && lease.ipv6 === null) {
    throw forbidden(`network ${network.name} has no addresses, so service ${service.name} can't have a VIP there`);
  }
  const endpoint: EndpointRecord = {
    ...{ id: newId(context), networkId: id, sandboxId: null, name: entrance ? `ingress_${service.name}` : service.name },
    // The engine has one MAC for all VIPs.
    ...{ mac: null, ipv4: lease.ipv4, ipv6: lease.ipv6, interfaceName: null, gwPriority: 0 },
    requested: {
      ipv4: request.ipv4 && lease.ipv4 !== null ? bareAddress(lease.ipv4) : null,
      ipv6: request.ipv6 && lease.ipv6 !== null ? bareAddress(lease.ipv6) : null,
      linkLocal: [],
    },
    ...{ aliases: [], links: [], driverOptions: {}, driverState: {}, service: { id: service.id, entrance } },
  };
  return {
    view: { endpoint, network, driver: context.drivers.get(network.driver) },
    puts: [put(endpointKey(endpoint.id), endpoint), ...lease.puts],
    confirm: () => {},
    release: () => ipam.releaseAddresses(id, endpoint),
  };
}
