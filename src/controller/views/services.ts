// Finds, lists and shows services.

import { alreadyExists, notFound } from "../../base/errors.ts";
import type { Use } from "../../base/references.ts";
import { bareAddress } from "../../net/text.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { shownServiceName } from "../../records/projects.ts";
import { textOf } from "../../records/published-ports.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { membersElsewhere, statusHere } from "../plan/member-states.ts";
import { entrancePlaces, entranceWarnings } from "../plan/service-ports.ts";
import { localWarnings } from "../plan/shared-services.ts";
import type { ViewContext } from "../state/context.ts";
import { exclusive, type LockRequest } from "../state/locks.ts";
import { byName, resolve } from "../state/names.ts";
import type { ServiceMemberView, ServiceSummary, ServiceView } from "../types.ts";
import { composeServices } from "./compose-names.ts";
import { deployWarnings } from "./deploy.ts";
import { domainWarnings } from "./doors.ts";
import { guardedServices } from "./inherited-access.ts";
import { faultsOf, unhealthyMember } from "./member-faults.ts";
import { unaskedWarning } from "./networks.ts";
import { pathWarnings } from "./path-warnings.ts";
import { ingressWarnings } from "./plain-networks.ts";
import { restrictionNotes } from "./restricted-ports.ts";
import { sleepWarnings } from "./sleep.ts";
import { type Figures, readFigures, trafficAt, trafficOf } from "./traffic.ts";

/** `reference`: see state/names.ts. */
export function findService({ state, pending }: Pick<ViewContext, "state" | "pending">, reference: string, use?: Use): ServiceRecord {
  const service = resolve("service", reference, state.services, (name) => state.serviceByName(name), {
    matches: (text) => composeServices({ state }, text),
    shown: shownServiceName,
    use,
  });
  if (pending.has(service.id)) throw notFound(`service ${reference} not found`);
  return service;
}

/** The service with this id, whose lock the caller holds. `reference` named it before the caller waited for the lock. */
export function heldService({ state }: Pick<ViewContext, "state">, id: Id, reference: string): ServiceRecord {
  const service = state.services.get(id);
  if (service === undefined) throw notFound(`service ${reference} not found`);
  return service;
}

/** The service that the sandbox is a member of. Null: none, or a removed one. */
export const serviceOf = ({ state }: Pick<ViewContext, "state">, { service }: Pick<SandboxRecord, "service">): ServiceRecord | null =>
  state.services.get(service?.id ?? "") ?? null;

/** Throws if another service has the name. The words are Docker's. */
export function refuseTakenServiceName({ state }: Pick<ViewContext, "state">, name: string): void {
  if (state.serviceByName(name) !== undefined) {
    throw alreadyExists(
      `name conflicts with an existing object: service ${name} already exists: choose another name, or remove that service`,
    );
  }
  state.setAside.refuseName("service", name);
}

/**
 * Throws if another service on one of the networks has one of the names, because each name leads to one service. `id`: the service that is
 * about to have them.
 */
export function refuseSharedNames(
  { state }: Pick<ViewContext, "state">,
  id: Id,
  names: readonly string[],
  networks: readonly { readonly network: NetworkRecord }[],
): void {
  const wanted = new Map(names.map((name) => [dnsName(name), name]));
  for (const { network } of networks) {
    for (const { service: part } of state.endpointsOfNetwork(network.id)) {
      const other = state.services.get(part?.id ?? "");
      if (other === undefined || other.id === id || part?.entrance) continue;
      const taken = namesOf(other).find((name) => wanted.has(dnsName(name)));
      if (taken === undefined) continue;
      const name = wanted.get(dnsName(taken))!;
      throw alreadyExists(
        `name ${name} is taken on network ${network.name}: service ${other.name} has the ${taken === other.name ? "name" : "alias"} ${taken}` +
          `${taken === name ? "" : ", and DNS ignores case"}: choose another name, or ` +
          (taken === other.name ? "remove that service" : `run \`weft service update --alias-rm ${taken} ${other.name}\``),
      );
    }
  }
}

export const namesOf = ({ name, aliases }: ServiceRecord): string[] => [name, ...aliases];

const dnsName = (name: string): string => name.toLowerCase();

/** Held to give these names to a service. */
export const nameLocks = (service: ServiceRecord): LockRequest[] =>
  namesOf(service).map((name) => exclusive(`service-name/${dnsName(name)}`));

const shownServices = ({ state, pending }: Pick<ViewContext, "state" | "pending">): ServiceRecord[] =>
  [...state.services.values()].filter(({ id }) => !pending.has(id)).sort(byName);

