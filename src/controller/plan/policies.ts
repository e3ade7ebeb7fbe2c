// Networks and their sandboxes as policies see them, and which policies close a sandbox.

import { type EndpointRow, isOfHost } from "../../cluster/rows.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { bareAddress } from "../../net/text.ts";
import { type Direction, policiesOn, policyGroups } from "../../policy/policies.ts";
import { type Need, needsOf, overShare, policiesWithout } from "../../policy/shares.ts";
import { hasName, NAME_LABEL, SERVICE_LABEL, type Station, type StationNetwork } from "../../policy/stations.ts";
import { composeLabel, composeNamesIn, composeReference, isSameService, replicaNamesOf } from "../../records/compose-references.ts";
import type { Doubtful } from "../../records/doubtful.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { withoutFalseDoor } from "./door-name.ts";
import { type EndpointView, viewEndpoint, viewEndpoints } from "./endpoints.ts";

type Records = Pick<PlanContext, "state" | "drivers"> & Partial<Pick<PlanContext, "cluster">>;

/** Every network has this label automatically, as every namespace has in Kubernetes. */
const NETWORK_NAME_LABEL = "kubernetes.io/metadata.name";

const own = (labels: Readonly<Record<string, string>>, key: string): string | null => (Object.hasOwn(labels, key) ? labels[key]! : null);

export const addressesOf = ({ ipv4, ipv6 }: Pick<EndpointRecord, "ipv4" | "ipv6">): string[] =>
  [ipv4, ipv6].flatMap((text) => (text ? bareAddress(text) : []));

const namesOfService = (service: ServiceRecord | undefined): string[] => (service === undefined ? [] : [service.name, ...service.aliases]);

const withCompose = (station: Station, compose: ComposeNames | null): Station =>
  compose === null ? station : { ...station, compose, names: [...station.names, composeReference(compose)] };

export function stationNetwork(context: Records, network: NetworkRecord): StationNetwork {
  let stations: readonly Station[] | undefined;
  return {
    id: network.id,
    label: (key) => (key === NETWORK_NAME_LABEL ? network.name : own(network.labels, key)),
    stations() {
      stations ??= allStations(context, network);
      return stations;
    },
  };
}

/** The containers and VIPs that "shop/web" means on the network. */
export const composeStations = (context: Records, network: NetworkRecord, name: string): Station[] =>
  allStations(context, network).filter(({ compose }) => compose !== undefined && hasName([composeReference(compose)], name));

// Stations are cached as long as the records that they come from, so that whatever follows from one is computed once (policy/policies.ts).
const ownStations = new WeakMap<EndpointRecord, { readonly from: readonly unknown[]; readonly station: Station }>();
const remoteStations = new WeakMap<EndpointRow, { readonly from: readonly unknown[]; readonly station: Station }>();

function kept<K extends object>(
  map: WeakMap<K, { readonly from: readonly unknown[]; readonly station: Station }>,
  key: K,
  from: readonly unknown[],
  make: () => Station,
): Station {
  const known = map.get(key);
  if (known?.from.every((one, at) => one === from[at])) return known.station;
  const station = make();
  map.set(key, { from, station });
  return station;
}

function allStations(context: Records, network: NetworkRecord): Station[] {
  const { state, cluster } = context;
  const endpoints = state.endpointsOfNetwork(network.id);
  const here = endpoints.flatMap((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    return sandbox === undefined ? [] : { station: ownStation({ state }, sandbox, endpoint), service: sandbox.service?.id };
  });
  const elsewhere = (cluster?.endpointsOf(network.id) ?? [])
    .filter((row) => !isOfHost(row))
    .map((row) => withoutFalseDoor(context, row))
    .map((row) => ({ station: remoteStation(row, state.services.get(row.member?.service ?? "")), service: row.member?.service }));
  const all = [...here, ...elsewhere];
  const services = endpoints.flatMap((endpoint) => {
    const service = state.services.get(endpoint.service?.id ?? "");
    if (service === undefined) return [];
    return vipStation(
      service,
      endpoint,
      all.filter((one) => one.service === service.id).map(({ station }) => station),
    );
  });
  return [...all.map(({ station }) => station), ...services];
}

/**
 * Reports whether this host needs the addresses that the network's policies name. On an overlay, a worker only does if a policy closes one
 * of its sandboxes. Other hosts have them in any case, and so find out whether the policies fit.
 */
