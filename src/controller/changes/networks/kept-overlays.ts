// The overlays that Compose projects had before their host entered a cluster. Nobody chose their VNIs, and hardly their subnets, so they
// collide with the cluster's as a rule. They stay on this host until their project is down, and must not keep it from joining:
//
//   the same VNI                  the host's overlay gets another one. It has no peers that would have to follow
//   the same subnet               the host has both networks, but an address on only one
//   the same name, or the subnet  the host does without the cluster's network for so long
//   of the network `ingress`
import { claimsOf } from "../../../cluster/manager/networks.ts";
import { isOfProject, subnetsOverlap } from "../../../records/project-networks.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { isMesh } from "../../../records/roles.ts";
import { networkKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { sharesWithPeers } from "../../plan/host-endpoints.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../../state/locks.ts";

/** Returns the overlays that stay on this host in any cluster that it joins. */
export const keptOverlays = (context: Pick<Context, "state" | "drivers">): NetworkRecord[] =>
  [...context.state.networks.values()].filter(
    (one) => !one.cluster && isOfProject(one) && context.drivers.get(one.driver).mayRenumber?.(one) && !sharesWithPeers(context, one),
  );

/** Returns the overlay because of which this host can't have this network of the cluster. */
export const keptInTheWay = (context: Pick<Context, "state" | "drivers">, row: NetworkRecord): NetworkRecord | undefined =>
  context.state.networks.has(row.id)
    ? undefined
    : keptOverlays(context).find((one) => one.name === row.name || (isMesh(row) && subnetsOverlap(one, row)));

/** Gives other VNIs to the overlays that have one of this network of the cluster. To be called without locks. */
export async function vacateVnis(context: Context, row: NetworkRecord): Promise<void> {
  const { state, cluster, drivers, host } = context;
  const wanted = claimsOf(row).vnis;
  const collides = (network: NetworkRecord): boolean => network.id !== row.id && claimsOf(network).vnis.some((vni) => wanted.includes(vni));
  for (const { id } of keptOverlays(context).filter(collides)) {
    await context.locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], async () => {
      const before = state.networks.get(id);
      if (before === undefined || !collides(before)) return;
      const networks = [...host.networks, ...(cluster?.networks() ?? []), row];
      const after = drivers.get(before.driver).renumbered!(before, { ...host, networks });
      await commitThenApply(context, {
        what: `the new VNI of network ${before.name}`,
        commit: () => commit(context, [put(networkKey(id), after)]),
        apply: () => applyNetwork(context, after),
        release: () => applyNetwork(context, before),
        remedy: "the next start of the daemon applies it",
      });
      context.log("info", "a network of this host has left its VNI to the cluster", { name: before.name, vnis: claimsOf(after).vnis });
    });
  }
}
