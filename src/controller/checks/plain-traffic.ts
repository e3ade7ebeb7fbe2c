// Decides whether a new network is encrypted, and refuses networks and static peers whose traffic would be plain although nobody has asked
// for that: over a public address, or to a peer that has keys. The managers check joining hosts (cluster/manager/admission.ts).
import { forbidden } from "../../base/errors.ts";
import { option, type Phrase, remedy, say } from "../../base/phrase.ts";
import { publicEnd, publicEndBetween } from "../../cluster/public-paths.ts";
import type { NetworkDraft } from "../../drivers/driver.ts";
import { isEncrypted, isPlainUnasked, isUndecided } from "../../records/encryption.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { allHosts } from "../plan/own-overlays.ts";
import { hasKeys, peersOn, takesPeers } from "../plan/peers.ts";
import type { ViewContext } from "../state/context.ts";

type PlainContext = Pick<ViewContext, "cluster" | "drivers" | "host" | "keys" | "state" | "underlay">;

const ENCRYPTED = option("encrypted", "");
const PLAIN = option("encrypted", "false");

/** Reports whether a new network is encrypted without the option. Throws if its creator has to choose. */
export function isEncryptedByDefault(context: PlainContext, draft: NetworkDraft): boolean {
  if (!isUndecided(draft)) return false;
  if (!context.drivers.get(draft.driver).hasPeers) {
    refusePublicHosts(context, draft);
    return false;
  }
  if (draft.cluster) return true;
  const peers = peersOn(context, draft);
  const keyed = peers.find((peer) => hasKeys(context, peer));
  const keyless = peers.filter((peer) => !hasKeys(context, peer));
  if (keyed !== undefined && keyless.length > 0) {
    throw forbidden(
      say`network ${draft.name} can't be both encrypted for peer ${keyed.address}, which has keys, and plain for peer ${keyless[0]!.address}, which has none: ${remedy`create it with ${ENCRYPTED} to leave out the peers without keys, or with ${PLAIN}`}`,
    );
  }
  for (const { address } of keyless) refusePublicPeer(context, draft, address);
  return keyed !== undefined;
}

function refusePublicHosts(context: PlainContext, { name }: NetworkDraft): void {
  const hosts = allHosts(context);
  for (const one of hosts) {
    for (const other of hosts) {
      const address = one.number < other.number ? publicEndBetween(one, other) : undefined;
      if (address === undefined) continue;
      throw forbidden(
        say`network ${name} would connect hosts ${one.name} and ${other.name} unencrypted over the public address ${address}: ${remedy`create it with ${ENCRYPTED}, or with ${PLAIN} if you trust the path`}`,
      );
    }
  }
}

function refusePublicPeer({ underlay }: PlainContext, { name }: NetworkDraft, peer: string): void {
  const address = publicEnd(underlay.addresses, peer);
  if (address === undefined) return;
  throw forbidden(
    say`network ${name} would reach peer ${peer}, which has no keys, unencrypted over the public address ${address}: ${remedy`add the peer with --key-file or --sa-file, or create the network with ${PLAIN} if you trust the path`}`,
  );
}

export interface NewPeer {
  readonly address: string;
  readonly hasKeys: boolean;
  /** Null: it joins all networks. */
  readonly network: NetworkRecord | null;
}

/** Returns the overlays that must be encrypted before the peer is added. Throws if its traffic would stay plain. */
export function networksToEncrypt(context: PlainContext, peer: NewPeer): NetworkRecord[] {
  const { address, network } = peer;
  const joined = network === null ? [...context.state.networks.values()].filter((one) => takesPeers(context, one)) : [network];
  const unasked = joined.filter(isPlainUnasked);
  if (!peer.hasKeys) {
    for (const one of unasked) refusePublicPeer(context, one, address);
    return [];
  }
  for (const one of unasked) refuseUnusedKeys(context, one, peer);
  return unasked;
}

/** An overlay can only be encrypted at once while no other host has it. */
function refuseUnusedKeys(context: PlainContext, network: NetworkRecord, peer: NewPeer): void {
  const obstacle = obstacleTo(context, network, peer.address);
  if (obstacle === null) return;
  const elsewhere = peer.network === null ? ". To add the peer only to another network, use --network" : "";
  throw forbidden(
    say`network ${network.name} isn't encrypted, so it wouldn't use the keys of peer ${peer.address}. ${obstacle}${elsewhere}`,
  );
}

/** Returns why the network can't be encrypted for this peer, with the remedy. Null: it can. */
function obstacleTo(context: PlainContext, network: NetworkRecord, peer: string): Phrase | null {
  const { drivers, host } = context;
  const others = peersOn(context, network).filter(({ address }) => address !== peer);
  const keyless = others.find((one) => !hasKeys(context, one));
  const recreate = remedy`create it again with ${ENCRYPTED}, or with ${PLAIN} if it is meant to be plain`;
  if (keyless !== undefined) return say`Its peer ${keyless.address} has no keys: ${recreate}`;
  if (!isUndecided(network)) return say`Weft couldn't encrypt it in place: ${recreate}`;
  if (drivers.get(network.driver).lacksRoomToEncrypt!(network, host, host.underlay.mtuBytes))
    return say`Its MTU leaves no room for encryption: ${recreate}`;
  if (others.length > 0) {
    const addresses = others.map(({ address }) => address).join(", ");
    return say`Its other peers still expect plain traffic: ${remedy`remove them (${addresses}) first, and add them again afterwards`}`;
  }
  return network.cluster ? say`Weft encrypts it once all hosts are ready: ${remedy`see \`weft status\`, and then try again`}` : null;
}

/** Throws if a secret is given for a peer of only one network, which its creator wants plain. */
export function refuseKeysOnPlain(network: NetworkRecord | null, address: string): void {
  if (network === null || isEncrypted(network) || isPlainUnasked(network)) return;
  throw forbidden(
    say`network ${network.name} has ${PLAIN}, so it wouldn't use the keys of peer ${address}: ${remedy`leave out --key-file and --sa-file, or create the network again with ${ENCRYPTED}`}`,
  );
}
