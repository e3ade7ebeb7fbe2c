// Creates, changes and removes services, each in one commit. vips.ts reserves their addresses.

import { forbidden, invalidArgument, notFound } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import type { ServiceRow } from "../../../cluster/rows.ts";
import { type Domain, isSamePlace } from "../../../net/domain.ts";
import { isOwnAddress } from "../../../net/own-addresses.ts";
import { isSameService, lastingHold } from "../../../projects/holds.ts";
import { isMadeByLabels } from "../../../projects/labels.ts";
import { hasDomains, takenDomain } from "../../../records/domains.ts";
import type { EndpointRecord, Id, ServiceRecord } from "../../../records/records.ts";
import { checkAffinity } from "../../../records/service-texts.ts";
import { checkSettings } from "../../../records/settings.ts";
import { traitsOf } from "../../../records/traits.ts";
import { endpointKey, serviceKey } from "../../../store/keys.ts";
import type { Put } from "../../../store/store.ts";
import { notePorts } from "../../apply/host-rules.ts";
import { forgetPorts, settlePorts } from "../../apply/service-ports.ts";
import { followMember } from "../../apply/services.ts";
import { settle, settleRest, showAgain } from "../../apply/settle.ts";
import { withDomains } from "../../checks/domain-request.ts";
import { refuseOpenReturn } from "../../checks/service-removal.ts";
import { checkAliases, checkDrain, checkHealth, checkPreference, checkPublishing, checkService } from "../../checks/service-request.ts";
import { withSleep } from "../../checks/sleep-request.ts";
import { doorServices } from "../../plan/door-ports.ts";
import { viewEndpoint } from "../../plan/endpoints.ts";
import { atOwnAddresses, publishedAs } from "../../plan/public-ports.ts";
import { isShared, refuseLocalNetwork, refuseWorker, rowAfter, rowOf } from "../../plan/shared-services.ts";
import { attempt, commit, commitThenApply, put, withdrawThenCommit } from "../../state/commit.ts";
import { type Context, newId, sleepWarning } from "../../state/context.ts";
import { exclusive, type LockRequest, networkLock, PORTS_LOCK, serviceLock, shared } from "../../state/locks.ts";
import { PortBook } from "../../state/port-book.ts";
import { forgetServices, keptServices } from "../../state/projects.ts";
import type { CreateServiceRequest, ProjectFields, ServiceView, UpdateServiceRequest } from "../../types.ts";
import { servicesWithDomains } from "../../views/doors.ts";
import {
  findService,
  heldService,
  inspectService,
  nameLocks,
  namesOf,
  refuseSharedNames,
  refuseTakenServiceName,
  viewNetworks,
} from "../../views/services.ts";
import { choosePorts, type PortContext, type PortNat, withoutPorts } from "../ports.ts";
import { withAgreedPorts } from "./agreed-ports.ts";
import {
  asSandboxNetworks,
  changedNetworks,
  entranceVips,
  type PlannedVip,
  planNetworks,
  releaseVips,
  reserveVips,
  withNetworks,
} from "./vips.ts";

/** Held during the whole change of a service. Holders of other locks never wait for it. */
const changeLock = ({ id }: Pick<ServiceRecord, "id">): LockRequest => exclusive(`service-change/${id}`);

/** A service's first domains get today's rules. Hosts are upgraded at different times, so its age can't tell them that. */
const newRules = (service: ServiceRecord, added: readonly Domain[] = []): ProjectFields =>
  added.length > 0 && !hasDomains(service) && !isMadeByLabels(service) ? { inheritsAccess: true } : {};

export async function createService(context: Context, request: CreateServiceRequest): Promise<ServiceView> {
  const checked = withSleep(checkService(context, request, newId(context)), request.sleep);
  const { name } = checked;
  checkPublishing(checked.mode, request.publish ?? []);
  refuseTakenServiceName(context, name);
  const planned = await planNetworks(context, checked, request.networks);
  const { domains: domainAdd = [], passwords: passwordAdd = {}, auth, fields } = request;
  const domains = { domainAdd, passwordAdd, ...(auth !== undefined && { auth }) };
  // A service of labels, or one that returns from its project's record, has `fields`.
  const draft = withDomains(context, { ...checked, ...(fields ?? newRules(checked, domainAdd)), cluster: isShared(planned) }, domains);
  refuseWorker(context, draft, "created");
  if (domainAdd.length > 0) await checkDoors(context, null, draft);
  await withAgreedPorts(context, draft, atOwnAddresses(context, request.publish, draft.cluster), (publish) =>
    withNetworks(context, publish.length > 0, planned, (networks) =>
      context.locks.run(locksFor(draft, networks, publish.length > 0), async () => {
        refuseTakenServiceName(context, name);
        refuseSharedNames(context, draft.id, namesOf(draft), planned);
        const ports = await choosePorts(portContext(context, draft), { publish }, asSandboxNetworks(networks), null, "service");
        const added = [...planned, ...entranceVips(networks, ports)];
        await applyChange(context, { before: null, after: { ...draft, ports }, row: null, added, removed: [] });
      }),
    ),
  );
  context.log("info", "service created", { name, id: shortId(draft.id), networks: planned.map(({ network }) => network.name) });
  return inspectService(context, draft.id);
}

