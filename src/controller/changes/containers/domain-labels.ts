// Gives containers the service that their labels ask for: with the domains of `weft.domain`, and the options of views/service-labels.ts.
//
//   no service has the name        it is created, and labelled-services.ts removes it again
//   labels made the service        its domains, options and networks follow the labels of its members
//   a user made the service        it gets the domains that it lacks
//
// Everything follows from the stored labels, so a step can be repeated at any time, and the next daemon continues after a crash.

import { alreadyExists, forbidden, WeftError } from "../../../base/errors.ts";
import { type Domain, domainSpec, domainText, isSamePlace, parseDomains } from "../../../net/domain.ts";
import { hasDomains } from "../../../records/domains.ts";
import { DOOR } from "../../../records/doors.ts";
import type { Id, NetworkRecord, SandboxRecord, ServiceRecord } from "../../../records/records.ts";
import { type Context, labelWarning } from "../../state/context.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import {
  DOMAIN_LABEL,
  hasMembers,
  hasMembersElsewhere,
  isDisposable,
  isMadeByLabels,
  labelledDomains,
  madeLabel,
  SERVICE_LABEL,
  serviceNameOf,
  serviceNetworksOf,
  unclaimedDomains,
  wantsOptions,
  wantsService,
} from "../../views/domain-labels.ts";
import { serviceNamed } from "../../views/doors.ts";
import { networksOf, refuseOtherNetworks } from "../../views/membership.ts";
import {
  hasTakenOptions,
  OPTION_GROUPS,
  OPTION_LABELS,
  optionChange,
  optionFlags,
  readOptions,
  shellWord,
} from "../../views/service-labels.ts";
import { serviceOf } from "../../views/services.ts";
import { updateSandbox } from "../sandboxes/update.ts";
import { createService, removeService, updateService } from "../services/change.ts";
import { domainPortOf, hasChosenPort, needsPort, withPort } from "./domain-port.ts";
import { expireLabelled, takeDomains, unclaimedSinceOf } from "./labelled-services.ts";

/** Call this when a container has started, or joined a network. A refusal becomes a warning, and the container runs anyway. */
export const applyDomainLabel = (context: Context, id: Id): Promise<void> => followLabel(context, id, true);

/** Retries what was refused, and removes what labels no longer ask for. Call this every few seconds. */
export async function followDomainLabels(context: Context): Promise<void> {
  for (const { id } of [...context.state.sandboxes.values()].filter(wantsService)) await followLabel(context, id, false);
  await expireLabelled(context);
}

function followLabel(context: Context, id: Id, isNew: boolean): Promise<void> {
  const { state, pending, warnings } = context;
  return context.locks.run([exclusive(LABELS_LOCK)], async () => {
    const sandbox = state.sandboxes.get(id);
    if (sandbox === undefined || pending.has(id)) return;
    try {
      await lead(context, sandbox, isNew || warnings.has(labelWarning(id)));
      warnings.delete(labelWarning(id));
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      if (state.sandboxes.has(id)) report(context, sandbox, error.message);
    }
  });
}

function report(context: Context, sandbox: SandboxRecord, reason: string): void {
  const { id, name } = sandbox;
  const given = [DOMAIN_LABEL, ...OPTION_LABELS].filter((label) => sandbox.labels[label]);
  const warning = `${given.length === 1 ? `the label ${given[0]}` : "a label"} of container ${name} has no effect yet: ${reason}`;
  if (context.warnings.get(labelWarning(id)) === warning) return;
  context.warnings.set(labelWarning(id), warning);
  const service = serviceNameOf(sandbox);
  context.log("warn", "cannot set up the service that a container's labels define", { sandbox: name, service, reason });
  context.memberEvents.report("refuse", id, { name, service, serviceId: serviceNamed(context, service)?.id ?? "", reason });
}

