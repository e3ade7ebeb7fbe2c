// Which peers take part in encrypted networks: those with a secret for their address.
//
//   a peer of only that network       is refused without a secret
//   a peer of all networks            is left out of encrypted ones without a secret, and the network and the peer show it
//   an address                        has one secret for all its networks, from its first record until its last one is removed

import { alreadyExists, forbidden, unavailable } from "../../base/errors.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { PeerSecret } from "../../keys/key-service.ts";
import { isEncrypted, isOwnOverlay } from "../../records/encryption.ts";
import type { NetworkRecord, PeerRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { PeerView } from "../types.ts";

type KeyContext = Pick<PlanContext, "drivers" | "keys" | "state">;

const keysMissing = diagnostic("keys-missing");

export const hasKeys = ({ keys }: Pick<KeyContext, "keys">, { address }: Pick<PeerRecord, "address">): boolean =>
  keys?.hasPeer(address) ?? false;

/** Reports whether users share the network with static peers. Weft's own overlays only connect the cluster's hosts. */
export const takesPeers = ({ drivers }: Pick<KeyContext, "drivers">, network: NetworkRecord): boolean =>
  drivers.get(network.driver).hasPeers && !isMesh(network) && !isOwnOverlay(network);

/** The network's own peers, and those of all networks. */
export const peersOn = ({ state }: Pick<KeyContext, "state">, { id }: Pick<NetworkRecord, "id">): PeerRecord[] =>
  [...state.peers.values()].filter(({ networkId }) => networkId === null || networkId === id);

/** The peers that can be in this network, from which its driver chooses. */
export function admissiblePeers(context: KeyContext, network: NetworkRecord): PeerRecord[] {
  const peers = [...context.state.peers.values()];
  return isEncrypted(network) ? peers.filter((peer) => hasKeys(context, peer)) : peers;
}

/** Warns of the peers that are left out of this network because they have no keys. */
export function leftOutWarnings(context: KeyContext, network: NetworkRecord): Diagnostic[] {
  if (!isEncrypted(network) || !takesPeers(context, network)) return [];
  const peers = peersOn(context, network);
  const addresses = new Set(peers.filter((peer) => !hasKeys(context, peer)).map(({ address }) => address));
  return [...addresses]
    .sort()
    .map(
      (address) =>
        keysMissing`network ${network.name} is encrypted, but peer ${address} has no keys, so it gets no traffic: ${remedy`remove it and add it again with --key-file or --sa-file, or only to plain networks with --network`}`,
    );
}

/** Warnings about all encrypted networks, for the administrator. */
export function keyWarnings(context: KeyContext & Pick<ViewContext, "host">): Diagnostic[] {
  const { by, reason } = context.host.cipher();
  const noCipher = ({ name }: NetworkRecord): Diagnostic =>
    keysMissing`network ${name} is encrypted and can't reach other hosts, because this host has no cipher (${reason}): ${remedy`change datapath.crypto`}`;
  return [...context.state.networks.values()]
    .filter((network) => isEncrypted(network))
    .sort(byName)
    .flatMap((network) => [...(by === "none" ? [noCipher(network)] : []), ...leftOutWarnings(context, network)]);
}

/** Names of the encrypted networks that exclude this peer. */
export function leftOutOf(context: KeyContext, peer: PeerRecord): string[] {
  if (hasKeys(context, peer)) return [];
  return [...context.state.networks.values()]
    .filter((network) => (peer.networkId ?? network.id) === network.id && isEncrypted(network) && takesPeers(context, network))
    .map(({ name }) => name)
    .sort();
}

/** Throws if a peer can't be added with this secret, or without one. `network` null: the peer belongs to all networks. */
export function checkPeerKeys(
  context: Pick<ViewContext, "drivers" | "host" | "keys" | "state">,
  address: string,
  port: number,
  network: NetworkRecord | null,
  secret: PeerSecret | undefined,
): void {
  const keyed = context.keys?.peers().find((one) => one.address === address);
  if (secret === undefined) {
    if (keyed !== undefined && keyed.vxlanPort !== port) {
      // ESP wraps the tunnel of a single port.
      throw forbidden(
        `peer ${address} has keys, so all its networks use the same port, which is ${keyed.vxlanPort}: use --port ${keyed.vxlanPort}, not ${port}`,
      );
    }
    if (keyed !== undefined || network === null || !isEncrypted(network)) return;
    throw forbidden(
      `network ${network.name} is encrypted, but peer ${address} has no keys: use --key-file FILE (created with \`weft cluster keys new\`, the same on both hosts), or --sa-file FILE for a peer without Weft. For plain VXLAN, create the network with --opt encrypted=false`,
    );
  }
  if (keyed !== undefined)
    throw alreadyExists(
      `peer ${address} already has keys, and an address has only one secret: leave out --key-file and --sa-file, or remove the peer and add it again`,
    );
  const { by, reason } = context.host.cipher();
  if (context.keys === undefined || by === "none")
    throw unavailable(
      `peer ${address} can't have keys, because no cipher passes its test on this host (${reason}): change datapath.crypto`,
    );
  const existing = [...context.state.peers.values()].find((peer) => peer.address === address);
  if (existing !== undefined) {
    const where =
      existing.networkId === null ? "" : ` --network ${context.state.networks.get(existing.networkId)?.name ?? existing.networkId}`;
    throw forbidden(
      `peer ${address} exists without keys: remove it first (weft peer rm${where} ${address}), then add it again with its keys`,
    );
  }
}

/** Sorted by network and address; peers of all networks come first. */
export function listPeers(context: ViewContext): PeerView[] {
  const keyed = new Map((context.keys?.peers() ?? []).map((one) => [one.address, one]));
  const named = [...context.state.peers.values()].map((peer) => {
    const network = peer.networkId === null ? "" : (context.state.networks.get(peer.networkId)?.name ?? "");
    return { name: `${network} ${peer.address}`, peer };
  });
  return named.sort(byName).map(({ peer }) => ({ ...peer, keyed: keyed.get(peer.address) ?? null, leftOutOf: leftOutOf(context, peer) }));
}