export async function updateService(context: Context, reference: string, request: UpdateServiceRequest): Promise<ServiceView> {
  const { id } = findService(context, reference);
  if (Object.values(request).every((value) => value === undefined || (Array.isArray(value) && value.length === 0))) {
    throw invalidArgument(
      "nothing to update: give at least one change, such as a port, a network or a label. For the CLI, `weft service update --help` lists them",
    );
  }
  await changeService(context, id, reference, request);
  return inspectService(context, id);
}

/** Turns a service of this host into a cluster service if all its networks belong to the cluster, as after `weft cluster init`. */
export async function shareService(context: Context, service: ServiceRecord): Promise<void> {
  if (service.domains?.some(({ to }) => to !== undefined)) return;
  if (!service.cluster && isShared(viewNetworks(context, service))) await changeService(context, service.id, service.name, {});
}

/** Chooses the network of the service's entrance again. */
export const reviewEntrance = (context: Context, { id, name }: ServiceRecord): Promise<void> => changeService(context, id, name, {});

async function changeService(context: Context, id: Id, reference: string, request: UpdateServiceRequest): Promise<void> {
  await context.locks.run([changeLock({ id })], async () => {
    const service = heldService(context, id, reference);
    refuseWorker(context, service, "changed");
    // The change is computed from these records. If a change of another host arrives in the meantime, the manager refuses this one.
    const row = rowOf(context, id);
    const { kept, left, joined } = changedNetworks(context, service, request);
    const cluster = isShared([...kept, ...joined]);
    const fields = request.fields ?? newRules(service, request.domainAdd);
    const draft = withDomains(context, { ...withSettings(service, request), ...fields, cluster }, request);
    refuseLocalNetwork(service, joined);
    if (request.domainAdd?.length) await checkDoors(context, service, draft);
    const publishRemove = publishedAs(context, request.publishRemove ?? [], service.ports, draft.cluster);
    const keptPorts = publishRemove.reduce((ports, spec) => withoutPorts(ports, spec, service.name), [...service.ports]);
    await withAgreedPorts(context, draft, atOwnAddresses(context, request.publishAdd, draft.cluster), async (publish) => {
      const publishes = keptPorts.length + publish.length > 0;
      checkPublishing(service.mode, [...keptPorts, ...publish]);
      await withNetworks(context, publishes, [...kept, ...joined], async (networks) => {
        const locks = locksFor(draft, networks, publishes || service.ports.length > 0);
        await context.locks.run(locks, async () => {
          refuseSharedNames(context, id, namesOf(draft), joined);
          refuseSharedNames(context, id, request.aliasAdd ?? [], kept);
          const own = { id, kept: keptPorts };
          const added = await choosePorts(portContext(context, draft), { publish }, asSandboxNetworks(networks), own, "service");
          const ports = [...keptPorts, ...added];
          const [entrance] = entranceVips(networks, ports);
          const former = context.state.endpointsOfService(id).filter((one) => one.service?.entrance);
          const isSame = former.some(({ networkId }) => networkId === entrance?.network.id);
          await applyChange(context, {
            ...{ before: service, after: { ...draft, ports }, row },
            added: [...joined, ...(entrance === undefined || isSame ? [] : [entrance])],
            removed: [...left, ...(isSame ? [] : former)],
          });
        });
      });
    });
    context.log("info", "service updated", { name: service.name });
  });
}

async function checkDoors(context: Context, before: ServiceRecord | null, after: ServiceRecord): Promise<void> {
  refuseTakenDomain(context, before, after);
  refuseKeptDomain(context, before, after);
  await context.door.host?.check(after);
}

