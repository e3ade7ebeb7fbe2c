// Declares overlay networks: a bridge domain with a VNI for each pair of subnets, a VTEP in it for each peer, and a TAP for each endpoint.
//
// The engine learns remote MAC addresses from frames, because static peers don't exchange their endpoints. It answers ARP requests for
// known addresses itself, so they don't cross the underlay. It clamps the MSS of TCP, because the MTU is smaller than what peers outside of
// the network assume.

import { z } from "zod";
import { MTU_MIN_IPV6 } from "../../../wasm/shared/limits.ts";
import { VNI_MAX } from "../../../wasm/shared/protocol.ts";
import { memo } from "../../base/memo.ts";
import type { Declaration, VtepDeclaration } from "../../datapath/declarations.ts";
import { isEncrypted, PLAIN_REASONS } from "../../records/encryption.ts";
import type { EndpointRecord, NetworkRecord, PeerRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { mtuBytes, neighbors, pairIndex, tapEndpoint } from "../declarations.ts";
import type { RemoteEndpoint } from "../driver.ts";
import { readOverlayOptions } from "./options.ts";

export const overlaySchema = z.object({
  /** One for each pair of subnets. */
  vnis: z.array(z.int().min(0).max(VNI_MAX)).min(1).readonly(),
  mtuBytes,
  /** Absent: not encrypted. */
  encrypted: z.boolean().optional(),
  /** Why Weft, and not a user, has given it the option encrypted=false. */
  keptPlain: z.enum(PLAIN_REASONS).optional(),
});
export type OverlayState = Readonly<z.infer<typeof overlaySchema>>;

/** The cast is safe: the store validates states against the schema when it reads them. */
export const overlayState = (network: NetworkRecord): OverlayState => network.driverState as unknown as OverlayState;

/** Returns the network's id, followed by `/<n>` if it has several domains. */
export function overlayDomain(network: NetworkRecord, index: number): string {
  return overlayState(network).vnis.length === 1 ? network.id : `${network.id}/${index}`;
}

/** Returns the network's own peers, and those of all networks. If an address is in both, the network's own peer counts. */
function effectivePeers(network: NetworkRecord, peers: readonly PeerRecord[]): PeerRecord[] {
  const own = peers.filter((peer) => peer.networkId === network.id);
  const named = new Set(own.map((peer) => peer.address));
  return [...own, ...peers.filter((peer) => peer.networkId === null && !named.has(peer.address))];
}

/** For each network, the VTEPs of its domains by address and port. */
const vtepsByHost = memo((_network: NetworkRecord) => new Map<string, readonly VtepDeclaration[]>());

/**
 * Returns the same objects for the same host. A network declares all its peers whenever one is added, and the data path recognises
 * identical objects without comparing their fields. Thousands of endpoints on one host share them.
 */
function vtepsOf(network: NetworkRecord, { address, port }: Pick<PeerRecord, "address" | "port">): readonly VtepDeclaration[] {
  const byHost = vtepsByHost(network);
  const host = `${address} ${port}`;
  return byHost.getOrInsertComputed(host, () =>
    overlayState(network).vnis.map((_, index) => ({ domain: overlayDomain(network, index), address, port })),
  );
}

/** What the declarations of all endpoints behind a VTEP share. */
const behindVtep = memo((vtep: VtepDeclaration) => ({ vteps: [vtep], to: { vtep: vtep.address } }));

export function overlayNetwork(network: NetworkRecord, peers: readonly PeerRecord[]): Declaration {
  const { fdbAgeS, fdbLimit, snooping } = readOverlayOptions(network.options);
  const { vnis, mtuBytes } = overlayState(network);
  const vteps = effectivePeers(network, peers).map((peer) => vtepsOf(network, peer));
  return {
    domains: vnis.map((vni, index) => ({
      id: overlayDomain(network, index),
      vni,
      mtuBytes,
      // The gateways of an ingress network are already known.
      learning: !isMesh(network),
      proxyNeighbors: true,
      clampMss: true,
      fdbLimit,
      fdbAgeS,
      ...(snooping ? {} : { floodGroups: true }),
      ...(isEncrypted(network) ? { encrypted: true } : {}),
    })),
    vteps: vnis.flatMap((_, index) => vteps.map((domains) => domains[index]!)),
  };
}

/**
 * The MTU of interfaces. Those with IPv6 need 1280 bytes, even where the link carries less: TCP keeps to what fits, by the domain's MTU.
 */
export function interfaceMtu(network: NetworkRecord): number {
  const { mtuBytes } = overlayState(network);
  return network.enableIpv6 ? Math.max(mtuBytes, MTU_MIN_IPV6) : mtuBytes;
}

export function overlayEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration {
  return tapEndpoint(endpoint, {
    domain: overlayDomain(network, pairIndex(network, endpoint)),
    namespacePath,
    mtuBytes: interfaceMtu(network),
    isolated: false,
    veth: true,
  });
}

/**
 * An endpoint of another host: its VTEP, which exists as long as one of the host's endpoints needs it, its MAC behind that, and its
 * addresses.
 */
export function overlayRemote(network: NetworkRecord, endpoint: RemoteEndpoint): Declaration {
  const { mac, ipv4, ipv6, linkLocal } = endpoint;
  const vtep = vtepsOf(network, endpoint.vtep)[pairIndex(network, endpoint)]!;
  const { domain } = vtep;
  const { vteps, to } = behindVtep(vtep);
  return {
    vteps,
    fdb: [{ domain, mac, to }],
    neighbors: [...neighbors(domain, mac, [ipv4, ipv6]), ...linkLocal.map((address) => ({ domain, address, mac }))],
  };
}
