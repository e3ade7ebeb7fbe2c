// Takes a sandbox off a network that is about to be removed.
import { laptopOf } from "../../../records/laptops.ts";
import type { Id } from "../../../records/records.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { disconnect } from "../endpoints/connections.ts";
import { removeSandbox } from "./removal.ts";

/** A session of `weft forward` is removed, so that its laptop logs in again and waits for the project's next network. */
export async function evict(context: Context, sandboxId: Id, networkId: Id): Promise<void> {
  const sandbox = context.state.sandboxes.get(sandboxId);
  if (sandbox === undefined) return;
  if (laptopOf(sandbox) === null) await disconnect(context, sandboxId, networkId, true);
  else await attempt(context, `ending session ${sandbox.name}`, () => removeSandbox(context, sandboxId, true));
}
