// Removes sandboxes, and the files of programs, that ended while no daemon was running.
import { readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { orNull } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { sandboxLogPath } from "../config/defaults.ts";
import type { CnmController } from "../controller/controller.ts";
import { abandoned } from "../netns/host.ts";

/** Removes sandboxes of `run --rm` without any process, if their program wasn't registered with a daemon. */
export async function removeAbandoned(controller: CnmController, log: Logger): Promise<void> {
  const { unregistered } = controller;
  if (unregistered.length === 0) return;
  const empty = new Set(abandoned(unregistered.map(({ namespacePath }) => namespacePath)));
  for (const sandbox of unregistered) {
    if (!empty.has(sandbox.namespacePath)) continue;
    try {
      // A job may have moved to a network namespace of its own.
      if ((await controller.sandboxes.withJobs([sandbox])).size > 0) continue;
      await controller.sandboxes.remove(sandbox.id, true);
      log.info({ sandbox: sandbox.name }, "removed a sandbox without processes");
    } catch (error) {
      log.error({ sandbox: sandbox.name, error: (error as Error).message }, "cannot remove a sandbox without processes");
    }
  }
}

/** Removes the output and exit codes of programs whose sandboxes no longer exist. */
export function removeOldLogs(stateDir: string, controller: CnmController): void {
  const folder = dirname(sandboxLogPath(stateDir, ""));
  const kept = controller.sandboxIds;
  for (const name of orNull(() => readdirSync(folder)) ?? []) {
    if (kept.has(name.slice(0, name.indexOf(".")))) continue;
    try {
      rmSync(join(folder, name), { force: true });
    } catch {
      return; // the folder isn't writable: the next start tries again
    }
  }
}
