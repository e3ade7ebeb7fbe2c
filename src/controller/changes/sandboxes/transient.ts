// Removes sandboxes of `run --rm` when their processes have ended, if the command hasn't done so.
import type { Id, ProcessId, SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { followMember } from "../../apply/services.ts";
import { settleRest } from "../../apply/settle.ts";
import { withJobs } from "../../plan/programs.ts";
import { attempt, commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";
import type { StartedProgram } from "../../types.ts";
import { findSandbox, heldSandbox } from "../../views/sandboxes.ts";
import { removeSandbox } from "./removal.ts";

/** Runs `work` unless the sandbox is removed first. A removal waits for it, and so finds a program that it starts. */
export const whileHeld = <T>(context: Context, id: Id, work: (sandbox: SandboxRecord) => Promise<T>): Promise<T | undefined> =>
  context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    return sandbox && (await work(sandbox));
  });

/** Records the processes of a program that was started in the sandbox, and watches them. */
export async function programStarted(context: Context, reference: string, { process, supervisor }: StartedProgram): Promise<SandboxRecord> {
  const { id } = findSandbox(context, reference);
  return context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const held = heldSandbox(context, id, reference);
    const program = held.program ?? { argv: [], startedAt: context.clock.nowIso() };
    const sandbox: SandboxRecord = { ...held, program: { ...program, process, supervisor } };
    await commit(context, [put(sandboxKey(id), sandbox)]);
    followMember(context, sandbox);
    await settleRest(context);
    // Not awaited, because the removal needs the lock that is held here.
    void removeWhenEnded(context, sandbox);
    return sandbox;
  });
}

/** Removes a sandbox of `run --rm` as soon as its processes have ended. If they already have, it is removed when the promise resolves. */
export async function removeWhenEnded(context: Context, sandbox: SandboxRecord): Promise<void> {
  const { programs } = context;
  if (programs === undefined || !sandbox.removeOnExit || sandbox.program === null) return;
  const remove = (): Promise<boolean> =>
    attempt(context, `removing sandbox ${sandbox.name} after its \`run --rm\``, () => removeEnded(context, sandbox.id));
  const watch = (one: ProcessId): boolean => {
    try {
      return programs.watch(one, () => void remove());
    } catch (error) {
      // For example, there are no free file descriptors, and then nothing tells whether it runs. The next start watches it again.
      context.log("error", "cannot watch a process", { sandbox: sandbox.name, pid: one.pid, error: (error as Error).message });
      return true;
    }
  };
  const processes = [sandbox.program.process, sandbox.program.supervisor].filter((one) => one !== null);
  if (processes.filter(watch).length === 0) await remove();
}

async function removeEnded(context: Context, id: Id): Promise<void> {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || sandbox.program === null || isInUse(context, sandbox)) return;
  if (sandbox.program.process === null && context.programs!.exit(id) === null) {
    // The supervisor ended before it could report the program: it was killed, or no daemon was running.
    const [process] = await context.programs!.find(id);
    if (context.state.sandboxes.get(id) !== sandbox) return await removeEnded(context, id);
    if (process !== undefined) {
      const adopted: SandboxRecord = { ...sandbox, program: { ...sandbox.program, process, supervisor: null } };
      await commit(context, [put(sandboxKey(id), adopted)]);
      await removeWhenEnded(context, adopted);
      return;
    }
  }
  try {
    await removeSandbox(context, id, true);
  } catch (error) {
    // This runs when any process ends, and the command line may have removed the sandbox too.
    if (!context.state.sandboxes.has(id)) return;
    throw error;
  }
  context.log("info", "removed a sandbox after its `run --rm`", { sandbox: sandbox.name });
}

/** Removes the sandboxes of `run --rm` in which no process runs. Failures are logged. */
export async function removeUnusedTransient(context: Context): Promise<void> {
  for (const sandbox of [...context.state.sandboxes.values()]) {
    if (!sandbox.removeOnExit || context.pending.has(sandbox.id) || isInUse(context, sandbox)) continue;
    try {
      if ((await withJobs(context, [sandbox])).size === 0) await removeSandbox(context, sandbox.id, true);
    } catch (error) {
      context.log("error", "cannot remove a sandbox", { name: sandbox.name, error: (error as Error).message });
    }
  }
}

/** Reports whether a process of the sandbox's program is running. */
function isInUse({ programs }: Pick<Context, "programs">, { program }: SandboxRecord): boolean {
  if (programs === undefined || program === null) return false;
  return [program.process, program.supervisor].some((process) => process !== null && programs.alive(process));
}
