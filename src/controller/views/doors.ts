// What the front door (src/doors) needs to know about services, and what keeps it from reaching their members.

import { render } from "../../base/phrase.ts";
import { shellWord } from "../../base/shell-word.ts";
import { listWords, someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, option, remedy } from "../../diagnostics/diagnostic.ts";
import { correctedPath, type Domain, domainsOver, domainText, isPrivateName, isSamePlace, leadsToMembers } from "../../net/domain.ts";
import { formatPrefix } from "../../net/prefix.ts";
import { withoutSecrets } from "../../net/secrets.ts";
import { bareAddress } from "../../net/text.ts";
import { isSameService, leftRestricted, referenceOf } from "../../projects/holds.ts";
import { labelledDomains } from "../../projects/labels.ts";
import { domainPorts, hasDomains, portOf, reachedAmong, restrictionsOf } from "../../records/domains.ts";
import { DOOR, DOOR_LABEL, DOOR_LABELS, DOOR_NETWORK, HOST_DOOR_NETWORK, isDoor } from "../../records/doors.ts";
import { isEncrypted } from "../../records/encryption.ts";
import { ASLEEP_PORTS_MAX, type Id, type NetworkRecord, type SandboxRecord, type ServiceRecord } from "../../records/records.ts";
import { doorServices } from "../plan/door-ports.ts";
import { membersElsewhere, statusHere } from "../plan/member-states.ts";
import type { Context, ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";
import { awaitedHere, keptServices, otherClaims, projectsOf, type RefusedDomain } from "../state/projects.ts";
import type { ServiceAddress } from "../types.ts";
import { addressOn, closedPort, toWebPort } from "./closed-ports.ts";
import { diagnoseService } from "./diagnosis.ts";
import { bypassWarnings } from "./door-bypass.ts";
import { hidesVisitors, loopbackAtDoor } from "./door-loopback.ts";
import { refusedBy } from "./explain.ts";
import { hasOwnCopy } from "./project-data/namesakes.ts";
import { syntaxOf } from "./syntax.ts";

type Records = Pick<ViewContext, "state" | "pending">;
export type WithDoor = ViewContext & { readonly door?: Partial<Context["door"]> };

export const servicesWithDomains = ({ state, pending }: Records): ServiceRecord[] =>
  [...state.services.values()].filter((service) => hasDomains(service) && !pending.has(service.id)).sort(byName);

/** The domains that no service has, and whose visitors a shorter path or a wildcard would get, but mustn't. */
export function closedPlaces(context: ViewContext): RefusedDomain[] {
  const services = servicesWithDomains(context);
  const served = services.flatMap(({ domains = [] }) => domains);
  const held = keptServices(context).flatMap(({ project, record, isShared }): RefusedDomain[] => {
    if (services.some((one) => isSameService(one, record))) return [];
    const service = referenceOf(project, record);
    const reason =
      isShared && hasOwnCopy(context, project)
        ? `it was restricted on service ${service} of the cluster's project, which this host isn't a part of`
        : `it was restricted on service ${service}, which has no container: start that again, give the domain to another service, or run \`weft project rm ${shellWord(service)}\`, after which the domain above it gets its visitors`;
    return leftRestricted(record, served).map((domain) => ({ domain, service, host: "", reason }));
  });
  const elsewhere = otherClaims(context).flatMap(({ project, claim: { awaited = [] }, mayDeploy, hostName }) =>
    mayDeploy ? awaited.map((one) => ({ ...one, project, host: hostName })) : [],
  );
  const here = [...awaitedHere(context)].flatMap(([project, awaited]) => awaited.map((one) => ({ ...one, project, host: "" })));
  const awaited = [...here, ...elsewhere].flatMap(({ project, composeName, domain, isGiven, host }): RefusedDomain[] => {
    // An image's label mustn't close another project's site.
    if (!isGiven && !services.some((one) => one.project === project && domainsOver(one.domains ?? [], domain).length > 0)) return [];
    const service = project === composeName ? project : `${project}/${composeName}`;
    const reason = `it is restricted on service ${service}, which doesn't serve it yet: start or remove its container`;
    return [{ domain, service, host, reason }];
  });
  const all = [...projectsOf(context).refusedDomains.filter(({ isUntrusted }) => !isUntrusted), ...held, ...awaited];
  return all.filter(({ domain }, at) => {
    const over = domainsOver(served, domain);
    return (
      over.length > 0 && !over.some((one) => isSamePlace(one, domain)) && all.findIndex((one) => isSamePlace(one.domain, domain)) === at
    );
  });
}

/** For `weft domain ls`. */
export function refusedDomains(context: ViewContext): RefusedDomain[] {
  const refused = projectsOf(context).refusedDomains;
  return [...refused, ...closedPlaces(context).filter((one) => !refused.includes(one))];
}

export function serviceNamed({ state, pending }: Records, name: string): ServiceRecord | null {
  const service = state.serviceByName(name);
  return service === undefined || pending.has(service.id) ? null : service;
}

/** The service of the cluster's door, or of this host's own. Without `isShared`: the one that has this host's ports. */
export function doorService(context: Records, isShared?: boolean): ServiceRecord | null {
  return doorServices(context).findLast(({ id, cluster }) => !context.pending.has(id) && cluster === (isShared ?? cluster)) ?? null;
}

/** The same for its network, which is created before the service, and removed after it. */
export function doorNetwork({ state }: Pick<Records, "state">, isShared: boolean): NetworkRecord | null {
  const networks = [DOOR_NETWORK, HOST_DOOR_NETWORK].flatMap((name) => state.networkByName(name) ?? []);
  return networks.find((one) => isDoor(one) && one.cluster === isShared) ?? null;
}

/** Reports whether there is a domain, or anything that was created for one. */
export function isDoorInUse(context: Records): boolean {
  const network = doorNetwork(context, false) ?? doorNetwork(context, true);
  return servicesWithDomains(context).length > 0 || network !== null || doorSandboxes(context).length > 0;
}

/** The doors that Weft has started on this host, the oldest first. */
export const doorSandboxes = ({ state, pending }: Records): SandboxRecord[] =>
  [...state.sandboxes.values()]
    .filter((one) => isDoor(one) && one.labels[DOOR_LABEL] === DOOR_LABELS[DOOR_LABEL] && !pending.has(one.id))
    .sort((a, b) => (a.createdAt < b.createdAt ? -1 : 1));

/** This host's addresses and subnets, apart from Weft's networks. The other fields are as in door-loopback.ts. */
export const attachedHere = (
  context: ViewContext,
  isShared: boolean,
): Record<"subnets" | "addresses" | "atDoor", readonly string[]> & { readonly hidesVisitors: boolean } => ({
  subnets: context.attached.subnets.map(formatPrefix),
  addresses: context.attached.addresses,
  atDoor: loopbackAtDoor(context, doorService(context, isShared)),
  hidesVisitors: hidesVisitors(context, doorService(context, isShared)),
});

/** One VIP for each of the service's networks, by the network's name. */
export function addressesOfService({ state, cluster }: Pick<ViewContext, "state" | "cluster">, id: Id): ServiceAddress[] {
  const endpoints = [...state.membersOfService(id).flatMap((one) => state.endpointsOfSandbox(one.id)), ...(cluster?.membersOf(id) ?? [])];
  return state
    .endpointsOfService(id)
    .flatMap(({ networkId, ipv4, ipv6, service }) => {
      const [network, address] = [state.networks.get(networkId), ipv4 ?? ipv6];
      if (service?.entrance || network === undefined || address === null) return [];
      return { network, address: bareAddress(address), members: endpoints.filter((one) => one.networkId === networkId).length };
    })
    .sort((a, b) => byName(a.network, b.network));
}

/**
 * Why the door gets no answer from the service at this port. Null: it does, as far as this host knows.
 * `member`: only this one of this host counts.
 */
export function whyUnanswered(context: WithDoor, service: ServiceRecord, port: number, member?: Id): string | null {
  const sandbox = context.state.sandboxes.get(member ?? "");
  if (sandbox !== undefined) return failureAt(context, service, sandbox, port);
  const vips = addressesOfService(context, service.id).toSorted((a, b) => b.members - a.members);
  const [vip] = vips;
  if (vip === undefined) return null;
  const failure = diagnoseService(context, service, { protocol: "tcp", port }, vip);
  if (failure !== null) return failure.text;
  const closed = missingJudge(context, service)[0] ?? everywhere(vips.map(({ network }) => closedNetwork(network, port)));
  return closed === null ? everywhere(failuresOf(context, service, port)) : render(closed.phrase);
}

const everywhere = <Reason>(reasons: readonly (Reason | null)[]): Reason | null => (reasons.includes(null) ? null : (reasons[0] ?? null));

/** For each member that a request may reach. Other hosts report on theirs (src/doors/status/reports.ts). */
function failuresOf(context: WithDoor, service: ServiceRecord, port: number): (string | null)[] {
  const here = context.state.membersOfService(service.id).map((record) => ({ ...statusHere(context, service, record), record }));
  const elsewhere = membersElsewhere(context, service.id).map(({ status }) => ({ ...status, record: null }));
  return reachedAmong([...here, ...elsewhere]).map(({ record, domainPorts }) =>
    record === null ? (domainPorts?.find((one) => one.port === port)?.failure ?? null) : failureAt(context, service, record, port),
  );
}

/** Why the door gets no answer from a member on this host. Null: it does. */
function failureAt(context: WithDoor, service: ServiceRecord, member: SandboxRecord, port: number): string | null {
  const [vip] = addressesOfService(context, service.id).toSorted((a, b) => b.members - a.members);
  const address = vip && addressOn(context, member, vip.network.id, vip.address);
  const closed =
    member.asleep === undefined
      ? closedPort(context, member, { protocol: "tcp", port, isByService: true, ...(address && { address }) })?.text
      : closedBeforeSleep(member, port);
  if (closed) return closed;
  const fault = closedMember(context, member, port) ?? wrongProtocol(context, service, member, port);
  return fault ? render(fault.phrase, syntaxOf(context, fault.subject)) : null;
}

const wrongProtocol = (context: WithDoor, service: ServiceRecord, member: SandboxRecord, port: number): Diagnostic | null =>
  context.door?.host?.mismatch?.(service, member.id, port, () => toWebPort(context, member, port)) ?? null;

/** The ports of virtual machines aren't known, and a long list is cut off. */
function closedBeforeSleep({ name, asleep }: SandboxRecord, port: number): string | null {
  const { ports, container } = asleep!;
  if (ports.length === 0 || ports.length >= ASLEEP_PORTS_MAX || ports.includes(`${port}/tcp`)) return null;
  return `sandbox ${container?.name ?? name} wasn't listening on port ${port} when it went to sleep: make the two ports match`;
}

/** `members`: those on this host. */
export function domainWarnings(context: WithDoor, service: ServiceRecord, members: readonly SandboxRecord[]): Diagnostic[] {
  const ports = domainPorts(service);
  if (ports.length === 0) return [];
  const networks = addressesOfService(context, service.id).map(({ network }) => network);
  return [
    ...networks.flatMap((network) => plainNetwork(context, service, network) ?? []),
    ...networks.flatMap((network) => closedNetwork(network, ports[0]!) ?? []),
    ...members.flatMap((member) =>
      ports.flatMap((port) => closedMember(context, member, port) ?? wrongProtocol(context, service, member, port) ?? []),
    ),
    ...missingJudge(context, service),
    ...optionsInPaths(service),
    ...bypassWarnings(context, service, members),
    ...pastAllowlist(service, networks, members),
    ...besideRestricted(service),
  ];
}

function plainNetwork(context: ViewContext, { name }: ServiceRecord, network: NetworkRecord): Diagnostic | null {
  if (!network.cluster || isEncrypted(network) || !context.cluster?.otherNodes().length) return null;
  const warn = diagnostic("domain-unencrypted", network.name);
  return warn`TLS terminates at the front door, so requests to service ${name} cross network ${network.name} between hosts unencrypted: ${remedy`use a network with ${option("encrypted", "")}`}`;
}

const ADMITS_ALL = ". That admits all visitors of the domain, unless it has the option from=";

function closedNetwork({ name, options }: NetworkRecord, port: number): Diagnostic | null {
  const list = options["weft.ingress"];
  // Only the members know whether an address or subnet in the list includes the doors.
  if (list === undefined || listWords(list).some((word) => word.split(":")[0] === DOOR || /^[\d[]|\//.test(word))) return null;
  const allowed = [...listWords(list).filter((word) => word.toLowerCase() !== "none"), `${DOOR}:${port}`].join(",");
  const advice = remedy`create it with ${DOOR}:${port} in its option weft.ingress, as in ${option("weft.ingress", allowed)}${ADMITS_ALL}`;
  return diagnostic("door-blocked-by-network", name)`network ${name} blocks the front door: ${advice}`;
}

function closedMember(context: ViewContext, member: SandboxRecord, port: number): Diagnostic | null {
  const { state, cluster } = context;
  const doors = doorServices(context).flatMap((door) => [
    ...state.membersOfService(door.id).flatMap(({ id }) => state.endpointsOfSandbox(id)),
    ...(cluster?.membersOf(door.id) ?? []),
  ]);
  for (const endpoint of state.endpointsOfSandbox(member.id)) {
    const caller = doors.find(({ networkId }) => networkId === endpoint.networkId);
    const address = caller?.ipv4 ?? caller?.ipv6 ?? null;
    const by = address === null ? "" : refusedBy(context, endpoint, "ingress", bareAddress(address), { protocol: "tcp", number: port });
    const warn = diagnostic("door-blocked-by-member", member.name);
    if (by !== "")
      return warn`sandbox ${member.name} blocks the front door (${by}): ${remedy`allow the client ${DOOR} on port ${port}${ADMITS_ALL}`}`;
  }
  return null;
}

const unrestricted = (service: ServiceRecord): Domain[] =>
  (service.domains ?? []).filter((domain) => leadsToMembers(domain) && restrictionsOf(service, domain).length === 0);

/** In "a.example.com b.example.com,from=lan", the option may be meant for both. The app may also show each name other pages. */
function besideRestricted(service: ServiceRecord): Diagnostic[] {
  const wholeSites = (service.domains ?? []).filter((domain) => leadsToMembers(domain) && domain.path === "");
  const restricted = wholeSites.filter((domain) => restrictionsOf(service, domain).length > 0);
  return wholeSites.flatMap((domain) => {
    const other = restricted.find((one) => portOf(service, one) === portOf(service, domain));
    if (other === undefined || restricted.includes(domain) || domain.isPublic || isPrivateName(domain.name)) return [];
    const advice = remedy`repeat the options after each name, or give ${domain.name} the option public if you want that`;
    return diagnostic(
      "domain-beside-restricted",
      service.name,
    )`everyone can visit ${domain.name}, which leads to the same port of service ${service.name} as the restricted ${other.name}: ${advice}`;
  });
}

/** A list with a subnet and `door` reads as if only that subnet could connect. */
function pastAllowlist(service: ServiceRecord, networks: readonly NetworkRecord[], members: readonly SandboxRecord[]): Diagnostic[] {
  const domains = unrestricted(service).filter(({ name, isPublic }) => !isPrivateName(name) && !isPublic);
  const lists = [...networks.map(({ options }) => listWords(options["weft.ingress"] ?? "")), ...members.map(({ ingress = [] }) => ingress)];
  const isMixed = (words: readonly string[]): boolean =>
    words.some((word) => word.split(":")[0] === DOOR) && words.some((word) => /^(?:[\d.]+(?:[/:]|$)|\[|[\da-f]*:[\da-f]*:)/i.test(word));
  if (domains.length === 0 || !lists.some(isMixed)) return [];
  const warn = diagnostic("domain-past-allowlist", service.name);
  const advice = remedy`give the domain the option from=lan or from=SUBNET, or public if you want that`;
  return [
    warn`everyone can visit ${someOf(domains.map((domain) => domainText(domain)))}, because the addresses in the allowlist of service ${service.name} don't apply to visitors of ${DOOR}: ${advice}`,
  ];
}

/** Commands of earlier versions have accepted "/admin;from=lan" as a path. Such a label closes its site instead. */
const optionsInPaths = (service: ServiceRecord): Diagnostic[] =>
  (service.domains ?? []).flatMap((domain) => {
    const [{ name }, corrected] = [service, correctedPath(domain)];
    if (corrected === null || labelledDomains(service).includes(domain)) return [];
    const warn = diagnostic("domain-path-unprotected", name);
    return warn`the restriction in ${withoutSecrets(domainText(domain))} of service ${name} is a part of its path, and keeps nobody out: ${remedy`replace that domain with ${corrected}`}`;
  });

function missingJudge(context: Records, { name, auth }: ServiceRecord): Diagnostic[] {
  if (auth === undefined || serviceNamed(context, auth.service) !== null) return [];
  const [warn, why] = [diagnostic("domain-auth-missing", name), `its --auth service ${auth.service} doesn't exist`];
  return [warn`the domains of service ${name} reject all requests, because ${why}: ${remedy`create it again`}`];
}
