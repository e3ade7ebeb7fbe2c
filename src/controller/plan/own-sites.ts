// How this host's sandboxes reach its domains: through the host's ports, without leaving the host.
//
//   the name resolves to the host    so the router needs no hairpin NAT, and a private name needs no DNS server
//   an allowlist needs only the name it opens the door's ports, and those that the site's service publishes
//
// All sites share the door's ports, so the door keeps a sandbox with an allowlist from the other private sites (src/doors/visitors.ts). The
// cluster's door can't, because it sees the host's address. There, a public site's name opens nothing while there are private sites.

import { IS_ROOTLESS } from "../../base/rootless.ts";
import { isGlobalAddress, parseAddress } from "../../net/address.ts";
import { covering, covers, type Domain, isPrivateName, restrictedBy } from "../../net/domain.ts";
import { containsAddress, containsPrefix, parsePrefix, tryParsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { type Allowed, allowedFor, type Ports } from "../../policy/words.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { isAtLoopback, isDoor } from "../../records/doors.ts";
import { laptopOf } from "../../records/laptops.ts";
import type { Id, PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isLimited, listsOf } from "./allowlists.ts";
import { doorServices } from "./door-ports.ts";
import { viewEndpoints } from "./endpoints.ts";
import { closingPolicies } from "./policies.ts";
import { translationOf } from "./publications.ts";

type Records = Pick<PlanContext, "state" | "drivers" | "attached">;

const servicesAt = ({ state }: Records, name: string): ServiceRecord[] =>
  [...state.services.values()].filter(({ domains }) => domains !== undefined && covering(domains, name).length > 0);

const isForLan = (domains: readonly Domain[], domain: Domain): boolean =>
  isPrivateName(domain.name) || restrictedBy(domains, domain, "from") !== undefined;

/** The host's addresses on those of the sandbox's networks that lead to its ports. No laptop reaches this host. */
function gatewaysOf(context: Records, id: Id): string[] {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || IS_ROOTLESS || laptopOf(sandbox) !== null || isDoor(sandbox)) return [];
  return viewEndpoints(context, sandbox).flatMap(({ network, endpoint, driver }) => {
    if (network.internal || translationOf(context, network) === undefined) return [];
    const { gatewayIpv4, gatewayIpv6 } = driver.join(network, endpoint);
    return [endpoint.ipv4 && gatewayIpv4, endpoint.ipv6 && gatewayIpv6].filter((one) => one !== null);
  });
}

/** The host's ports that an allowlist opens with this name. */
function portsOfSite(context: Records, name: string): readonly PublishedPort[] {
  const { state } = context;
  const [door, services] = [doorServices(context).at(-1), servicesAt(context, name)];
  if (door === undefined || services.length === 0) return [];
  const isPrivate = services.some(({ domains }) => covering(domains!, name).some((one) => isForLan(domains!, one)));
  const hasPrivate = (): boolean => [...state.services.values()].some(({ domains = [] }) => domains.some((one) => isForLan(domains, one)));
  if (door.cluster && !isPrivate && hasPrivate()) return [];
  return [door, ...services, ...services.flatMap(({ id }) => state.membersOfService(id))].flatMap(({ ports }) => ports);
}

export function sitePorts(context: Records): { name: string; protocol: string; first: number; last: number }[] {
  const names = new Set([...context.state.services.values()].flatMap(({ domains = [] }) => domains.map(({ name }) => name)));
  return (IS_ROOTLESS ? [] : [...names]).flatMap((name) =>
    portsOfSite(context, name).map(({ protocol, hostPort, count }) => ({ name, protocol, first: hostPort, last: hostPort + count - 1 })),
  );
}

/** What the list allows at this address because of the name. Null: the address isn't this host's, or the name none of its domains. */
export function allowedAtSite(context: Records, sandbox: Id, allowed: readonly Allowed[], name: string, address: string): Ports[] | null {
  if (!isOwnSite(context, sandbox, name, address)) return null;
  const entries = [...allowedFor(allowed, name, false), ...allowed.filter(({ kind }) => kind === "internet" && !isPrivateName(name))];
  return portsOfSite(context, name).flatMap(({ protocol, hostPort, count }) =>
    entries.flatMap((one) => {
      const [first, last] = [Math.max(one.first, hostPort, 1), Math.min(one.last, hostPort + count - 1)];
      return first <= last && ["any", protocol].includes(one.protocol) ? { protocol, first, last } : [];
    }),
  );
}

