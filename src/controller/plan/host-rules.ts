// What the host's forwarding and address translation need, computed from networks, published ports and the cluster's hosts.
//
// The plan is always complete, and nat/ finds out what has changed. For unchanged sandboxes, it contains the same objects as last time,
// which makes that comparison cheap.

import { SECOND_PORT } from "../../cluster/host-traits.ts";
import { callAddresses, isAtOwnAddresses } from "../../cluster/sites.ts";
import type { ConfinedPort } from "../../nat/bridge-guard.ts";
import type {
  Departure,
  DockerSource,
  Gate,
  HostPort,
  NatPlan,
  OwnAddress,
  Publication,
  RelayedPorts,
  SandboxAddress,
  Station,
  Stub,
} from "../../nat/types.ts";
import { secondPortNumber, secondPortOf } from "../../net/second-port.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { DOOR_LABEL, isDoor } from "../../records/doors.ts";
import type { EndpointRecord, Id, NetworkRecord, PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isMadeForDocker } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { ReachedHost } from "../state/tracked-rows.ts";
import { isGuarded } from "./allowlists.ts";
import { type EndpointView, viewEndpoint } from "./endpoints.ts";
import { confinedPorts } from "./exits.ts";
import { mayLeaveByHost } from "./host-endpoints.ts";
import { lentPorts, lentVip, withoutReturned } from "./lent-ports.ts";
import { masqueradedTargets } from "./masqueraded.ts";
import { hostModePorts, openPortsOf } from "./open-ports.ts";
import { addressesOf } from "./policies.ts";
import { gatesOf, isSandbox, type PortOwner } from "./port-restrictions.ts";
import {
  besideTargets,
  mayBeRelayed,
  type PublishTarget,
  proxied,
  publicationsOf,
  publishTargets,
  relaysOf,
  translationOf,
} from "./publications.ts";
import { returningAddresses } from "./return-routes.ts";
import { secondariesOf } from "./secondary-addresses.ts";
import { entranceTargets, judgesClients, vipTargets } from "./service-ports.ts";
import { departuresOf } from "./settings.ts";
import { type DoorRewrites, doorRewrites, NO_REWRITES, programRewrites } from "./stand-ins.ts";
import { relayedWakers } from "./wakers.ts";

type PartContext = Pick<
  PlanContext,
  | "state"
  | "drivers"
  | "members"
  | "openPorts"
  | "cluster"
  | "further"
  | "attached"
  | "names"
  | "openNames"
  | "door"
  | "grandfathering"
  | "spares"
>;
type RulesContext = Pick<PlanContext, "attached" | "cluster" | "state" | "drivers" | "ranges" | "underlay">;

/** What the plan contains because of one sandbox or service. */
export interface HostPart extends DoorRewrites {
  /** By the endpoint's role: the ports of a service lead to its VIP, and those with mode=host to a member. */
  readonly published: readonly Published[];
  /** See `NatPlan.masqueraded`. */
  readonly masqueraded: readonly string[];
  readonly gates: readonly Gate[];
  readonly own: readonly OwnAddress[];
  /** The sandbox's addresses, if it only accepts connections from some others. */
  readonly judging: readonly string[];
  readonly sources: readonly string[];
  readonly stations: readonly Station[];
  readonly departures: readonly Departure[];
  readonly stubs: readonly Stub[];
  readonly beside: readonly SandboxAddress[];
  readonly unproxied: readonly HostPort[];
  readonly proxied: readonly HostPort[];
  readonly confined: readonly ConfinedPort[];
  readonly dockerSources: readonly DockerSource[];
}

/** `id`: of a sandbox or service. `before`: the last result, whose objects are used again. Null: the host has no rules for it. */
export function hostPart(context: PartContext, id: Id, before: HostPart | undefined): HostPart | null {
  const sandbox = context.state.sandboxes.get(id);
  const service = context.state.services.get(id);
  const publishers =
    sandbox !== undefined
      ? [...portsOfSandbox(context, sandbox), ...portsOfPlaceholder(context, sandbox)]
      : service === undefined
        ? []
        : portsOfService(context, service);
  const published = publishers.map((one, at) => publishedPorts(one, before?.published[at]));
  const owner = sandbox ?? service;
  const targets = published.flatMap((one) => one.targets);
  const part = {
    published,
    gates: owner === undefined ? [] : gatesOfPart(context, owner, published),
    masqueraded: owner === undefined ? [] : masqueradedTargets(context, owner, targets),
    ...(sandbox === undefined
      ? {
          own: ownEntrance(context, service),
          judging: judgingEntrances(context, service),
          sources: [],
          stations: [],
          departures: [],
          stubs: [],
          beside: [],
          unproxied: [],
          proxied: [],
          confined: [],
          dockerSources: [],
          ...NO_REWRITES,
          programs: service === undefined ? [] : programRewrites(context, service),
        }
      : rulesOfSandbox(context, sandbox)),
  };
  return Object.values(part).every(({ length }) => length === 0) ? null : part;
}

