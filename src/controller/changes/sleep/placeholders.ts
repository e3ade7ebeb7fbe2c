// Containers that are stopped while they sleep. Their engine removes their interfaces, and with them their sandboxes. So a sandbox without
// a program stands in for each: it is the member that users and other hosts see as asleep, and it remembers which container to start.
//
//   asleep:  create the placeholder ─> stop the container
//   waking:  start the container ─> it joins the service, but gets no connections ─ it listens ─> admit it ─> remove the placeholder
import { systemClock, systemTimers, waitUntil } from "../../../base/clock.ts";
import { unavailable } from "../../../base/errors.ts";
import { command, type Phrase, remedy, say } from "../../../base/phrase.ts";
import { shortId } from "../../../base/text.ts";
import { asEnforced } from "../../../policy/audit.ts";
import type { Asleep, Id, PublishedPort, SandboxRecord, ServiceRecord } from "../../../records/records.ts";
import { PLACEHOLDER_LABEL } from "../../../records/traits.ts";
import { settleRest } from "../../apply/settle.ts";
import { isGuarded } from "../../plan/allowlists.ts";
import { type Context, sleepWarning } from "../../state/context.ts";
import { isName } from "../../state/names.ts";
import { serviceOf, vipsOf } from "../../views/services.ts";
import { portsToLend } from "../../views/sleep.ts";
import { createSandbox } from "../sandboxes/create.ts";
import { removeSandbox } from "../sandboxes/removal.ts";
import { whileHeld } from "../sandboxes/transient.ts";
import { updateSandbox } from "../sandboxes/update.ts";
import { openReturnPaths } from "../services/return-paths.ts";
import { awaitListening, isContainerRunning, isTemporary, outputAdvice, sleeperOf, sleepOn, store, warn, warnWhileLate } from "./steps.ts";

/** Leaves room for the rest of a placeholder's name. */
const NAME_MAX = 100;
/** How long the engine may take to describe a container that it has started. */
const DESCRIBED_MS = 5000;

type Attachments = { network: Id; aliases: string[] }[];

/** What a removed placeholder had, for a container that replaces the sleeping one. */
export interface SleeperPlace {
  /** The container's. */
  readonly name: string;
  readonly networks: Attachments;
  readonly lent: readonly PublishedPort[];
  /** Null: it has been removed since. */
  service(): ServiceRecord | null;
  /** Lets the container with this id, which isn't running, sleep there. */
  take(successor: string, lent: readonly PublishedPort[]): Promise<void>;
}

/** Removes a placeholder, unless that has happened already. Returns the place that it leaves in its service, if any. */
export async function removePlaceholder(context: Context, id: Id): Promise<SleeperPlace | null> {
  const place = placeOf(context, id);
  await removeSandbox(context, id, true).catch((error: Error) => {
    if (context.state.sandboxes.has(id)) throw error;
  });
  return place;
}

async function createPlaceholder(context: Context, container: NonNullable<Asleep["container"]>, networks: Attachments): Promise<Id> {
  const { state } = context;
  // A daemon may have ended before it had stored what the placeholder is for.
  for (const { id, labels } of [...state.sandboxes.values()])
    if (labels[PLACEHOLDER_LABEL] === container.id) await removePlaceholder(context, id);
  const usual = `${container.name.slice(0, NAME_MAX)}-asleep`;
  const name = state.sandboxByName(usual) === undefined ? usual : `${usual}-${shortId(container.id)}`;
  return (await createSandbox(context, { name, networks, labels: { [PLACEHOLDER_LABEL]: container.id } })).sandbox.id;
}

/** The networks that the member shares with its service. `names` returns the aliases there. */
function attachmentsOf(context: Context, member: Id, service: Id, names: (aliases: readonly string[]) => string[]): Attachments {
  const served = vipsOf(context, { id: service }).map(({ networkId }) => networkId);
  const endpoints = context.state.endpointsOfSandbox(member).filter(({ networkId }) => served.includes(networkId));
  return endpoints.map(({ networkId, aliases }) => ({ network: networkId, aliases: names(aliases) }));
}

function placeOf(context: Context, placeholder: Id): SleeperPlace | null {
  const { service = null, asleep } = context.state.sandboxes.get(placeholder) ?? {};
  if (service === null || asleep?.container === undefined) return null;
  const { way: mode, since, ports, container: former } = asleep;
  const networks = attachmentsOf(context, placeholder, service.id, (aliases) => aliases.filter((one) => one !== shortId(former.id)));
  const take: SleeperPlace["take"] = async (successor, lent) => {
    const container = { ...former, id: successor };
    const id = await createPlaceholder(context, container, networks);
    const taken = { way: mode, since, ports, container, ...(lent.length > 0 && { lent }) };
    try {
      await whileHeld(context, id, (created) => store(context, { ...created, service }, taken));
    } catch (error) {
      await removePlaceholder(context, id);
      throw error;
    }
    context.log("info", "a new container has replaced a sleeping one that was removed", { sandbox: container.name });
  };
  return { name: former.name, networks, lent: asleep.lent ?? [], service: () => serviceOf(context, { service }), take };
}

