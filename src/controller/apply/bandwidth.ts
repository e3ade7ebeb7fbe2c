// Applies `--bandwidth`. The kernel keeps a limit as long as the sandbox's namespace exists, with or without a daemon.
import type { SandboxRecord } from "../../records/records.ts";
import { bandwidthOf, canBeLimited } from "../plan/settings.ts";
import type { ApplyContext } from "../state/context.ts";
import { stackInode } from "../views/sandboxes.ts";

/** `isUnknown`: an earlier daemon may have left a limit. */
export async function applyBandwidth(context: ApplyContext, sandbox: SandboxRecord, isUnknown = false): Promise<void> {
  const { bandwidths, namespaces } = context;
  const rate = bandwidthOf(context, sandbox);
  if (!canBeLimited(sandbox) || (rate === (bandwidths.get(sandbox.id) ?? null) && !isUnknown) || stackInode(context, sandbox) === null)
    return;
  await namespaces.limitRate(sandbox.namespacePath, { incoming: rate, outgoing: rate });
  if (rate === null) bandwidths.delete(sandbox.id);
  else bandwidths.set(sandbox.id, rate);
}
