// Puts members of services to sleep, and wakes them. src/sleep decides when.
//
//   serving ─ idle ─> counts as asleep, still runs ─ fallAsleep ─> stored as asleep, stopped or paused
//      ^────── a call ─────────┘                                        │ a call
//      └────── it listens again <─ started <─ stored with the caller <──┘
//
// Each step is stored before it is taken, so the next daemon can finish it. A container that stops has no sandbox: see placeholders.ts.

import { systemTimers, within } from "../../../base/clock.ts";
import { forbidden, unavailable } from "../../../base/errors.ts";
import { type Phrase, say } from "../../../base/phrase.ts";
import type { ClientPackets } from "../../../netns/namespaces.ts";
import { ASLEEP_PORTS_MAX, type Id, type SandboxRecord } from "../../../records/records.ts";
import { settleRest } from "../../apply/settle.ts";
import { callPlace } from "../../plan/other-hosts.ts";
import { type Context, sleepWarning } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import type { StopRequest, WakeCall } from "../../types.ts";
import { findSandbox } from "../../views/sandboxes.ts";
import { serviceOf } from "../../views/services.ts";
import { modeOf, portsToLend, staysAwake, type WakeTarget } from "../../views/sleep.ts";
import { signalNumber, stopSandbox } from "../sandboxes/stop.ts";
import { whileHeld } from "../sandboxes/transient.ts";
import { joinFor } from "../services/return-paths.ts";
import { removePlaceholder, stopContainer, wakeContainer } from "./placeholders.ts";
import { awaitListening, isTemporary, outputAdvice, portsOf, sleeperOf, sleepOn, store, warn, warnWhileLate } from "./steps.ts";

/** The members that are being woken, with the ports at which clients wait for them. */
const wakingOf = featureState(() => new Map<Id, { readonly ports: Set<string>; readonly done: Promise<void> }>());

const ASK_MS = 3000;
/** Some clients expect no answer to their last data, so there has to be a limit. */
const ANSWER_MS = 3_600_000;

/** Gives the member no new connections. Until `fallAsleep`, a call lets it serve again at once. */
export async function beginSleep(context: Context, id: Id): Promise<void> {
  context.members.beginSleep(id, context.clock.nowIso());
  await settleRest(context);
}

/** Stops or pauses a member that is still about to sleep. Failures become warnings. */
export async function fallAsleep(context: Context, id: Id): Promise<void> {
  const sandbox = context.state.sandboxes.get(id);
  const settings = sandbox && serviceOf(context, sandbox)?.sleep;
  try {
    if (sandbox === undefined || settings === undefined) return;
    const mode = modeOf(sandbox, settings);
    await sleeperOf(context, sandbox).prepare?.(sandbox);
    if (staysAwake(context, sandbox, settings) !== null) return;
    if (mode === "stop" && portsToLend(context, sandbox).length > 0) await joinFor(context, sandbox);
    const ports = (await portsOf(context, sandbox)).slice(0, ASLEEP_PORTS_MAX);
    if (mode === "stop") await sleeperOf(context, sandbox).findData?.(sandbox);
    // A neighbour may have fallen asleep in the meantime. Nothing is awaited between this check and the commit.
    if (staysAwake(context, sandbox, settings) !== null) return;
    const since = context.members.commitSleep(id);
    if (since === null) return;
    const asleep = { way: mode, since, ports };
    if (mode === "stop" && sandbox.engine !== undefined) await stopContainer(context, sandbox, asleep);
    else {
      await whileHeld(context, id, async (awake) => {
        const stored = await store(context, awake, asleep);
        await sleeperOf(context, stored)
          .sleep(stored, mode)
          .catch(async (error: Error) => {
            await store(context, stored, null, true);
            throw error;
          });
      });
    }
    context.warnings.delete(sleepWarning(id));
    context.log("info", "a member of a service is asleep", { sandbox: sandbox.name, way: mode });
  } catch (error) {
    if (context.state.sandboxes.has(id)) warn(context, "sleep-failed", sandbox!, say`couldn't be put to sleep: ${error as Error}`);
  } finally {
    if (context.members.cancelSleep(id, true)) await settleRest(context);
  }
}