/** The host translates a waking connection before the container and its rules are back. */
function guardOf(context: Context, sandbox: SandboxRecord): Pick<Asleep, "isGuarded"> {
  if (isGuarded(context, sandbox)) return { isGuarded: true };
  return isGuarded(context, asEnforced(sandbox)) ? {} : { isGuarded: false };
}

export async function stopContainer(context: Context, sandbox: SandboxRecord, asleep: Asleep): Promise<void> {
  const { members } = context;
  const sleeper = sleeperOf(context, sandbox);
  const container = { engine: sleeper.containers!.engine, id: sleeper.containers!.idOf(sandbox), name: sandbox.name };
  const lent = portsToLend(context, sandbox).map(({ protocol, hostAddress, hostPort, port, count, isOfDocker, isDefaultAddress }) => ({
    protocol,
    hostAddress,
    hostPort,
    port,
    count,
    ...(isDefaultAddress && { isDefaultAddress }),
    ...(sandbox.ports.length > 0 && !isOfDocker && { isOfWeft: true as const }),
  }));
  const lending = lent.length === 0 ? {} : { lent, ...guardOf(context, sandbox) };
  const withOwnNames = (aliases: readonly string[]): string[] => [...new Set([...aliases, sandbox.name, sandbox.hostname])].filter(isName);
  const networks = attachmentsOf(context, sandbox.id, serviceOf(context, sandbox)!.id, withOwnNames);
  const id = await createPlaceholder(context, container, networks);
  try {
    await whileHeld(context, id, async (created) => {
      members.leave(sandbox.id);
      // The container's age decides whether its ports are restricted.
      const placeholder = { ...created, service: sandbox.service, containerCreatedAt: sandbox.containerCreatedAt ?? sandbox.createdAt };
      await sleeper.sleep(await store(context, placeholder, { ...asleep, container, ...lending }), "stop");
    });
  } catch (error) {
    // Without an answer, the engine may still stop the container. Then only the placeholder could start it again.
    if (!isTemporary(error)) await removePlaceholder(context, id);
    members.stay(sandbox.id);
    await settleRest(context);
    throw error;
  }
}

/** `id`: of the placeholder. */
export async function wakeContainer(context: Context, id: Id, by: string, called: ReadonlySet<string>): Promise<void> {
  const { state, members, warnings } = context;
  // An engine connects a container to its networks before it tries to start it. So a failed start looks like one by a user.
  const failed = members.failure(id) === null ? undefined : state.sandboxes.get(id);
  if (failed?.asleep !== undefined && !(await isContainerRunning(context, failed))) return;
  const placeholder = await whileHeld(context, id, async (found) =>
    found.asleep !== undefined && found.asleep.wokenBy === undefined
      ? await store(context, found, { ...found.asleep, wokenBy: by })
      : found,
  );
  if (placeholder?.asleep === undefined) return;
  const { container, wokenBy = by } = placeholder.asleep!;
  const service = serviceOf(context, placeholder);
  // For a warning that has to outlive the placeholder.
  const subject = service?.id ?? id;
  let reason: Phrase | null = null;
  try {
    const sleeper = sleeperOf(context, placeholder);
    await sleeper.wake(placeholder, "stop");
    context.log("info", "a member of a service wakes", { sandbox: container!.name, by: wokenBy });
    const running = (): SandboxRecord | undefined => state.sandboxes.get(sleeper.containers!.sandboxOf(container!.id) ?? "");
    const late = (): Error => unavailable(`${container!.engine} has started it, but it isn't on Weft's networks`);
    await waitUntil({ clock: systemClock, timers: systemTimers }, () => running() !== undefined, DESCRIBED_MS, late).catch(
      async (error) => {
        if (await sleeper.containers!.isRunning(container!.id)) throw error;
      },
    );
    const woken = running()?.id;
    if (woken !== undefined && service !== null) {
      await updateSandbox(context, woken, { service: service.id, serviceWeight: placeholder.service!.weight });
      members.woken(woken, wokenBy);
      await openReturnPaths(context, woken);
    }
    const failure = woken === undefined ? "ended" : await awaitListening(context, placeholder, called, () => !!running());
    if (failure === "ended") reason = say`was woken, but its program has exited: ${outputAdvice(placeholder)}`;
    else {
      // Not earlier, or the warning about a program that keeps exiting would vanish during each attempt.
      for (const one of [subject, id]) warnings.delete(sleepWarning(one));
      if (failure !== null) warnWhileLate(context, placeholder, woken!, failure);
      await sleeper.containers!.admit(placeholder);
    }
  } catch (error) {
    reason = say`couldn't be woken: ${error as Error}`;
    if (isTemporary(error)) return warn(context, "wake-failed", placeholder, reason);
  }
  if (reason !== null) {
    const what = reason;
    if ((await whileHeld(context, id, async (held) => held.asleep !== undefined && (await sleepOn(context, held, what)))) !== false) return;
    const advice = remedy`Start it with ${command(`${container!.engine} start ${container!.name}`)}`;
    warn(context, "wake-failed", placeholder, say`${what}. ${advice}`, subject);
  }
  await removePlaceholder(context, id);
}
