// Makes the data path match the plan (plan/owners.ts). An operation stores its records, and calls `settle`. It doesn't have to know whom
// else they concern: a new sandbox may change the rules of others, the members of a service and the ports of links.
//
//   what has changed ─> the owners that have read it ─> their declarations ─ differ from the last ones? ─> data path, in one step
//
// So no packet is judged by half of a change, and nobody gets an address before the rules about its former owner are gone.
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Declaration, DeclareOptions } from "../../datapath/declarations.ts";
import { diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { Id } from "../../records/records.ts";
import { sandboxKey } from "../../store/keys.ts";
import { declarationOf, hasRules, hostOwnersOf, isGone, nameOwnersOf, ownersOf, ownersOfObject, SINGLE_OWNERS } from "../plan/owners.ts";
import { attempt } from "../state/commit.ts";
import type { ApplyContext } from "../state/context.ts";
import { endpointOwner, FAULTS, networkOwner, serviceOwner } from "../state/declared.ts";
import { HOST, HOST_PART } from "../state/inputs.ts";
import { firstLimits, followConnections } from "./first-allowlist.ts";
import { followPart, needsHost, requireRules, settleHost } from "./host-rules.ts";
import { publishMembers, reportMembers } from "./members.ts";
import { followPolicies } from "./policy-changes.ts";

type Changes = Map<string, Declaration | null>;

interface SettleOptions extends DeclareOptions {
  /**
   * Endpoints of other hosts (other-hosts.ts), declared in the same step. There may be tens of thousands, so nothing is remembered about
   * them here.
   */
  readonly remote?: ReadonlyMap<string, Declaration | null>;
  /** Called for each of them that the data path refuses. */
  readonly refused?: (owner: string, error: Error) => void;
}

/** While the connections of sandboxes with first limits are unknown, nothing else is declared. */
const pauses = new WeakMap<ApplyContext["declared"], Promise<void>>();

/**
 * Resolves when everything that has changed until now is applied. Throws if something isn't that these objects need; other failures are
 * logged.
 */
export async function settle(context: ApplyContext, ids: readonly Id[] = [], options: SettleOptions = {}): Promise<void> {
  const { declared } = context;
  const owners = ids.flatMap((id) => [...ownersOfObject(id), ...declared.namesAt(id)]);
  await settleOwners(context, new Set(owners), options);
}

/** The same for a caller that knows the owners. */
export async function settleOwners(context: ApplyContext, owners: ReadonlySet<string>, options: SettleOptions = {}): Promise<void> {
  const { declared, inputs, log } = context;
  for (const owner of owners) if (declared.errors.has(owner)) inputs.due.add(owner);
  if (declared.errors.has(HOST) && needsHost(context, owners)) inputs.due.add(HOST);
  const tried = new Set<string>();
  let isOpenedByOther = false;
  for (;;) {
    while (pauses.has(declared)) await pauses.get(declared);
    const changes = changesOf(context);
    const first = firstLimits(context, changes).filter(([owner]) => !tried.has(owner));
    if (first.length === 0) {
      // A concurrent change may have declared these owners, and still be opening their interfaces.
      isOpenedByOther = options.opened !== undefined && [...owners].some((owner) => declared.get(owner)?.done);
      const applied = declare(context, changes, isOpenedByOther ? { ...options, opened: () => {} } : options);
      // By the next turn of the event loop, another thread is already opening the interface that the caller waits for.
      if (options.opened !== undefined) await nextTurn();
      const [refused] = await Promise.all([applied, settleHost(context)]);
      for (const [owner, error] of refused)
        if (!owners.has(owner)) log("error", "the data path refuses a change", { owner, error: error.message });
      break;
    }
    for (const [owner] of first) tried.add(owner);
    for (const owner of changes.keys()) inputs.due.add(owner);
    const pause = followConnections(context, first).finally(() => pauses.delete(declared));
    pauses.set(declared, pause);
  }
  await throwFailure(context, owners);
  if (isOpenedByOther) options.opened?.();
  if (needsHost(context, owners)) await requireRules(context);
}

/** Like `settle`, where no failure may stop the caller. */
export async function settleRest(context: ApplyContext): Promise<void> {
  await attempt(context, "applying changes to the data path", () => settle(context));
}

/** Called when faults have begun or ended. Throws if the data path refuses them. */
export async function settleFaults(context: ApplyContext): Promise<void> {
  await settleOwners(context, new Set([FAULTS]));
}

/** Declares objects again that couldn't be removed. */
export async function showAgain(context: ApplyContext, ids: readonly Id[]): Promise<void> {
  context.records.show(ids);
  await settleRest(context);
}

/** On start, declares everything, and takes over the interfaces that an earlier daemon left. Returns what was refused, by owner. */
export async function settleAll(context: ApplyContext, options: SettleOptions): Promise<ReadonlyMap<string, Error>> {
  const { declared, inputs, records, state } = context;
  for (const id of state.networks.keys()) records.changedKeys.add(networkOwner(id));
  for (const id of state.endpoints.keys()) records.changedKeys.add(endpointOwner(id));
  for (const id of state.services.keys()) records.changedKeys.add(serviceOwner(id));
  for (const id of state.sandboxes.keys()) records.changedKeys.add(sandboxKey(id));
  for (const owner of SINGLE_OWNERS) inputs.due.add(owner);
  await settle(context, [], { ...options, adopts: true });
  return new Map(declared.errors);
}

/** Tries again what was refused, except interfaces, which would have to be configured too. */
export async function retry(context: ApplyContext): Promise<void> {
  const { declared, inputs } = context;
  for (const owner of declared.errors.keys())
    if (declared.get(owner)?.declaration.ports === undefined || isGone(context, owner)) inputs.due.add(owner);
  await settle(context);
}

/** What differs from the last declarations. */
function changesOf(context: ApplyContext): Changes {
  const { declared, inputs } = context;
  const changes: Changes = new Map();
  const services = new Set<Id>();
  followPolicies(context);
  findNewOwners(context);
  for (let owner = inputs.next(); owner !== undefined; owner = inputs.next()) {
    if (owner.startsWith(HOST_PART)) {
      followPart(context, owner);
      continue;
    }
    const declaration = compute(context, owner);
    if (declaration === undefined) continue;
    // After a refusal, the data path may have an earlier declaration than the last one.
    if (!declared.errors.has(owner) && isSame(declaration, declared.get(owner)?.declaration)) changes.delete(owner);
    else changes.set(owner, declaration);
    if (owner.startsWith(serviceOwner(""))) services.add(owner.slice(serviceOwner("").length));
  }
  noteShares(context);
  for (const id of services) {
    publishMembers(context, id);
    reportMembers(context, id);
  }
  return changes;
}

/** Nothing was computed for the owners of new records and hosts, so no input leads to them. */
function findNewOwners(context: ApplyContext): void {
  const { inputs, records, rows, state } = context;
  const add = (owners: readonly string[]): void => {
    for (const owner of owners) inputs.due.add(owner);
  };
  for (const key of records.changedKeys) {
    add(ownersOf(key));
    const id = key.slice(key.indexOf("/") + 1);
    const network = state.networks.get(id);
    if (network !== undefined) add(hostOwnersOf(context, network));
    const endpoint = state.endpoints.get(id);
    if (endpoint !== undefined && !records.isHidden(id)) add(nameOwnersOf(context, endpoint));
  }
  records.changedKeys.clear();
  const hosts = rows === undefined ? [] : rows.takeNewHosts();
  if (hosts?.length !== 0) for (const network of state.networks.values()) add(hostOwnersOf(context, network, hosts));
}

/** The key of the administrator's warning. */
const SHARES = "shares of policies";

/** Reports namespaces whose policies don't fit. */
function noteShares({ overShare: { needs }, warnings }: ApplyContext): void {
  const over = needs.map(({ namespace, groups, rules }) => `${namespace} (${Math.ceil(groups)} selectors, ${Math.ceil(rules)} rules)`);
  if (over.length === 0) return void warnings.delete(SHARES);
  const rulesFull = diagnostic("rules-full");
  const warning = rulesFull`the policies of namespace ${over.join(" and ")} don't fit on this host, so they allow nothing here: ${remedy`use fewer selectors, ports and addresses in them`}`;
  warnings.set(SHARES, warning);
}

/** What an owner has that is being withdrawn. */
const NOTHING: Declaration = {};

const isSame = (a: Declaration | null, b: Declaration = NOTHING): boolean =>
  a === null || b === NOTHING ? a === null && b === NOTHING : JSON.stringify(a) === JSON.stringify(b);

/** Undefined: it can't be computed, so the last declaration stays. */
function compute(context: ApplyContext, owner: string): Declaration | null | undefined {
  const { declared, forPlan, inputs, log } = context;
  try {
    const declaration = inputs.read(owner, () => declarationOf(forPlan, owner));
    // A hidden record counts as gone, because its removal announces nothing. If it is shown again, `findNewOwners` finds its owners.
    if (declaration === null && isGone(forPlan, owner)) inputs.forget(owner);
    return declaration;
  } catch (error) {
    const { message } = error as Error;
    if (declared.errors.get(owner)?.message !== message) log("error", "cannot compute what the data path needs", { owner, error: message });
    declared.errors.set(owner, error as Error);
    return undefined;
  }
}

/** Returns what the data path has refused, except for reasons that it has already given. */
async function declare(context: ApplyContext, found: Changes, options: SettleOptions): Promise<ReadonlyMap<string, Error>> {
  const { datapath, declared } = context;
  const { remote = new Map<string, Declaration | null>(), refused } = options;
  const news = new Map<string, Error>();
  if (found.size + remote.size === 0) {
    options.opened?.();
    return news;
  }
  const changes = ordered(context, found);
  const before = new Map(Array.from(changes.keys(), (owner) => [owner, declared.get(owner)?.declaration]));
  const all = remote.size === 0 ? changes : new Map([...changes, ...remote]);
  const apply = async (): ReturnType<typeof datapath.declareAll> => {
    try {
      if (changes.size > 0) context.door.host?.followAllowlists?.();
    } catch (error) {
      // An allowlist may open the gateway, and so the door. Its rules only apply once the door knows that the sandbox is limited.
      if ([...changes.values()].some((one) => one?.rules?.length)) throw error;
    }
    return await datapath.declareAll(all, options);
  };
  const done = apply().catch((error: Error) => new Map(Array.from(all.keys(), (owner) => [owner, error])));
  for (const [owner, declaration] of changes) declared.set(owner, { declaration: declaration ?? NOTHING, done });
  const failures: ReadonlyMap<string, Error> = await done;
  if (refused !== undefined) for (const [owner, error] of failures) if (remote.has(owner)) refused(owner, error);
  const closed: Changes = new Map();
  for (const [owner, declaration] of changes) {
    if (declared.get(owner)?.done !== done) continue; // a later change decides
    const failure = failures.get(owner);
    const current = failure === undefined ? (declaration ?? NOTHING) : before.get(owner);
    if (current === undefined || current === NOTHING) declared.delete(owner);
    else declared.set(owner, { declaration: current, done: null });
    if (failure === undefined) declared.errors.delete(owner);
    else {
      if (declared.errors.get(owner)?.message !== failure.message) news.set(owner, failure);
      declared.errors.set(owner, failure);
      const rest = declaration && withoutRules(owner, declaration, current);
      if (rest !== undefined && rest !== null) closed.set(owner, rest);
    }
  }
  if (closed.size > 0) await close(context, closed);
  return news;
}

/** If the data path has to apply them one by one, rules need the ports that they are about, before and after the change. */
function ordered({ declared }: ApplyContext, changes: Changes): Changes {
  const rank = ([owner, declaration]: [string, Declaration | null]): number => {
    const { domains = [], ports = [] } = declaration ?? declared.get(owner)?.declaration ?? NOTHING;
    const needed = domains.length > 0 ? 2 : ports.length > 0 ? 1 : 0;
    return declaration === null ? (needed === 0 ? -10 : needed) : -needed;
  };
  return new Map([...changes].sort((a, b) => rank(a) - rank(b)));
}

/**
 * Rules that can't be replaced may allow clients that have another sandbox's address by now. So nothing is allowed until the next attempt.
 */
async function close({ datapath, declared }: ApplyContext, closed: Changes): Promise<void> {
  const failures = await datapath.declareAll(closed);
  for (const [owner, declaration] of closed) if (!failures.has(owner)) declared.set(owner, { declaration: declaration!, done: null });
}

/** Undefined: the owner has no rules that could be outdated. */
const withoutRules = (owner: string, declaration: Declaration, current: Declaration | undefined): Declaration | undefined =>
  declaration.rules === undefined || !hasRules(owner) || (declaration.ports !== undefined && current === undefined)
    ? undefined
    : { ...declaration, rules: [] };

/** Throws the first reason why the data path lacks something that these owners need. */
async function throwFailure({ declared }: ApplyContext, owners: Iterable<string>): Promise<void> {
  for (const owner of owners) {
    await declared.get(owner)?.done;
    const failure = declared.errors.get(owner);
    if (failure !== undefined) throw failure;
  }
}
