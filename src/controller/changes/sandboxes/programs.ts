// Kills the processes of a sandbox when it is removed. stop.ts ends them gracefully.

import { forbidden } from "../../../base/errors.ts";
import type { SandboxRecord } from "../../../records/records.ts";
import { isRunning } from "../../plan/programs.ts";
import type { Context } from "../../state/context.ts";

/**
 * Prepares the removal of a sandbox, which the caller holds: kills all its processes. Without `force`, throws FORBIDDEN if its program is
 * running. Jobs of `exec`, and what an ended program has left behind, don't protect a sandbox.
 */
export async function endProgram({ programs }: Pick<Context, "programs">, sandbox: SandboxRecord, force: boolean): Promise<void> {
  if (programs === undefined) return;
  if (!isRunning({ programs }, sandbox)) return await programs.kill(sandbox.id, [], null);
  if (!force) {
    throw forbidden(
      `cannot remove sandbox "${sandbox.name}": sandbox is running: stop its program before attempting removal or force remove (-f)`,
    );
  }
  const { process, supervisor } = sandbox.program!;
  await programs.kill(sandbox.id, process === null ? [] : [process], supervisor);
}
