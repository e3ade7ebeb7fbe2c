// Which paths encrypted traffic takes to the cluster's other hosts, and how far away they are on these. gRPC and plain packets reach fewer
// hosts.

import type { HostPath } from "../../cluster/host-path.ts";
import type { NodeId, NodeRow } from "../../cluster/rows.ts";
import type { PeerPath } from "../../keys/key-service.ts";
import { isEncrypted } from "../../records/encryption.ts";
import type { Id } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { keyPartnersOf } from "../state/key-partners.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { vtepAddress } from "./other-hosts.ts";

type PathContext = Pick<ViewContext, "cluster" | "features" | "keys" | "state" | "underlay">;

/** The paths to the hosts with which this one needs keys. Others may have dropped theirs already. */
export function hostPaths(context: PathContext): ReadonlyMap<NodeId, HostPath> {
  const { cluster, keys, state } = context;
  const paths = new Map((keys?.peers() ?? []).map(({ address, path }) => [address, path]));
  const hosts = [...keyPartnersOf(context)].flatMap((id) => {
    const node = cluster?.node(id);
    if (node === undefined) return [];
    const address = vtepAddress(context, node, true);
    return address !== null && paths.has(address) && state.clusterPeers.get(address) === node.exchangeKey ? [{ node, address }] : [];
  });
  const names = new Map(hosts.map(({ node, address }) => [address, node]));
  return new Map(hosts.map(({ node, address }) => [node.id, named(paths.get(address)!, names)]));
}

const named = (path: PeerPath, hosts: ReadonlyMap<string, NodeRow>): HostPath =>
  path.kind === "relayed" ? { ...path, by: hosts.get(path.by)?.name ?? path.by } : path;

/** Returns a function that reports whether a network's traffic can't reach a host, because the host is down or too far away. */
export function awayOn({ cluster, state }: Pick<PlanContext, "cluster" | "state">): (host: NodeId, network: Id) => boolean {
  const known = new Map<boolean, ReadonlyMap<NodeId, number>>();
  return (host, id) => {
    const network = state.networks.get(id);
    const encrypted = network !== undefined && isEncrypted(network);
    return known.getOrInsertComputed(encrypted, () => cluster?.distances(encrypted) ?? new Map()).get(host) === Number.POSITIVE_INFINITY;
  };
}