function gatesOfPart(context: PartContext, owner: PortOwner, published: readonly Published[]): Gate[] {
  const foreign = isSandbox(owner) ? (owner.foreignPorts ?? []) : [];
  if (published.length + foreign.length === 0 || isDoor(owner)) return [];
  return gatesOf(context, owner, () => [
    ...published.flatMap(({ rules, isRelayed }) =>
      rules.map(({ port, publications, relays }) => ({
        port,
        places: [...publications, ...(isRelayed ? relays : []), ...proxied([port])],
      })),
    ),
    ...foreign.map((port) => ({ port, places: proxied([port]) })),
  ]);
}

export const isSamePart = (a: HostPart | null, b: HostPart | null): boolean =>
  a === b ||
  (a?.published.length === b?.published.length &&
    a?.published.every((one, at) => one === b?.published[at]) === true &&
    JSON.stringify({ ...a, published: null }) === JSON.stringify({ ...b, published: null }));

export function natPlan(context: RulesContext, parts: readonly HostPart[]): NatPlan {
  const all = [...context.state.networks.values()];
  const networks = all.flatMap((network) => translationOf(context, network) ?? []);
  const published = parts.flatMap((part) => part.published);
  const sources = parts.flatMap((part) => part.sources);
  const [stations, departures] = [parts.flatMap((part) => part.stations), parts.flatMap((part) => part.departures)];
  const [stubs, unproxied] = [parts.flatMap((part) => part.stubs), parts.flatMap((part) => part.unproxied)];
  const proxiedPorts = parts.flatMap((part) => part.proxied);
  const gates = parts.flatMap((part) => part.gates);
  const standIns = parts.flatMap((part) => part.standIns);
  const detours = parts.flatMap((part) => part.detours);
  const programs = parts.flatMap((part) => part.programs);
  const beside = parts.flatMap((part) => part.beside);
  const masqueraded = new Set(parts.flatMap((part) => part.masqueraded));
  const confined = parts.flatMap((part) => part.confined);
  const dockerSources = new Map(parts.flatMap((part) => part.dockerSources).map((one) => [`${one.interfaceName} ${one.address}`, one]));
  const dockerGateways = new Set([
    // The front door needs outbound traffic for its certificates.
    ...all.flatMap((one) => (isMadeForDocker(one) || DOOR_LABEL in one.labels ? (translationOf(context, one)?.interfaceName ?? []) : [])),
    ...Array.from(dockerSources.values(), ({ interfaceName }) => interfaceName),
  ]);
  const judging = new Set(parts.flatMap((part) => part.judging));
  const address = (byIpv6: boolean): string | null => context.underlay.addresses.find((one) => isIpv6(one) === byIpv6) ?? null;
  const source = networks.some(({ spansHosts }) => spansHosts) ? { source: { ipv4: address(false), ipv6: address(true) } } : {};
  // On overlays without an endpoint of this host, it serves no sandbox.
  const isServing = all.some(({ host }) => host !== undefined);
  const own = [...parts.flatMap((part) => part.own), ...sources.map((one) => ({ address: one, returns: false }))];
  return {
    ...source,
    ...otherHosts(context),
    ...(isServing ? { own } : {}),
    ...(judging.size === 0 ? {} : { judging: [...judging], hostAddresses: hostAddresses(context, all) }),
    ...(stations.length === 0 ? {} : { stations }),
    ...(departures.length === 0 ? {} : { departures }),
    ...(standIns.length === 0 ? {} : { standIns }),
    ...(detours.length === 0 ? {} : { detours }),
    ...(programs.length === 0 ? {} : { programs }),
    ...(stubs.length === 0 ? {} : { stubs }),
    ...(unproxied.length === 0 ? {} : { unproxied }),
    ...(proxiedPorts.length === 0 ? {} : { proxied: proxiedPorts }),
    ...(gates.length === 0 ? {} : { gates }),
    ...(beside.length === 0 ? {} : { beside }),
    ...(masqueraded.size === 0 ? {} : { masqueraded: [...masqueraded] }),
    ...(confined.length === 0 ? {} : { confined }),
    ...(dockerSources.size === 0 ? {} : { dockerSources: [...dockerSources.values()] }),
    ...(dockerGateways.size === 0 ? {} : { dockerGateways: [...dockerGateways] }),
    near: context.ranges.near,
    sources,
    networks,
    publications: withoutReturned(concat(published.map(({ publications }) => publications))),
    relays: concat(published.map(({ relays }) => relays)),
  };
}