/** A project that is down keeps the domains that had a password, or that a user gave it. */
function refuseKeptDomain(context: Context, before: ServiceRecord | null, after: ServiceRecord): void {
  const added = (after.domains ?? []).filter((domain) => !before?.domains?.some((one) => isSamePlace(one, domain)));
  const services = [after, ...context.state.services.values()];
  const dormant = keptServices(context).filter(({ record }) => !services.some((one) => isSameService(one, record)));
  const hold = dormant.flatMap((kept) => added.map((domain) => lastingHold(kept, domain))).find((one) => one !== undefined);
  if (hold !== undefined) throw hold;
}

function refuseTakenDomain({ state }: Context, before: ServiceRecord | null, after: ServiceRecord): void {
  const taken = takenDomain(before, after, state.services.values());
  if (taken !== undefined) throw taken;
}

/** Removes a service that a user names, unless domains need it. */
export async function removeUserService(context: Context, reference: string): Promise<ServiceRecord> {
  const service = findService(context, reference, "remove");
  const { managedAs } = traitsOf(service);
  if (managedAs !== null && servicesWithDomains(context).some(({ cluster }) => cluster === service.cluster)) {
    throw forbidden(`service ${service.name} is ${managedAs}, which Weft removes with the last domain: \`weft domain ls\` lists them`);
  }
  // Otherwise it would return from its project's record.
  return await removeService(context, reference, false, async (last) => {
    refuseWorker(context, last, "removed");
    refuseOpenReturn(context, last);
    const kept = keptServices(context).filter(({ record }) => isSameService(record, last));
    await forgetServices(context, kept);
  });
}

/**
 * The members remain as ordinary sandboxes. `isGone`: the cluster no longer has it, so it is removed from this host only. `keep` gets its
 * last record, before anything is removed.
 */
export async function removeService(
  context: Context,
  reference: string,
  isGone = false,
  keep?: (service: ServiceRecord) => Promise<void>,
): Promise<ServiceRecord> {
  const { id } = findService(context, reference);
  return context.locks.run([changeLock({ id })], () =>
    context.locks.run([exclusive(serviceLock({ id }))], async () => {
      const service = heldService(context, id, reference);
      await keep?.(service);
      if (!isGone) await shareChange(context, rowOf(context, id), null);
      const vips = context.state.endpointsOfService(id).map((endpoint) => viewEndpoint(context, endpoint));
      await withdrawThenCommit(context, {
        ids: [id],
        withdraw: () => settle(context, [id]),
        commit: () => commit(context, [], [serviceKey(id), ...vips.map(({ endpoint }) => endpointKey(endpoint.id))]),
        restore: () => showAgain(context, [id]),
      });
      for (const member of context.state.membersOfService(id)) context.members.forget(member.id);
      forgetPorts(context, id);
      context.warnings.delete(sleepWarning(id));
      await settleRest(context);
      await releaseVips(context, vips);
      context.log("info", "service removed", { name: service.name, id: shortId(id) });
      return service;
    }),
  );
}

function withSettings(service: ServiceRecord, request: UpdateServiceRequest): ServiceRecord {
  const { affinity, prefer, aliasAdd = [], aliasRemove = [], health, drainMs, labelAdd = {}, labelRemove = [] } = request;
  const unknown = aliasRemove.find((alias) => !service.aliases.includes(alias));
  if (unknown !== undefined) {
    throw notFound(
      `service ${service.name} has no alias ${unknown}: ${service.aliases.length === 0 ? "it has none" : `it has ${service.aliases.join(", ")}`}`,
    );
  }
  checkSettings(labelAdd);
  const aliases = service.aliases.filter((alias) => !aliasRemove.includes(alias));
  const labels = Object.entries({ ...service.labels, ...labelAdd }).filter(([key]) => !labelRemove.includes(key));
  if (affinity === "client" && service.mode === "dnsrr") throw invalidArgument("affinity can't be used with endpoint mode dnsrr");
  return {
    ...withSleep(service, request.sleep),
    affinity: affinity === undefined ? service.affinity : checkAffinity(affinity),
    prefersNear: prefer === undefined ? service.prefersNear : checkPreference(prefer, service.mode),
    aliases: checkAliases([...aliases, ...aliasAdd]),
    health: health === undefined ? service.health : health === null ? null : checkHealth(health, service.health),
    drainMs: drainMs === undefined ? service.drainMs : checkDrain(drainMs),
    labels: Object.fromEntries(labels),
  };
}

/**
 * A cluster service may publish ports at addresses of other hosts. The cluster's door may even publish ports that are taken here, and this
 * host's own door those of the cluster's.
 */
