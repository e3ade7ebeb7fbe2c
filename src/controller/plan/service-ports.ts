// The entrance of a service: the VIP on a network that the host routes. The host translates the service's published ports to it. The engine
// then chooses a member, which sees the client's own address.
//
// The entrance is on the service's first routed network, in the order of default routes. If the service is only on overlays, the entrance
// is on the egress network, where its members have their default routes, until the host joins one of them for Docker's containers.

import { type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { HostNat } from "../../nat/types.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { isDoor } from "../../records/doors.ts";
import {
  type EndpointRecord,
  isServedByEngine,
  type NetworkRecord,
  type SandboxRecord,
  type ServiceRecord,
} from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isGuarded } from "./allowlists.ts";
import { hasRestrictedPort } from "./port-restrictions.ts";
import { FAMILIES, type PublishTarget, placesOf, publishTargets, relaysOf, translationOf } from "./publications.ts";
import { returningAddresses } from "./return-routes.ts";

type Records = Pick<PlanContext, "state" | "drivers">;
type WithUnderlay = Records & Pick<PlanContext, "spares" | "underlay" | "cluster" | "grandfathering" | "door">;
type WithNat = Records & { readonly nat?: Pick<HostNat, "skipsClusterPorts"> };

function entranceOf({ state }: Pick<PlanContext, "state">, { id }: ServiceRecord): EndpointRecord | undefined {
  return state.endpointsOfService(id).find(({ service }) => service?.entrance);
}

/** Targets by entrance, because each change of a network or sandbox needs all of them. */
const targetCache = new WeakMap<EndpointRecord, { readonly network: NetworkRecord; readonly targets: readonly PublishTarget[] }>();

/** Where the host sends clients of published ports, by family. Returns the same objects as long as the entrance doesn't change. */
export function entranceTargets(context: Records, service: ServiceRecord): readonly PublishTarget[] {
  return vipTargets(context, entranceOf(context, service));
}

/** The same for any endpoint of a service. */
export function vipTargets(context: Records, entrance: EndpointRecord | undefined): readonly PublishTarget[] {
  const network = context.state.networks.get(entrance?.networkId ?? "");
  if (entrance === undefined || network === undefined) return [];
  const cached = targetCache.get(entrance);
  if (cached?.network === network) return cached.targets;
  const translation = translationOf(context, network);
  const targets = FAMILIES.flatMap(({ family, key, anyAddress }): PublishTarget[] => {
    const mode = translation?.[key]?.mode;
    const text = entrance[key];
    if (translation === undefined || mode === undefined || text === null) return [];
    const { interfaceName, masqueradesClients } = translation;
    const address = bareAddress(text);
    const found = { family, anyAddress, interfaceName, mode, address, addresses: [{ interfaceName, address }] };
    return [masqueradesClients ? { ...found, masqueradesClients } : found];
  });
  targetCache.set(entrance, { network, targets });
  return targets;
}

/**
 * Reports whether a member on this host identifies clients by address. No client of the service's ports may then get this host's address.
 * Doors are attached to networks with such rules, but their visitors don't come through these.
 */
export const judgesClients = (context: Records, service: ServiceRecord): boolean =>
  !isDoor(service) && context.state.membersOfService(service.id).some((sandbox) => isGuarded(context, sandbox));

/** For each port of the service, in order, the addresses and ports where clients reach it. */
export function entrancePlaces(context: WithNat, service: ServiceRecord): ReturnType<typeof placesOf> {
  if (service.cluster && context.nat?.skipsClusterPorts) return service.ports.map(() => []);
  return service.ports.length === 0 ? [] : placesOf(service.ports, entranceTargets(context, service), !judgesClients(context, service));
}

/** Warnings about published ports that lead to no members, or not to all. */
export function entranceWarnings(context: WithUnderlay, service: ServiceRecord, members: readonly SandboxRecord[]): Diagnostic[] {
  const { name, ports } = service;
  const targets = entranceTargets(context, service);
  if (ports.length > 0 && targets.length === 0) {
    const warn = diagnostic("service-ports-unreachable", name);
    const advice = remedy`add a bridge network that isn't internal`;
    return [warn`the published ports of service ${name} are unreachable, because the host has no route to its networks: ${advice}`];
  }
  const missed = members.flatMap((sandbox) => missedEntrance(context, service, sandbox) ?? []);
  if (relaysOf(ports, targets).length === 0 || !judgesClients(context, service)) return missed;
  const warn = diagnostic("service-ports-ipv4-only", name);
  const why = "it has no IPv6, and its members' --ingress or policies can't distinguish relayed clients";
  return [warn`the ports of service ${name} are published over IPv4 only: ${why}. ${remedy`Add IPv6 to its network`}`, ...missed];
}

/**
 * Warns if the service's published ports don't reach this member in each family, because its answers would leave through another network.
 */
export function missedEntrance(context: WithUnderlay, service: ServiceRecord, sandbox: SandboxRecord): Diagnostic | null {
  // The mesh always has IPv6, even where no client can come that way.
  const lacksIpv6 = service.cluster && !context.underlay.addresses.some(isIpv6);
  const isPublished = ({ family }: PublishTarget): boolean =>
    service.ports.length === 0 || service.ports.some(({ hostAddress }) => hostAddress === null || isIpv6(hostAddress) === (family === 6));
  const targets = entranceTargets(context, service).filter((one) => isPublished(one) && !(one.family === 6 && lacksIpv6));
  if (targets.length === 0) return null;
  const routes = publishTargets(context, sandbox);
  const network = context.state.networks.get(entranceOf(context, service)?.networkId ?? "");
  const isOnAllHosts = network !== undefined && isMesh(network);
  const own = context.state.endpointsOfSandbox(sandbox.id).find(({ networkId }) => networkId === network?.id);
  const returning = own === undefined ? [] : returningAddresses(context, sandbox, own);
  const missed = targets.filter(
    ({ interfaceName, family }) =>
      !returning.some((address) => isIpv6(address) === (family === 6)) &&
      !routes.some((route) => route.family === family && (isOnAllHosts || route.interfaceName === interfaceName)),
  );
  const [first] = missed;
  if (first === undefined || network === undefined) return null;
  // The family is only mentioned if the other one works.
  const [by, route] =
    missed.length === targets.length ? ["", "default route"] : [` over IPv${first.family}`, `IPv${first.family} default route`];
  const warn = diagnostic("member-unreachable", sandbox.name);
  const ports = `the published ports of service ${service.name} don't reach sandbox ${sandbox.name}${by}, because`;
  if (isServedByEngine(sandbox) && missed.length < targets.length && first.family === 6) {
    const other = hasRestrictedPort(context, service) ? "" : ", or publish the ports on 0.0.0.0";
    const advice = remedy`add ${option("ipv6")} to it${other}. ${subnetForIpv6(service.id)}`;
    return warn`${ports} its network has no IPv6: ${advice}`;
  }
  if (isServedByEngine(sandbox))
    return warn`${ports} this host isn't on a network that they share${by}: ${remedy`use a bridge network, or an overlay that isn't internal`}`;
  return isOnAllHosts
    ? warn`${ports} it has no ${route}: ${remedy`connect it to a network that isn't internal`}`
    : warn`${ports} its ${route} isn't through network ${network.name}: ${remedy`connect it there with the highest --gw-priority`}`;
}

/** Ends the advice to enable IPv6 on a Docker network. `id` makes the example unique, and the same on all hosts. */
export const subnetForIpv6 = (id: string): Phrase =>
  say`Docker before 27 also needs a subnet: ${option("subnet", `fd00:${id.slice(0, 4)}:${id.slice(4, 8)}::/64`)}`;
