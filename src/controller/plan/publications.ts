// Computes how clients reach a sandbox's published ports, from stored records.
//
// In each family, they connect through the endpoint with the sandbox's default route, because answers leave there, if the host routes that
// endpoint's network. As on Docker's bridge, the ports are also open at its addresses on networks in routed mode. IPv6 clients connect
// through a relay if none of the networks that the user chose for the sandbox has IPv6. The host's rules (apply/host-rules.ts), the
// addresses that users are shown and the warnings about unreachable ports are all computed here, so they agree.

import type { Step } from "../../base/phrase.ts";
import { type Diagnostic, diagnostic, label, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { Translation } from "../../drivers/driver.ts";
import { translates } from "../../nat/rules.ts";
import type { GatewayMode, HostPort, Publication, RelayedPorts, SandboxAddress } from "../../nat/types.ts";
import { addressRange, parseAddress } from "../../net/address.ts";
import { formatRange, RELAYED_PORTS_MAX } from "../../net/port-spec.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { bareAddress, bracketed, isIpv6 } from "../../net/text.ts";
import { hostRange, NO_PORT } from "../../records/published-ports.ts";
import {
  type EndpointRecord,
  isServedByEngine,
  type NetworkRecord,
  type PublishedPort,
  type SandboxRecord,
} from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isGuarded } from "./allowlists.ts";
import { type EndpointView, viewEndpoints } from "./endpoints.ts";
import { sandboxInterfaces } from "./interfaces.ts";

type Records = Pick<PlanContext, "state" | "drivers">;

/** Where the published ports of a sandbox lead in one family. */
export interface PublishTarget {
  readonly family: 4 | 6;
  /** The address that means any address of the host. */
  readonly anyAddress: string;
  readonly interfaceName: string;
  readonly mode: GatewayMode;
  readonly address: string;
  /** All the sandbox's addresses of this family on networks that the host routes. */
  readonly addresses: readonly SandboxAddress[];
  /** Those of its other addresses that are on networks in routed mode. Absent: there are none. */
  readonly alsoRouted?: readonly SandboxAddress[];
  /** Set if its network has the option `weft.ports.masquerade` (masqueraded.ts). */
  readonly masqueradesClients?: true;
  /**
   * Set if the sandbox only has IPv6 for egress, through `weft_gwbridge`. Its user doesn't know about that, and its programs may listen
   * only on IPv4. So IPv6 clients of ports that can be relayed don't use this address.
   */
  readonly isOnlyExit?: true;
}

/** Targets by the sandbox's first endpoint, with the records that they were computed from. A changed record is a new object. */
const targetCache = new WeakMap<EndpointRecord, Targets & { readonly records: readonly (EndpointRecord | NetworkRecord)[] }>();

/**
 * One target for each family that reaches the sandbox, IPv4 first. Returns the same objects as long as the sandbox's endpoints don't
 * change.
 */
export function publishTargets(context: Records, sandbox: Pick<SandboxRecord, "id">): readonly PublishTarget[] {
  const endpoints = context.state.endpointsOfSandbox(sandbox.id);
  const [first] = endpoints;
  if (first === undefined) return [];
  const records = endpoints.flatMap((endpoint) => [endpoint, context.state.networks.get(endpoint.networkId)!]);
  const cached = targetCache.get(first);
  const isCurrent = cached?.records.length === records.length && cached.records.every((record, n) => record === records[n]);
  const found = isCurrent ? cached : { records, ...findTargets(context, viewEndpoints(context, sandbox)) };
  targetCache.set(first, found);
  if (found.targets === found.unrelayed) return found.targets;
  const record = context.state.sandboxes.get(sandbox.id);
  return record === undefined || mayBeRelayed(context, record) ? found.targets : found.unrelayed;
}

/** A virtual machine has the routes that programs in its sandbox would have. */
function ofMachine(view: EndpointView): EndpointView {
  const { card, ...endpoint } = view.endpoint;
  return card === undefined ? view : { ...view, endpoint };
}

export const FAMILIES = [
  { family: 4, key: "ipv4", anyAddress: "0.0.0.0", defaultRoute: "0.0.0.0/0" },
  { family: 6, key: "ipv6", anyAddress: "::", defaultRoute: "::/0" },
] as const;

interface Targets {
  readonly targets: readonly PublishTarget[];
  /** For sandboxes whose clients aren't relayed. */
  readonly unrelayed: readonly PublishTarget[];
}

