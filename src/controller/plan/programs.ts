// The processes that `weft run` starts in sandboxes.
//
// The daemon doesn't run these programs, and they survive it. It records two processes for each: the program, and its supervisor, which
// started it and waits for it to end (the command line, or the shim of `run -d`).
import type { Id, ProgramRecord, SandboxRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import type { ProgramState } from "../types.ts";

export function programState({ programs }: Pick<ViewContext, "programs">, sandbox: SandboxRecord): ProgramState {
  if (sandbox.program === null || programs === undefined) return { state: "created" };
  const { process, supervisor } = sandbox.program;
  // Checked first, because an adopted program runs after the exit of the previous one was stored.
  if (process !== null && programs.alive(process)) return { state: "running" };
  const exit = programs.exit(sandbox.id);
  if (exit === null && process === null && supervisor !== null && programs.alive(supervisor)) return { state: "created" };
  return { state: "exited", exit };
}

/** Reports whether the sandbox's program is running. */
export const isRunning = (context: Pick<ViewContext, "programs">, sandbox: SandboxRecord): boolean =>
  programState(context, sandbox).state === "running";

/**
 * Returns the ids of those sandboxes that have no program, or one that has ended, and still have processes: jobs of `exec`, or what the
 * program has left behind.
 */
export async function withJobs(context: Pick<ViewContext, "programs">, sandboxes: readonly SandboxRecord[]): Promise<ReadonlySet<Id>> {
  const mayHaveJobs = (sandbox: SandboxRecord): boolean =>
    sandbox.engine === undefined &&
    sandbox.machine === undefined &&
    (sandbox.program === null || programState(context, sandbox).state === "exited");
  return (await context.programs?.inUse(sandboxes.filter(mayHaveJobs).map(({ id }) => id))) ?? new Set();
}

/** Null: it is awake. A member that a client has called counts as asleep until its program runs. */
export function asleepSince(context: Pick<ViewContext, "programs">, sandbox: SandboxRecord): string | null {
  const { asleep } = sandbox;
  return asleep === undefined || (asleep.wokenBy !== undefined && isRunning(context, sandbox)) ? null : asleep.since;
}

/** Reports whether the sandbox had a program that has ended, without checking the host's processes. */
export const hasEnded = ({ running, pending }: Pick<ViewContext, "running" | "pending">, { id, program }: SandboxRecord): boolean =>
  program !== null && program.process !== null && !running.has(id) && !pending.has(id);

/**
 * Returns the program by which a sandbox is judged again after its own one has ended: the oldest process that `weft sandbox exec` has
 * started in it. If there is none, a health check can still find programs that entered the namespace by other means, and they count as
 * unknown.
 */
export async function adoptedProgram(
  context: Pick<ViewContext, "programs">,
  sandbox: SandboxRecord,
  isChecked: boolean,
): Promise<ProgramRecord | null> {
  const { program } = sandbox;
  if (context.programs === undefined || program === null || programState(context, sandbox).state !== "exited") return program;
  const found = await context.programs.find(sandbox.id);
  const process = found.find(({ pid }) => pid !== program.supervisor?.pid);
  if (process !== undefined) return { ...program, process, supervisor: null };
  return isChecked ? null : program;
}
