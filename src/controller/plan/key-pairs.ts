// The hosts of the cluster with which this one needs keys. Both hosts of a pair come to the same result from the rows.
//
//   an encrypted overlay          all hosts that have endpoints on it, with each other
//   an encrypted routed network   hosts that have ranges, with all hosts, because each of them has routes to the ranges
//   an encrypted ingress network  hosts that have members of its services, with all hosts, because clients may arrive at any
//   a relay                       with each host that needs other keys
import type { NodeId, NodeRow } from "../../cluster/rows.ts";
import { awaitsUpgrade } from "../../previous-release/hosts.ts";
import { awaitsEncryption, isEncrypted } from "../../records/encryption.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { ViewContext, ViewedCluster } from "../state/context.ts";
import { allHosts } from "./own-overlays.ts";
import { joinsOtherHosts } from "./ranges.ts";

type PairContext = Pick<ViewContext, "cluster" | "drivers" | "state">;

/** Reports whether the network is still plain on this host, but the cluster has encrypted it, or is about to. */
export function becomesEncrypted(context: Pick<PairContext, "cluster">, network: NetworkRecord): boolean {
  if (!awaitsEncryption(network)) return false;
  return isUpgraded(context) || (context.cluster?.networks() ?? []).some((row) => row.id === network.id && isEncrypted(row));
}

/** Reports whether this host knows the cluster's hosts, and none has the previous release. */
export function isUpgraded(context: Pick<PairContext, "cluster">): boolean {
  const hosts = allHosts(context);
  return hosts.length > 0 && !hosts.some(awaitsUpgrade);
}

/** Includes those that are about to be encrypted on this host. */
export const encryptedNetworks = (context: PairContext): NetworkRecord[] =>
  [...context.state.networks.values()].filter((network) => network.cluster && (isEncrypted(network) || becomesEncrypted(context, network)));

/** The hosts that have something on the network, including this one. */
function hostsOn(context: PairContext, cluster: ViewedCluster, network: NetworkRecord): Set<NodeId> {
  const { state } = context;
  const self = cluster.self!.id;
  const endpoints = state.endpointsOfNetwork(network.id);
  if (isMesh(network)) {
    const services = endpoints.flatMap(({ service }) => service?.id ?? []);
    const isHere = services.some((id) => state.membersOfService(id).length > 0);
    return new Set([...services.flatMap((id) => cluster.membersOf(id).map(({ node }) => node)), ...(isHere ? [self] : [])]);
  }
  if (joinsOtherHosts(context, network)) return new Set(Array.from(cluster.rangesOf(network.id).values(), ({ node }) => node));
  const isHere = network.host !== undefined || endpoints.some(({ sandboxId }) => sandboxId !== null);
  return new Set([...cluster.nodesOn([network.id]).map(({ id }) => id), ...(isHere ? [self] : [])]);
}

export function keyPartners(context: PairContext, cluster: ViewedCluster, networks = encryptedNetworks(context)): readonly NodeRow[] {
  const self = cluster.node(cluster.self?.id ?? "");
  if (networks.length === 0) return [];
  const others = cluster.otherNodes();
  if (self === undefined) return others;
  const partners = new Set<NodeId>();
  let needsRelays = false;
  for (const network of networks) {
    const hosts = hostsOn(context, cluster, network);
    const isWithAll = joinsOtherHosts(context, network) && hosts.size > 0;
    if (isWithAll && (hosts.has(self.id) || self.relays)) return others;
    const isOn = isWithAll || hosts.has(self.id);
    needsRelays ||= isOn;
    if (isOn || self.relays) for (const host of hosts) partners.add(host);
  }
  return others.filter(({ id, relays }) => partners.has(id) || (needsRelays && relays));
}
