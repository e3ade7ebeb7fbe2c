// Computes what the data path needs for a service: its VIPs, and the members behind each. A member that can't serve at the moment has
// weight 0, so it keeps its open connections and gets no new ones. If members may sleep, new connections wait for one.
//
//   VIP on                     members behind it
//   a network of the service   those on this network, here and on other hosts of the cluster
//   a network that the host    entrance of the published ports: members whose default route or return route leads back through that
//     routes                   network, because the host has to translate their answers
//   the ingress network        entrance on all hosts of a cluster: members of this host that have a default route, and the other hosts that
//                              have such members. Each of them chooses among its own

import { type EndpointRow, sandboxOf } from "../../cluster/rows.ts";
import { type BackendDeclaration, type Declaration, hostBackend, type VipDeclaration } from "../../datapath/declarations.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { hasDomains } from "../../records/domains.ts";
import { mayBeDoor } from "../../records/doors.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { laptopOf } from "../../records/laptops.ts";
import { WEIGHT_MAX } from "../../records/read.ts";
import type { EndpointRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isGuarded } from "./allowlists.ts";
import { doorServices } from "./door-ports.ts";
import { viewEndpoint } from "./endpoints.ts";
import { awayOn } from "./host-paths.ts";
import { leaves } from "./member-states.ts";
import { reachedAt } from "./other-hosts.ts";
import { untrustedLogins } from "./own-logins.ts";
import { publishTargets, translationOf } from "./publications.ts";
import { returningAddresses } from "./return-routes.ts";

export type BackendContext = Pick<
  PlanContext,
  "state" | "drivers" | "members" | "cluster" | "remoteEndpoints" | "leavingElsewhere" | "keys" | "underlay" | "grandfathering"
>;

/** A member, or one endpoint of it. */
interface Candidate {
  readonly weight: number;
  readonly isHere: boolean;
  readonly isLaptop: boolean;
  /** Whether its host is down, or has reported that the member is leaving. */
  readonly isAway: boolean;
  readonly hasEnded: boolean;
}
type Here = Candidate & { readonly sandbox: SandboxRecord };
type Elsewhere = Candidate & { readonly row: EndpointRow };

interface Members {
  readonly here: readonly Here[];
  /** One for each of the member's endpoints. */
  readonly elsewhere: readonly Elsewhere[];
  readonly prefersNear: boolean;
}

/** An address of the service, and the endpoint that has it. */
interface Vip {
  readonly endpoint: EndpointRecord;
  readonly address: string;
  readonly domain: string;
}

export function serviceDeclaration(context: BackendContext, service: ServiceRecord): Declaration {
  const members = membersOf(context, service);
  const holds = service.sleep !== undefined && [...members.here, ...members.elsewhere].some(({ hasEnded }) => !hasEnded);
  const holding = holds && { holdS: Math.ceil(service.sleep.wakeTimeoutMs / 1000) };
  const vips: VipDeclaration[] = [];
  const backends: BackendDeclaration[] = [];
  for (const endpoint of context.state.endpointsOfService(service.id)) {
    const { driver, network } = viewEndpoint(context, endpoint);
    const domain = driver.domain!(network, endpoint);
    for (const address of [endpoint.ipv4, endpoint.ipv6].filter((text) => text !== null).map(bareAddress)) {
      const vip = { endpoint, address, domain };
      vips.push({ domain, address, affinity: service.affinity, ...holding });
      backends.push(...(isMesh(network) ? behindMesh(context, vip, members) : behind(context, vip, members)));
    }
  }
  return { vips, backends };
}

/** The members behind one of the service's VIPs. */
export const backendsBehind = (context: BackendContext, service: ServiceRecord, vip: string): BackendDeclaration[] =>
  (serviceDeclaration(context, service).backends ?? []).filter((one) => one.vip === vip);

