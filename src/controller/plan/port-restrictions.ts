// A published port mustn't lead past the restrictions of a domain. So if such a domain leads to the same port of the container, the
// published port admits:
//
//   from=, or a private name       the same clients as the domain
//   a password or a login          only the host, because only the front door can check them
//   a site that labels close       only the host
//
// Ports at which the user has named an address stay open. A container's label counts from its start, before its service has the domain.
// All ports of a spare admit only the host, whatever their protocol and address, because nobody reads what is written there.
//
// nat/gates.ts applies the result, and views/restricted-ports.ts explains it.

import { translates } from "../../nat/rules.ts";
import type { Gate, HostPort, Publication } from "../../nat/types.ts";
import { LAN } from "../../net/access.ts";
import { covers, type Domain, domainsAround, domainText, isPrivateName, leadsToMembers, placesIn, restrictedBy } from "../../net/domain.ts";
import { rangeSize } from "../../net/port-spec.ts";
import { formatPrefix } from "../../net/prefix.ts";
import { labelledOrMistake, strayLabel } from "../../projects/access.ts";
import {
  DOMAIN_LABEL,
  HEALTH,
  isMadeByLabels,
  isOneOff,
  PUBLISH,
  READERS,
  readOptions,
  SERVICE_LABEL,
  serviceNameOf,
} from "../../projects/labels.ts";
import { isTraefik, protectingLabel, undecided } from "../../projects/traefik.ts";
import { HTTP_PORT, HTTPS_PORT, hasPasswords, httpPort, portOf } from "../../records/domains.ts";
import { isAtLoopback } from "../../records/doors.ts";
import { type GuardedDomain, sitesAround, withInherited } from "../../records/inheritance.ts";
import { labelKeys } from "../../records/policies.ts";
import { prefixesIn, privateVisitors } from "../../records/private-visitors.ts";
import { NO_PORT } from "../../records/published-ports.ts";
import type { PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { hasOlderRules } from "./older-sandboxes.ts";
import { claimedServices } from "./policies.ts";

type RestrictionContext = Pick<PlanContext, "state" | "cluster" | "grandfathering" | "door" | "spares">;
export type PortOwner = SandboxRecord | ServiceRecord;

export interface PortRestriction {
  /** The container's port. Null: it may be any. */
  readonly port: number | null;
  /** In the words of `from=`. Empty: only the host. */
  readonly clients: readonly string[];
  /** "shop.example.com has a password" */
  readonly reason: string;
  /** Set if the site is closed to all its visitors, which its owner has to mend. */
  readonly isClosed?: true;
  /** Set while Weft doesn't know all of the container's labels. */
  readonly isPending?: true;
  /** Set for a spare. It also concerns UDP, and ports at a named address. */
  readonly isSpare?: true;
}

const SPARE: PortRestriction = { port: null, clients: [], reason: "the container is a spare", isSpare: true };
const UNKNOWN: PortRestriction = { port: null, clients: [], reason: "Weft is waiting for the container's labels", isPending: true };

export const isSandbox = (owner: PortOwner): owner is SandboxRecord => "namespacePath" in owner;

/** Reports whether restrictions can apply to the port: it isn't at an address that its user has named. */
export const isRestrictable = (port: PublishedPort): boolean =>
  port.protocol === "tcp" && (port.hostAddress === null || port.isDefaultAddress === true) && !isAtLoopback(port);

type Labelled = Pick<SandboxRecord, "engine" | "labels" | "doubtful" | "exposed" | "ingress" | "audit" | "isProvisional">;
type Limit = Omit<PortRestriction, "port">;

/** `domains`: those of the service, or of a label. */
function limitsOf(service: ServiceRecord | undefined, domains: readonly Domain[], domain: Domain): Limit[] {
  const name = domainText(domain);
  if (restrictedBy(domains, domain, "passwords") || (service && hasPasswords(service)))
    return [{ clients: [], reason: `${name} has a password` }];
  if (restrictedBy(domains, domain, "auth") || service?.auth) return [{ clients: [], reason: `${name} has a login` }];
  const from = restrictedBy(domains, domain, "from")?.from;
  return [
    ...(from === undefined ? [] : [{ clients: from, reason: `${name} has from=` }]),
    ...(isPrivateName(domain.name) ? [{ clients: [LAN], reason: `${name} is a private name` }] : []),
  ];
}

const closed = (name: string): Limit => ({ clients: [], reason: `${name} is closed at the front door`, isClosed: true });

/** Reports whether another service's site can be above the domain, so that it inherits restrictions (records/inheritance.ts). */
const mayInherit = ({ state }: RestrictionContext, { name, path }: Domain): boolean =>
  path !== "" || [...state.services.values()].some(({ domains }) => domains?.some((one) => one.name !== name && covers(one.name, name)));

/** A user's service from before the upgrade inherits nothing. For those of labels, `keepsOpenPorts` decides. */
function guardedDomains(context: RestrictionContext, service: ServiceRecord): readonly GuardedDomain[] {
  const { domains = [], inheritsAccess } = service;
  if (!(inheritsAccess || isMadeByLabels(service)) || !domains.some((domain) => mayInherit(context, domain))) return domains;
  return withInherited(service, sitesAround([...context.state.services.values()])).domains ?? [];
}

function ofDomains(context: RestrictionContext, service: ServiceRecord): PortRestriction[] {
  const domains = guardedDomains(context, service);
  return domains.filter(leadsToMembers).flatMap((domain) => {
    const isClosed = domain.gap !== undefined || context.door?.closed?.has(service.id);
    const limits = isClosed ? [closed(domainText(domain))] : limitsOf(service, domains, domain);
    return limits.map((limit) => ({ ...limit, port: portOf(service, domain) }));
  });
}

/** The ports that a label's domain can get if it names none (changes/projects/domain-port.ts). */
function likelyPorts({ labels, exposed }: Labelled, { protocol }: Domain, service: ServiceRecord | undefined): number[] {
  const { [HEALTH]: health, [PUBLISH]: publish = "" } = readOptions(labels).texts;
  const check = health === undefined ? undefined : READERS[HEALTH](health);
  if (check?.protocol === "http") return [check.port];
  const ports = READERS[PUBLISH](publish).map(
    ({ protocol, hostAddress, ports: own }): PublishedPort => ({
      protocol,
      hostAddress,
      hostPort: NO_PORT,
      port: own.first,
      count: rangeSize(own),
    }),
  );
  const usual = protocol === "https" ? HTTPS_PORT : HTTP_PORT;
  const port = httpPort(service ?? { health: null, ports }, usual);
  const [only, ...others] = exposed.filter((one) => one.protocol === "tcp").map((one) => one.ports);
  return port === usual && only !== undefined && others.length === 0 && rangeSize(only) === 1 ? [port, only.first] : [port];
}

/** A label from the image counts too, because it can only restrict. */
const domainLabelOf = (sandbox: Labelled): string | undefined =>
  sandbox.engine === undefined || isOneOff(sandbox) ? undefined : (sandbox.labels[DOMAIN_LABEL] ?? sandbox.doubtful?.labels[DOMAIN_LABEL]);

/** Reports whether the container has a domain in a label that can't be read. */
export const hasUnreadableDomain = (sandbox: SandboxRecord): boolean => typeof labelledOrMistake(domainLabelOf(sandbox)) === "string";

/** Reports whether a new site stays closed, because another proxy's labels have protected it (changes/projects/claims.ts). */
const isUntranslated = ({ labels }: Labelled, domains: readonly Domain[], service: ServiceRecord | undefined): boolean =>
  protectingLabel(labels) !== undefined &&
  !isTraefik(labels) &&
  undecided(domains).some((domain) => domainsAround(undecided(service?.domains ?? []), domain).length === 0);

/** What the container's label `weft.domain` asks for. `usedKeys`: the labels that policies use. */
export function labelRestrictions(sandbox: Labelled, usedKeys: readonly string[] = [], service?: ServiceRecord): PortRestriction[] {
  const text = domainLabelOf(sandbox);
  if (!text) return [];
  const domains = labelledOrMistake(text);
  if (typeof domains === "string") return [{ ...closed(placesIn(text).map(domainText)[0] ?? "its site"), port: null }];
  const isClosed = strayLabel(sandbox, usedKeys) !== null || isUntranslated(sandbox, domains, service);
  return domains.filter(leadsToMembers).flatMap((domain) => {
    const limits = isClosed ? [closed(domainText(domain))] : limitsOf(service, domains, domain);
    return limits.flatMap((limit): PortRestriction[] => {
      if (domain.port !== null) return [{ ...limit, port: domain.port }];
      // The labels that decide about the port come later.
      if (sandbox.isProvisional) return [{ ...limit, port: null, isPending: true }];
      return likelyPorts(sandbox, domain, service).map((port) => ({ ...limit, port }));
    });
  });
}

function ofLabel({ state }: RestrictionContext, sandbox: SandboxRecord, service: ServiceRecord | undefined): PortRestriction[] {
  if (!domainLabelOf(sandbox)) return [];
  const policies = state.endpointsOfSandbox(sandbox.id).flatMap(({ networkId }) => state.networks.get(networkId)?.policies ?? []);
  return labelRestrictions(sandbox, labelKeys(policies), service);
}

/** The container's service, or those that it is about to join. */
function servicesOf(context: RestrictionContext, sandbox: SandboxRecord): ServiceRecord[] {
  const { state } = context;
  if (sandbox.service !== null) return [state.services.get(sandbox.service.id) ?? []].flat();
  if (sandbox.engine === undefined || isOneOff(sandbox)) return [];
  if (sandbox.isProvisional) return claimedServices(context, sandbox);
  const hasLabel = Boolean(sandbox.labels[SERVICE_LABEL] || sandbox.labels[DOMAIN_LABEL]);
  return hasLabel ? [state.serviceByName(serviceNameOf(sandbox)) ?? []].flat() : [];
}

function ofSandbox(context: RestrictionContext, sandbox: SandboxRecord): PortRestriction[] {
  if (context.spares.has(sandbox.id)) return [SPARE];
  if (sandbox.awaitsLabels || (sandbox.isUnnamed && sandbox.engine === "docker")) return [UNKNOWN];
  if (sandbox.service !== null && context.state.isServiceDamaged(sandbox.service.id))
    return [{ port: null, clients: [], reason: "the record of its service is damaged" }];
  const services = servicesOf(context, sandbox);
  // What its domains inherit is only known once its service has them.
  const asked = sandbox.isProvisional ? placesIn(domainLabelOf(sandbox) ?? "") : [];
  if (asked.some((domain) => mayInherit(context, domain))) return [UNKNOWN];
  return [...services.flatMap((service) => ofDomains(context, service)), ...ofLabel(context, sandbox, services[0])];
}

function ofService(context: RestrictionContext, service: ServiceRecord): PortRestriction[] {
  const elsewhere = service.cluster ? (context.cluster?.membersOf(service.id) ?? []) : [];
  return [
    ...ofDomains(context, service),
    ...context.state.membersOfService(service.id).flatMap((member) => ofLabel(context, member, service)),
    ...(elsewhere.some(({ member }) => member?.hasUnreadableDomain) ? [{ ...closed("its site"), port: null }] : []),
  ];
}

/** What the domains ask of the owner's published ports, even if these are older than this rule. */
export const portRestrictions = (context: RestrictionContext, owner: PortOwner): PortRestriction[] =>
  isSandbox(owner) ? ofSandbox(context, owner) : ofService(context, owner);

/** Reports whether its ports stay open, because it is from before the upgrade. A service's do until it has a newer member on any host. */
export function keepsOpenPorts(context: RestrictionContext, owner: PortOwner): boolean {
  if (isSandbox(owner)) return hasOlderRules(context, owner);
  const here = context.state.membersOfService(owner.id);
  const elsewhere = owner.cluster ? (context.cluster?.membersOf(owner.id) ?? []) : [];
  if (here.some((member) => !hasOlderRules(context, member)) || elsewhere.some(({ member }) => member?.restrictsPorts)) return false;
  // Labels may have created the service after its containers.
  return context.grandfathering.predates("0.8.0", owner.createdAt) || (isMadeByLabels(owner) && here.length + elsewhere.length > 0);
}

/** Reports whether naming an address would open one of the owner's ports. No advice about something else may suggest that. */
export const hasRestrictedPort = (context: RestrictionContext, owner: PortOwner): boolean =>
  portRestrictions(context, owner).some((restriction) => owner.ports.some((port) => concerns(restriction, port)));

/** Reports whether the restriction concerns one of these published ports. */
export function concerns({ port, isSpare }: PortRestriction, published: PublishedPort): boolean {
  if (isSpare) return !isAtLoopback(published);
  return isRestrictable(published) && (port === null || (published.port <= port && port < published.port + published.count));
}

/** The subnets of these clients. As at the front door, the hosts and the owner's networks are local. */
export function admittedSubnets(
  { state, cluster, attached, door }: Pick<PlanContext, "state" | "cluster" | "attached" | "door">,
  owner: PortOwner,
  clients: readonly string[],
): string[] {
  const listed = prefixesIn(clients).map(formatPrefix);
  if (!clients.includes(LAN)) return listed;
  const endpoints = isSandbox(owner) ? state.endpointsOfSandbox(owner.id) : state.endpointsOfService(owner.id);
  const networks = endpoints.flatMap(({ networkId }) => state.networks.get(networkId) ?? []);
  const hosts = networks.some((network) => network.cluster) ? (cluster?.otherNodes() ?? []) : [];
  const own = [
    ...attached.addresses,
    ...hosts.flatMap(({ addresses }) => addresses),
    ...networks.flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet)),
  ];
  return [...listed, ...privateVisitors(door?.listed ?? [], { attached: attached.subnets.map(formatPrefix), own })];
}

