// The networks of a project that is separate from the cluster's project of the same name.
//
// They are overlays without peers, like those from before the host joined. Weft knows them by another name than Docker does, so the host
// can have the cluster's network too: its front door may have to serve the other project, and as a manager it sets up that one's services.
import type { NetworkRecord } from "../../../records/records.ts";
import { networkKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../../state/locks.ts";
import { NAME_BYTES_MAX } from "../../state/names.ts";

/** The host's id keeps it from being the name of any other project's network. */
export function separateName({ cluster }: Pick<Context, "cluster">, composeName: string): string {
  const suffix = `-${cluster!.self!.id.slice(0, 6)}`;
  return composeName.slice(0, NAME_BYTES_MAX - suffix.length) + suffix;
}

/** Leaves the name of a network from before the join to the cluster. Its containers notice nothing. */
export function vacateName(context: Context, { id }: NetworkRecord): Promise<void> {
  return context.locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], async () => {
    const before = context.state.networks.get(id);
    if (before === undefined || before.name !== before.composeName) return;
    const after = { ...before, name: separateName(context, before.name) };
    await commitThenApply(context, {
      what: `the new name of network ${before.name}`,
      commit: () => commit(context, [put(networkKey(id), after)]),
      apply: () => applyNetwork(context, after),
      release: () => applyNetwork(context, before),
      remedy: "the next start of the daemon applies it",
    });
    context.log("info", "a separate project's network has left its name to the cluster", { from: before.name, to: after.name });
  });
}
