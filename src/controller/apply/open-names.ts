// Opens the addresses of names to the sandboxes that look them up, and closes them. An answer waits until the engine has rules for its
// addresses.

import { systemTimers, within } from "../../base/clock.ts";
import type { WeftError } from "../../base/errors.ts";
import { render } from "../../base/phrase.ts";
import { diagnostic, label } from "../../diagnostics/diagnostic.ts";
import type { NameQuestion } from "../../policy/name-checks.ts";
import { NameChecks } from "../../policy/name-checks.ts";
import type { LookedUp, OpenAddress } from "../../policy/open-names.ts";
import { isComposeName, readEgress } from "../../policy/words.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { belongsTo, nameRules, opensName } from "../plan/allowlists.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { isOwnSite, leadsToOtherHost } from "../plan/own-sites.ts";
import { doorRewrites } from "../plan/stand-ins.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext } from "../state/context.ts";
import { endpointOwner, nameOwner, neighboursOwner } from "../state/declared.ts";
import { featureState } from "../state/features.ts";
import { HOST_PART } from "../state/inputs.ts";
import { meaningOf } from "../views/listed-names.ts";
import { requireRules } from "./host-rules.ts";
import { allInUse, excess, OverShare, oldest } from "./name-shares.ts";
import { settleOwners } from "./settle.ts";

/** Work that closes names of a sandbox that exceeds its share (name-shares.ts), or refuses to for a while. */
const closingNamesOf = featureState(() => new Map<Id, Promise<void>>());
export const nameChecksOf = featureState(({ openNames }: Pick<ApplyContext, "openNames">) => new NameChecks(openNames));

const WARNING_KEY = "names";
const LOOKUP_MS = 2000;

/** Resolves when the sandbox can reach the addresses, if the name is allowed. */
export async function openAddresses(
  context: ApplyContext,
  { id }: SandboxRecord,
  name: string,
  addresses: readonly string[],
  isLocal: boolean,
): Promise<void> {
  const { declared, openNames, state, warnings } = context;
  const { refusals } = allowlistsOf(context);
  // The sandbox's lists may have changed since its query.
  const sandbox = state.sandboxes.get(id);
  if (sandbox === undefined || addresses.length === 0) return;
  if (!isLocal && meaningOf(context, sandbox, name) !== "outside") return;
  const isSite = addresses.some((address) => isOwnSite(context, id, name, address));
  if (!isSite && !opensName(context, sandbox, name, isLocal)) return;
  const looked = addresses.map((address) => ({ name, address, isLocal }));
  const isMissing = (one: LookedUp): boolean =>
    ownersOf(context, id, one).some((owner) => !declared.has(owner) || declared.errors.has(owner));
  const missing = looked.filter(isMissing);
  const closed = missing.filter(({ address }) => openNames.find(id, name, address) === undefined);
  const isNewAtDoor = missing.some(({ address }) => isSite || leadsToOtherHost(context, name, address));
  try {
    // The door must know of the list before the sandbox can reach it.
    if (isNewAtDoor) context.door.host?.followAllowlists?.();
    await makeRoom(context, sandbox, missing);
    openNames.open(id, looked);
    if (isNewAtDoor) await prepareDoor(context, sandbox);
    follow(context, id, missing);
    // Another query may be opening some of them.
    await settleOwners(context, new Set(looked.flatMap((one) => ownersOf(context, id, one))));
    if (missing.length > 0) warnings.delete(WARNING_KEY);
  } catch (error) {
    if (error instanceof OverShare) refusals.add(id, { destination: name, by: OverShare.reason });
    else warn(context, sandbox, name, error as WeftError);
    await close(
      context,
      closed.flatMap(({ address }) => openNames.find(id, name, address) ?? []),
    );
    throw error;
  }
}

