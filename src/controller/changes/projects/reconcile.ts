// Compares what containers ask for with the services that exist, and applies the differences.
//
//   containers ─> this host's claims ─> rows ─> wanted.ts ─> this host's services, and on one manager the cluster's ─> members, warnings
//
// Everything follows from stored state, so a pass can be repeated at any time, and the next daemon continues after a crash. A refusal
// becomes a warning, the container runs anyway, and the next pass tries again.

import { isDeepStrictEqual } from "node:util";
import { systemTimers, type Timers } from "../../../base/clock.ts";
import { WeftError } from "../../../base/errors.ts";
import { type Job, job } from "../../../base/jobs.ts";
import { type Diagnostic, diagnostic } from "../../../diagnostics/diagnostic.ts";
import { isRestricted } from "../../../net/access.ts";
import { domainSpec, domainText } from "../../../net/domain.ts";
import { differenceOf, whyKeptOut } from "../../../projects/access.ts";
import { DOMAIN_LABEL, isMadeByLabels, OPTION_LABELS, projectOf, serviceNameOf } from "../../../projects/labels.ts";
import { type Ask, giverOf } from "../../../projects/matching.ts";
import { type Wanted, type WantedService, wanted } from "../../../projects/wanted.ts";
import { composeNamesOf } from "../../../records/projects.ts";
import type { Id, SandboxRecord } from "../../../records/records.ts";
import { SANDBOX_PREFIX } from "../../../store/keys.ts";
import { settleRest } from "../../apply/settle.ts";
import { followSpares } from "../../apply/spares.ts";
import { isHeldBack } from "../../plan/spares.ts";
import { type Context, labelWarning } from "../../state/context.ts";
import { exclusive, LABELS_LOCK } from "../../state/locks.ts";
import { allProjects, changeProject, projectRows, projectsOf } from "../../state/projects.ts";
import { factsOf, inTheWay, leadsCluster } from "../../views/claims.ts";
import { closedPlaces, serviceNamed, servicesWithDomains } from "../../views/doors.ts";
import { guardedServices } from "../../views/inherited-access.ts";
import { usedByPolicies } from "../../views/label-warnings.ts";
import { enlistRefused } from "../containers/membership.ts";
import { followRenames } from "../containers/renames.ts";
import { updateSandbox } from "../sandboxes/update.ts";
import { followContainers, followsLabels, publishClaims, readDomains } from "./claims.ts";
import { forgetOutdated, noteRivals, retireService, returns } from "./kept-services.ts";
import { followOwners } from "./owners.ts";
import { refusalOf, setUp, takeDomains } from "./services.ts";
import { withdrawSpares } from "./spares.ts";

const PAUSE_MS = 50;

/** Why labels have no effect. What the plan and other hosts say is text. */
type Reason = WeftError | string;
const textOf = (reason: Reason): string => (reason instanceof WeftError ? reason.message : reason);

/** Call this when a container has started, or joined a network. */
export function applyDomainLabel(context: Context, id: Id): Promise<void> {
  return context.locks.run([exclusive(LABELS_LOCK)], () => pass(context, (one) => one === id));
}

/** Call this every few seconds. */
export function followDomainLabels(context: Context): Promise<void> {
  return context.locks.run([exclusive(LABELS_LOCK)], () => pass(context, () => true));
}

/** From now on, passes also follow changes of containers and of the cluster's rows. */
export function followProjects(context: Context, timers: Timers = systemTimers): Pick<Job, "end"> {
  const book = projectsOf(context);
  const passes = job("projects", () => context.locks.run([exclusive(LABELS_LOCK)], () => pass(context, () => false)), {
    pauseMs: PAUSE_MS,
    timers,
  });
  // The door doesn't wait for the first pass, so the stored claims say what was closed under the last daemon.
  const plan = wanted(factsOf(context));
  closeSites(context, plan, (ask) => plan.refusals.get(ask) ?? null);
  book.changed = () => passes.cause();
  const unwatch = context.store.watch(SANDBOX_PREFIX, (changes) => {
    const isOfContainer = (value: unknown): boolean => (value as Partial<SandboxRecord> | null)?.engine !== undefined;
    if (changes.some(({ deleted, value }) => (deleted ? book.claims.size > 0 : isOfContainer(value)))) passes.cause();
  });
  return {
    end() {
      unwatch();
      return passes.end();
    },
  };
}