/** Stops or pauses a member that an earlier daemon has stored as asleep, because it may have ended before it could do that. */
export async function finishSleep(context: Context, id: Id): Promise<void> {
  await whileHeld(context, id, async (sandbox) => {
    const { asleep } = sandbox;
    if (asleep !== undefined && asleep.wokenBy === undefined) await sleeperOf(context, sandbox).sleep(sandbox, asleep.way);
  });
}

/** Resolves when the member is awake, or couldn't be woken, which becomes a warning. Calls in the meantime only add their ports. */
export function wakeMember(context: Context, id: Id, { by, ports }: WakeCall): Promise<void> {
  const { members, state, log } = context;
  const waking = wakingOf(context);
  if (members.cancelSleep(id)) return settleRest(context);
  const called = waking.get(id)?.ports ?? new Set<string>();
  for (const port of ports) if (called.size < ASLEEP_PORTS_MAX) called.add(port);
  const wake = state.sandboxes.get(id)?.asleep?.container === undefined ? wakeSandbox : wakeContainer;
  const done =
    waking.get(id)?.done ??
    wake(context, id, by, called)
      .catch((error: Error) => log("error", "cannot wake a member of a service", { error: error.message }))
      .finally(() => waking.delete(id));
  waking.set(id, { ports: called, done });
  return done;
}

async function wakeSandbox(context: Context, id: Id, by: string, called: ReadonlySet<string>): Promise<void> {
  const started = await whileHeld(context, id, (sandbox) => start(context, sandbox, by));
  if (!started) return;
  // Without the lock, so that the sandbox can be stopped or removed in the meantime.
  const failure = await awaitListening(context, started, called, () => context.programs!.alive(started.program!.process!));
  await whileHeld(context, id, async (sandbox) => {
    if (sandbox.asleep === undefined) return;
    if (failure === "ended") return await failed(context, sandbox, say`was woken, but its program has exited: ${outputAdvice(sandbox)}`);
    if (failure !== null) warnWhileLate(context, sandbox, id, failure);
    sleeperOf(context, sandbox).confirm?.(sandbox);
    await store(context, sandbox, null);
  });
}

/** The caller holds the sandbox. */
async function failed(context: Context, sandbox: SandboxRecord, what: Phrase): Promise<void> {
  if (await sleepOn(context, sandbox, what)) return;
  warn(context, "wake-failed", sandbox, what);
  if (sandbox.asleep!.way === "stop") await sleeperOf(context, sandbox).release(sandbox, "stop");
  await store(context, sandbox, null);
}

/** Returns the sandbox if its program has been started, and may not listen yet. The caller holds the sandbox. */
async function start(context: Context, found: SandboxRecord, by: string): Promise<SandboxRecord | null> {
  if (found.asleep === undefined || found.asleep.container !== undefined) return null;
  const asleep = { wokenBy: by, ...found.asleep };
  const sandbox = found.asleep.wokenBy === undefined ? await store(context, found, asleep) : found;
  try {
    const process = await sleeperOf(context, sandbox).wake(sandbox, asleep.way);
    context.warnings.delete(sleepWarning(sandbox.id));
    context.log("info", "a member of a service wakes", { sandbox: sandbox.name, by: asleep.wokenBy });
    if (process !== null) {
      const program = { ...sandbox.program!, startedAt: context.clock.nowIso(), process };
      return await store(context, { ...sandbox, program }, asleep);
    }
    await store(context, sandbox, null, true);
  } catch (error) {
    const what = say`couldn't be woken: ${error as Error}`;
    if (isTemporary(error)) warn(context, "wake-failed", sandbox, what);
    else await failed(context, sandbox, what);
  }
  return null;
}