export function isOwnSite(context: Records, sandbox: Id, name: string, address: string): boolean {
  const gateways = name.includes(".") ? gatewaysOf(context, sandbox) : [];
  return gateways.length > 0 && [...gateways, ...context.attached.addresses].includes(address) && servicesAt(context, name).length > 0;
}

/**
 * The addresses that the name has for the sandbox. Empty: DNS decides, because another server may have a part of the name: other paths or
 * ports, or the port 443 of this host. A host's public address comes first, because some programs refuse to call private ones.
 */
export function siteAddresses(context: Records, id: Id, name: string): string[] {
  const { state, attached } = context;
  const isHere = ({ id, cluster, domains }: ServiceRecord): boolean =>
    domains!.some((one) => one.name === name && one.path === "") && (!cluster || state.membersOfService(id).length > 0);
  const [sandbox, gateways] = [state.sandboxes.get(id)!, gatewaysOf(context, id)];
  if (gateways.length === 0 || !servicesAt(context, name).some(isHere)) return [];
  const hasPolicy = viewEndpoints(context, sandbox).some((view) => closingPolicies(context, sandbox, view, "egress").length > 0);
  if (hasPolicy || (isLimited(context, sandbox) && portsOfSite(context, name).length === 0)) return [];
  const ports = doorServices(context)
    .at(-1)
    ?.ports.filter((one) => one.port === HTTPS_PORT && one.hostPort === HTTPS_PORT && !isAtLoopback(one));
  const candidates = [...attached.addresses.filter(isGlobalAddress), ...gateways, ...attached.addresses];
  const open = candidates.filter((address) => ports?.some(({ hostAddress }) => hostAddress === null || hostAddress === address));
  const families = new Set(gateways.map(isIpv6));
  return [...families].flatMap((family) => open.find((address) => isIpv6(address) === family) ?? []);
}

export interface LimitedCaller {
  readonly address: string;
  /** The names of the private sites that it may visit: those in its allowlist, and those of its own networks. */
  readonly names: readonly string[];
}

/** The sandboxes with an allowlist, unless that allows the host itself, or `listed`, the setting `door.private`, singles them out. */
export function limitedCallers(context: Records & Pick<PlanContext, "names">, listed: readonly string[]): LimitedCaller[] {
  const { state, attached } = context;
  const prefixes = listed.flatMap((word) => tryParsePrefix(word.includes("/") ? word : `${word}/${isIpv6(word) ? 128 : 32}`) ?? []);
  const sites = [...state.services.values()].flatMap(({ id, domains = [] }) => {
    const names = domains.flatMap((one) => (isForLan(domains, one) ? one.name : []));
    return names.length === 0 ? [] : { names, networks: state.endpointsOfService(id).map(({ networkId }) => networkId) };
  });
  const callersOf = (sandbox: SandboxRecord): LimitedCaller[] => {
    const views = viewEndpoints(context, sandbox);
    const ofHost = (context.names.extraHosts?.(sandbox) ?? []).filter(({ address }) => attached.addresses.includes(address));
    const allowsHost = (allowed: readonly Allowed[]): boolean =>
      ofHost.some(({ name }) => allowedFor(allowed, name.toLowerCase(), false).length > 0) ||
      allowed.some(
        (one) => one.kind === "prefix" && attached.addresses.some((own) => containsAddress(parsePrefix(one.prefix), parseAddress(own))),
      );
    return views.flatMap((view) => {
      const lists = listsOf(context, sandbox, view).map(({ allowed }) => allowed);
      if (lists.every(allowsHost)) return [];
      const isNamed = (name: string): boolean =>
        lists.every(
          (list) => allowedFor(list, name, false).length > 0 || list.some((one) => one.kind === "name" && covers(name, one.name)),
        );
      const names = sites.flatMap((site) =>
        views.some(({ network }) => site.networks.includes(network.id)) ? site.names : site.names.filter(isNamed),
      );
      const exempt = prefixes.filter((prefix) => view.network.ipam.some(({ subnet }) => containsPrefix(parsePrefix(subnet), prefix)));
      const addresses = [view.endpoint.ipv4, view.endpoint.ipv6].flatMap((text) => (text === null ? [] : bareAddress(text)));
      return addresses.flatMap((address) => (exempt.some((one) => containsAddress(one, parseAddress(address))) ? [] : { address, names }));
    });
  };
  return sites.length === 0
    ? []
    : [...state.sandboxes.values()].filter((one) => !isDoor(one) && isLimited(context, one)).flatMap(callersOf);
}