/** The caller holds `LABELS_LOCK`. */
async function pass(context: Context, looksAt: (id: Id) => boolean): Promise<void> {
  if (followSpares(context)) await settleRest(context);
  await followContainers(context, looksAt);
  await followRenames(context);
  await bringBack(context);
  if (isIdle(context)) {
    Object.assign(projectsOf(context), { refusedDomains: [], closed: new Map() });
    if (notePlaces(context)) await context.door.host?.follow?.();
    return;
  }
  await withdrawSpares(context);
  const unsent = await publishClaims(context, factsOf(context));
  const leads = leadsCluster(context);
  if (leads) await followOwners(context);
  const isOurs = (isShared: boolean): boolean => leads || !isShared;
  let plan = planOf(context);
  const renamed = inTheWay(context);
  const retired = [...plan.retired, ...renamed].filter(({ record }) => isOurs(record.cluster));
  const failures = new Map<string, WeftError>();
  const created = new Set<WantedService>();
  const apply = async (): Promise<void> => {
    for (const { record } of retired) await tidy(context, record.name, retireService(context, record.id));
    if (retired.length > 0) plan = planOf(context);
    for (const service of plan.services.filter(({ isShared }) => isOurs(isShared))) {
      const isFree = context.state.serviceByName(service.name) === undefined;
      const reason = await refusalOf(setUp(context, service));
      if (isFree) created.add(service);
      if (reason !== null) failures.set(service.name, reason);
    }
  };
  // A service that moves to another network is gone for a moment, in which the door would close its ports.
  await ((retired.length > 0 && context.door.host?.unchangedDuring(apply)) || apply());
  if (renamed.some(({ record }) => !context.state.services.has(record.id))) projectsOf(context).nameFreed();
  for (const { from, domains } of plan.expired)
    if (isOurs(from.record.cluster)) await tidy(context, from.record.name, takeDomains(context, from.record.id, domains));
  await tidy(context, "", noteRivals(context, [...plan.refusals.keys()]));
  await tidy(context, "", forgetOutdated(context));
  if (leads) await tidy(context, "", shareFailures(context, plan, failures));
  const whyNot = (ask: Ask): Reason | null => {
    const service = plan.services.find(({ asks }) => asks.includes(ask));
    const own = plan.refusals.get(ask) ?? failures.get(service?.name ?? "") ?? (ask.isOwn ? unsent.get(ask.project) : undefined);
    return own ?? (service === undefined || isOurs(service.isShared) ? null : whyWaiting(context, service, ask));
  };
  // Members only join once this host's door has all new restrictions.
  if (closeSites(context, plan, whyNot)) await Promise.all([context.door.host?.follow?.(), settleRest(context)]);
  await followMembers(context, plan, created, whyNot);
  await enlistRefused(context);
}

/** Most hosts without Compose have nothing to compare. */
const isIdle = (context: Context): boolean =>
  projectsOf(context).claims.size + allProjects(context).length + (projectRows(context)?.claims().length ?? 0) === 0 &&
  ![...context.state.services.values()].some(isMadeByLabels);

function planOf(context: Context): Wanted {
  const facts = factsOf(context);
  const plan = wanted(facts);
  const { unusedSince } = projectsOf(context);
  for (const id of unusedSince.keys()) if (!plan.unused.has(id)) unusedSince.delete(id);
  for (const id of plan.unused) if (!unusedSince.has(id)) unusedSince.set(id, facts.nowMs);
  return plan;
}

/** Another manager may have been faster, or may not answer. */
async function tidy(context: Context, service: string, work: Promise<unknown>): Promise<void> {
  const reason = await refusalOf(work);
  if (reason !== null) context.log("info", "cannot clean up after a project's containers: retrying", { service, reason: reason.message });
}