async function lead(context: Context, sandbox: SandboxRecord, isNew: boolean): Promise<void> {
  const name = serviceNameOf(sandbox);
  const joined = serviceOf(context, sandbox);
  // A user has moved it to another service, which mustn't become public by that.
  if (joined !== null && joined.name !== name && !isMadeByLabels(joined)) return;
  if (name === DOOR) throw forbidden(`service ${DOOR} is the front door itself: name another service in the label ${SERVICE_LABEL}`);
  const networks = serviceNetworksOf(context, sandbox);
  const found = joined ?? serviceNamed(context, name);
  if (sandbox.labels[DOMAIN_LABEL] && (found === null || !hasDomains(found))) await context.door.host?.checkPorts?.(networks);
  const join = async ({ id }: ServiceRecord): Promise<void> => {
    unclaimedSinceOf(context).delete(id);
    if (context.state.sandboxes.get(sandbox.id)?.service?.id !== id) await updateSandbox(context, sandbox.id, { service: id });
  };
  const isReplaced = found === null || isLeftBehind(context, found, networks);
  const wanted = (): Promise<Wanted> => wantedDomains(context, sandbox, isReplaced ? null : found);
  if (isReplaced) {
    const created = await create(context, sandbox, networks, (await wanted()).domains, found);
    await join(created);
    return await takeOptions(context, created.id, sandbox);
  }
  if (joined === null) {
    const places = networks.map((network) => ({ network }));
    refuseOtherNetworks(context, found, sandbox.name, places);
    // A mistake in a new label doesn't take the site down. But a name alone is no reason to serve in a user's service.
    if (isMadeByLabels(found) || sandbox.labels[SERVICE_LABEL]) await join(found);
  }
  await change(context, found, networks, await wanted(), isNew || joined === null);
  if (joined === null) await join(found);
  // The previous daemon may have ended between creating the service and giving it its options.
  if (isMadeByLabels(found) && (isNew || joined === null || !hasTakenOptions(found))) await takeOptions(context, found.id, sandbox);
}

interface Wanted {
  readonly domains: readonly Domain[];
  /** Those whose port follows where the container listens, also long after its start. */
  readonly following: readonly Domain[];
}

async function wantedDomains(context: Context, sandbox: SandboxRecord, service: ServiceRecord | null): Promise<Wanted> {
  const given = sandbox.labels[DOMAIN_LABEL] ? parseDomains(sandbox.labels[DOMAIN_LABEL]) : [];
  const isChosen = given.some(needsPort) && (service === null || isMadeByLabels(service));
  const chosen = isChosen ? await domainPortOf(context, sandbox, service) : null;
  if (chosen === null) return { domains: given, following: [] };
  const present = (domain: Domain): Domain | undefined => service?.domains?.find((one) => isSamePlace(one, domain));
  const domains = given.map((one) => withPort(one, chosen, present(one)));
  // Otherwise members that listen at different ports would take turns.
  const isNewest =
    service !== null &&
    !hasMembersElsewhere(context, service) &&
    context.state.membersOfService(service.id).every(({ createdAt }) => createdAt <= sandbox.createdAt);
  const follows = (one: Domain, at: number): boolean => isNewest && needsPort(given[at]!) && hasChosenPort(present(one) ?? one, chosen);
  return { domains, following: domains.filter(follows) };
}

/** A worker leaves the cluster's services to managers, and label-warnings.ts shows the command. */
async function takeOptions(context: Context, id: Id, sandbox: SandboxRecord): Promise<void> {
  const failures: unknown[] = [];
  for (const group of wantsOptions(sandbox) ? OPTION_GROUPS : []) {
    const service = context.state.services.get(id);
    if (service === undefined || (service.cluster && context.cluster?.self?.isManager === false)) return;
    const request = optionChange(service, sandbox.labels, group);
    if (request !== null) await updateService(context, id, request).catch((error) => failures.push(error));
  }
  if (failures.length > 0) throw failures[0];
}

/** Reports whether the service is that of an earlier container, which was on other networks. */
const isLeftBehind = (context: Context, service: ServiceRecord, networks: readonly NetworkRecord[]): boolean =>
  isDisposable(context, service) &&
  !hasMembers(context, service) &&
  !networksOf(context, service).some(({ id }) => networks.some((one) => one.id === id));