function membersOf(context: BackendContext, service: ServiceRecord): Members {
  const { state, members, cluster } = context;
  const here = state.membersOfService(service.id).map((sandbox) => ({
    sandbox,
    weight: members.state(sandbox, service.health) === "serving" ? (sandbox.service?.weight ?? 0) : 0,
    isHere: true,
    isLaptop: laptopOf(sandbox) !== null,
    isAway: false,
    hasEnded: members.state(sandbox, service.health) === "ended",
  }));
  const untrusted = new Set(untrustedLogins(context, service).map(({ id }) => id));
  const rows = cluster?.membersOf(service.id).filter(({ id }) => !untrusted.has(id)) ?? [];
  const isAway = awayOn(context);
  const elsewhere = rows.map((row) => ({
    row,
    weight: row.member?.state === "serving" ? row.member.weight : 0,
    isHere: false,
    isLaptop: row.member?.laptop !== undefined,
    isAway: isAway(row.node, row.networkId) || leaves(context, row),
    hasEnded: row.member?.state === "ended",
  }));
  return { here, elsewhere, prefersNear: service.prefersNear || admitsOnlyOwnDoor(context, service) };
}

/** Members with an allowlist accept a worker's own door only on that worker (door-name.ts). Their replicas have the same list. */
function admitsOnlyOwnDoor(context: BackendContext, service: ServiceRecord): boolean {
  const { state, cluster } = context;
  if (!service.cluster || !hasDomains(service) || !state.membersOfService(service.id).some((one) => isGuarded(context, one))) return false;
  const self = cluster?.node(cluster.self?.id ?? "");
  return self !== undefined && !mayBeDoor(self) && doorServices(context).some((door) => !door.cluster);
}

/**
 * Gives members on hosts that are down no new connections, unless there are no others: this host may be the one that is cut off. The same
 * holds for members on other hosts if the service prefers near ones, but these remain as spares for connections that the near ones refuse.
 * A laptop is near everywhere.
 */
function thinned<T extends Candidate>(candidates: readonly T[], prefersNear: boolean): (T & { readonly isSpare: boolean })[] {
  const isLeft = candidates.some(({ weight, isAway }) => weight > 0 && !isAway);
  const isNear = prefersNear && candidates.some(({ weight, isHere }) => weight > 0 && isHere);
  return candidates.map((one) => {
    const weight = isLeft && one.isAway ? 0 : one.weight;
    const isSpare = weight > 0 && isNear && !one.isHere && !one.isLaptop;
    return { ...one, weight: isSpare ? 0 : weight, isSpare };
  });
}

function behind(context: BackendContext, vip: Vip, { here, elsewhere, prefersNear }: Members): BackendDeclaration[] {
  const byIpv6 = isIpv6(vip.address);
  const places = [
    ...here.map((one) => ({ place: placeHere(context, vip.endpoint, one.sandbox, byIpv6), ...one })),
    ...elsewhere.map((one) => ({ place: placeElsewhere(context, vip.endpoint, one.row, byIpv6), ...one })),
  ].filter(({ place }) => place?.domain === vip.domain);
  return thinned(places, prefersNear).map(({ place, weight, isSpare }) => ({
    vip: vip.address,
    weight,
    ...(isSpare && { isSpare }),
    ...place!,
  }));
}

type BackendLocation = Pick<BackendDeclaration, "domain" | "address" | "mac">;

/** Where the VIP's network can reach a member on this host. Null: nowhere. */
function placeHere(
  context: Pick<PlanContext, "state" | "drivers">,
  vip: EndpointRecord,
  sandbox: SandboxRecord,
  byIpv6: boolean,
): BackendLocation | null {
  const endpoint = context.state.endpointsOfSandbox(sandbox.id).find(({ networkId }) => networkId === vip.networkId);
  const address = endpoint === undefined ? null : byIpv6 ? ipv6Of(sandbox, endpoint) : endpoint.ipv4;
  if (endpoint === undefined || address === null || endpoint.mac === null) return null;
  const { driver, network } = viewEndpoint(context, endpoint);
  if (vip.service?.entrance) {
    const route = publishTargets(context, sandbox).find(({ family }) => (family === 6) === byIpv6);
    const isDefault = route !== undefined && route.interfaceName === translationOf(context, network)?.interfaceName;
    if (!isDefault && !returningAddresses(context, sandbox, endpoint).includes(bareAddress(address))) return null;
  }
  return { domain: driver.domain!(network, endpoint), address: bareAddress(address), mac: endpoint.mac };
}