/** Throws unless the sandbox will arrive at the cluster's door with its stand-in address (plan/stand-ins.ts). */
async function prepareDoor(context: ApplyContext, sandbox: SandboxRecord): Promise<void> {
  if (doorRewrites(context.forPlan, sandbox).standIns.length === 0) return;
  context.inputs.due.add(HOST_PART + sandbox.id);
  await settleOwners(context, new Set([HOST_PART + sandbox.id]));
  await requireRules(context);
  await context.door.host?.untilAllowlistsSpread?.();
}

const ownersOf = ({ state }: Pick<ApplyContext, "state">, sandbox: Id, looked: Pick<LookedUp, "name" | "address">): string[] =>
  state.endpointsOfSandbox(sandbox).map((endpoint) => nameOwner(endpoint.id, looked));

/** Notes that these addresses were opened or closed. */
function follow(context: ApplyContext, sandbox: Id, changed: readonly Pick<LookedUp, "name" | "address">[]): void {
  for (const one of changed) for (const owner of ownersOf(context, sandbox, one)) context.inputs.due.add(owner);
}

/**
 * Opens the addresses of names that are new in a list, before the list applies: the sandbox may already have connections there that
 * something else allowed. Servers that don't answer are skipped.
 */
export async function openListed(
  { inputs, log, names, state }: Pick<ApplyContext, "inputs" | "log" | "names" | "state">,
  before: Pick<SandboxRecord, "egress">,
  { id, name: sandbox, egress = [] }: SandboxRecord,
): Promise<void> {
  const words = egress.filter((word) => before.egress?.includes(word) !== true);
  const listed =
    words.length === 0
      ? []
      : readEgress(words).flatMap((one) => (one.kind === "name" && !one.below && !isComposeName(one.name) ? one.name : []));
  if (listed.length === 0 || names.lookUp === undefined) return;
  const held = state.endpointsOfSandbox(id).flatMap((endpoint) => [endpointOwner(endpoint.id), neighboursOwner(endpoint.id)]);
  for (const owner of held) inputs.held.add(owner);
  const looked = names
    .lookUp(id, listed)
    .catch((error: Error) => log("warn", `cannot look up the names in the new allowlist of sandbox ${sandbox}: ${error.message}`));
  await within(systemTimers, LOOKUP_MS, looked);
  for (const owner of held) inputs.held.delete(owner);
}

/** How long a sandbox with connections to nearly all of its addresses gets no new ones. */
const REFUSED_MS = 1000;

/** Closes addresses if the sandbox would exceed its share. Its DNS questions wait for the same change. */
async function makeRoom(context: ApplyContext, sandbox: SandboxRecord, missing: readonly LookedUp[]): Promise<void> {
  if (missing.length === 0) return;
  const { declared } = context;
  const closingNames = closingNamesOf(context);
  const { id } = sandbox;
  const more = viewEndpoints(context, sandbox).flatMap((view) =>
    missing.filter((one) => !declared.has(nameOwner(view.endpoint.id, one))).flatMap(nameRules(context, sandbox, view)),
  ).length;
  const over = more === 0 ? 0 : excess(context, sandbox, more);
  if (over === 0) return;
  const known = closingNames.get(id);
  if (known !== undefined) return await known;
  const run = async (): Promise<void> => {
    let isEnough = true;
    try {
      const found = await oldest(context, id, over);
      isEnough = found.isEnough;
      await close(context, found.over);
      if (found.over.length === 0) throw allInUse(sandbox);
    } finally {
      closingNames.delete(id);
      if (!isEnough) refuseRoom(context, sandbox);
    }
  };
  const done = run();
  closingNames.set(id, done);
  await done;
}

/** The engine's connections are read for each attempt, so the next attempt has to wait. */
function refuseRoom(context: ApplyContext, sandbox: SandboxRecord): void {
  const closingNames = closingNamesOf(context);
  const refusal = Promise.reject(allInUse(sandbox));
  refusal.catch(() => {});
  closingNames.set(sandbox.id, refusal);
  setTimeout(() => closingNames.delete(sandbox.id), REFUSED_MS).unref();
}

