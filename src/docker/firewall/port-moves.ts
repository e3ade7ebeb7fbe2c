// Says how clients reach a container's `ports:` now, and how they will once some of its networks are recreated. src/nat/closings.ts then
// asks the host's firewalls about both.
//
// Ports are left out if the new settings end them on purpose, as `internal` does, or if Docker chooses their number anew at each start.

import { hash } from "node:crypto";
import { orNull } from "../../base/errors.ts";
import { INTERFACE_KEY } from "../../controller/changes/networks/idle-bridge.ts";
import type { PortRestriction } from "../../controller/plan/port-restrictions.ts";
import type { PlannedNetwork } from "../../controller/state/engines.ts";
import { limitIn } from "../../controller/views/engine-options.ts";
import type { PortMove } from "../../nat/closings.ts";
import type { Way } from "../../nat/forecast.ts";
import { admits } from "../../nat/gates.ts";
import { LAN } from "../../net/access.ts";
import { canonicalAddress, type Family, isPrivateAddress, parseAddress } from "../../net/address.ts";
import { PROTOCOLS, type Protocol } from "../../net/port-spec.ts";
import { containsAddress, formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { type Allowed, readIngress } from "../../policy/words.ts";
import { prefixesIn } from "../../records/private-visitors.ts";
import { chooseRoutes, FAMILIES, type Place } from "../gateway/routes.ts";
import type { EndpointAnswer, Inspected } from "../mirror/answers.ts";
import { BINDING_OPTION, type DockerSettings, translatedFamilies } from "../mirror/settings.ts";
import { GATEWAY_OPTION } from "../protocol/options.ts";

/** A network as it is, or as it will be. */
export interface NetworkState extends Omit<PlannedNetwork, "spansHosts"> {
  readonly interfaceName: string;
}

export interface Dockerd {
  readonly settings: DockerSettings;
  readonly version: string | null;
}

const ANY = { 4: "0.0.0.0", 6: "::" } as const;
const ON_LAN = ["macvlan", "ipvlan"];

/** Without the option, the name is as unpredictable as Docker's id. This one has the same form. */
export function plannedState({ spansHosts, ...network }: PlannedNetwork): NetworkState {
  const generated = `${spansHosts ? "ov" : "br"}-${hash("sha256", network.name).slice(0, 12)}`;
  return { ...network, interfaceName: (!spansHosts && network.options[INTERFACE_KEY]) || generated };
}

const isRoutedByWeft = ({ driver, options }: NetworkState): boolean => driver === "weft" && !ON_LAN.includes(options["weft.driver"] ?? "");
const hasGateway = ({ options }: NetworkState): boolean => options[GATEWAY_OPTION] === "true" || limitIn(options) !== undefined;

/** An endpoint that hasn't been created yet. For choosing routes, it only matters which families have a gateway. */
function placeOf(network: NetworkState, { GwPriority: priority = 0 }: EndpointAnswer): Place {
  const { name, driver, internal, ipv4, ipv6, options } = network;
  const gateways = { 4: ipv4 ? ANY[4] : undefined, 6: ipv6 ? ANY[6] : undefined };
  const exit = { gateways, isPreferred: hasGateway(network), hasEgressList: "weft.egress" in options };
  return {
    id: name,
    network: { id: name, name, driver, isInternal: internal, hasIpv6: ipv6, options },
    priority,
    gateways,
    ...(isRoutedByWeft(network) && !internal && { exit }),
    ...{
      mac: "",
      hostName: "",
      addresses: {},
      isOnGatewayBridge: false,
      needsGatewayBridge: false,
      bound: [],
      requested: [],
      hasPorts: true,
    },
  };
}

interface Reach {
  readonly way: Way;
  readonly network: NetworkState;
}

/** Null: the container has no ports on the host in this family. */
function reachOf(container: Inspected, networks: readonly NetworkState[], family: Family, { settings, version }: Dockerd): Reach | null {
  const endpoints = container.NetworkSettings?.Networks ?? {};
  const joined = networks.filter(({ name }) => name in endpoints);
  const routes = chooseRoutes(joined.map((one) => placeOf(one, endpoints[one.name]!)));
  // IPv6 clients of a container without IPv6 are relayed.
  const network = joined.find(({ name }) => name === (routes[family] ?? routes[4])?.id);
  if (network === undefined || !(network.driver === "bridge" || isRoutedByWeft(network))) return null;
  if (network.options[`com.docker.network.bridge.gateway_mode_ipv${family}`] === "routed") return null;
  const kind = network.driver === "bridge" ? "bridge" : hasGateway(network) ? "own" : "docker";
  const isTranslated = routes[family] !== undefined && (kind === "own" || translatedFamilies(settings, version).includes(family));
  if (!isTranslated) return { network, way: { kind: "socket" } };
  const subnet = network.subnets.find((one) => isIpv6(one) === (family === 6)) ?? null;
  const { IPAddress, GlobalIPv6Address } = endpoints[network.name]!;
  const address = (subnet !== null && (family === 4 ? IPAddress : GlobalIPv6Address)) || null;
  return { network, way: { kind, interfaceName: network.interfaceName, subnet, address } };
}

interface Binding {
  readonly protocol: Protocol;
  /** Empty: it names none. */
  readonly address: string;
  readonly hostPort: number;
  readonly targetPort: number;
}

/** Replicas may each get any port of a range. */
function bindingsOf({ HostConfig }: Inspected): Binding[] {
  return Object.entries(HostConfig?.PortBindings ?? {}).flatMap(([port, bindings]) => {
    const [number, name] = port.split("/");
    const protocol = PROTOCOLS.find((one) => one === name) ?? "tcp";
    return (bindings ?? []).flatMap(({ HostIp: address = "", HostPort = "" }) => {
      const [first = 0, last = first] = HostPort.split("-").map(Number);
      const hostPorts = first > 0 ? Array.from({ length: last - first + 1 }, (_, n) => first + n) : [];
      return hostPorts.map((hostPort) => ({ protocol, address, hostPort, targetPort: Number(number) }));
    });
  });
}

/** Null: the port isn't bound in this family. */
function hostAddressOf({ address }: Binding, { options }: NetworkState, family: Family, { settings }: Dockerd): string | null {
  const byDefault = options[BINDING_OPTION] ?? settings.binding ?? ANY[4];
  if (address === "" && byDefault === ANY[4]) return ANY[family];
  const bound = orNull(() => canonicalAddress(address || byDefault));
  return bound !== null && isIpv6(bound) === (family === 6) ? bound : null;
}

/** The entries of a list that admit other machines to the port. A list that can't be read admits nobody. */
function entriesFor(list: string, { protocol, targetPort }: Binding): Allowed[] {
  const isForPort = (one: Allowed): boolean =>
    ["any", protocol].includes(one.protocol) && one.first <= targetPort && targetPort <= one.last;
  return (orNull(() => readIngress([list])) ?? []).filter((one) => one.kind !== "name" && isForPort(one));
}

function isAdmittedBy(entry: Allowed, source: string | null): boolean {
  if (entry.kind !== "prefix") return source === null || !isPrivateAddress(source);
  return source === null ? entry.prefix.endsWith("/0") : containsAddress(parsePrefix(entry.prefix), parseAddress(source));
}

const isRestrictedBy = ({ port }: PortRestriction, { protocol, address, targetPort }: Binding): boolean =>
  protocol === "tcp" && address === "" && (port === null || port === targetPort);

function passes({ clients }: PortRestriction, source: string | null): boolean {
  const subnets = prefixesIn(clients).map(formatPrefix);
  if (source === null) return subnets.some((one) => !isPrivateAddress(bareAddress(one)));
  return admits(subnets, source) || (clients.includes(LAN) && isPrivateAddress(source));
}

/** The host's ports that these restrictions would apply to, each with its own. */
export function restrictedBindings(container: Inspected, restrictions: readonly PortRestriction[]): Map<number, PortRestriction[]> {
  const all = bindingsOf(container).map(
    (binding) => [binding.hostPort, restrictions.filter((one) => isRestrictedBy(one, binding))] as const,
  );
  return new Map(all.filter(([, own]) => own.length > 0));
}

export interface Change {
  readonly before: readonly NetworkState[];
  readonly after: readonly NetworkState[];
  /** The container's own `weft.ingress` afterwards. Empty: it has none. */
  readonly ingress: string;
  /** What its domains will ask of its ports on Weft's networks. Absent: nothing. */
  readonly restrictions?: readonly PortRestriction[];
}

export function portMoves(container: Inspected, change: Change, dockerd: Dockerd): PortMove[] {
  const { before, after, ingress } = change;
  const restrictions = after.some(({ driver }) => driver === "weft") ? (change.restrictions ?? []) : [];
  return FAMILIES.flatMap((family) => {
    const [now, then] = [reachOf(container, before, family, dockerd), reachOf(container, after, family, dockerd)];
    if (now === null || then === null) return [];
    const lists = then.network.driver === "weft" ? [ingress, then.network.options["weft.ingress"] ?? ""].filter((one) => one !== "") : [];
    // Relayed clients would all look like the host, so a container with a list gets none.
    if (lists.length > 0 && then.way.kind === "socket") return [];
    return bindingsOf(container).flatMap((binding): PortMove | [] => {
      const [was, hostAddress] = [now, then].map(({ network }) => hostAddressOf(binding, network, family, dockerd));
      if (!was || !hostAddress) return [];
      const entries = lists.map((list) => entriesFor(list, binding));
      const limits = restrictions.filter((one) => isRestrictedBy(one, binding));
      return {
        container: container.Name.slice(1),
        protocol: binding.protocol,
        family,
        hostAddress: hostAddress === ANY[family] ? was : hostAddress,
        hostPort: binding.hostPort,
        targetPort: binding.targetPort,
        before: now.way,
        after: then.way,
        named: entries.flat().flatMap((one) => (one.kind === "prefix" ? one.prefix : [])),
        admits: (source) =>
          entries.every((some) => some.some((one) => isAdmittedBy(one, source))) && limits.every((one) => passes(one, source)),
      };
    });
  });
}
