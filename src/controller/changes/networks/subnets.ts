// Chooses the subnets of a new network: with the requested IPAM driver, avoiding other networks and anything the host needs.

import { invalidArgument } from "../../../base/errors.ts";
import type { Driver } from "../../../drivers/driver.ts";
import { DEFAULT_IPAM, type IpamDriver, NULL_IPAM } from "../../../ipam/ipam.ts";
import { type HostNeeds, type ReservedPrefix, reservedPrefixes } from "../../../ipam/reserved-prefixes.ts";
import { checkSubnets } from "../../../ipam/subnets.ts";
import { parsePrefix } from "../../../net/prefix.ts";
import type { Id, IpamConfig, NetworkRecord } from "../../../records/records.ts";
import { ULA_KEY } from "../../../store/keys.ts";
import type { Put } from "../../../store/store.ts";
import { configurationSubnets } from "../../checks/network-request.ts";
import { attachedElsewhere, hostNeeds, subnetsOf, takenSubnets } from "../../plan/host-conflicts.ts";
import { withLanGateways } from "../../plan/lan.ts";
import type { Context } from "../../state/context.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { sharesSubnet } from "./shared-subnets.ts";

export async function findIpamDriver(context: Pick<Context, "ipam">, driver: Driver, request: CreateNetworkRequest): Promise<IpamDriver> {
  const ipam = await context.ipam.driver(request.ipamDriver ?? "");
  ipam.checkOptions(request.ipamOptions ?? {});
  if (ipam.name === NULL_IPAM && driver.addressSpace !== null && !driver.withoutAddresses) {
    const family = (request.enableIpv4 ?? true) ? "ipv4" : "ipv6";
    throw invalidArgument(`${family} pool is empty: networks of driver ${driver.name} need addresses, so leave out --ipam-driver null`);
  }
  return ipam;
}

export interface ChosenSubnets {
  readonly subnets: readonly IpamConfig[];
  /** What the host needed when the subnets were chosen. Null: it wasn't considered. */
  readonly needs: HostNeeds | null;
}

/**
 * `ipam` null: the network is configuration-only. Anything to be stored with the network is added to `puts`. `used`: subnets in use on the
 * cluster's hosts.
 */
export async function chooseSubnets(
  context: Context,
  driver: Driver,
  ipam: IpamDriver | null,
  networkId: Id,
  request: CreateNetworkRequest & { readonly enableIpv4: boolean; readonly enableIpv6: boolean },
  puts: Put[],
  used: readonly ReservedPrefix[] = [],
): Promise<ChosenSubnets> {
  const { enableIpv4, enableIpv6, ipam: requests = [] } = request;
  if (ipam === null) return { subnets: configurationSubnets(requests, enableIpv4, enableIpv6), needs: null };
  if (driver.addressSpace === null) return { subnets: [], needs: null };
  const needs = await hostNeeds(context);
  const skips = driver.skipsGateway?.({ options: request.options ?? {}, internal: request.internal ?? false });
  const ofCluster = subnetsOf(networksElsewhere(context, driver));
  const options = request.options ?? {};
  const isOnLan = driver.parentOf !== undefined && Boolean(options.parent) && !driver.joinsHost({ options }) && ipam.name === DEFAULT_IPAM;
  // The LAN's routers advertise the IPv6 subnet, as its DHCP server names the one for IPv4.
  const isAdvertised =
    isOnLan &&
    enableIpv4 &&
    !request.internal &&
    driver.usesDhcp?.({ options }) === true &&
    !requests.some(({ subnet }) => subnet?.includes(":"));
  const plan = {
    space: driver.addressSpace,
    ...(driver.ipv4Length !== undefined && { ipv4Length: driver.ipv4Length }),
    requests: isOnLan ? withLanGateways(requests, needs, options.parent!, await context.namespaces.addresses(null)) : requests,
    enableIpv4,
    enableIpv6: enableIpv6 && !isAdvertised,
    ...(skips === undefined ? {} : { withoutGateway: skips }),
    networks: [...subnetsOf(networksInTheWay(context, driver, networkId, request)), ...ofCluster, ...context.state.setAside.subnets],
    host: [...reservedPrefixes(needs), ...(driver.scope === "global" ? attachedElsewhere(context) : []), ...used],
    joinsHost: driver.joinsHost({ options: request.options ?? {} }) || (request.ingress === true && context.cluster?.self != null),
    ulaGlobalId: ulaGlobalId(context, enableIpv6 && ipam.name === DEFAULT_IPAM ? puts : []),
  };
  return { subnets: await ipam.chooseSubnets(plan, { networkId, options: request.ipamOptions ?? {} }), needs };
}

/** The networks of this host whose subnets the one with this id can't have. */
function networksInTheWay(
  context: Pick<Context, "state" | "features">,
  { scope }: Driver,
  id: Id,
  request: CreateNetworkRequest,
): NetworkRecord[] {
  const isLocal = scope === "local" || request.staysHere === true;
  return [...context.state.networks.values()].filter((one) => one.id !== id && !(isLocal && sharesSubnet(context, one, request)));
}

/** Networks of the cluster that this host doesn't have, or doesn't have yet. Those of local drivers may have the same subnets. */
export const networksElsewhere = (
  { cluster, state }: Pick<Context, "cluster" | "state">,
  { scope }: Pick<Driver, "scope">,
): NetworkRecord[] => (scope === "global" ? (cluster?.networks() ?? []).filter(({ id }) => !state.networks.has(id)) : []);

const ULA_GLOBAL_ID_BYTES = 5;

/** The global id of this host's unique local addresses. A new one is added to `puts`, to be stored with the network. */
function ulaGlobalId(context: Pick<Context, "state" | "randomBytes">, puts: Put[]): string {
  const stored = context.state.ipam.get(ULA_KEY);
  if (typeof stored === "string" && /^[0-9a-f]{10}$/.test(stored)) return stored;
  const created = Buffer.from(context.randomBytes(ULA_GLOBAL_ID_BYTES)).toString("hex");
  puts.push({ key: ULA_KEY, value: created });
  return created;
}

/** Throws if networks that were created after the subnets were chosen overlap them. */
export function refuseOverlaps(context: Pick<Context, "state">, subnets: readonly IpamConfig[]): void {
  const prefixes = subnets.map(({ subnet }) => parsePrefix(subnet));
  checkSubnets(prefixes, { networks: takenSubnets(context), host: [], joinsHost: false });
}
