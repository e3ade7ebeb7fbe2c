// The hosts whose overlay ports this host tests, and where it finds them. See closed-ports.ts and path-mtus.ts.

import { hasEncryptedOption } from "../../records/encryption.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { Identity } from "../../trust/credentials.ts";
import { nearFamilyFirst, placesOf } from "../node-places.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow, PublicAddress } from "../rows.ts";
import { isAtOwnAddresses, isSameSite } from "../sites.ts";
import type { PortsRequest } from "../wire.ts";

export interface OverlayPeers {
  readonly replica: Replica;
  readonly self: NodeId;
  readonly addresses: readonly string[];
  readonly identity: () => Identity;
  /** Round trips to other hosts: infinite if they are down, or can't be reached at all. */
  readonly distances: () => ReadonlyMap<NodeId, number>;
}

/** Routed networks fall back to VXLAN. */
export const usesPlainVxlan = (network: Pick<NetworkRecord, "driver" | "options">): boolean =>
  ["overlay", "routed"].includes(network.driver) && !hasEncryptedOption(network.options);

/** Returns which networks this host shares with another. Null: none. */
export function needsOf({ replica, self }: OverlayPeers, node: NodeRow): { readonly encrypted: boolean; readonly plain: boolean } | null {
  const needs = { encrypted: false, plain: false };
  for (const network of replica.networks.values()) {
    const nodes = replica.hostsOn(network.id);
    if (network.driver === "overlay" && nodes.has(node.id) && nodes.has(self))
      needs[hasEncryptedOption(network.options) ? "encrypted" : "plain"] = true;
  }
  const here = replica.nodes.get(self);
  if (here === undefined || isSameSite(here, node)) return needs.encrypted || needs.plain ? needs : null;
  // Between sites, all hosts need the managers as relays.
  const isNeeded = needs.encrypted || [here, node].some(({ role }) => role === "manager");
  return isNeeded ? { encrypted: true, plain: false } : null;
}

/** Returns null if this host can't connect to the other. */
export function endsWith({ addresses, identity, replica, self }: OverlayPeers, node: NodeRow): PortsRequest | null {
  const here = replica.nodes.get(self);
  const [place] = nearFamilyFirst(placesOf(node, here), addresses);
  if (place === undefined) return null;
  const at = (host: NodeRow, from: NodeRow): PublicAddress | undefined => (isAtOwnAddresses(host, from) ? undefined : host.public);
  const isNear = here === undefined || isSameSite(here, node);
  const apart = isNear ? {} : { apart: { port: here.clusterPort, here: at(here, node), there: at(node, here) } };
  return { place, host: node, addresses, identity, ...apart };
}

/**
 * Returns the hosts that `isDue` selects, if they are reachable and share a network with this one. Those that `testedAtMs` doesn't know
 * come first, then the oldest. Each host starts behind its own number, so not all test the same one.
 */
export function hostsToTest(
  peers: OverlayPeers,
  isDue: (node: NodeRow) => boolean,
  testedAtMs: (node: NodeId) => number | undefined,
): NodeRow[] {
  const { replica, self } = peers;
  const [here, distances] = [replica.nodes.get(self), peers.distances()];
  const sinceMs = ({ id }: NodeRow): number => testedAtMs(id) ?? Number.MIN_SAFE_INTEGER;
  const behind = ({ number }: NodeRow): number => (number - (here?.number ?? 0)) >>> 0;
  return [...replica.nodes.values()]
    .filter((node) => {
      const isNear = node.id !== self && placesOf(node, here).length > 0 && distances.get(node.id) !== Number.POSITIVE_INFINITY;
      return isNear && isDue(node) && needsOf(peers, node) !== null;
    })
    .sort((one, other) => sinceMs(one) - sinceMs(other) || behind(one) - behind(other));
}