/** Has the member woken on its host. Resolves when that has begun. */
export async function wakeTargeted(context: Context, { sandbox, host }: WakeTarget, call: WakeCall): Promise<void> {
  if (host === null) return void wakeMember(context, sandbox, call);
  const place = callPlace(context, host);
  if (place === null) throw unavailable(`host ${host.name} accepts no connections from here`);
  const link = await context.cluster!.askUses(place);
  try {
    const asked = link.wake(sandbox, call).then(() => true);
    if ((await within(systemTimers, ASK_MS, asked)) === null) throw unavailable(`host ${host.name} doesn't answer`);
  } finally {
    link.close();
  }
}

/** Counts the packets of a container's clients. Null: the kernel doesn't, which a warning says for Docker's containers. */
export async function countClients(context: Context, sandbox: SandboxRecord): Promise<ClientPackets | null> {
  try {
    return await context.namespaces.countClients(sandbox.namespacePath);
  } catch (error) {
    const isRunning = context.state.sandboxes.has(sandbox.id) && context.namespaces.inode(sandbox.namespacePath) !== null;
    if (isRunning && sandbox.engine === "docker") warn(context, "sleep-failed", sandbox, say`stays awake: ${error as Error}`);
    return null;
  }
}

/** The address of a client that still waits for the member's answer. Null: there is none, or the kernel doesn't tell. */
export async function unansweredClient({ namespaces, log }: Context, sandbox: SandboxRecord): Promise<string | null> {
  if (sandbox.machine !== undefined) return null;
  try {
    return (await namespaces.unansweredClients(sandbox.namespacePath)).find(({ ageMs }) => ageMs < ANSWER_MS)?.client ?? null;
  } catch (error) {
    log("warn", "cannot tell whether clients are waiting for a member's response", {
      sandbox: sandbox.name,
      error: (error as Error).message,
    });
    return null;
  }
}

/** As in `Sleeper`. An engine that doesn't answer can't stop the member either, and `fallAsleep` reports that. */
export async function runningCommand(context: Context, sandbox: SandboxRecord): Promise<string | null> {
  const asked = sleeperOf(context, sandbox).runningCommand?.(sandbox);
  return (await asked?.catch(() => null)) ?? null;
}

/** If the name is that of a container that is stopped while it sleeps, or its placeholder's: no call starts it again. Null: it isn't. */
export function stopSleeper(context: Context, reference: string): Promise<SandboxRecord> | null {
  const named = [...context.state.sandboxes.values()].find(({ asleep }) => asleep?.container?.name === reference);
  const placeholder = context.state.sandboxByName(reference) ?? named ?? findSandbox(context, reference, "remove");
  const container = placeholder.asleep?.container;
  if (container === undefined) return null;
  const end = async (): Promise<SandboxRecord> => {
    // Without its service, no client can wake it between this check and its removal.
    await whileHeld(context, placeholder.id, async (held) => {
      if (held.asleep?.wokenBy !== undefined || wakingOf(context).has(held.id))
        throw forbidden(`container ${container.name} is waking: stop it with \`${container.engine} stop ${container.name}\``);
      await store(context, { ...held, service: null }, null);
    });
    await removePlaceholder(context, placeholder.id);
    return placeholder;
  };
  return end();
}

/** Stops a sandbox's program. If it is asleep, no call starts it again. */
export async function stopForGood(context: Context, reference: string, request: StopRequest): Promise<SandboxRecord> {
  const found = findSandbox(context, reference);
  signalNumber(request.signal);
  if (found.asleep !== undefined || serviceOf(context, found)?.sleep !== undefined) {
    await whileHeld(context, found.id, async (sandbox) => {
      context.warnings.delete(sleepWarning(sandbox.id));
      if (sandbox.asleep === undefined || sandbox.asleep.container !== undefined) return;
      await sleeperOf(context, sandbox).release(sandbox, sandbox.asleep.way);
      await store(context, sandbox, null, true);
    });
  }
  return await stopSandbox(context, found.id, request);
}