function findTargets(context: Pick<PlanContext, "drivers">, endpoints: readonly EndpointView[]): Targets {
  const interfaces = sandboxInterfaces(endpoints.map(ofMachine));
  const unrelayed = FAMILIES.flatMap(({ family, key, anyAddress, defaultRoute }) => {
    const routed = interfaces.find(({ routes }) => routes.some(({ destination }) => destination === defaultRoute));
    const view = endpoints.find(({ endpoint }) => endpoint.id === routed?.endpointId);
    const translation = view === undefined ? undefined : translationOf(context, view.network);
    const mode = translation?.[key]?.mode;
    const target = view?.endpoint[key] ?? null;
    if (translation === undefined || mode === undefined || target === null) return [];
    const addresses = endpoints.flatMap(({ network, endpoint }): SandboxAddress[] => {
      const address = endpoint[key];
      const interfaceName = translationOf(context, network)?.interfaceName;
      return address === null || interfaceName === undefined ? [] : [{ interfaceName, address: bareAddress(address) }];
    });
    const { interfaceName, masqueradesClients } = translation;
    const alsoRouted = addresses.filter(
      (other) =>
        other.interfaceName !== interfaceName &&
        endpoints.some(({ network }) => routedInterface(context, network, key) === other.interfaceName),
    );
    const found = {
      family,
      anyAddress,
      interfaceName,
      mode,
      address: bareAddress(target),
      addresses,
      ...(alsoRouted.length > 0 && { alsoRouted }),
    };
    return [masqueradesClients ? { ...found, masqueradesClients } : found];
  });
  const [ipv4, ipv6] = unrelayed;
  const hasChosenIpv6 = endpoints.some(({ network, endpoint }) => endpoint.ipv6 !== null && !isEgress(network));
  if (ipv4 === undefined || ipv6 === undefined || !relays(ipv4.mode) || hasChosenIpv6) return { targets: unrelayed, unrelayed };
  return { targets: [ipv4, { ...ipv6, isOnlyExit: true }], unrelayed };
}

/** The network's interface on the host, if clients reach published ports at its own addresses of this family. */
function routedInterface(context: Pick<PlanContext, "drivers">, network: NetworkRecord, key: "ipv4" | "ipv6"): string | undefined {
  const translation = translationOf(context, network);
  return translation?.[key]?.mode === "routed" && !translation.internal ? translation.interfaceName : undefined;
}

/**
 * Reports whether IPv6 clients of the port connect through a relay, although the sandbox has the target's address. Members of services see
 * their clients' addresses, so these aren't relayed.
 */
const isRelayedInstead = (port: PublishedPort, { isOnlyExit }: PublishTarget): boolean =>
  isOnlyExit === true && mayRelay(port) && port.isShared !== true && port.hostMode !== true;

/** Translations by record, because each change of a network or sandbox needs all of them. */
const translationCache = new WeakMap<NetworkRecord, Translation>();

/** Undefined: the host doesn't route the network. */
export function translationOf({ drivers }: Pick<PlanContext, "drivers">, network: NetworkRecord): Translation | undefined {
  const cached = translationCache.get(network);
  if (cached !== undefined) return cached;
  const own = drivers.get(network.driver).translation?.(network);
  const translation = own && network.exposed ? { ...own, exposed: network.exposed } : own;
  if (translation !== undefined) translationCache.set(network, translation);
  return translation;
}

export function publicationsOf(ports: readonly PublishedPort[], targets: readonly PublishTarget[]): Publication[] {
  return targets.flatMap((target) => {
    const { family, anyAddress, interfaceName, mode, address, addresses } = target;
    const ofFamily = ports
      .filter((port) => !port.isProxied && !isRelayedInstead(port, target))
      .filter(({ hostAddress }) => hostAddress === null || isIpv6(hostAddress) === (family === 6));
    const byDefaultRoute = ofFamily
      .filter(({ hostPort }) => hostPort !== NO_PORT || mode === "routed")
      .map(({ protocol, hostAddress, hostPort, port, count, isShared, isOfDocker }) => ({
        ...{ protocol, family, hostAddress: hostAddress ?? anyAddress, hostPort, count },
        ...{ ...(isShared && { isShared }), ...(isOfDocker && { isOfDocker }) },
        ...{ interfaceName, mode, target: address, targetPort: port, addresses },
      }));
    return [...byDefaultRoute, ...routedPublications(ofFamily, target)];
  });
}

