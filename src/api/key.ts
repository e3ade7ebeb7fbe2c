// KeyService: the keys of peers and the security associations, without anything secret.

import { pause, systemTimers } from "../base/clock.ts";
import { compareText } from "../base/text.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";
import type { AssociationView, KeyedPeer, KeyService } from "../keys/key-service.ts";
import { isStreamAddress } from "../net/stream-address.ts";
import { bracketed } from "../net/text.ts";
import { otherHosts, pathMessage } from "./cluster.ts";
import type { Association } from "./generated/weft/v1/Association.ts";
import type { KeyedPeer as KeyedPeerMessage } from "./generated/weft/v1/KeyedPeer.ts";
import type { AllHandlers } from "./server.ts";

export const encryptionText = (keyed: Pick<KeyedPeer, "kind"> | null): string =>
  keyed === null ? "none" : keyed.kind === "seed" ? "key" : "by-hand";

/** "192.0.2.2:4500", "[2001:db8::2]:4500"; empty for raw ESP and without keys. */
export function espRemoteText(keyed: Pick<KeyedPeer, "remote"> | null): string {
  if (keyed === null || keyed.remote === null) return "";
  const { address, port } = keyed.remote;
  return isStreamAddress(address) ? "" : `${bracketed(address)}:${port}`;
}

const keyedPeerMessage = (peer: KeyedPeer, hosts: ReadonlyMap<string, string>): KeyedPeerMessage => ({
  address: peer.address,
  encryption: encryptionText(peer),
  forwardSecrecy: peer.kind === "seed",
  handshake: peer.handshake ?? "",
  espTransport: peer.transport,
  ...(peer.index === null ? {} : { index: peer.index }),
  since: peer.since ?? "",
  heard: peer.heard,
  espRemote: espRemoteText(peer),
  heardAt: peer.heardAt ?? "",
  sentSince: String(peer.sentSince),
  node: hosts.get(peer.address) ?? "",
  ...(peer.mtu?.kind === "known" && { mtuBytes: peer.mtu.mtuBytes, mtuShrunk: peer.mtu.isShrunk }),
  ignoresProbes: peer.mtu?.kind === "ignored",
  way: pathMessage(peer.path.kind === "relayed" ? { ...peer.path, by: hosts.get(peer.path.by) ?? peer.path.by } : peer.path),
});

const associationMessage = (one: AssociationView): Association => ({
  spi: one.spi,
  peer: one.peer,
  direction: one.direction,
  algorithm: one.algorithm,
  espTransport: one.transport,
  current: one.current,
  ageS: Math.round(one.ageS),
  packets: String(one.packets),
  bytes: String(one.bytes),
  sequence: String(one.sequence),
  replayed: String(one.replayed),
  late: String(one.late),
  forged: String(one.forged),
  malformed: String(one.malformed),
  esn: one.esn,
  icvBytes: one.icvBytes,
  pathMtuBytes: one.pathMtuBytes ?? 0,
});

const byPeer = (a: AssociationView, b: AssociationView): number =>
  compareText(a.peer, b.peer) || compareText(a.direction, b.direction) || a.spi - b.spi;

/** Returns the names of encrypted networks that have no peer with keys. In a cluster, peers and keys are created automatically. */
function networksWithoutPeers(controller: Controller): string[] {
  const own = controller.networks.list().filter(({ cluster }) => !cluster);
  const views = own.map(({ id }) => controller.networks.inspect(id));
  return views.filter(({ encrypted, peers }) => encrypted && peers.length === 0).map(({ network }) => network.name);
}

const HANDSHAKE_LOOKS = 200;
const HANDSHAKE_LOOK_MS = 10;

/** Returns the peers whose handshake hasn't succeeded. */
async function rotateAndWait(keys: KeyService): Promise<KeyedPeer[]> {
  const before = new Map(keys.peers().map(({ address, index }) => [address, index]));
  const unchanged = (): KeyedPeer[] => keys.peers().filter((peer) => peer.kind === "seed" && peer.index === before.get(peer.address));
  await keys.rotate();
  for (let looks = 0; looks < HANDSHAKE_LOOKS && unchanged().length > 0; looks++) await pause(systemTimers, HANDSHAKE_LOOK_MS);
  return unchanged();
}

export function keyHandlers(controller: Controller, keys: KeyService, cluster: ClusterAdmin): AllHandlers["key"] {
  return {
    async Rotate() {
      const silent = await rotateAndWait(keys);
      const hosts = otherHosts(cluster);
      const pairs = keys.peers().filter(({ kind }) => kind === "seed").length - silent.length;
      return { pairs, unanswered: silent.map(({ address }) => hosts.get(address) ?? address) };
    },
    async List() {
      await keys.list();
      const hosts = otherHosts(cluster);
      const peers = keys.peers().map((peer) => keyedPeerMessage(peer, hosts));
      return { peers, networksAlone: networksWithoutPeers(controller) };
    },
    async Associations({ network }) {
      const peers = network === "" ? null : new Set(controller.networks.inspect(network).peers.map(({ address }) => address));
      const all = [...(await keys.list())].filter(({ peer }) => peers === null || peers.has(peer)).sort(byPeer);
      return { associations: all.map(associationMessage) };
    },
  };
}