async function create(
  context: Context,
  sandbox: SandboxRecord,
  networks: readonly NetworkRecord[],
  domains: readonly Domain[],
  replaced: ServiceRecord | null,
): Promise<ServiceRecord> {
  const name = serviceNameOf(sandbox);
  if (networks.every(({ cluster }) => cluster)) {
    const flags = [
      ...networks.map((network) => `--network ${network.name}`),
      ...(domains.length === 0 ? [] : [`--domain ${argument(domains)}`]),
      ...(wantsOptions(sandbox) ? optionFlags(readOptions(sandbox.labels).texts, "create") : []),
    ];
    askManager(context, `\`weft service create ${flags.join(" ")} ${name}\``);
  }
  const request = { name, networks: networks.map(({ id }) => ({ network: id })), domains, labels: madeLabel(domains) };
  return await withFreeDomains(context, replaced, domains, async () => {
    if (replaced !== null) await removeService(context, replaced.id);
    return (await createService(context, request)).service;
  });
}

/** Only a new member removes domains and changes their options, so hosts whose containers have different labels don't take turns. */
async function change(
  context: Context,
  service: ServiceRecord,
  networks: readonly NetworkRecord[],
  { domains: wanted, following }: Wanted,
  isNew: boolean,
): Promise<void> {
  const { id, name, cluster, domains = [] } = service;
  const missing = wanted.filter((one) => !isAmong(domains, one));
  const labelled = labelledDomains(service);
  const isChanged = (one: Domain): boolean => labelled.some((other) => isSamePlace(other, one) && domainSpec(other) !== domainSpec(one));
  const domainAdd = [...missing, ...(isNew ? wanted : following).filter(isChanged)];
  if (cluster && domainAdd.length > 0) askManager(context, `\`weft service update --domain-add ${argument(domainAdd)} ${name}\``);
  if (cluster && context.cluster?.whyNoManager()) return;
  const domainRemove = isNew ? unclaimedDomains(context, service) : [];
  const present = networksOf(context, service).map((network) => network.id);
  const lacking = isMadeByLabels(service) ? networks.filter((one) => one.cluster === cluster && !present.includes(one.id)) : [];
  if (domainAdd.length + domainRemove.length + lacking.length === 0) return;
  const labelAdd = isMadeByLabels(service) ? madeLabel([...labelled.filter((one) => !isAmong(domainRemove, one)), ...missing]) : {};
  const request = { domainAdd, domainRemove, labelAdd, networkAdd: lacking.map((one) => ({ network: one.id })) };
  await withFreeDomains(context, service, missing, () => updateService(context, id, request));
}

/** Runs `work` after other services have given up those of the domains that their labels no longer ask for. */
async function withFreeDomains<T>(
  context: Context,
  own: ServiceRecord | null,
  domains: readonly Domain[],
  work: () => Promise<T>,
): Promise<T> {
  const others = [...context.state.services.values()].filter(({ id }) => id !== own?.id);
  const holders = others.flatMap((service) => {
    const held = labelledDomains(service).filter((one) => isAmong(domains, one));
    return held.length === 0 ? [] : [{ service, held }];
  });
  for (const { service, held } of holders) {
    const free = isDisposable(context, service) ? unclaimedDomains(context, service) : [];
    const kept = held.find((one) => !isAmong(free, one));
    if (kept === undefined) continue;
    throw alreadyExists(
      `${domainText(kept)} already routes to service ${service.name}: add a path, or join that service with the label ${SERVICE_LABEL}=${service.name}`,
    );
  }
  const move = async (): Promise<T> => {
    for (const { service, held } of holders) await takeDomains(context, service, held);
    return await work();
  };
  // In between, there may be no domain at all, and the door would close its ports.
  return await (context.door.host?.unchangedDuring(move) ?? move());
}

/** Throws on a worker of a cluster. */
function askManager({ cluster }: Pick<Context, "cluster">, command: string): void {
  const reason = cluster?.self?.isManager === false ? cluster.whyNoManager() : null;
  if (reason !== null) throw forbidden(`${reason}. The command is ${command}`);
}

const isAmong = (domains: readonly Domain[], domain: Domain): boolean => domains.some((one) => isSamePlace(one, domain));

const argument = (domains: readonly Domain[]): string => shellWord(domains.map(domainSpec).join(","));
