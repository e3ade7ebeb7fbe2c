// Compares the subnets of networks with the addresses and routes that the host itself needs. New networks avoid them.

import { command, type Diagnostic, diagnostic, option, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import { recreateCommand } from "../../diagnostics/recreate.ts";
import { isDockersSubnet } from "../../ipam/default-pools.ts";
import { NULL_IPAM } from "../../ipam/ipam.ts";
import {
  type Diversion,
  describeReserved,
  describeRoute,
  diversionOf,
  type HostNeeds,
  type HostRoute,
  MAIN_TABLE,
  type ReservedPrefix,
  reservedPrefixes,
} from "../../ipam/reserved-prefixes.ts";
import { addressBits, formatAddress } from "../../net/address.ts";
import {
  containsPrefix,
  firstAddress,
  formatPrefix,
  type InterfaceAddress,
  type Prefix,
  parsePrefix,
  tryParseInterfaceAddress,
  tryParsePrefix,
} from "../../net/prefix.ts";
import { PrefixSet } from "../../net/prefix-set.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { isDoor } from "../../records/doors.ts";
import { isOfProject } from "../../records/project-networks.ts";
import { shownNetworkName } from "../../records/projects.ts";
import { divisionsOf, wholeSubnets } from "../../records/ranges.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { isMadeForDocker, isMesh } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import type { PlanContext } from "../state/plan-context.ts";

/** What the host itself needs, without what Weft has created: its addresses on networks, and its routes. */
export async function hostNeeds(context: Pick<ViewContext, "drivers" | "namespaces" | "nameServers" | "state">): Promise<HostNeeds> {
  const { namespaces, nameServers, state } = context;
  const [routing, links] = await Promise.all([namespaces.hostRouting(), namespaces.hostLinks()]);
  const [names, ofOwn] = [new Map(links.map(({ index, name }) => [index, name])), ownInterfaces(context)];
  const named = [...routing.routes, ...routing.attachedRoutes].map((route) => {
    const interfaceName = names.get(route.interfaceIndex ?? 0);
    return { ...route, ...(interfaceName !== undefined && { interfaceName }) };
  });
  const ofNetworks = new Set<string | null>();
  for (const network of state.networks.values()) {
    for (const address of [network.host?.ipv4, network.host?.ipv6]) if (address) ofNetworks.add(bareAddress(address));
    if (network.configOnly || network.isIdle) continue;
    const isRouted = divisionsOf(network).length > 0;
    for (const { subnet, gateway } of network.ipam) {
      ofNetworks.add(subnet).add(gateway);
      const first = bareAddress(subnet);
      // The next hop that other hosts use.
      if (isRouted) ofNetworks.add(first).add(`${first}/${isIpv6(first) ? 128 : 32}`);
    }
  }
  const withoutNetworks = (texts: readonly string[]): string[] => texts.filter((text) => !ofNetworks.has(text));
  return {
    ...routing,
    routes: routing.routes.filter(({ own }) => !own),
    elsewhere: named.filter(({ own, interfaceName = "" }) => !own && !ofOwn.has(interfaceName)),
    attached: withoutNetworks(routing.attached),
    addresses: withoutNetworks(routing.addresses),
    nameServers: nameServers?.() ?? [],
    peers: [...new Set([...state.peers.values()].map(({ address }) => address))],
  };
}

/** The names of the host's interfaces on networks. */
const ownInterfaces = ({ drivers, state }: Pick<PlanContext, "drivers" | "state">): Set<string> =>
  new Set(
    [...state.networks.values()].flatMap((network) =>
      drivers
        .get(network.driver)
        .hostInterfaces(network)
        .map(({ name }) => name),
    ),
  );

/** Handled separately, because each interface has such an address. */
const LINK_LOCAL = ["169.254.0.0/16", "fe80::/10"].map((text) => parsePrefix(text));

/** The addresses at which others may reach this host: without its own networks, loopback and link-local addresses. */
export async function uplinkAddresses({
  drivers,
  namespaces,
  state,
}: Pick<ViewContext, "drivers" | "namespaces" | "state">): Promise<InterfaceAddress[]> {
  const apart = ownInterfaces({ drivers, state }).add("lo");
  return (await namespaces.addresses(null)).flatMap(({ interfaceName, address }) => {
    const own = apart.has(interfaceName) ? null : tryParseInterfaceAddress(address);
    return own === null || LINK_LOCAL.some((one) => containsPrefix(one, own.prefix)) ? [] : own;
  });
}

/** The same, as text. */
export const ownAddresses = async (context: Pick<ViewContext, "drivers" | "namespaces" | "state">): Promise<string[]> =>
  (await uplinkAddresses(context)).map(({ address }) => formatAddress(address));

/**
 * The subnets of the host's own interfaces. `hostNeeds` can't distinguish them from a network with the same subnet, which another host may
 * have chosen for an overlay.
 */
export async function attachedSubnets(context: Pick<ViewContext, "drivers" | "namespaces" | "state">): Promise<Prefix[]> {
  const subnets = (await uplinkAddresses(context)).map(({ prefix }) => prefix).filter((one) => one.length < addressBits(one.family));
  return [...new Set(subnets.map(formatPrefix))].sort().map((text) => parsePrefix(text));
}

/**
 * What the other hosts of the cluster are attached to. If a network has the same subnet, their sandboxes on it can't reach what is behind
 * it.
 */
export function attachedElsewhere({ cluster }: Pick<ViewContext, "cluster">): ReservedPrefix[] {
  return (cluster?.otherNodes() ?? []).flatMap(({ name, attached = [] }) =>
    attached
      .map((text) => tryParsePrefix(text))
      .filter((prefix) => prefix !== null)
      // Given up last, so no host can claim all pools.
      .map((prefix) => ({ prefix, claim: "diverted" as const, what: `, which host ${name} is attached to` })),
  );
}

interface TakenSubnet {
  readonly name: string;
  readonly prefix: Prefix;
}

/** Parsed subnets by record. A network that changes gets a new record. */
const parsedSubnets = new WeakMap<NetworkRecord, readonly TakenSubnet[]>();

/** The subnets of all networks. New ones must not overlap them. */
export const takenSubnets = ({ state }: Pick<PlanContext, "state">): TakenSubnet[] => subnetsOf([...state.networks.values()]);

/**
 * Reports whether this is a project's overlay, and this host has nothing on it but a front door. All Dockers choose the same subnets,
 * so this host may use that subnet for a network of its own.
 */
export function isUsedElsewhereOnly({ state }: Pick<PlanContext, "state">, network: NetworkRecord): boolean {
  if (!network.cluster || !isOfProject(network) || network.host !== undefined) return false;
  return state
    .endpointsOfNetwork(network.id)
    .flatMap(({ sandboxId }) => state.sandboxes.get(sandboxId ?? "") ?? [])
    .every(isDoor);
}

export function subnetsOf(networks: readonly NetworkRecord[]): TakenSubnet[] {
  const others = networks.filter(({ configOnly, ipamDriver }) => !configOnly && ipamDriver !== NULL_IPAM);
  return others.flatMap((network) =>
    parsedSubnets.getOrInsertComputed(network, () => wholeSubnets(network).map((prefix) => ({ name: network.name, prefix }))),
  );
}

export const WARNING_KEY = "subnets of ";

/** Null: the network has no conflict. */
export const overlapWarning = ({ warnings }: Pick<ViewContext, "warnings">, id: Id): Diagnostic | null =>
  warnings.get(WARNING_KEY + id) ?? null;
export type Records = Pick<ViewContext, "drivers" | "state" | "cluster" | "attached">;

const conflict = ({ name }: NetworkRecord) => diagnostic("subnet-conflict", name);

/** One warning for each network that has a conflict, by id. */
export function describeConflicts(records: Records, networks: readonly NetworkRecord[], needs: HostNeeds): ReadonlyMap<Id, Diagnostic> {
  const conflicts = new Map<Id, Diagnostic>();
  for (const { network, prefix, needed } of neededWithin(records, networks, needs).values()) {
    const where = `in subnet ${formatPrefix(prefix)} of network ${network.name}`;
    conflicts.set(
      network.id,
      conflict(network)`${describeReserved(needed)}, is ${where}, so this host can't reach it: ${remedyFor(network)}`,
    );
  }
  for (const { network, prefix } of hostSubnets(records, networks)) {
    const diversion = conflicts.has(network.id) ? null : diversionOf(prefix, { rules: needs.rules, routes: needs.elsewhere });
    if (diversion !== null) conflicts.set(network.id, describeDiversion(network, prefix, diversion));
    const hidden = conflicts.has(network.id) || !isMadeForDocker(network) ? undefined : routeHiddenByDocker(prefix, needs);
    if (hidden === undefined) continue;
    const chosen = `Docker chose the subnet ${formatPrefix(prefix)} for network ${network.name}`;
    conflicts.set(
      network.id,
      conflict(network)`${chosen}, so this host can't reach that part of the route ${describeRoute(hidden)}: ${remedyFor(network)}`,
    );
  }
  for (const [id, warning] of hiddenSubnets(records, networks)) if (!conflicts.has(id)) conflicts.set(id, warning);
  return conflicts;
}

/** Shorter prefixes stand for the whole internet, as the two halves of a VPN for all traffic do. */
const SITE_LENGTH_MIN = 8;

/** Docker's own choice ignores routes through a router. A subnet that the user has named may lie within one, as in Weft's own networks. */
function routeHiddenByDocker(subnet: Prefix, { elsewhere }: HostNeeds): HostRoute | undefined {
  if (!isDockersSubnet(subnet)) return undefined;
  return elsewhere.find(({ destination, kind, table }) => {
    const prefix = tryParsePrefix(destination);
    return (
      kind === "unicast" && table === MAIN_TABLE && prefix !== null && prefix.length >= SITE_LENGTH_MIN && containsPrefix(prefix, subnet)
    );
  });
}

/** The same for a subnet of one of Docker's own bridges, as text. Null: there is no such route. */
export async function hiddenRoute(context: Parameters<typeof hostNeeds>[0], subnet: string): Promise<string | null> {
  const prefix = parsePrefix(subnet);
  const needs = await hostNeeds(context);
  const elsewhere = needs.elsewhere.filter(({ destination }) => destination !== formatPrefix(prefix));
  const route = routeHiddenByDocker(prefix, { ...needs, elsewhere });
  return route === undefined ? null : describeRoute(route);
}

function describeDiversion(network: NetworkRecord, subnet: Prefix, { rule, route, isPart }: Diversion): Diagnostic {
  const lost = `this host can't reach ${isPart ? "part of " : ""}network ${network.name}: `;
  if (rule.table === MAIN_TABLE) {
    const affected = `${isPart ? "For addresses in that part, p" : "P"}ublished ports and replies from outside don't work either`;
    return conflict(network)`${lost}the route ${describeRoute(route)} takes precedence. ${affected} while it exists: ${remedyFor(network)}`;
  }
  const exception = `ip ${subnet.family === 6 ? "-6 " : ""}rule add to ${formatPrefix(subnet)} lookup main priority ${Math.max(rule.priority - 1, 1)}`;
  return conflict(
    network,
  )`${lost}routing table ${rule.table}, which comes before the main table, routes ${route.destination} elsewhere; ${remedy`run ${command(exception)}`}`;
}

/**
 * Networks of a cluster with a subnet that a host is attached to. Each host warns about its own, and managers about all. A network that was
 * made for Docker only concerns the hosts that use it.
 */
function* hiddenSubnets(records: Records, networks: readonly NetworkRecord[]): Generator<[Id, Diagnostic]> {
  const own = records.attached.subnets.map((prefix) => ({ prefix, what: ", which this host is attached to" }));
  const here = new PrefixSet(own);
  const anywhere = new PrefixSet([...own, ...(records.cluster?.self?.isManager ? attachedElsewhere(records) : [])]);
  for (const network of networks) {
    if (!network.cluster || isUsedElsewhereOnly(records, network)) continue;
    const attached = isOfProject(network) ? here : anywhere;
    const [found] = network.ipam.flatMap(({ subnet }) => attached.overlapping(parsePrefix(subnet)) ?? []);
    if (found === undefined) continue;
    const lost = isMesh(network) ? "published ports aren't open there" : "its sandboxes there can't reach anything else in that subnet";
    yield [network.id, conflict(network)`network ${network.name} overlaps ${describeReserved(found)}, so ${lost}: ${remedyFor(network)}`];
  }
}

/** Reports whether an interface on the network would hide one of the host's own subnets. */
export async function hidesSubnet(
  context: Pick<ViewContext, "drivers" | "namespaces" | "state">,
  network: NetworkRecord,
): Promise<boolean> {
  if (context.drivers.get(network.driver).hostInterfaces(network).length === 0) return false;
  const attached = new PrefixSet((await attachedSubnets(context)).map((prefix) => ({ prefix })));
  return network.ipam.some(({ subnet }) => attached.overlapping(parsePrefix(subnet)) !== undefined);
}

function remedyFor(network: NetworkRecord): Phrase {
  if (isOfProject(network)) {
    const apply = recreateCommand([shownNetworkName(network)]);
    return remedy`recreate Docker's network with another subnet: for Compose, set one in \`ipam.config\`, and run ${apply}`;
  }
  return network.options["com.docker.network.bridge.default_bridge"] === "true"
    ? remedy`set another subnet with bridge.ipv4 or bridge.ipv6`
    : remedy`remove the network and create it with another ${option("subnet")}`;
}

interface HostSubnet {
  readonly network: NetworkRecord;
  readonly prefix: Prefix;
  readonly gateway: string | null;
}

/** For each network, the first single address that the host needs and that one of the network's subnets contains. */
function neededWithin(
  records: Pick<PlanContext, "drivers" | "state">,
  networks: readonly NetworkRecord[],
  needs: HostNeeds,
): Map<Id, HostSubnet & { needed: ReservedPrefix }> {
  const found = new Map<Id, HostSubnet & { needed: ReservedPrefix }>();
  const subnets = new PrefixSet(hostSubnets(records, networks));
  for (const needed of reservedPrefixes(needs)) {
    if (needed.prefix.length < addressBits(needed.prefix.family) || (needed.claim !== "needed" && needed.claim !== "attached")) continue;
    const subnet = subnets.overlapping(needed.prefix);
    if (subnet === undefined || found.has(subnet.network.id)) continue;
    const address = formatAddress(firstAddress(needed.prefix));
    // A sandbox may be the host's name server or a peer.
    if (address !== subnet.gateway && !hasEndpointAt(records.state, subnet.network, address))
      found.set(subnet.network.id, { ...subnet, needed });
  }
  return found;
}

/** The subnets in which the host has an address. Others don't affect the host's own traffic. */
function hostSubnets({ drivers }: Pick<PlanContext, "drivers">, networks: readonly NetworkRecord[]): HostSubnet[] {
  const joined = networks.filter(
    (network) =>
      !network.configOnly &&
      !network.isIdle &&
      (drivers.get(network.driver).joinsHost(network) || isMesh(network) || network.host !== undefined),
  );
  return joined.flatMap((network) => network.ipam.map(({ subnet, gateway }) => ({ network, prefix: parsePrefix(subnet), gateway })));
}

function hasEndpointAt(state: PlanContext["state"], network: NetworkRecord, address: string): boolean {
  return state
    .endpointsOfNetwork(network.id)
    .some(({ ipv4, ipv6 }) => [ipv4, ipv6].some((text) => text !== null && bareAddress(text) === address));
}