function portContext({ state, nat }: Context, service: ServiceRecord): PortContext {
  if (!traitsOf(service).yieldsPorts) return { state, nat: service.cluster ? ownAddressesOnly(nat) : nat };
  const { sandboxes, services } = state;
  if (service.cluster) return { state: { ports: new PortBook(), sandboxes, services } };
  const doors = doorServices({ state }).map(({ id }) => id);
  return {
    state: { ports: { findConflict: (port, ...own) => state.ports.findConflict(port, ...own, ...doors) }, sandboxes, services },
    nat,
  };
}

const locksFor = (service: ServiceRecord, networks: readonly PlannedVip[], publishes: boolean): LockRequest[] => [
  exclusive(serviceLock(service)),
  ...nameLocks(service),
  ...networks.map(({ network }) => shared(networkLock(network))),
  ...(publishes ? [exclusive(PORTS_LOCK)] : []),
  ...(hasDomains(service) ? [exclusive("domains")] : []),
];

interface Change extends Pick<StoredChange, "before" | "after" | "removed"> {
  /** The cluster's row when the change was computed. Null: there was none. */
  readonly row: ServiceRow | null;
  readonly added: readonly PlannedVip[];
}

/** The caller holds the service and, shared, the networks. */
async function applyChange(context: Context, { before, after, row, added, removed }: Change): Promise<void> {
  refuseTakenDomain(context, before, after);
  const reserved = await reserveVips(context, after, added);
  const release = async (): Promise<void> => {
    for (const one of reserved) await one.release();
  };
  const vips = reserved.map(({ view }) => view.endpoint);
  const changed = rowAfter(context, after, vips, removed);
  try {
    await shareChange(context, row, changed);
  } catch (error) {
    await release();
    throw error;
  }
  await storeAndApply(context, { before, after, added: vips, removed, puts: reserved.flatMap(({ puts }) => puts) }, async () => {
    await shareChange(context, changed, row);
    await release();
  });
}

export interface StoredChange {
  /** Null: the service is new. */
  readonly before: ServiceRecord | null;
  readonly after: ServiceRecord;
  readonly added: readonly EndpointRecord[];
  readonly removed: readonly EndpointRecord[];
  /** What else is stored with it. */
  readonly puts: readonly Put[];
}

/** Changes the service on this host. `undo` runs if that fails. The caller holds the service and, shared, the networks. */
export async function storeAndApply(context: Context, change: StoredChange, undo: () => Promise<void>): Promise<void> {
  const { before, after, added, removed, puts } = change;
  const { id, name } = after;
  const left = removed.map((endpoint) => viewEndpoint(context, endpoint));
  const keysOf = (endpoints: readonly EndpointRecord[]): string[] => endpoints.map((endpoint) => endpointKey(endpoint.id));
  const putsOf = (endpoints: readonly EndpointRecord[]): Put[] => endpoints.map((endpoint) => put(endpointKey(endpoint.id), endpoint));
  await commitThenApply(context, {
    what: `service ${name}`,
    pending: before === null ? [id] : [],
    created: before === null ? [id] : [],
    commit: async () => {
      try {
        return await commit(context, [put(serviceKey(id), after), ...putsOf(added), ...puts], keysOf(removed));
      } catch (error) {
        await attempt(context, `taking back service ${name}`, undo);
        throw error;
      }
    },
    apply: async () => {
      context.records.show([id]);
      if (after.ports.length > 0 && after.cluster) await settlePorts(context, after);
      if (after.ports.length > 0) notePorts(context);
      await settle(context, [id]);
    },
    release: async () => {
      await settleRest(context);
      await undo();
    },
    remedy: "remove it when the store is writable again",
  });
  for (const member of context.state.membersOfService(id)) followMember(context, member);
  await releaseVips(context, left);
  await settleRest(context);
}

/** For `choosePorts`: reserves nothing at addresses of other hosts. */
const ownAddressesOnly = (nat: PortNat | undefined): PortNat | undefined =>
  nat && {
    ephemeralPorts: () => nat.ephemeralPorts(),
    reserve: async (port) => {
      if (isOwnAddress(port.hostAddress)) await nat.reserve(port);
    },
  };

/** Writes the change for all hosts. Does nothing if it isn't a cluster service. */
async function shareChange({ cluster }: Context, before: ServiceRow | null, after: ServiceRow | null): Promise<void> {
  const row = after ?? before;
  if (row === null || cluster === undefined || cluster.self === null) return;
  refuseWorker({ cluster }, row.service, after === null ? "removed" : before === null ? "created" : "changed");
  await cluster.changeService({ before, after });
}
