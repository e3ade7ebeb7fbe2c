// The steps that all kinds of sleeping members share: storing their state, waiting until they listen, and what follows if they don't.
import { pause, systemClock, systemTimers } from "../../../base/clock.ts";
import { unavailable, WeftError } from "../../../base/errors.ts";
import { render } from "../../../base/phrase.ts";
import { type Code, command, diagnostic, label, type Phrase, remedy, say } from "../../../diagnostics/diagnostic.ts";
import type { Asleep, Id, SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { followMember } from "../../apply/services.ts";
import { settleRest } from "../../apply/settle.ts";
import { commit, put } from "../../state/commit.ts";
import { type Context, sleepWarning } from "../../state/context.ts";
import type { Sleeper } from "../../types.ts";
import { serviceOf } from "../../views/services.ts";
import { kindOf } from "../../views/sleep.ts";

/** The kernel doesn't report when a program starts to listen. */
const LOOK_MS = 5;
/** A program that takes long to start is looked at less often. */
const LOOK_MS_MAX = 50;
/** For a member that hasn't listened in time, whose clients don't wait any more. */
const LOOK_LATE_MS = 500;
/** After a start that has failed, calls go to other members for this long, or are refused. */
const RETRY_MS = 5000;
const PROTOCOLS: readonly ("tcp" | "udp")[] = ["tcp", "udp"];

export function sleeperOf({ sleepers }: Context, sandbox: SandboxRecord): Sleeper {
  const sleeper = sleepers.get(kindOf(sandbox));
  if (sleeper === undefined) throw unavailable(`the daemon has no connection to ${kindOf(sandbox)}`);
  return sleeper;
}

/** Reports whether the engine says that the container of this placeholder is running. */
export const isContainerRunning = (context: Context, placeholder: SandboxRecord): Promise<boolean> =>
  sleeperOf(context, placeholder)
    .containers!.isRunning(placeholder.asleep!.container!.id)
    .catch(() => false);

export const isTemporary = (error: unknown): boolean => error instanceof WeftError && error.code === "UNAVAILABLE";

/** `asleep` null: it is awake. `isHealthy`: it serves without waiting for a health check. The caller holds the sandbox. */
export async function store(context: Context, sandbox: SandboxRecord, asleep: Asleep | null, isHealthy = false): Promise<SandboxRecord> {
  const { asleep: _, ...awake } = sandbox;
  const changed = asleep === null ? awake : { ...awake, asleep };
  await commit(context, [put(sandboxKey(sandbox.id), changed)]);
  followMember(context, changed, isHealthy);
  await settleRest(context);
  return changed;
}

/** `subject`: the sandbox or service with which the warning disappears. */
export function warn(context: Context, code: Code, sandbox: SandboxRecord, what: Phrase, subject = sandbox.id): void {
  const [name, service] = [sandbox.asleep?.container?.name ?? sandbox.name, serviceOf(context, sandbox)];
  const ofService = service === null ? "" : ` of service ${service.name}`;
  context.warnings.set(sleepWarning(subject), diagnostic(code, name)`member ${name}${ofService} ${what}`);
}

/** Where the member listens: "80/tcp". */
export async function portsOf(context: Context, sandbox: SandboxRecord, protocols = PROTOCOLS): Promise<string[]> {
  const sleeper = sleeperOf(context, sandbox);
  return (await Promise.all(protocols.map((protocol) => sleeper.ports(sandbox, protocol)))).flat();
}

/** "ended": its program has. Otherwise the ports at which it didn't listen in time. Null: it listens. */
export type StartFailure = "ended" | readonly string[] | null;

/**
 * Waits until the member listens again at one of its former ports, and at all of them that are called. Otherwise its clients would be
 * refused.
 */
export async function awaitListening(
  context: Context,
  sandbox: SandboxRecord,
  called: ReadonlySet<string>,
  isRunning: () => boolean,
): Promise<StartFailure> {
  const timeoutMs = serviceOf(context, sandbox)?.sleep?.wakeTimeoutMs;
  if (timeoutMs === undefined) return null;
  const sinceMs = systemClock.monotonicMs();
  for (;;) {
    const missing = await missingPorts(context, sandbox, called);
    if (missing.length === 0) return null;
    if (!isRunning()) return "ended";
    const waitedMs = systemClock.monotonicMs() - sinceMs;
    if (waitedMs >= timeoutMs) return missing;
    await pause(systemTimers, Math.min(Math.max(LOOK_MS, waitedMs / 100), LOOK_MS_MAX));
  }
}

async function missingPorts(context: Context, sandbox: SandboxRecord, called: ReadonlySet<string>): Promise<readonly string[]> {
  const { ports: before } = sandbox.asleep!;
  const wanted = before.filter((port) => called.has(port));
  const protocols = PROTOCOLS.filter((protocol) => (wanted.length > 0 ? wanted : before).some((port) => port.endsWith(protocol)));
  const open = await portsOf(context, sandbox, protocols);
  // Further clients may have come in the meantime.
  const missing = before.filter((port) => called.has(port) && !open.includes(port));
  return missing.length > 0 || open.some((port) => before.includes(port)) ? missing : before;
}

/** Where the output of a member that was asleep can be read. */
export const outputAdvice = ({ name, asleep }: SandboxRecord): Phrase =>
  remedy`${command(`${asleep?.container?.engine ?? "weft"} logs ${asleep?.container?.name ?? name}`)} shows its output`;

/** Warns until the member listens at the `missing` ports. `sandbox`: as it was while it slept. `awake`: its sandbox now. */
export function warnWhileLate(context: Context, sandbox: SandboxRecord, awake: Id, missing: readonly string[]): void {
  const { warnings, log } = context;
  const service = serviceOf(context, sandbox);
  if (service?.sleep === undefined) return;
  const timeoutMs = service.sleep.wakeTimeoutMs;
  const option = sandbox.asleep!.container === undefined ? label("weft.wake-timeout") : "--wake-timeout or the label weft.wake-timeout";
  const late = `didn't listen on ${missing.join(", ")} within ${timeoutMs / 1000} s`;
  warn(context, "wake-slow", sandbox, say`was woken, but ${late}: ${outputAdvice(sandbox)}. If it needs longer, raise ${option}`, awake);
  const [warning, sinceMs] = [warnings.get(sleepWarning(awake)), systemClock.monotonicMs() - timeoutMs];
  const stands = (): boolean => warnings.get(sleepWarning(awake)) === warning;
  const follow = async (): Promise<void> => {
    while (stands() && (await missingPorts(context, sandbox, new Set(missing))).length > 0) await pause(systemTimers, LOOK_LATE_MS);
    if (!stands()) return;
    warnings.delete(sleepWarning(awake));
    const seconds = Math.ceil((systemClock.monotonicMs() - sinceMs) / 1000);
    log("warn", "a member of a service took longer to start than its --wake-timeout", { service: service.name, seconds });
  };
  follow().catch((error: Error) => log("error", "cannot monitor a starting member", { error: error.message }));
}

/**
 * Lets a stopped member that has failed to start sleep on, because the cause may pass: a missing disk, a database that isn't ready. Reports
 * whether it does. The caller holds the sandbox.
 */
export async function sleepOn(context: Context, sandbox: SandboxRecord, what: Phrase): Promise<boolean> {
  const { wokenBy: _, ...asleep } = sandbox.asleep!;
  if (asleep.way !== "stop" || serviceOf(context, sandbox)?.sleep === undefined) return false;
  const sleeper = sleeperOf(context, sandbox);
  if ((await sleeper.reset?.(sandbox)) === false) return false;
  if (sleeper.canWake?.(sandbox) === false) context.warnings.delete(sleepWarning(sandbox.id));
  else warn(context, "wake-failed", sandbox, say`${what}. The next client starts it again`);
  const end = context.members.failedToWake(sandbox.id, render(what));
  systemTimers.after(RETRY_MS, () => void (end() && settleRest(context)));
  await store(context, sandbox, asleep);
  return true;
}
