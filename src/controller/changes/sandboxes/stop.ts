// Stops the processes of sandboxes.
import { constants } from "node:os";
import { invalidArgument } from "../../../base/errors.ts";
import type { SandboxRecord } from "../../../records/records.ts";
import { drain } from "../../apply/drain.ts";
import { settleRest } from "../../apply/settle.ts";
import { isRunning } from "../../plan/programs.ts";
import type { Context } from "../../state/context.ts";
import type { StopRequest } from "../../types.ts";
import { findSandbox } from "../../views/sandboxes.ts";

const TIMEOUT_S_DEFAULT = 10;

/**
 * Ends a sandbox's program like `docker stop`: with a signal, and after a timeout with SIGKILL. Then kills the sandbox's other processes.
 * If no program is running, these get the signal and the time instead. A member of a service may finish its connections first. No lock is
 * held in the meantime, so other calls continue, even one that removes the sandbox.
 */
export async function stopSandbox(context: Context, reference: string, request: StopRequest): Promise<SandboxRecord> {
  const sandbox = findSandbox(context, reference);
  const signal = signalNumber(request.signal);
  const timeoutS = request.timeoutS ?? TIMEOUT_S_DEFAULT;
  const timeoutMs = timeoutS < 0 ? Number.POSITIVE_INFINITY : timeoutS * 1000;
  const { programs } = context;
  if (programs === undefined) return sandbox;
  if (isRunning(context, sandbox)) {
    await drain(context, sandbox);
    await programs.stop(sandbox.id, sandbox.program!.process!, sandbox.program!.supervisor, signal, timeoutMs);
  } else {
    if ((await programs.find(sandbox.id)).length === 0) return sandbox;
    await whileDrained(context, sandbox, () => programs.stopJobs(sandbox.id, signal, timeoutMs));
  }
  context.log("info", "sandbox stopped", { sandbox: sandbox.name });
  return context.state.sandboxes.get(sandbox.id) ?? sandbox;
}

/** A member without a program serves whatever `exec` starts in it, and the daemon doesn't hear of that. So it returns to its service. */
async function whileDrained(context: Context, sandbox: SandboxRecord, stop: () => Promise<void>): Promise<void> {
  if (sandbox.program !== null || sandbox.service === null) return await stop();
  try {
    await drain(context, sandbox);
    await stop();
  } finally {
    context.members.stay(sandbox.id);
    await settleRest(context);
  }
}

/** Throws if there is no such signal. */
export function signalNumber(text = "SIGTERM"): number {
  const name = text.toUpperCase();
  const named = Object.entries(constants.signals).find(([key]) => key === name || key === `SIG${name}`)?.[1];
  const number = /^\d{1,2}$/.test(text) ? Number(text) : named;
  if (number === undefined || number < 1 || number > 64)
    throw invalidArgument(`invalid signal: ${text}: use a name (SIGTERM) or a number from 1 to 64`);
  return number;
}
