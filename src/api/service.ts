// ServiceService.

import { invalidArgument } from "../base/errors.ts";
import { refersTo } from "../base/references.ts";
import type { Controller } from "../controller/controller.ts";
import type {
  CreateServiceRequest,
  DomainChanges,
  HealthRequest,
  ServiceMemberView,
  ServiceSummary,
  ServiceView,
  SleepRequest,
  UpdateServiceRequest,
} from "../controller/types.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import { bareAddress } from "../net/text.ts";
import { KNOWN_OPTIONS } from "../previous-release/calls.ts";
import { passwordsOf } from "../records/domains.ts";
import { idleLabels, refuseListLabels } from "../records/idle-labels.ts";
import { shownServiceName } from "../records/projects.ts";
import { type ForwardAuth, type HealthCheck, MEMBER_STATES as OWN_STATES } from "../records/records.ts";
import { withComposeFilters } from "./compose-filters.ts";
import { networkMessage, portSpec, present } from "./convert.ts";
import { domainMessage, domainOf } from "./domain-messages.ts";
import type { HealthCheck__Output } from "./generated/weft/v1/HealthCheck.ts";
import type { Service } from "./generated/weft/v1/Service.ts";
import type { ServiceMember } from "./generated/weft/v1/ServiceMember.ts";
import type { ServiceNetworkRequest__Output } from "./generated/weft/v1/ServiceNetworkRequest.ts";
import type { Sleep__Output } from "./generated/weft/v1/Sleep.ts";
import type { UpdateServiceRequest__Output } from "./generated/weft/v1/UpdateServiceRequest.ts";
import { filtered, hasLabel, inNaturalOrder, type Matchers, matching } from "./lists.ts";
import type { AllHandlers } from "./server.ts";
import { unsetAmong } from "./unset.ts";
import { messagesOf, warningFields } from "./warnings.ts";

const MATCHERS: Matchers<ServiceSummary | ServiceView> = {
  name: (value) =>
    matching(
      value,
      ({ service }) => service.name,
      ({ service }) => shownServiceName(service),
    ),
  id: (value) => matching(value, ({ service }) => service.id),
  mode: (value) => {
    if (value !== "vip" && value !== "dnsrr") throw invalidArgument(`invalid filter 'mode=${value}': use vip or dnsrr`);
    return ({ service }) => service.mode === value;
  },
  network:
    (value) =>
    ({ networks }) =>
      networks.some(({ network }) => refersTo(value, network.id, [network.name, network.composeName])),
  label:
    (value) =>
    ({ service }) =>
      hasLabel(service.labels, value),
};

const MEMBER_STATES: readonly ServiceMemberView["state"][] = [...OWN_STATES, "unreachable"];
const ENDING: readonly ServiceMemberView["state"][] = ["draining", "ended"];

const MEMBER_MATCHERS: Matchers<ServiceMemberView> = {
  id: (value) => matching(value, ({ sandbox }) => sandbox.id),
  name: (value) => matching(value, ({ sandbox }) => sandbox.name),
  node:
    (value) =>
    ({ host, hostId, isHere }) =>
      host === value || (value !== "" && hostId?.startsWith(value)) || (value === "self" && isHere),
  state(value) {
    const state = MEMBER_STATES.find((one) => one === value);
    if (state === undefined) throw invalidArgument(`invalid filter 'state=${value}': the states are ${MEMBER_STATES.join(", ")}`);
    return (member) => member.state === state;
  },
  "desired-state": (value) => {
    if (value !== "running" && value !== "shutdown") {
      throw invalidArgument(
        `invalid filter 'desired-state=${value}': use running, or shutdown for members that are draining or have ended`,
      );
    }
    return ({ state }) => ENDING.includes(state) === (value === "shutdown");
  },
};

export function memberMessage(member: ServiceMemberView): ServiceMember {
  const { sandbox, host, hostId, state, failure, weight, addresses, traffic, asleepSince = "", wokenBy = "", keptAwakeBy = "" } = member;
  return {
    sandboxId: sandbox.id,
    sandboxName: sandbox.name,
    state,
    failure: failure ?? "",
    weight,
    addresses: [...addresses],
    open: traffic.open,
    connections: String(traffic.connections),
    toPackets: String(traffic.toPackets),
    toBytes: String(traffic.toBytes),
    fromPackets: String(traffic.fromPackets),
    fromBytes: String(traffic.fromBytes),
    host: host ?? "",
    hostId: hostId ?? "",
    ...{ asleepSince, wokenBy, keptAwakeBy },
    ...(member.laptop && { laptopUser: member.laptop.user, laptopSince: member.laptop.since }),
  };
}