/** The addresses that callerRules (allowlists.ts) allows. */
function hostAddresses({ attached, drivers }: RulesContext, networks: readonly NetworkRecord[]): string[] {
  const interfaces = networks.flatMap((network) => (network.configOnly ? [] : drivers.get(network.driver).hostInterfaces(network)));
  return [...new Set([...attached.addresses, ...interfaces.flatMap(({ addresses = [] }) => addresses.map(bareAddress))])];
}

/** Reports whether the network's sandboxes are stations on a network that the host doesn't route, as with macvlan. */
function isUnrouted(context: Pick<PlanContext, "drivers">, network: NetworkRecord): boolean {
  const { stack, hasPeers } = context.drivers.get(network.driver);
  return stack === "interfaces" && !hasPeers && translationOf(context, network) === undefined;
}

/** The connections that wake a container lead to its service's VIP, and stay there. Its rules may have changed while it slept. */
function judgingEndpoints(context: PartContext, sandbox: SandboxRecord, views: readonly EndpointView[]): EndpointRecord[] {
  if (!isGuarded(context, sandbox) && sandbox.asleep?.isGuarded !== true) return [];
  const { state } = context;
  const service = sandbox.service === null ? undefined : state.services.get(sandbox.service.id);
  const lendsPorts = sandbox.asleep?.lent !== undefined || (sandbox.engine !== undefined && service?.sleep !== undefined);
  const vips = service !== undefined && lendsPorts ? state.endpointsOfService(service.id).filter((one) => !one.service?.entrance) : [];
  return [...views.map(({ endpoint }) => endpoint), ...vips];
}

function rulesOfSandbox(context: PartContext, sandbox: SandboxRecord): Omit<HostPart, "published" | "masqueraded" | "gates"> {
  const endpoints = context.state.endpointsOfSandbox(sandbox.id).map((endpoint) => viewEndpoint(context, endpoint));
  const vip = lentVip(context, sandbox);
  const isRelayed = mayBeRelayed(context, sandbox);
  return {
    own: endpoints
      .filter(({ network }) => network.host !== undefined)
      .flatMap(({ endpoint }) => {
        const targets = mayLeaveByHost(sandbox, endpoint) ? publishTargets(context, sandbox).map(({ address }) => address) : [];
        const returning = [...targets, ...returningAddresses(context, sandbox, endpoint)];
        return addressesOf(endpoint).map((address) => ({ address, returns: returning.includes(address) }));
      })
      .concat(ownVips(context, vip === undefined ? [] : [vip])),
    judging: judgingEndpoints(context, sandbox, endpoints).flatMap(addressesOf),
    // If the sandbox has other endpoints, replies leave through the network with the default route.
    sources:
      endpoints.length > 1
        ? endpoints.filter(({ network }) => isUnrouted(context, network)).flatMap(({ endpoint }) => addressesOf(endpoint))
        : [],
    stations: endpoints.flatMap(({ driver, network, endpoint }) => {
      const parent = driver.parentOf?.(network);
      return parent?.sharesMac && parent.vid === 0
        ? [...addressesOf(endpoint), ...secondariesOf(context, endpoint).granted].map((address) => ({
            parent: parent.interfaceName,
            address,
          }))
        : [];
    }),
    departures: departuresOf(context, sandbox, endpoints),
    ...doorRewrites(context, sandbox),
    stubs: stubsOf(context, sandbox),
    beside: besideTargets(context, sandbox),
    confined: confinedPorts(context, sandbox),
    unproxied: isRelayed ? [] : proxied(sandbox.ports),
    proxied: isRelayed ? proxied(sandbox.ports) : [],
    dockerSources: sandbox.leavesLikeDocker ? dockerSourcesOf(context, sandbox, endpoints) : [],
  };
}

