// How this host's sandboxes reach its domains: through the host's ports, without leaving the host.
//
//   the name resolves to the host    so the router needs no hairpin NAT, and a private name needs no DNS server
//   an allowlist needs only the name it opens the door's ports, and those that the site's service publishes
//
// All sites share the door's ports, so it keeps a sandbox with an allowlist from the other private sites (src/doors/routes/visitors.ts).
// The cluster's door recognises it by a stand-in address (stand-ins.ts).

import { IS_ROOTLESS } from "../../base/platform.ts";
import { covering, type Domain, isPrivateName, restrictedBy } from "../../net/domain.ts";
import { type Allowed, allowedFor, type Ports } from "../../policy/words.ts";
import { isDoor } from "../../records/doors.ts";
import { laptopOf } from "../../records/laptops.ts";
import type { Id, PublishedPort, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { doorServices } from "./door-ports.ts";
import { viewEndpoints } from "./endpoints.ts";

type Records = Pick<PlanContext, "state" | "drivers" | "attached">;

export const servicesAt = ({ state }: Pick<Records, "state">, name: string): ServiceRecord[] =>
  [...state.services.values()].filter(({ domains }) => domains !== undefined && covering(domains, name).length > 0);

export const isForLan = (domains: readonly Domain[], domain: Domain): boolean =>
  isPrivateName(domain.name) || restrictedBy(domains, domain, "from") !== undefined;

/** The host's addresses on those of the sandbox's networks that lead to its ports. No laptop reaches this host. */
export function gatewaysOf(context: Records, id: Id): string[] {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || IS_ROOTLESS || laptopOf(sandbox) !== null || isDoor(sandbox)) return [];
  return viewEndpoints(context, sandbox).flatMap(({ network, endpoint, driver }) => {
    if (network.internal || driver.translation?.(network) === undefined) return [];
    const { gatewayIpv4, gatewayIpv6 } = driver.join(network, endpoint);
    return [endpoint.ipv4 && gatewayIpv4, endpoint.ipv6 && gatewayIpv6].filter((one) => one !== null);
  });
}

/** The host's ports that an allowlist opens with this name. */
export function portsOfSite(context: Records, name: string): readonly PublishedPort[] {
  const { state } = context;
  const [door, services] = [doorServices(context).at(-1), servicesAt(context, name)];
  if (door === undefined || services.length === 0) return [];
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
  const gateways = name.includes(".") && servicesAt(context, name).length > 0 ? gatewaysOf(context, sandbox) : [];
  return gateways.length > 0 && [...gateways, ...context.attached.addresses].includes(address);
}

/** Reports whether the name is a domain of the cluster, and the address another host's. */
export function leadsToOtherHost(context: Pick<PlanContext, "state" | "cluster">, name: string, address: string): boolean {
  if (!name.includes(".") || !servicesAt(context, name).some(({ cluster }) => cluster)) return false;
  return (context.cluster?.otherNodes() ?? []).some((node) => node.addresses.includes(address) || node.public?.address === address);
}
