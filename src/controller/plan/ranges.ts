// Which ranges of routed networks this host and others have. The cluster's rows determine it; the records of this host's networks contain
// its own.

import { parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import type { PlanContext } from "../state/plan-context.ts";

/** Reports whether the cluster's hosts have their own interfaces on the network. */
export const joinsOtherHosts = ({ drivers }: Pick<PlanContext, "drivers">, network: NetworkRecord): boolean =>
  isMesh(network) || drivers.get(network.driver).withRanges !== undefined;

/** "10.244.1.0/24" */
export function rangesOfHost({ cluster }: Pick<PlanContext, "cluster">, network: Pick<NetworkRecord, "id">, host: string): string[] {
  const all = [...(cluster?.rangesOf(network.id) ?? [])];
  return all.flatMap(([first, { node, length }]) => (node === host ? [`${first}/${length}`] : []));
}

/**
 * The network as this host stores it: a routed network has its own ranges. A range that the rows lack stays as long as sandboxes use it and
 * no other host has it, for example after a state directory was restored; the next publication reclaims it. Without a manager, no range is
 * added, because this host may have released it.
 */
export function ownRecord(context: Pick<ViewContext, "drivers" | "cluster" | "state">, network: NetworkRecord): NetworkRecord {
  const { drivers, cluster, state } = context;
  const driver = drivers.get(network.driver);
  if (driver.withRanges === undefined) return network;
  const rows = cluster?.rangesOf(network.id) ?? new Map();
  const stored = state.networks.get(network.id)?.ipam.map(({ subnet }) => subnet) ?? [];
  const all = rangesOfHost(context, network, cluster?.self?.id ?? "");
  const own = cluster?.isConnected ? all : all.filter((range) => stored.includes(range));
  const kept = stored.filter((range) => !rows.has(bareAddress(range)) && isUsed(context, network, range));
  // A node of Kubernetes that was created again has another range, and its old pods keep running.
  const families = new Set(own.map(isIpv6));
  const retired = kept.filter((range) => families.has(isIpv6(range)));
  return driver.withRanges(network, [...own, ...kept], retired);
}

/** Reports whether an endpoint of this host has an address of the range. */
export function isUsed({ state }: Pick<PlanContext, "state">, { id }: Pick<NetworkRecord, "id">, range: string): boolean {
  const prefix = parsePrefix(range);
  return state
    .endpointsOfNetwork(id)
    .some(({ ipv4, ipv6 }) => [ipv4, ipv6].some((text) => text !== null && containsAddress(prefix, parseAddress(bareAddress(text)))));
}