function dockerSourcesOf(context: PartContext, sandbox: SandboxRecord, endpoints: readonly EndpointView[]): DockerSource[] {
  return publishTargets(context, sandbox).map(({ interfaceName, address }) => {
    const isWhole = endpoints.some(
      ({ network }) => isMadeForDocker(network) && translationOf(context, network)?.interfaceName === interfaceName,
    );
    return { interfaceName, address: isWhole ? null : address };
  });
}

function stubsOf(context: PartContext, sandbox: SandboxRecord): Stub[] {
  const { stubAddress: address, ports } = sandbox;
  if (address === undefined || ports.length === 0) return [];
  return publishTargets(context, sandbox).flatMap((target) => (target.family === 4 ? { address, target: target.address } : []));
}

/** Where other hosts are reached, which only this daemon may use. */
function otherHosts({
  cluster,
  state,
  underlay,
}: Pick<PlanContext, "cluster" | "state" | "underlay">): Pick<
  NatPlan,
  "tunnels" | "tunnelEnds" | "calls" | "callPort" | "secondPort" | "secondPorts"
> {
  const seconds = new Map<string, SocketAddress>();
  const [tunnels, calls] = [new Map<string, SocketAddress>(), new Map<string, SocketAddress>()];
  const self = cluster?.node(cluster.self?.id ?? "");
  for (const node of cluster?.otherNodes() ?? []) {
    const places = keyedPlaces(node, self);
    for (const { key, place } of places.tunnels) tunnels.set(key, place);
    for (const { key, place } of places.calls) calls.set(key, place);
    for (const { key, place } of places.seconds) seconds.set(key, place);
  }
  for (const { address, port } of state.peers.values()) {
    const { key, place } = keyed(address, port);
    if (!tunnels.has(key)) tunnels.set(key, place);
  }
  const secondPort = self?.features?.includes(SECOND_PORT) ? secondPortOf(self.vxlanPort) : null;
  return {
    ...(secondPort === null ? {} : { secondPort, secondPorts: [...seconds.values()] }),
    tunnels: [...tunnels.values()],
    ...(tunnels.size === 0 ? {} : { tunnelEnds: underlay.addresses.map((address) => ({ address, port: underlay.vxlanPort })) }),
    calls: [...calls.values()],
    callPort: self?.clusterPort || null,
  };
}

interface KeyedAddress {
  readonly key: string;
  readonly place: SocketAddress;
}

const keyed = (address: string, port: number): KeyedAddress => ({ key: `${address} ${port}`, place: { address, port } });

type HostSocketAddresses = Readonly<Record<"tunnels" | "seconds" | "calls", readonly KeyedAddress[]>>;
const knownPlaces = new WeakMap<ReachedHost, HostSocketAddresses & { readonly self: ReachedHost | undefined }>();

/** Returns the same objects as long as the rows of both hosts are the same. */
function keyedPlaces(node: ReachedHost, self: ReachedHost | undefined): HostSocketAddresses {
  let places = knownPlaces.get(node);
  if (places === undefined || places.self !== self) {
    const tunnels = isAtOwnAddresses(node, self) ? node.addresses.map((address) => keyed(address, node.vxlanPort)) : [];
    // Kubernetes nodes have no port for calls.
    const calls = node.clusterPort === 0 ? [] : callAddresses(node, self).map(({ address, clusterPort }) => keyed(address, clusterPort));
    const second = node.features?.includes(SECOND_PORT) ? secondPortNumber(node.vxlanPort) : null;
    const seconds = tunnels.flatMap(({ place }) => (second !== null && !isIpv6(place.address) ? [keyed(place.address, second)] : []));
    places = { self, tunnels, seconds, calls };
    knownPlaces.set(node, places);
  }
  return places;
}

/** Several times as fast as flatMap, which matters with thousands of ports. */
const concat = <T>(lists: readonly (readonly T[])[]): T[] => ([] as T[]).concat(...lists);

interface PortRules {
  readonly port: PublishedPort;
  readonly publications: readonly Publication[];
  readonly relays: readonly RelayedPorts[];
}

export interface Published extends Omit<PortRules, "port"> {
  readonly ports: readonly PublishedPort[];
  readonly targets: readonly PublishTarget[];
  readonly rules: readonly PortRules[];
  /** Whether connections may come through a relay, which hides their clients. */
  readonly isRelayed: boolean;
  /** As in `RelayedPorts`. */
  readonly admitted?: readonly string[] | undefined;
  /** See `Publication`. */
  readonly relaysLinkLocal: boolean;
}

type Publisher = Pick<Published, "ports" | "targets" | "isRelayed" | "admitted" | "relaysLinkLocal"> & Pick<Publication, "isLent">;