/** A published port, and where clients reach it. */
export interface Reached {
  readonly port: PublishedPort;
  readonly places: readonly (HostPort | Publication)[];
}

/** Without translation, clients use the sandbox's own address and port. */
const firstPlace = (place: HostPort | Publication): Pick<Gate, "address" | "port"> =>
  "mode" in place && !translates(place)
    ? { address: place.target, port: place.targetPort }
    : { address: place.hostAddress, port: place.hostPort };

/** `reached` is only called if the owner has restrictions, because it may have thousands of ports. */
export function gatesOf(
  context: RestrictionContext & Pick<PlanContext, "attached">,
  owner: PortOwner,
  reached: () => readonly Reached[],
): Gate[] {
  const restrictions = portRestrictions(context, owner);
  if (restrictions.length === 0 || keepsOpenPorts(context, owner)) return [];
  const all = reached();
  return restrictions.flatMap((restriction) => {
    const { port: wanted, isPending } = restriction;
    const admitted = admittedSubnets(context, owner, restriction.clients);
    return all
      .filter(({ port }) => concerns(restriction, port))
      .flatMap(({ port: published, places }) => {
        const [offset, count] = wanted === null ? [0, published.count] : [wanted - published.port, 1];
        const { protocol } = published;
        return places
          .map(firstPlace)
          .map(({ address, port }) => ({ protocol, address, port: port + offset, count, admitted, ...(isPending && { isPending }) }));
      });
  });
}
