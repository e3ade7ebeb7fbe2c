// What the door knows of services: the domains that lead to them, with everything that a request needs to get there.
import type { CnmController } from "../../controller/controller.ts";
import type { ServiceAddress } from "../../controller/types.ts";
import { covering, type Domain, isPlainAt, leadsToMembers } from "../../net/domain.ts";
import { bracketed } from "../../net/text.ts";
import { httpPort, portOf } from "../../records/domains.ts";
import { isDoor } from "../../records/doors.ts";
import type { GuardedService } from "../../records/inheritance.ts";
import type { ForwardAuth, Id, NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { type Login, type LoginOf, type Rules, rulesOf } from "./rules.ts";
import { listedWithin, type ServiceNetwork } from "./visitors.ts";

/** One domain, and where it leads. */
export interface Site extends Omit<Domain, "port"> {
  /** The service's VIP, or the address in `to`, with the port: "10.0.0.9:5000", "[fd00::9]:5000". Null: it has none. */
  readonly dial: string | null;
  /** The service's name. Empty: none has the domain, which is closed. */
  readonly service: string;
  /** Set if all visitors are turned away. */
  readonly isClosed?: true;
  /** What they read then. Absent: that the site isn't available. */
  readonly refusal?: string;
  /** How long a connection may wait for a member that sleeps. Absent: none does. */
  readonly wakeTimeoutMs?: number;
  /** Whether each visitor stays with one member. */
  readonly hasAffinity?: true;
}

/** What a visitor of one name has to pass before a request reaches the service. */
export interface Guard extends Rules {
  readonly name: string;
  readonly service: string;
  /** Whether the service gets a user's name for any of its requests. Members then believe those headers on all. */
  readonly hasUsers: boolean;
  /** The subnets of the only visitors that may pass, because the service is asleep. Absent: all may. */
  readonly wakers?: readonly string[];
}

export interface Sites {
  readonly sites: readonly Site[];
  readonly guards: readonly Guard[];
  /** The networks that a door has to be on. */
  readonly networks: readonly NetworkRecord[];
  readonly serviceNetworks: readonly ServiceNetwork[];
  /** All that a door may reach, in the words of `--egress`. */
  readonly egress: readonly string[];
}

export type Services = Pick<
  CnmController["doors"],
  "servicesWithDomains" | "serviceNamed" | "addressesOfService" | "visitingWakers" | "whyClosed" | "closedPlaces" | "targetAddress"
>;

/** Strangers read these, so they name no service. */
const NO_RESTRICTION =
  "This address is closed, because it is a part of a protected site and has no restriction of its own. The operator can give it one, or the option public.";
const SITE_NOT_READY =
  "This address is closed, because it is a part of a protected site that isn't ready. The operator can see why with `weft domain ls`.";

const waits = ({ sleep }: ServiceRecord): Pick<Site, "wakeTimeoutMs"> | undefined => sleep && { wakeTimeoutMs: sleep.wakeTimeoutMs };

/** `joined`: the networks that this host's door is on. `listed`: the setting `door.private`. */
export function sitesOf(services: Services, joined: ReadonlySet<Id>, listed: readonly string[]): Sites {
  const networks = new Map<Id, NetworkRecord>();
  const dials = new Set<string>();
  const dial = (service: ServiceRecord, port: number): string | null => {
    const vip = bestAddress(services.addressesOfService(service.id), joined);
    if (vip === undefined) return null;
    const place = `${bracketed(vip.address)}:${port}`;
    networks.set(vip.network.id, vip.network);
    dials.add(`${place}/tcp`);
    return place;
  };
  const target = (domain: Domain): string | null => {
    const address = domain.to === undefined ? null : services.targetAddress(domain);
    if (address === null) return null;
    const place = `${bracketed(address)}:${domain.port}`;
    dials.add(`${place}/tcp`);
    return place;
  };
  const sites: Site[] = [];
  const loginOf = (service: ServiceRecord, auth: ForwardAuth): Login => {
    const named = services.serviceNamed(auth.service);
    // One of this host's services may have the name of the cluster's.
    const judge = service.cluster && !named?.cluster ? null : named;
    return { path: auth.path, ...(judge && waits(judge)), dial: judge && dial(judge, auth.port ?? httpPort(judge)) };
  };
  for (const service of services.servicesWithDomains()) {
    const { name, domains = [] }: GuardedService = service;
    for (const domain of domains) {
      const { gap, inherited: _, ...options } = domain;
      const site = {
        ...options,
        ...(gap && { refusal: gap.isInProject ? SITE_NOT_READY : NO_RESTRICTION }),
        service: name,
        ...(domain.redirect === null && isPlainAt(domains, domain) && { isPlain: true as const }),
        ...(services.whyClosed(service, domain) !== null && { isClosed: true as const }),
      };
      if (!leadsToMembers(domain)) sites.push({ ...site, dial: target(domain) });
      else
        sites.push({
          ...site,
          ...waits(service),
          ...(service.affinity && { hasAffinity: true }),
          dial: dial(service, portOf(service, domain)),
        });
    }
  }
  for (const {
    domain: { name, path },
  } of services.closedPlaces())
    sites.push({ name, path, protocol: "http", redirect: null, dial: null, service: "", isClosed: true });
  const guards = guardsOf(services, new Set(sites.map(({ name }) => name)), loginOf);
  const serviceNetworks = [...networks.values()].filter(hasOnlyContainers).map((network) => serviceNetworkOf(services, network, listed));
  return { sites, guards, serviceNetworks, networks: [...networks.values()], egress: dials.size === 0 ? ["none"] : [...dials].sort() };
}

/** A request for a name only concerns the domains of that name and of its wildcard, so the work grows with the number of names. */
function guardsOf(services: Services, names: ReadonlySet<string>, loginOf: LoginOf): Guard[] {
  const all = services.servicesWithDomains();
  const wakersOf = new Map(all.map((service) => [service.id, services.visitingWakers(service)]));
  const domains = all.flatMap((service) => service.domains!.map((domain) => ({ name: domain.name, domain, service })));
  const guards = [...names].flatMap((name) => {
    const related = Array.from(
      Map.groupBy(covering(domains, name), ({ service }) => service),
      ([service, own]) => ({ ...service, domains: own.map(({ domain }) => domain) }),
    );
    return related.map((service) => {
      const wakers = wakersOf.get(service.id);
      return { name, service: service.name, ...rulesOf(service, related, loginOf), ...(wakers && { wakers }) };
    });
  });
  const withUsers = new Set(guards.flatMap(({ service, rules }) => (rules.some(({ from }) => from === undefined) ? service : [])));
  return guards
    .map((guard) => ({ ...guard, hasUsers: withUsers.has(guard.service) }))
    .filter(({ rules, wakers, hasUsers }) => rules.length > 0 || wakers !== undefined || hasUsers);
}

/** Visitors of the host's ports may have addresses of other kinds of networks: a macvlan network's subnet is the LAN's. */
export const hasOnlyContainers = ({ driver, internal }: NetworkRecord): boolean => internal || driver === "bridge" || driver === "overlay";

/** Those of the host's networks that may have a tunnel. Visitors from outside may arrive with addresses of the doors' or the mesh. */
export const tunnelNetworks = (services: Services, all: readonly NetworkRecord[], listed: readonly string[]): ServiceNetwork[] =>
  all
    .filter((network) => hasOnlyContainers(network) && !network.internal && !isDoor(network) && !isMesh(network) && network.ipam.length > 0)
    .map((network) => serviceNetworkOf(services, network, listed));

function serviceNetworkOf(services: Services, { id, ipam, internal }: NetworkRecord, listed: readonly string[]): ServiceNetwork {
  const isOnIt = (service: ServiceRecord): boolean => services.addressesOfService(service.id).some(({ network }) => network.id === id);
  const inside = services.servicesWithDomains().filter(isOnIt);
  const subnets = ipam.map(({ subnet }) => subnet);
  return {
    subnets,
    exempt: [...ipam.flatMap(({ gateway }) => gateway ?? []), ...listedWithin(subnets, listed)],
    isInternal: internal,
    services: inside.map(({ name }) => name),
  };
}

/** A VIP only leads to the members on its network, and a service that moves to another network has none there at first. */
function bestAddress(addresses: readonly ServiceAddress[], joined: ReadonlySet<Id>): ServiceAddress | undefined {
  const isJoined = ({ network }: ServiceAddress): number => Number(joined.has(network.id));
  return addresses.toSorted((a, b) => b.members - a.members || isJoined(b) - isJoined(a))[0];
}