function portsOfSandbox(context: PartContext, sandbox: SandboxRecord, ports = sandbox.ports): Publisher[] {
  if (ports.length === 0) return [];
  const isRelayed = mayBeRelayed(context, sandbox);
  return [{ ports, targets: publishTargets(context, sandbox), isRelayed, relaysLinkLocal: isRelayed && !isDoor(sandbox) }];
}

/** These VIPs only have members on this host, whose replies return through it, so their clients need no masquerading. */
const ownVips = ({ state }: PartContext, vips: readonly EndpointRecord[]): OwnAddress[] =>
  vips
    .filter(({ networkId }) => state.networks.get(networkId)?.host !== undefined)
    .flatMap((endpoint) => addressesOf(endpoint).map((address) => ({ address, returns: true })));

const ownEntrance = (context: PartContext, service: ServiceRecord | undefined): OwnAddress[] =>
  service === undefined
    ? []
    : ownVips(
        context,
        context.state.endpointsOfService(service.id).filter((one) => one.service?.entrance),
      );

function portsOfPlaceholder(context: PartContext, sandbox: SandboxRecord): Publisher[] {
  const ports = lentPorts(sandbox);
  if (ports.length === 0) return [];
  return [{ ports, targets: vipTargets(context, lentVip(context, sandbox)), isRelayed: false, relaysLinkLocal: false, isLent: true }];
}

const judgingEntrances = (context: PartContext, service: ServiceRecord | undefined): string[] =>
  service !== undefined && service.ports.length > 0 && judgesClients(context, service)
    ? entranceTargets(context, service).map(({ address }) => address)
    : [];

function portsOfService(context: PartContext, service: ServiceRecord): Publisher[] {
  const own = hostModePorts(context, service);
  const [ports, targets] = [openPortsOf(context, service), entranceTargets(context, service)];
  const admitted = service.sleep && relaysOf(ports, targets).length > 0 ? relayedWakers(context, service) : undefined;
  const isRelayed = ports.length === 0 || !judgesClients(context, service);
  // Front doors, members on other hosts and `weft.wake-by` may tell clients apart by address, too.
  const relaysLinkLocal = isRelayed && !isDoor(service) && !service.cluster && service.sleep === undefined;
  const publishers = [
    { ports, targets, isRelayed, admitted, relaysLinkLocal },
    ...(own === null ? [] : portsOfSandbox(context, own.sandbox, own.ports)),
  ];
  return publishers.some(({ ports }) => ports.length > 0) ? publishers : [];
}

/** If one port changes, the others keep their objects. */
function publishedPorts({ ports, targets, isRelayed, admitted, relaysLinkLocal, isLent }: Publisher, last?: Published): Published {
  const known = last?.targets === targets && last.isRelayed === isRelayed && last.relaysLinkLocal === relaysLinkLocal ? last : undefined;
  if (known?.ports === ports && known.admitted?.join() === admitted?.join()) return known;
  const of = (port: PublishedPort): Publication[] =>
    publicationsOf([port], targets).map((one) => ({
      ...one,
      ...(isLent && { isLent }),
      ...(relaysLinkLocal && one.family === 6 && { relaysLinkLocal }),
    }));
  // Ports keep their order, and a change adds or removes only a few.
  let next = 0;
  const rules = ports.map((port): PortRules => {
    const skipped = known?.rules.slice(next, next + 2).findIndex((one) => isSamePort(one.port, port)) ?? -1;
    if (skipped < 0) return { port, publications: of(port), relays: relaysOf([port], targets) };
    next += skipped + 1;
    return known!.rules[next - 1]!;
  });
  const publications = concat(rules.map((one) => one.publications));
  const relays = isRelayed ? concat(rules.map((one) => one.relays)) : [];
  return {
    ports,
    targets,
    rules,
    isRelayed,
    admitted,
    relaysLinkLocal,
    publications: targets.flatMap((target) => publications.filter(({ family }) => family === target.family)),
    relays: admitted === undefined ? relays : relays.map((one) => ({ ...one, admitted })),
  };
}

const isSamePort = (a: PublishedPort, b: PublishedPort): boolean =>
  a.hostPort === b.hostPort &&
  a.port === b.port &&
  a.count === b.count &&
  a.protocol === b.protocol &&
  a.hostAddress === b.hostAddress &&
  a.isDefaultAddress === b.isDefaultAddress &&
  a.isShared === b.isShared &&
  a.isOfDocker === b.isOfDocker &&
  a.isProxied === b.isProxied;
