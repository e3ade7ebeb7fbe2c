// Where this host's domains lead each of its sandboxes, and which private sites the door opens to it (own-sites.ts).
import { isGlobalAddress, parseAddress } from "../../net/address.ts";
import { covers } from "../../net/domain.ts";
import { containsAddress, containsPrefix, parsePrefix, tryParsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { type Allowed, allowedFor } from "../../policy/words.ts";
import { HTTPS_PORT, hasDomains } from "../../records/domains.ts";
import { isAtLoopback, isDoor } from "../../records/doors.ts";
import type { Id, PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isLimited, listsOf } from "./allowlists.ts";
import { doorServices } from "./door-ports.ts";
import { viewEndpoints } from "./endpoints.ts";
import { gatewaysOf, isForLan } from "./own-sites.ts";
import { closingPolicies } from "./policies.ts";

type Records = Pick<PlanContext, "state" | "drivers" | "attached">;

/**
 * The addresses that these names have for the sandbox. DNS decides about the rest, because another server may have a part of a name: other
 * paths or ports, or the port 443 of this host. A host's public address comes first, because some programs refuse to call private ones.
 */
export function siteAddresses(context: Records, id: Id, names: ReadonlySet<string>): Map<string, readonly string[]> {
  const { state, attached } = context;
  const [sandbox, gateways] = [state.sandboxes.get(id)!, names.size === 0 ? [] : gatewaysOf(context, id)];
  if (gateways.length === 0) return new Map();
  if (viewEndpoints(context, sandbox).some((view) => closingPolicies(context, sandbox, view, "egress").length > 0)) return new Map();
  const ports = doorServices(context)
    .at(-1)
    ?.ports.filter((one) => one.port === HTTPS_PORT && one.hostPort === HTTPS_PORT && !isAtLoopback(one));
  const candidates = [...attached.addresses.filter(isGlobalAddress), ...gateways, ...attached.addresses];
  const open = candidates.filter((address) => ports?.some(({ hostAddress }) => hostAddress === null || hostAddress === address));
  const addresses = [...new Set(gateways.map(isIpv6))].flatMap((family) => open.find((address) => isIpv6(address) === family) ?? []);
  const here = [...state.services.values()]
    .filter((service) => addresses.length > 0 && (!service.cluster || state.membersOfService(service.id).length > 0))
    .flatMap(({ domains = [] }) => domains.filter(({ name, path }) => path === "" && names.has(name)));
  return new Map(here.map(({ name }) => [name, addresses]));
}

export interface LimitedCaller {
  readonly address: string;
  /** The names of the private sites that it may visit: those in its allowlist, and those of its own networks. */
  readonly names: readonly string[];
}

/**
 * The sandboxes with an allowlist that doesn't allow the host itself, and those with an egress policy on a network of the door. `listed`,
 * the setting `door.private`, may exempt them.
 */
export function limitedCallers(context: Records & Pick<PlanContext, "names">, listed: readonly string[]): LimitedCaller[] {
  return callersAmong(context, context.state.sandboxes.values(), [...context.state.services.values()], listed);
}

/** Reports whether the sandbox has an egress allowlist, or is on a network with policies. */
export function mayBeLimited(context: Pick<Records, "state" | "drivers">, sandbox: SandboxRecord): boolean {
  const { state } = context;
  if (isDoor(sandbox)) return false;
  return (
    isLimited(context, sandbox) ||
    state.endpointsOfSandbox(sandbox.id).some(({ networkId }) => state.networks.get(networkId)?.policies?.length)
  );
}

const allName = (lists: readonly (readonly Allowed[])[], site: string): boolean =>
  lists.length > 0 &&
  lists.every((list) => allowedFor(list, site, false).length > 0 || list.some((one) => one.kind === "name" && covers(site, one.name)));

/** Like `limitedCallers`, for some sandboxes and the sites of some services. */
export function callersAmong(
  context: Records & Pick<PlanContext, "names">,
  sandboxes: Iterable<SandboxRecord>,
  services: readonly ServiceRecord[],
  listed: readonly string[],
): LimitedCaller[] {
  const { state, attached } = context;
  const prefixes = listed.flatMap((word) => tryParsePrefix(word.includes("/") ? word : `${word}/${isIpv6(word) ? 128 : 32}`) ?? []);
  const sites = services.flatMap(({ id, domains = [] }) => {
    const names = domains.flatMap((one) => (isForLan(domains, one) ? one.name : []));
    return names.length === 0 ? [] : { names, networks: state.endpointsOfService(id).map(({ networkId }) => networkId) };
  });
  const beside = new Set(services.filter(hasDomains).flatMap(({ id }) => state.endpointsOfService(id).map(({ networkId }) => networkId)));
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
      const isConfined = beside.has(view.network.id) && closingPolicies(context, sandbox, view, "egress").length > 0;
      if (!isConfined && lists.every(allowsHost)) return [];
      const isNamed = (name: string): boolean => allName(lists, name);
      const names = sites.flatMap((site) =>
        views.some(({ network }) => site.networks.includes(network.id)) ? site.names : site.names.filter(isNamed),
      );
      const exempt = prefixes.filter((prefix) => view.network.ipam.some(({ subnet }) => containsPrefix(parsePrefix(subnet), prefix)));
      const addresses = [view.endpoint.ipv4, view.endpoint.ipv6].flatMap((text) => (text === null ? [] : bareAddress(text)));
      return addresses.flatMap((address) => (exempt.some((one) => containsAddress(one, parseAddress(address))) ? [] : { address, names }));
    });
  };
  return sites.length === 0 ? [] : [...sandboxes].filter((one) => mayBeLimited(context, one)).flatMap(callersOf);
}

export interface PortCaller {
  readonly address: string;
  /** Whether it or its service publishes a TCP port beyond loopback. It may then be a proxy for strangers. */
  readonly isPublished: boolean;
}

/** This host's sandboxes. It leaves out those that strangers may reach without a published port: on the LAN, or through another driver. */
export function portCallers({ state }: Pick<Records, "state">): PortCaller[] {
  const isOpen = (port: PublishedPort): boolean => port.protocol === "tcp" && !isAtLoopback(port);
  return [...state.sandboxes.values()].flatMap((sandbox) => {
    const service = state.services.get(sandbox.service?.id ?? "");
    const isPublished = sandbox.ports.some(isOpen) || (service?.ports.some(isOpen) ?? false);
    const endpoints = state.endpointsOfSandbox(sandbox.id);
    const isEnclosed = endpoints.every(({ networkId }) => ["bridge", "overlay"].includes(state.networks.get(networkId)?.driver ?? ""));
    if (!isPublished && (!isEnclosed || sandbox.foreign !== undefined)) return [];
    const addresses = endpoints.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6]);
    return addresses.flatMap((text) => (text === null ? [] : { address: bareAddress(text), isPublished }));
  });
}
