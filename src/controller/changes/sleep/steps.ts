// The steps that all kinds of sleeping members share: storing their state, warning of failures, and waiting until they listen.
import { pause, systemClock, systemTimers } from "../../../base/clock.ts";
import { unavailable, WeftError } from "../../../base/errors.ts";
import type { Asleep, Id, SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { followMember } from "../../apply/services.ts";
import { settleRest } from "../../apply/settle.ts";
import { commit, put } from "../../state/commit.ts";
import { type Context, sleepWarning } from "../../state/context.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";
import type { Sleeper } from "../../types.ts";
import { serviceOf } from "../../views/services.ts";
import { kindOf } from "../../views/sleep.ts";

/** The kernel doesn't report when a program starts to listen. */
const LOOK_MS = 5;
/** A program that takes long to start is looked at less often. */
const LOOK_MS_MAX = 50;
export const PORTS_MAX = 256;
const PROTOCOLS = ["tcp", "udp"] as const;

/** Undefined: the sandbox is gone. */
export const withSandbox = <T>(context: Context, id: Id, work: (sandbox: SandboxRecord) => Promise<T>): Promise<T | undefined> =>
  context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    return sandbox && (await work(sandbox));
  });

export function sleeperOf({ sleepers }: Context, sandbox: SandboxRecord): Sleeper {
  const sleeper = sleepers.get(kindOf(sandbox));
  if (sleeper === undefined) throw unavailable(`the daemon has no connection to ${kindOf(sandbox)}`);
  return sleeper;
}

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
export function warn(context: Context, sandbox: SandboxRecord, what: string, subject = sandbox.id): void {
  const service = serviceOf(context, sandbox);
  const text = `member ${sandbox.asleep?.container?.name ?? sandbox.name}${service === null ? "" : ` of service ${service.name}`} ${what}`;
  if (context.warnings.get(sleepWarning(subject)) !== text) context.log("warn", text);
  context.warnings.set(sleepWarning(subject), text);
}

/** Where the member listens: "80/tcp". */
export async function portsOf(
  context: Context,
  sandbox: SandboxRecord,
  protocols: readonly (typeof PROTOCOLS)[number][] = PROTOCOLS,
): Promise<string[]> {
  const sleeper = sleeperOf(context, sandbox);
  return (await Promise.all(protocols.map((protocol) => sleeper.ports(sandbox, protocol)))).flat();
}

/**
 * Waits until the member listens again at one of its former ports, and at all of them that are called. Otherwise its clients would be
 * refused. Returns what has happened instead, or null.
 */
export async function awaitListening(
  context: Context,
  sandbox: SandboxRecord,
  called: ReadonlySet<string>,
  isRunning: () => boolean,
): Promise<string | null> {
  const { ports: before } = sandbox.asleep!;
  const timeoutMs = serviceOf(context, sandbox)?.sleep?.wakeTimeoutMs;
  if (before.length === 0 || timeoutMs === undefined) return null;
  const sinceMs = systemClock.monotonicMs();
  for (;;) {
    const wanted = before.filter((port) => called.has(port));
    const protocols = PROTOCOLS.filter((protocol) => (wanted.length > 0 ? wanted : before).some((port) => port.endsWith(protocol)));
    const open = await portsOf(context, sandbox, protocols);
    // Further clients may have come in the meantime.
    const missing = before.filter((port) => called.has(port) && !open.includes(port));
    if (open.some((port) => before.includes(port)) && missing.length === 0) return null;
    if (!isRunning()) return "its program has ended";
    const waitedMs = systemClock.monotonicMs() - sinceMs;
    if (waitedMs >= timeoutMs) return `didn't listen at ${missing.join(", ") || "its former ports"} within ${timeoutMs / 1000} s`;
    await pause(systemTimers, Math.min(Math.max(LOOK_MS, waitedMs / 100), LOOK_MS_MAX));
  }
}
