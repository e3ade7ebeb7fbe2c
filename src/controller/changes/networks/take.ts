// Takes over networks that were created on other hosts of the cluster. The records are the same on all hosts, so a host that is cut off has
// everything it needs; on routed networks each has its own ranges.

import { alreadyExists } from "../../../base/errors.ts";
import { say } from "../../../base/phrase.ts";
import { shortId } from "../../../base/text.ts";
import { newSubnetCommand } from "../../../diagnostics/recreate.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import { noteParsed } from "../../../records/read.ts";
import { differOnlyInPolicies, type NetworkRecord, sharedPart } from "../../../records/records.ts";
import { networkKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { settle } from "../../apply/settle.ts";
import { ownRecord } from "../../plan/ranges.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../../state/locks.ts";
import { addressSpaceOf } from "../../views/networks.ts";
import { keptInTheWay, vacateVnis } from "./kept-overlays.ts";

/** Stores and applies a cluster network. Throws if one of this host's own networks conflicts with it. */
export async function takeNetwork(context: Context, row: NetworkRecord): Promise<void> {
  const { id } = row;
  if (isSame(context.state.networks.get(id), ownRecord(context, row))) return;
  const kept = keptInTheWay(context, row);
  if (kept !== undefined) {
    const [same, lost] = kept.name === row.name ? ["name", ""] : ["subnet", ", so the cluster's published ports aren't open here"];
    throw alreadyExists(
      say`this host can't use network ${row.name} of the cluster yet${lost}: its network ${shownNetworkName(kept)} has the same ${same}. Run ${newSubnetCommand([shownNetworkName(kept)])}`,
    );
  }
  await vacateVnis(context, row);
  await context.locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], () => takeHeld(context, row));
}

/** The same for a caller that already holds the locks. */
export const takeHeld = (context: Context, row: NetworkRecord): Promise<void> => replaceHeld(context, ownRecord(context, row));

/** Stores and applies this host's version of the network. The caller holds the locks. */
export async function replaceHeld(context: Context, shared: NetworkRecord): Promise<void> {
  const { state } = context;
  const { id, name } = shared;
  const before = state.networks.get(id);
  if (isSame(before, shared)) return;
  const { host, exposed } = before ?? {};
  const network: NetworkRecord = { ...shared, ...(host && { host }), ...(exposed && { exposed }) };
  const other = state.networkByName(name);
  if (other !== undefined && other.id !== id) {
    throw alreadyExists(
      `this host can't use network ${name} of the cluster, because it has another network with this name: remove that one (weft network rm ${shortId(other.id)})`,
    );
  }
  state.setAside.refuseName("network", name);
  const isPolicyChange = before !== undefined && differOnlyInPolicies(before, network);
  if (isPolicyChange) noteParsed(network);
  const apply = async (as: NetworkRecord): Promise<void> => {
    if (isPolicyChange) return await settle(context, [id]);
    const space = addressSpaceOf(context, as);
    if (space !== null) context.ipam.openNetwork(as, space, [...state.endpointsOfNetwork(id), ...context.leases.of(id)], state.ipam);
    await applyNetwork(context, as);
  };
  await commitThenApply(context, {
    what: `network ${name}`,
    pending: before === undefined ? [id] : [],
    created: before === undefined ? [id] : [],
    commit: () => commit(context, [put(networkKey(id), network)]),
    apply: () => apply(network),
    withdraw: async () => before === undefined && (await settle(context, [id])),
    release: async () => before !== undefined && (await apply(before)),
    remedy: "it is removed as soon as the store is writable again",
  });
  context.log("info", before === undefined ? "network of the cluster added" : "network of the cluster changed", { name, id: shortId(id) });
}

/** Compares the stored form, because a record may have fields that are undefined. */
const isSame = (own: NetworkRecord | undefined, shared: NetworkRecord): boolean =>
  own !== undefined && JSON.stringify(sharedPart(own)) === JSON.stringify(shared);