const authText = ({ service, port, path }: ForwardAuth): string => `http://${service}${port === null ? "" : `:${port}`}${path}`;

interface Surroundings extends Pick<ServiceView, "networks" | "portPlaces"> {
  readonly members: ServiceMember[];
}

function serviceMessage(
  record: ServiceView["service"],
  { networks, portPlaces, members }: Surroundings = { networks: [], portPlaces: [], members: [] },
): Service {
  return {
    id: record.id,
    name: record.name,
    displayName: shownServiceName(record),
    project: record.project ?? "",
    createdAt: record.createdAt,
    labels: { ...record.labels },
    endpointMode: record.mode,
    affinity: record.affinity ? "client" : "none",
    prefer: record.prefersNear ? "near" : "none",
    aliases: [...record.aliases],
    health: record.health,
    drainMs: record.drainMs,
    ports: record.ports.map((port, at) => ({ ...port, hostAddress: port.hostAddress ?? "", places: [...(portPlaces[at] ?? [])] })),
    networks: networks.map(({ network, endpoint }) => ({
      network: networkMessage(network),
      ipv4: bareAddress(endpoint.ipv4 ?? ""),
      ipv6: bareAddress(endpoint.ipv6 ?? ""),
    })),
    members,
    cluster: record.cluster,
    domains: (record.domains ?? []).map(domainMessage),
    passwordUsers: Object.keys(passwordsOf(record)).sort(),
    auth: record.auth === undefined ? "" : authText(record.auth),
    unset: unsetAmong({ auth: record.auth }),
    sleep: record.sleep === undefined ? null : { ...record.sleep, wakeBy: [...record.sleep.wakeBy] },
  };
}

const withIdleLabels = (service: Service, labels: Readonly<Record<string, string>>): Service => ({
  ...service,
  warnings: [...(service.warnings ?? []), ...idleLabels("service", labels)],
});

/** The controller has the defaults. */
function healthRequest({ protocol, port, ...rest }: HealthCheck__Output): HealthRequest {
  const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== 0 && value !== ""));
  return { protocol: protocol as HealthCheck["protocol"], port, ...given };
}

const sleepRequest = ({ afterMs, way, wakeTimeoutMs, wakeBy }: Sleep__Output): SleepRequest => ({
  ...(afterMs !== 0 && { afterMs }),
  ...(way !== "" && { way }),
  ...(wakeTimeoutMs !== 0 && { wakeTimeoutMs }),
  ...(wakeBy.length > 0 && { wakeBy }),
});

const networkRequest = ({ network, ipv4, ipv6 }: ServiceNetworkRequest__Output) => ({ network, ...present({ ipv4, ipv6 }) });

const domainChanges = ({
  domainAdd,
  domainRemove,
  passwordAdd,
  passwordRemove,
  auth,
  noAuth,
}: UpdateServiceRequest__Output): DomainChanges => ({
  ...(domainAdd.length > 0 && { domainAdd: domainAdd.map(domainOf) }),
  ...(domainRemove.length > 0 && { domainRemove: domainRemove.map(domainOf) }),
  ...(Object.keys(passwordAdd).length > 0 && { passwordAdd }),
  ...(passwordRemove.length > 0 && { passwordRemove }),
  ...((typeof auth === "string" || noAuth) && { auth: auth || null }),
});