async function bringBack(context: Context): Promise<void> {
  const failed = new Map<string, Diagnostic>();
  for (const [name, step] of returns(context)) {
    const reason = await refusalOf(step());
    if (reason !== null)
      failed.set(
        `return of service ${name}`,
        diagnostic("service-not-restored", name)`service ${name} can't return to the network of its project yet: ${reason}`,
      );
  }
  for (const [key, { code }] of context.warnings) if (code === "service-not-restored") context.warnings.delete(key);
  for (const [key, warning] of failed) context.warnings.set(key, warning);
}

/** Tells the other hosts why their services couldn't be set up. They find out the rest by themselves. */
async function shareFailures(context: Context, { services }: Wanted, failures: ReadonlyMap<string, WeftError>): Promise<void> {
  const rows = projectRows(context);
  if (rows === undefined) return;
  const failed = services.flatMap(({ name, isShared, asks }) =>
    isShared && failures.has(name) ? asks.filter(({ isOwn }) => !isOwn).map((ask) => [ask, failures.get(name)!.message] as const) : [],
  );
  for (const name of new Set([...failed.map(([{ project }]) => project), ...rows.projects().keys()])) {
    const own = failed.flatMap(([ask, reason]) => (ask.project === name ? [[giverOf(ask), reason] as const] : []));
    await changeProject(context, name, true, ({ refusals: _, ...rest }) => ({
      ...rest,
      ...(own.length > 0 && { refusals: Object.fromEntries(own) }),
    }));
  }
}

/** Why a service that a manager sets up lacks what the claim asks for. Null: it doesn't, or only for a moment. */
function whyWaiting(context: Context, { live, domainAdd }: WantedService, ask: Ask): string | null {
  const { cluster } = context;
  const refusal = cluster?.projectRows?.projects().get(ask.project)?.refusals?.[giverOf(ask)];
  if (refusal !== undefined || (live !== null && domainAdd.length === 0)) return refusal ?? null;
  return cluster?.isConnected ? null : "no manager of the cluster can be reached";
}

/** Notes which services and places mustn't have visitors. Reports whether that or a restriction is new to this host's door. */
function closeSites(context: Context, plan: Wanted, whyNot: (ask: Ask) => Reason | null): boolean {
  noteRefusedDomains(context, plan, whyNot);
  const book = projectsOf(context);
  const closed = new Map<Id, string>();
  let hasNews = false;
  for (const { name, live, closed: reason, asked, asks, domainAdd } of plan.services) {
    const service = context.state.services.get(live?.record.id ?? "");
    if (service === undefined) continue;
    const lack = differenceOf(service.domains ?? [], asked);
    hasNews ||= lack === null && domainAdd.some(isRestricted);
    if (reason !== null) closed.set(service.id, reason);
    if (reason !== null || lack === null) continue;
    const remedy = domainAdd.length > 0 ? "a manager is about to add it" : "add it with `weft service update --domain-add`";
    closed.set(
      service.id,
      `a label has ${lack}, but service ${name} doesn't: ${textOf(asks.map(whyNot).find((one) => one !== null) ?? remedy)}`,
    );
  }
  hasNews ||= !isDeepStrictEqual([...closed.keys()], [...book.closed.keys()]);
  book.closed = closed;
  closePorts(context);
  return notePlaces(context) || hasNews;
}

/** Tells the plan whose published ports only admit the host. That includes a path whose site hasn't started yet. */
function closePorts(context: Context): void {
  const withGaps = guardedServices(context, servicesWithDomains(context)).filter(({ domains }) => domains!.some(({ gap }) => gap));
  const ids = new Set([...projectsOf(context).closed.keys(), ...withGaps.map(({ id }) => id)]);
  for (const id of context.door.closed.keys()) if (!ids.has(id)) context.door.closed.delete(id);
  for (const id of ids) context.door.closed.set(id, true);
}

/** Reports whether other places are closed than at the last call, or inherit other restrictions. */
function notePlaces(context: Context): boolean {
  const book = projectsOf(context);
  const before = book.closedPlaces;
  const domains = guardedServices(context, servicesWithDomains(context)).flatMap(({ domains }) => domains!);
  book.closedPlaces = [
    ...closedPlaces(context).map(({ domain }) => domainText(domain)),
    ...domains.flatMap((one) => (one.gap ? `${domainText(one)} ${one.gap.isInProject}` : one.inherited ? domainSpec(one) : [])),
  ];
  return !isDeepStrictEqual(before, book.closedPlaces);
}