/** The same for a member on another host. */
function placeElsewhere(
  { state, drivers, remoteEndpoints }: Pick<PlanContext, "state" | "drivers" | "remoteEndpoints">,
  vip: EndpointRecord,
  row: EndpointRow,
  byIpv6: boolean,
): BackendLocation | null {
  const address = byIpv6 ? row.ipv6 : row.ipv4;
  const network = state.networks.get(row.networkId);
  // Without a path to its host, it would get connections and answer none.
  if (row.networkId !== vip.networkId || network === undefined || address === null || row.mac === null || !remoteEndpoints.has(row.id))
    return null;
  return { domain: drivers.get(network.driver).domain!(network, row), address: bareAddress(address), mac: row.mac };
}

function behindMesh(
  context: BackendContext,
  { endpoint, address: vip, domain }: Vip,
  { here, elsewhere, prefersNear }: Members,
): BackendDeclaration[] {
  const { state, cluster } = context;
  const family = isIpv6(vip) ? 6 : 4;
  const routed = here.flatMap((one) => {
    const place = placeByRoute(context, one.sandbox, family);
    return place === null ? [] : [{ ...one, place, node: null }];
  });
  const network = state.networks.get(endpoint.networkId)!;
  const isAway = awayOn(context);
  const seen = new Set<string>();
  const remote = elsewhere.flatMap((one) => {
    const { member, node } = one.row;
    const sandbox = sandboxOf(one.row);
    if (!member!.reach.includes(family) || seen.has(sandbox)) return [];
    // Only the members' hosts are read, so that other hosts can come and go without concerning the service.
    const host = cluster!.node(node);
    if (host === undefined || reachedAt(context, network, host) === null) return [];
    seen.add(sandbox);
    // Clients don't cross the member's own networks, so it doesn't matter whether these reach its host.
    return [{ ...one, place: null, node: host.number, isAway: leaves(context, one.row) || isAway(node, endpoint.networkId) }];
  });
  const weights = new Map<number, number>();
  const own: BackendDeclaration[] = [];
  const candidates = thinned<Candidate & (typeof routed | typeof remote)[number]>([...routed, ...remote], prefersNear);
  for (const { place, node, weight } of candidates) {
    if (place !== null) own.push({ domain, vip, weight, ...place });
    else weights.set(node, Math.min((weights.get(node) ?? 0) + weight, WEIGHT_MAX));
  }
  const spares = new Set(candidates.flatMap(({ node, isSpare }) => (isSpare ? [node] : [])));
  const hosts = Array.from(
    weights,
    ([number, weight]): BackendDeclaration => ({
      domain,
      vip,
      weight,
      ...(weight === 0 && spares.has(number) && { isSpare: true }),
      ...hostBackend(number, vip),
    }),
  );
  return [...own, ...hosts];
}

/** Where a member on this host can be reached through its default route. Null: it has none, so its answers would get lost. */
function placeByRoute(
  context: Pick<PlanContext, "state" | "drivers">,
  sandbox: SandboxRecord,
  family: 4 | 6,
): Required<Pick<BackendDeclaration, "address" | "mac" | "memberDomain">> | null {
  const route = publishTargets(context, sandbox).find((target) => target.family === family);
  const endpoint = context.state
    .endpointsOfSandbox(sandbox.id)
    .find(({ ipv4, ipv6 }) => [ipv4, ipv6].some((text) => text !== null && bareAddress(text) === route?.address));
  if (route === undefined || endpoint === undefined || endpoint.mac === null) return null;
  const { driver, network } = viewEndpoint(context, endpoint);
  return { address: route.address, mac: endpoint.mac, memberDomain: driver.domain!(network, endpoint) };
}