export function serviceHandlers(controller: Controller, doors: Pick<DoorAdmin, "reconciler">): AllHandlers["service"] {
  const message = (view: ServiceView): Service => {
    const { first, last: lastVisitor, ownDoors } = doors.reconciler.visitors(view.service);
    const members = view.members.map((one) => ({ ...memberMessage(one), wokenFor: ownDoors.includes(one.wokenBy ?? "") ? first : "" }));
    const refusedClient = controller.sleep.refusedClient(view.service) ?? "";
    const warnings = {
      ...warningFields(view.warnings, controller.names),
      ingressWarnings: messagesOf(view.ingressWarnings, controller.names),
    };
    return { ...serviceMessage(view.service, { ...view, members }), ...warnings, refusedClient, lastVisitor };
  };
  /** Waits for this host's door, so a new password is in force there, and warnings know where the door is. */
  const changed = async (view: ServiceView, concernsDoors: boolean): Promise<Service> => {
    if (!concernsDoors) return message(view);
    await doors.reconciler.follow();
    return message(await controller.services.inspect(view.service.id).catch(() => view));
  };
  const briefMessage = (view: ServiceSummary): Service =>
    serviceMessage(view.service, {
      ...view,
      members: view.states.map((state, at) => ({ state, asleepSince: view.asleepSince[at] ?? "" })),
    });
  /** The views that match the filters, in listing order. */
  const selected = <T extends ServiceSummary | ServiceView>(views: readonly T[], filters: readonly string[]): T[] =>
    inNaturalOrder(filtered(views, withComposeFilters(controller, filters), MATCHERS), ({ service }) => shownServiceName(service));
  return {
    async Create(request) {
      const { name, endpointMode: mode, affinity, prefer, aliases, health, drainMs, publish, labels } = request;
      refuseListLabels("service", labels);
      const wanted: CreateServiceRequest = {
        ...{ name, aliases, labels, publish: publish.map(portSpec) },
        ...present({ mode, affinity, prefer, drainMs }),
        ...(request.networks.length === 0 ? {} : { networks: request.networks.map(networkRequest) }),
        ...(health === null ? {} : { health: healthRequest(health) }),
        ...(request.domains.length === 0 ? {} : { domains: request.domains.map(domainOf) }),
        ...(Object.keys(request.passwords).length === 0 ? {} : { passwords: request.passwords }),
        ...present({ auth: request.auth }),
        ...(request.sleep !== null && { sleep: sleepRequest(request.sleep) }),
      };
      return { service: withIdleLabels(await changed(await controller.services.create(wanted), request.domains.length > 0), labels) };
    },
    async List({ filters, brief }) {
      if (brief) return { services: selected(controller.services.summarize(), filters).map(briefMessage), ...KNOWN_OPTIONS };
      return { services: selected(await controller.services.list(), filters).map(message), ...KNOWN_OPTIONS };
    },
    async Inspect({ service, memberFilters }) {
      const view = await controller.services.inspect(service);
      return { service: message({ ...view, members: filtered(view.members, memberFilters, MEMBER_MATCHERS) }) };
    },
    async Update(request) {
      const { service, networkRemove, aliasAdd, aliasRemove, affinity, prefer, health, noHealth, drainMs, labelAdd, labelRemove } = request;
      if (noHealth && health !== null) throw invalidArgument("health and no_health can't be combined: set one of them");
      const { sleep, noSleep } = request;
      refuseListLabels("service", labelAdd);
      if (noSleep && sleep !== null) throw invalidArgument("sleep and no_sleep can't be combined: set one of them");
      if (request.noAuth && request.auth) throw invalidArgument("auth and no_auth can't be combined: set one of them");
      const changes: UpdateServiceRequest = {
        ...{ networkAdd: request.networkAdd.map(networkRequest), networkRemove, aliasAdd, aliasRemove, labelRemove },
        ...{ publishAdd: request.publishAdd.map(portSpec), publishRemove: request.publishRemove.map(portSpec) },
        ...present({ affinity, prefer, drainMs }),
        ...(health === null && !noHealth ? {} : { health: health === null ? null : healthRequest(health) }),
        ...(Object.keys(labelAdd).length === 0 ? {} : { labelAdd }),
        ...domainChanges(request),
        ...((sleep !== null || noSleep) && { sleep: sleep && sleepRequest(sleep) }),
      };
      const view = await controller.services.update(service, changes);
      return { service: withIdleLabels(await changed(view, Object.keys(domainChanges(request)).length > 0), labelAdd) };
    },
    async Remove({ service }) {
      const removed = await controller.services.remove(service);
      if (removed.domains !== undefined) await doors.reconciler.follow();
      return { service: serviceMessage(removed) };
    },
  };
}