/** A port that is published at one address of the host, such as 127.0.0.1, isn't meant for everyone with a route. */
function routedPublications(ports: readonly PublishedPort[], { family, anyAddress, alsoRouted = [] }: PublishTarget): Publication[] {
  return alsoRouted.flatMap(({ interfaceName, address }) =>
    ports
      .filter(({ hostAddress }) => hostAddress === null || hostAddress === anyAddress)
      .map(({ protocol, port, count, isOfDocker }) => ({
        protocol,
        family,
        hostAddress: anyAddress,
        hostPort: port,
        count,
        interfaceName,
        mode: "routed",
        target: address,
        targetPort: port,
        ...(isOfDocker && { isOfDocker }),
      })),
  );
}

/** See `NatPlan.beside`. Containers whose rules need their clients' addresses have a return route instead (return-routes.ts). */
export function besideTargets(context: Records, sandbox: SandboxRecord): SandboxAddress[] {
  if (!isServedByEngine(sandbox) || sandbox.ports.length === 0 || isGuarded(context, sandbox)) return [];
  return publishTargets(context, sandbox).flatMap(({ address, addresses }) =>
    addresses.flatMap((other) => (other.address === address ? [] : { address, interfaceName: other.interfaceName })),
  );
}

/** The ports that are relayed from IPv6, as in Docker's userland proxy. */
export function relaysOf(ports: readonly PublishedPort[], targets: readonly PublishTarget[]): RelayedPorts[] {
  return portsWithoutIpv6(ports, targets)
    .filter(mayRelay)
    .map(({ protocol, hostAddress, hostPort, port, count }) => ({
      ...{ protocol, hostAddress: hostAddress ?? "::", hostPort, count },
      ...{ target: targets[0]!.address, targetPort: port, addresses: targets[0]!.addresses },
    }));
}

/** The ports that IPv6 clients can only reach through a relay. */
function portsWithoutIpv6(ports: readonly PublishedPort[], targets: readonly PublishTarget[]): readonly PublishedPort[] {
  const [target] = targets;
  const ipv6 = targets.find(({ family }) => family === 6);
  if (target === undefined || target === ipv6 || !relays(target.mode)) return [];
  const wanted = ports.filter(
    ({ hostPort, hostAddress, isProxied }) => hostPort !== NO_PORT && !isProxied && (hostAddress === null || isIpv6(hostAddress)),
  );
  return ipv6 === undefined ? wanted : wanted.filter((port) => isRelayedInstead(port, ipv6));
}

/** For each port of the sandbox, in order, the addresses and ports where clients reach it. */
export function portPlaces(context: Records, sandbox: SandboxRecord): SocketAddress[][] {
  return sandbox.ports.length === 0 ? [] : placesOf(sandbox.ports, publishTargets(context, sandbox), mayBeRelayed(context, sandbox));
}

/**
 * Reports whether connections may come through a relay. All of them have this host's address, so the sandbox couldn't tell clients apart.
 */
export const mayBeRelayed = (context: Records, sandbox: SandboxRecord): boolean => !isGuarded(context, sandbox);

export const placesOf = (ports: readonly PublishedPort[], targets: readonly PublishTarget[], isRelayed: boolean): SocketAddress[][] =>
  ports.map((port) => [
    ...publicationsOf([port], targets).map(placeOf),
    ...(isRelayed ? [...relaysOf([port], targets), ...proxied([port])] : []).map(hostPlace),
  ]);

/** The ports whose clients Docker leads to its container. */
export const proxied = (ports: readonly PublishedPort[]): HostPort[] =>
  ports.flatMap(({ protocol, hostAddress, hostPort, count, isProxied }) =>
    isProxied ? { protocol, hostAddress: hostAddress!, hostPort, count } : [],
  );

/** Without translation, clients use the sandbox's own address and port, whatever host port was requested. */
const placeOf = (publication: Publication): SocketAddress =>
  translates(publication) ? hostPlace(publication) : { address: publication.target, port: publication.targetPort };

const hostPlace = ({ hostAddress, hostPort }: HostPort): SocketAddress => ({ address: hostAddress, port: hostPort });