export function needsGroups(context: Records, { id, cluster, driver, policies }: NetworkRecord): boolean {
  if (policies === undefined) return false;
  if (!cluster || context.cluster?.self?.isManager !== false || context.drivers.get(driver).withRanges !== undefined) return true;
  return stationsHere(context, id).some((one) => isClosed(policies, one));
}

/** The addresses of the sandboxes that the network's policies name, and the namespaces whose policies don't fit. */
export function groupDeclaration(
  context: Records,
  network: NetworkRecord,
): { readonly declaration: Declaration; readonly over: readonly Need[] } {
  const { id, policies = [] } = network;
  const own = stationNetwork(context, network);
  let all: readonly StationNetwork[] | undefined;
  const others = (): readonly StationNetwork[] => {
    all ??= Array.from(context.state.networks.values(), (one) => stationNetwork(context, one));
    return all;
  };
  const declaration = policyGroups(own, policies, others);
  const over = overShare(needsOf(id, policies, declaration, stationsHere(context, id)));
  const left = policiesWithout(policies, new Set(over.map(({ namespace }) => namespace)));
  return { declaration: left === policies ? declaration : policyGroups(own, left, others), over };
}

/** Reports whether the container's engine has yet to report something by which lists and policies may admit it. */
export const isUnsure = ({ isUnnamed, isProvisional }: SandboxRecord): boolean => isUnnamed === true || isProvisional === true;

/** This host's sandboxes that one of the policies would close on the network. */
export const sandboxesClosedBy = ({ state }: Pick<Records, "state">, network: Id, policies: readonly PolicyRecord[]): Id[] =>
  (policies.length === 0 ? [] : state.endpointsOfNetwork(network)).flatMap((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    return sandbox !== undefined && (isUnsure(sandbox) || isClosed(policies, ownStation({ state }, sandbox, endpoint))) ? sandbox.id : [];
  });

const isClosed = (policies: readonly PolicyRecord[], station: Station): boolean =>
  policiesOn(policies, "ingress", station).length + policiesOn(policies, "egress", station).length > 0;

/** The network's sandboxes on this host. */
const stationsHere = ({ state }: Pick<Records, "state">, network: Id): Station[] =>
  state.endpointsOfNetwork(network).flatMap((endpoint) => {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    return sandbox === undefined ? [] : ownStation({ state }, sandbox, endpoint);
  });

export function ownStation({ state }: Pick<Records, "state">, sandbox: SandboxRecord, endpoint: EndpointRecord): Station {
  const service = state.services.get(sandbox.service?.id ?? "");
  const claimed = claimedServices({ state }, sandbox);
  const make = (): Station => withDoubts(makeStation(sandbox, endpoint, service), doubtsOf(sandbox), claimed);
  return kept(ownStations, endpoint, [sandbox, service, claimed.length, ...claimed], make);
}

/** The services that doubtful labels name. The container isn't a member, but what closes and limits members applies to it too. */
export const claimedServices = ({ state }: Pick<Records, "state">, { doubtful }: Pick<SandboxRecord, "doubtful">): ServiceRecord[] =>
  (doubtful?.names ?? []).flatMap((name) => state.serviceByName(name) ?? []);

/**
 * The last doubtful name of a provisional container is that of its future service, which policies can also select by a label. A container
 * of `docker compose run` lacks its service's alias, but the policies for that name must restrict it too.
 */
function doubtsOf(sandbox: SandboxRecord): Doubtful | undefined {
  const { names = [], labels = {} } = sandbox.doubtful ?? {};
  const service = sandbox.isProvisional && names.at(-1);
  const oneOff = replicaNamesOf(sandbox) === null ? composeNamesOf(sandbox) : null;
  if (!service && oneOff === null) return sandbox.doubtful;
  return {
    names: oneOff === null ? names : [...names, oneOff.composeName],
    labels: service ? { [SERVICE_LABEL]: service, ...labels } : labels,
  };
}

function withDoubts(station: Station, doubtful: Doubtful | undefined, claimed: readonly ServiceRecord[] = []): Station {
  if (doubtful === undefined) return station;
  const { labels, names } = doubtful;
  return {
    ...station,
    label: (key) => station.label(key) ?? (Object.hasOwn(labels, key) ? undefined : station.label(key)),
    doubtful: { labels, names: [...names, ...claimed.flatMap(namesOfService)] },
  };
}

