// Changes the allowlists of a container that has endpoints already. Its engine has checked them.
import { isDeepStrictEqual } from "node:util";
import { asEnforced } from "../../../policy/audit.ts";
import { listsOfLabels } from "../../../policy/list-labels.ts";
import { isPod } from "../../../projects/labels.ts";
import type { Id, SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { openListed } from "../../apply/open-names.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { attempt, commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";

export type ContainerLists = Pick<SandboxRecord, "egress" | "ingress" | "audit">;

/** `next` gets the present lists, and returns all new ones. Returns whether they differ. */
export async function changeContainerLists(context: Context, id: Id, next: (present: ContainerLists) => ContainerLists): Promise<boolean> {
  const isChanged = await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    if (sandbox === undefined) return false;
    const { egress, ingress, audit, ...rest } = sandbox;
    const changed = { ...rest, ...next({ ...(egress && { egress }), ...(ingress && { ingress }), ...(audit && { audit }) }) };
    if (isDeepStrictEqual(changed, sandbox)) return false;
    await commit(context, [put(sandboxKey(id), changed)]);
    // A container of Docker's has had no traffic so far. Others may already use the addresses of the listed names.
    if (sandbox.engine !== "docker") await openListed(context, asEnforced(sandbox), asEnforced(changed));
    await settle(context, [id, ...context.state.endpointsOfSandbox(id).map((endpoint) => endpoint.id)]);
    return true;
  });
  if (isChanged) await settleRest(context);
  return isChanged;
}

/** For a container of podman or a CNI runtime, once it has its labels. Pods have network policies instead. */
export async function applyListLabels(context: Context, id: Id, createdAt?: string): Promise<void> {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || isPod(sandbox) || context.grandfathering.predates("0.8.0", createdAt)) return;
  await changeContainerLists(context, id, () => listsOfLabels(sandbox));
}

/** Blocks or unblocks Docker's resolver in a running container, as its lists require. Queries that are under way get no answer. */
export async function refreshContainerNames(context: Context, id: Id): Promise<void> {
  await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    if (sandbox !== undefined) await attempt(context, `serving names in container ${sandbox.name}`, () => context.names.open(sandbox));
  });
}