/** Warns about ports published for a family whose clients can't reach them. `isRestricted`: naming an address would open one. */
export function publishWarnings(context: Records, sandbox: SandboxRecord, isRestricted: boolean): Diagnostic[] {
  if (sandbox.ports.length === 0) return [];
  const targets = publishTargets(context, sandbox);
  const views = targets.length === 0 ? viewEndpoints(context, sandbox) : [];
  const lan = views.find(({ driver, network }) => !network.internal && driver.parentOf?.(network));
  const routed = views.find(({ network }) => translationOf(context, network)?.internal === false);
  if (lan !== undefined && routed !== undefined) {
    const warn = diagnostic("ports-behind-lan", sandbox.name);
    const advice = remedy`give network ${routed.network.name} a higher gw-priority`;
    return [warn`its ports aren't published, because its default route is on ${lan.network.driver} network ${lan.network.name}: ${advice}`];
  }
  const withoutIpv4 =
    targets[0]?.family === 6 ? sandbox.ports.filter(({ hostAddress }) => hostAddress !== null && !isIpv6(hostAddress)) : [];
  const closed = mayBeRelayed(context, sandbox) ? [] : proxied(sandbox.ports).filter(({ hostAddress }) => !isLoopback(hostAddress));
  if (closed.length > 0) return [closedWarning(sandbox, closed, targets, isRestricted)];
  const warn = diagnostic("ports-one-family", sandbox.name);
  const withoutIpv6 = portsWithoutIpv6(sandbox.ports, targets);
  if (withoutIpv6.length > 0 && !mayBeRelayed(context, sandbox)) {
    const why = "the sandbox has no IPv6, and --ingress can't distinguish relayed clients";
    return [warn`its ports are published over IPv4 only: ${why}. ${remedy`Add IPv6 to its network`}`];
  }
  const unpublished = (port: PublishedPort, why: Phrase): Diagnostic =>
    warn`${bracketed(port.hostAddress ?? "::")}:${hostRange(port)} is not published: the sandbox has ${why}`;
  return [
    ...withoutIpv6.filter((port) => !mayRelay(port)).map((port) => unpublished(port, NO_IPV6)),
    ...withoutIpv4.map((port) => unpublished(port, NO_IPV4)),
  ];
}

const NO_IPV6 = say`no IPv6, so Weft relays the connections, which works only for TCP and UDP, and for at most ${RELAYED_PORTS_MAX} ports per -p: ${remedy`publish them in smaller ranges, or add IPv6 to its network`}`;
const NO_IPV4 = say`no IPv4, and Weft doesn't relay from IPv4 to IPv6: ${remedy`publish at an IPv6 address ([::]:8080:80), or add IPv4 to its network`}`;

const isLoopback = (address: string): boolean => addressRange(parseAddress(address)) === "loopback";

/** The label with which a service publishes these ports instead of its container. */
export function publishLabel(ports: readonly PublishedPort[]): Step {
  const word = ({ hostAddress, hostPort, port, count, protocol }: PublishedPort): string =>
    `${hostAddress === null ? "" : `${bracketed(hostAddress)}:`}${[hostPort, port].map((first) => formatRange({ first, last: first + count - 1 })).join(":")}/${protocol}`;
  return label("weft.publish", ports.map(word).join(","));
}

function closedWarning(
  { name, ports }: SandboxRecord,
  closed: readonly HostPort[],
  targets: readonly PublishTarget[],
  isRestricted: boolean,
): Diagnostic {
  const warn = diagnostic("ports-docker-proxy", name);
  const why = "because its rules can't tell apart clients that Docker relays";
  if (closed.some(({ hostAddress }) => !isIpv6(hostAddress)))
    return warn`its ports are closed to other machines, ${why}: ${remedy`publish them with ${publishLabel(ports)} instead, or remove iptables=false from Docker's settings`}`;
  // Docker before 27 doesn't start with ip6tables alone.
  const inDocker = "set ip6tables=true in Docker's settings, and before Docker 27 also experimental=true";
  const other = targets.some(({ family }) => family === 6) ? inDocker : "add IPv6 to its network";
  return warn`its ports are closed over IPv6, ${why}: ${remedy`${isRestricted ? "" : "publish them at 0.0.0.0, or "}${other}`}`;
}

/** Reports whether a sandbox without IPv6, reachable over IPv4 in this mode, gets relayed IPv6 ports on the host. */
export const relays = (mode: GatewayMode | null): boolean => mode !== null && translates({ mode });

/** Reports whether these ports can be relayed. Each needs a socket of the daemon, and SCTP isn't supported. */
export const mayRelay = ({ protocol, count }: Pick<PublishedPort, "protocol" | "count">): boolean =>
  protocol !== "sctp" && count <= RELAYED_PORTS_MAX;