function makeStation(sandbox: SandboxRecord, endpoint: EndpointRecord, service: ServiceRecord | undefined): Station {
  // Its container's engine reports these as soon as it is running.
  if (sandbox.isUnnamed) return { isService: false, names: [sandbox.name], label: () => undefined, addresses: addressesOf(endpoint) };
  // The placeholder of a container that sleeps lacks the container's labels.
  const ofSleeper = sandbox.asleep?.container === undefined ? null : composeNamesIn(service);
  const station: Station = {
    isService: false,
    names: [sandbox.name, ...endpoint.aliases, ...namesOfService(service)],
    label: (key) => {
      if (key === NAME_LABEL) return sandbox.name;
      return key === SERVICE_LABEL ? (service?.name ?? null) : (composeLabel(key, ofSleeper) ?? own(sandbox.labels, key));
    },
    ...(sandbox.formerServices && { formerServices: sandbox.formerServices }),
    addresses: addressesOf(endpoint),
  };
  return withCompose(station, ofSleeper ?? composeNamesOf(sandbox));
}

export const remoteStation = (row: EndpointRow, service: ServiceRecord | undefined): Station =>
  kept(remoteStations, row, [service], () => withDoubts(withCompose(makeRemoteStation(row, service), composeNamesIn(row)), row.doubtful));

function makeRemoteStation(row: EndpointRow, service: ServiceRecord | undefined): Station {
  const { name, aliases, labels } = row;
  return {
    isService: false,
    names: [name, ...aliases, ...namesOfService(service)],
    label: (key) => {
      if (key === NAME_LABEL) return name;
      if (key === SERVICE_LABEL) return row.member === undefined ? null : service?.name;
      // A host only tells the labels that policies already use.
      return labels !== undefined && Object.hasOwn(labels, key) ? labels[key] : composeLabel(key, composeNamesIn(row));
    },
    addresses: addressesOf(row),
  };
}

/** The address of a service leads to any of its members, so it has what all of them have in common. */
function vipStation(service: ServiceRecord, endpoint: EndpointRecord, members: readonly Station[]): Station {
  const first = members[0]?.compose ?? null;
  const compose = composeNamesIn(service) ?? (members.every((one) => isSameService(first, one.compose)) ? first : null);
  const label: Station["label"] = (key) => {
    const values = new Set(members.map((one) => one.label(key)));
    return composeLabel(key, compose) ?? (values.size === 1 ? [...values][0] : undefined);
  };
  return withCompose({ isService: true, names: namesOfService(service), label, addresses: addressesOf(endpoint) }, compose);
}

export interface ClosingPolicies {
  readonly network: NetworkRecord;
  readonly policies: readonly PolicyRecord[];
}

/**
 * The policies that close the endpoint's sandbox, by network. An empty list closes it completely: its engine hasn't reported yet what it
 * is, or its service's record is damaged, which has names that policies may select.
 *
 * Egress from overlays has a separate endpoint, where the policies of all the sandbox's networks apply.
 */
export function closingPolicies(
  context: Pick<Records, "state" | "drivers">,
  sandbox: Pick<SandboxRecord, "id">,
  { network }: Pick<EndpointView, "network">,
  direction: Direction,
): ClosingPolicies[] {
  const record = isEgress(network) || network.policies ? context.state.sandboxes.get(sandbox.id) : undefined;
  if (record === undefined) return [];
  const own = context.state.endpointsOfSandbox(sandbox.id).filter(({ networkId }) => networkId === network.id);
  const views = isEgress(network) ? viewEndpoints(context, sandbox) : own.map((endpoint) => viewEndpoint(context, endpoint));
  const isUnknown = record.isUnnamed || (record.service !== null && context.state.isServiceDamaged(record.service.id));
  return views.flatMap((view) => {
    const all = view.network.policies ?? [];
    if (isUnknown) return all.some((policy) => policy[direction] !== undefined) ? { network: view.network, policies: [] } : [];
    const policies = policiesOn(all, direction, ownStation(context, record, view.endpoint));
    return policies.length === 0 ? [] : { network: view.network, policies };
  });
}

/** Reports whether a network of the sandbox has policies. */
export const hasPolicies = ({ state }: Pick<Records, "state">, { id }: Pick<SandboxRecord, "id">): boolean =>
  state.endpointsOfSandbox(id).some(({ networkId }) => state.networks.get(networkId)?.policies !== undefined);

/** Reports whether a policy limits the sandbox's clients on any of its endpoints. */
export const hasIngressPolicy = (context: Pick<Records, "state" | "drivers">, sandbox: Pick<SandboxRecord, "id">): boolean =>
  hasPolicies(context, sandbox) &&
  viewEndpoints(context, sandbox).some((view) => closingPolicies(context, sandbox, view, "ingress").length > 0);