export async function listServices(context: ViewContext): Promise<ServiceView[]> {
  if (context.state.services.size === 0) return [];
  const figures = await readFigures(context);
  return shownServices(context).map((service) => viewService(context, service, figures));
}

/** Doesn't wait for the engine. */
export const viewWithoutTraffic = (context: ViewContext, service: ServiceRecord): ServiceView => viewService(context, service, new Map());

export const summarizeServices = (context: ViewContext): ServiceSummary[] =>
  shownServices(context).map((service) => {
    const members = [
      ...shownMembers(context, service).map((sandbox) => statusHere(context, service, sandbox)),
      ...membersElsewhere(context, service.id).map(({ status }) => status),
    ];
    return {
      service,
      networks: viewNetworks(context, service),
      portPlaces: entrancePlaces(context, service),
      states: members.map(({ state }) => state),
      asleepSince: members.map(({ asleepSince }) => asleepSince),
    };
  });

/** Without the entrance for published ports. */
export const vipsOf = ({ state }: Pick<ViewContext, "state">, { id }: Pick<ServiceRecord, "id">): EndpointRecord[] =>
  state.endpointsOfService(id).filter(({ service }) => !service?.entrance);

/** The service's VIPs with their networks, sorted by the network's name. */
export const viewNetworks = ({ state }: Pick<ViewContext, "state">, service: ServiceRecord): ServiceView["networks"] =>
  vipsOf({ state }, service)
    .map((endpoint) => ({ endpoint, network: state.networks.get(endpoint.networkId)! }))
    .sort((a, b) => byName(a.network, b.network));

/** The members on this host. */
const shownMembers = ({ state, pending }: Pick<ViewContext, "state" | "pending">, { id }: ServiceRecord): SandboxRecord[] =>
  state.membersOfService(id).filter((sandbox) => !pending.has(sandbox.id));

export async function inspectService(context: ViewContext, reference: string): Promise<ServiceView> {
  const { id } = findService(context, reference, "show");
  const figures = await readFigures(context);
  return viewService(context, heldService(context, id, reference), figures);
}

function viewService(context: ViewContext, service: ServiceRecord, figures: Figures): ServiceView {
  const members = shownMembers(context, service).sort(byName);
  const ofIngress = ingressWarnings(context, service);
  const networks = vipsOf(context, service).map(({ networkId }) => context.state.networks.get(networkId)!);
  const ports = service.ports.map((port) => `port ${textOf(port)}`);
  return {
    service,
    networks: viewNetworks(context, service),
    portPlaces: entrancePlaces(context, service),
    members: viewMembers(context, service, figures),
    ingressWarnings: ofIngress,
    warnings: [
      ...localWarnings(service, networks),
      ...ofIngress,
      ...entranceWarnings(context, service, members),
      ...restrictionNotes(context, service),
      ...domainWarnings(context, guardedServices(context, [service])[0]!, members),
      ...pathWarnings(context, service),
      ...deployWarnings(context, service),
      ...members.flatMap((sandbox) => faultsOf(context, sandbox)),
      ...membersElsewhere(context, service.id).flatMap(({ status }) => unhealthyMember(service, status) ?? []),
      ...sleepWarnings(context, service, members),
      ...[unaskedWarning(context, service.id, ports) ?? []].flat(),
    ],
  };
}

/** The members on all hosts. This is much cheaper than the whole view, whose warnings read the members' socket tables. */
export function viewMembers(context: ViewContext, service: ServiceRecord, figures: Figures = new Map()): ServiceMemberView[] {
  const vips = vipsOf(context, service);
  const isServed = ({ networkId }: { readonly networkId: Id }): boolean => vips.some((vip) => vip.networkId === networkId);
  const bare = (texts: readonly (string | null)[]): string[] => texts.filter((text) => text !== null).map(bareAddress);
  const here = shownMembers(context, service).map((sandbox) => {
    const endpoints = context.state.endpointsOfSandbox(sandbox.id).filter(isServed);
    const addresses = bare(endpoints.flatMap((one) => [one.ipv4, ipv6Of(sandbox, one)]));
    return { addresses, traffic: trafficOf(context, figures, sandbox), ...statusHere(context, service, sandbox) };
  });
  const elsewhere = membersElsewhere(context, service.id).map(({ status, rows }) => {
    const endpoints = rows.filter(isServed);
    return {
      addresses: bare(endpoints.flatMap((one) => [one.ipv4, one.ipv6])),
      traffic: trafficAt(context, figures, endpoints),
      ...status,
    };
  });
  return [...here, ...elsewhere].sort((a, b) => byName(a.sandbox, b.sandbox));
}