/** A lack of room lasts, so it becomes a warning. Other failures are logged. */
function warn({ log, warnings }: ApplyContext, { name: sandbox }: SandboxRecord, name: string, error: WeftError): void {
  const warning = diagnostic("rules-full")`sandboxes with ${label("weft.egress")} get no answers for new names: ${error}`;
  if (error.code === "RESOURCE_EXHAUSTED") warnings.set(WARNING_KEY, warning);
  else log("warn", render(warning.phrase), { sandbox, name });
}

/**
 * Closes the addresses of Weft's own names that lead elsewhere. `leadsTo`: where they lead. A sandbox's address stays open as long as it
 * has the name. Also closes what a name has opened outside before a container got it.
 */
export async function closeNames(context: ApplyContext, leadsTo: (sandbox: Id, name: string) => readonly string[]): Promise<void> {
  const { openNames, state } = context;
  const ended = openNames.ended(({ sandbox, name, address }) => {
    const asker = state.sandboxes.get(sandbox);
    if (asker === undefined) return false;
    return (
      leadsTo(sandbox, name).includes(address) || belongsTo(context, asker, name, address) || isOwnSite(context, sandbox, name, address)
    );
  });
  const taken = openNames.outside(({ sandbox, name }) => {
    const asker = state.sandboxes.get(sandbox);
    return asker !== undefined && meaningOf(context, asker, name) === "container";
  });
  await close(context, [...ended, ...taken]);
}

/**
 * Asks for external names whose last answer is old, and closes addresses that they no longer have. The engine ends connections that no rule
 * allows, and nobody should be cut off because a name has moved. So an address with a connection stays open.
 */
export async function checkNames(context: ApplyContext): Promise<void> {
  const { datapath, names, openNames, state } = context;
  const nameChecks = nameChecksOf(context);
  const over: OpenAddress[] = [];
  const check = async (question: NameQuestion): Promise<void> => {
    const { sandbox: id, name, family, isAgain } = question;
    const sandbox = state.sandboxes.get(id);
    const isConnected = sandbox !== undefined && viewEndpoints(context, sandbox).length > 0;
    if (!isConnected) return void nameChecks.heard(question, null);
    const meaning = meaningOf(context, sandbox, name);
    if (meaning === "unknown") return void nameChecks.heard(question, null);
    if (meaning === "container" || !opensName(context, sandbox, name, false)) return await close(context, openNames.ofName(id, name));
    const answer = await names.whereTo?.(id, { name, family, isThorough: isAgain }).catch(() => null);
    const outcome = nameChecks.heard(question, answer ?? null);
    over.push(...outcome.over);
    const back = outcome.back.map(({ address }) => address);
    // If there is no room, the next answer has the same result.
    await openAddresses(context, sandbox, name, back, false).catch(() => {});
  };
  await Promise.all(nameChecks.next().map(check));
  if (over.length === 0) return;
  const remotes = await datapath.dumpRemotes();
  const isUsed = ({ sandbox, address }: OpenAddress): boolean =>
    state.endpointsOfSandbox(sandbox).some(({ id }) => remotes.get(id)?.has(address));
  for (const one of over.filter(isUsed)) openNames.open(one.sandbox, [one]);
  const unused = over.filter((one) => !isUsed(one));
  openNames.leave(unused);
  await withdraw(context, unused);
}

async function close(context: ApplyContext, over: readonly OpenAddress[]): Promise<void> {
  if (over.length === 0) return;
  context.openNames.close(over);
  await withdraw(context, over);
}

async function withdraw(context: ApplyContext, over: readonly OpenAddress[]): Promise<void> {
  for (const one of over) {
    follow(context, one.sandbox, [one]);
    if (leadsToOtherHost(context, one.name, one.address)) context.inputs.due.add(HOST_PART + one.sandbox);
  }
  await settleOwners(context, new Set(over.flatMap((one) => ownersOf(context, one.sandbox, one))));
}
