// Adds and removes static peers: VTEPs on other hosts, which an administrator adds to one overlay network or to all.
//
// The key service stores secrets itself, so the secret and the peer's record are two writes. Adding writes the secret first, and removing
// deletes the record first. A crash between the two leaves a secret without a record, which the next start removes.
import { alreadyExists, invalidArgument, notFound } from "../../base/errors.ts";
import type { PeerSecret } from "../../keys/key-service.ts";
import { addressRange, canonicalAddress, formatAddress, parseAddress } from "../../net/address.ts";
import { isUndecided } from "../../records/encryption.ts";
import type { NetworkRecord, PeerRecord } from "../../records/records.ts";
import { peerKey } from "../../store/keys.ts";
import { auditOverlaps } from "../apply/overlaps.ts";
import { forgetKeys } from "../apply/peer-keys.ts";
import { settle } from "../apply/settle.ts";
import { networksToEncrypt, refuseKeysOnPlain } from "../checks/plain-traffic.ts";
import { checkPeerKeys, hasKeys } from "../plan/peers.ts";
import { attempt, commit, commitThenApply, put } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../state/locks.ts";
import { findNetwork } from "../views/networks.ts";
import { otherHostsOf } from "./endpoints/meeting.ts";
import { encryptHostNetwork } from "./networks/encrypt.ts";

export async function addPeer(
  context: Context,
  addressText: string,
  port: number | undefined,
  networkReference: string | undefined,
  secret?: PeerSecret,
): Promise<PeerRecord> {
  const { underlay } = context;
  const address = checkAddress(context, addressText);
  const peerPort = port || underlay.vxlanPort;
  if (!Number.isInteger(peerPort) || peerPort < 1 || peerPort > 65535)
    throw invalidArgument(`invalid port ${port}: use a number from 1 to 65535`);
  const undecided = [...context.state.networks.values()].filter(isUndecided);
  return context.locks.run([NETWORKS_LOCK, ...undecided.map(networkLock)].map(exclusive), async () => {
    const network = findPeerNetwork(context, networkReference);
    const key = peerKey(network?.id ?? null, address);
    if (context.state.peers.has(key))
      throw alreadyExists(`peer ${address} ${scopeOf(network)} already exists: remove it first to change its port or keys`);
    if (secret !== undefined) await forgetKeys(context); // because a crash may have left an old secret
    checkPeerKeys(context, address, peerPort, network, secret);
    if (secret !== undefined) refuseKeysOnPlain(network, address);
    const isKeyed = secret !== undefined || hasKeys(context, { address });
    const plain = networksToEncrypt(context, { address, hasKeys: isKeyed, network });
    const peer: PeerRecord = { address, port: peerPort, networkId: network?.id ?? null, createdAt: context.clock.nowIso() };
    if (secret !== undefined) await context.keys!.setPeer(address, peerPort, secret);
    try {
      for (const one of plain) await encryptHostNetwork(context, one);
      await commitThenApply(context, {
        what: `peer ${address}`,
        commit: () => commit(context, [put(key, peer)]),
        apply: () => applyPeers(context, network),
        release: () => applyPeers(context, network),
        remedy: "remove it when the store is writable again",
      });
    } catch (error) {
      await attempt(context, "removing the peer's secret", () => forgetKeys(context)); // keeps it if the peer is stored
      throw error;
    }
    await attempt(context, "comparing subnets with the peer's address", () => auditOverlaps(context));
    otherHostsOf(context).peersChanged();
    context.log("info", "peer added", { address, port: peerPort, network: network?.name ?? "all", keys: secret?.kind ?? "none" });
    return peer;
  });
}

/** Commits first, unlike other removals: VTEPs only exist in the engine, so none can outlive the daemon. */
export async function removePeer(context: Context, addressText: string, networkReference: string | undefined): Promise<PeerRecord> {
  const address = canonicalAddress(addressText, "peer address");
  return context.locks.run([exclusive(NETWORKS_LOCK)], async () => {
    const network = findPeerNetwork(context, networkReference);
    const key = peerKey(network?.id ?? null, address);
    const peer = context.state.peers.get(key);
    if (peer === undefined) {
      const hasOtherScope = [...context.state.peers.values()].some((other) => other.address === address);
      const hint = hasOtherScope ? ": use the same --network as when it was added, which `weft peer ls` shows" : "";
      throw notFound(`peer ${address} ${scopeOf(network)} not found${hint}`);
    }
    await commit(context, [], [key]);
    try {
      await applyPeers(context, network);
    } catch (error) {
      await attempt(context, "restoring the peer", async () => {
        await commit(context, [put(key, peer)]);
        await applyPeers(context, network);
      });
      throw error;
    }
    await attempt(context, "removing the peer's secret", () => forgetKeys(context, [address]));
    await attempt(context, "comparing subnets with the peers' addresses", () => auditOverlaps(context));
    otherHostsOf(context).peersChanged();
    context.log("info", "peer removed", { address, network: network?.name ?? "all" });
    return peer;
  });
}

const scopeOf = (network: NetworkRecord | null): string => (network === null ? "of all networks" : `of network ${network.name}`);

/** Returns the address in canonical form. */
function checkAddress(context: Pick<Context, "underlay">, text: string): string {
  const parsed = parseAddress(text, "peer address");
  const address = formatAddress(parsed);
  const kind = addressRange(parsed);
  if (kind === "multicast" || kind === "unspecified" || kind === "broadcast") {
    throw invalidArgument(`invalid peer address ${address}: it is ${kind}; use the address of another host`);
  }
  if (parsed.family === 6 && kind === "linkLocal")
    throw invalidArgument(
      `invalid peer address ${address}: a link-local address doesn't say on which link the peer is; use a routable address`,
    );
  const own = context.underlay.addresses.map((other) => parseAddress(other));
  if (own.some((other) => formatAddress(other) === address)) {
    throw invalidArgument(`invalid peer address ${address}: it is this host's own underlay address; use the other host's`);
  }
  if (!own.some(({ family }) => family === parsed.family)) {
    throw invalidArgument(
      `invalid peer address ${address}: this host has no IPv${parsed.family} underlay address; set one with --underlay-address`,
    );
  }
  return address;
}

/** Null: the peer belongs to all networks. */
function findPeerNetwork(context: Pick<Context, "state" | "drivers">, reference: string | undefined): NetworkRecord | null {
  if (!reference) return null;
  const network = findNetwork(context, reference);
  if (!context.drivers.get(network.driver).hasPeers) {
    throw invalidArgument(`network ${network.name} has driver ${network.driver}, which doesn't use peers: choose an overlay network`);
  }
  return network;
}

/** Applies a change of peers. `network` null: it concerns all networks. */
async function applyPeers(context: Context, network: NetworkRecord | null): Promise<void> {
  await settle(context, network === null ? [...context.state.networks.keys()] : [network.id]);
}