/** Lets this host's containers join or leave their services, and warns about those whose labels have no effect. */
async function followMembers(
  context: Context,
  plan: Wanted,
  created: ReadonlySet<WantedService>,
  whyNot: (ask: Ask) => Reason | null,
): Promise<void> {
  const { state } = context;
  const asks = [...plan.services.flatMap((one) => one.asks), ...plan.refusals.keys()].filter(({ isOwn }) => isOwn);
  for (const { id } of [...state.sandboxes.values()]) {
    const sandbox = state.sandboxes.get(id);
    if (sandbox === undefined || sandbox.isUnnamed || !followsLabels(context, sandbox)) continue;
    const [project, composeName] = [projectOf(sandbox), composeNamesOf(sandbox)?.composeName];
    const ask = asks.find((one) => one.project === project && one.composeName === composeName);
    const planned = plan.services.find((one) => ask !== undefined && one.asks.includes(ask));
    // A service that a manager has just created may be another one of that name. The next pass finds out.
    const isKnown = planned !== undefined && (planned.live !== null || created.has(planned));
    const service = isKnown ? state.serviceByName(planned.name) : undefined;
    const given = readDomains(context, sandbox);
    const mistake = typeof given === "string" ? given : null;
    const keptOut = whyKeptOut(
      sandbox,
      (service ?? state.services.get(sandbox.service?.id ?? ""))?.domains ?? [],
      usedByPolicies(context, id),
    );
    const isWelcome = service !== undefined && keptOut === null && !isHeldBack(context, sandbox, service);
    const mayJoin = isWelcome && (mistake === null || isMadeByLabels(service) || ask!.isNamed);
    const leaves = (keptOut !== null || (ask !== undefined && plan.diverged.has(ask))) && sandbox.service !== null;
    const change = leaves ? "" : mayJoin && sandbox.service?.id !== service.id ? service.id : null;
    const failure = change === null ? null : await refusalOf(updateSandbox(context, id, { service: change }));
    if (state.sandboxes.has(id)) report(context, sandbox, mistake || (ask && whyNot(ask)) || keptOut || failure);
  }
}

function report(context: Context, sandbox: SandboxRecord, reason: Reason | null): void {
  const { id, name } = sandbox;
  if (reason === null) return void context.warnings.delete(labelWarning(id));
  const given = [DOMAIN_LABEL, ...OPTION_LABELS].filter((label) => sandbox.labels[label]);
  const warn = diagnostic("labels-refused", name);
  const warning = warn`${given.length === 1 ? `the label ${given[0]}` : "a label"} of container ${name} has no effect yet: ${reason}`;
  if (isDeepStrictEqual(context.warnings.get(labelWarning(id)), warning)) return;
  context.warnings.set(labelWarning(id), warning);
  const service = serviceNameOf(sandbox);
  context.memberEvents.report("refuse", id, { name, service, serviceId: serviceNamed(context, service)?.id ?? "", reason: textOf(reason) });
}

function noteRefusedDomains(context: Context, plan: Wanted, whyNot: (ask: Ask) => Reason | null): void {
  const served = new Set([...context.state.services.values()].flatMap(({ domains = [] }) => domains.map(domainText)));
  const asks = new Set([...plan.services.flatMap((one) => one.asks), ...plan.refusals.keys()]);
  projectsOf(context).refusedDomains = [...asks].flatMap((ask) => {
    const reason = ask.isStopped ? null : whyNot(ask);
    const service = ask.composeName === undefined ? ask.name : giverOf(ask);
    const domains = reason === null ? [] : (ask.domains ?? ask.places ?? []).filter((one) => !served.has(domainText(one)));
    return domains.map((domain) => ({
      domain,
      service,
      host: ask.hostName,
      reason: textOf(reason!),
      ...(!ask.mayDeploy && { isUntrusted: true as const }),
    }));
  });
}
