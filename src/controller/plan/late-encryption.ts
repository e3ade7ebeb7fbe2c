// When a cluster's plain overlay is encrypted in place (records/encryption.ts). Once all hosts are upgraded, they make keys for it, and
// report in their rows what they find. A manager then changes the network's row, which each host follows like any other.
//
// So the switch needs no state of its own, a crash leaves nothing half done, and a host that was off catches up.
import { isLost } from "../../cluster/node-places.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { isSameSite } from "../../cluster/sites.ts";
import { isOwnOverlay, type PlainReason } from "../../records/encryption.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { ViewContext, ViewedCluster } from "../state/context.ts";
import { isUpgraded, keyPartners } from "./key-pairs.ts";
import { vtepAddress } from "./other-hosts.ts";
import { allHosts, lacksEncryption } from "./own-overlays.ts";
import { hasKeys, peersOn, takesPeers } from "./peers.ts";

type SwitchContext = Pick<ViewContext, "cluster" | "drivers" | "host" | "keys" | "state" | "underlay">;

/**
 *   ready          each pair that has plain traffic with this host has answered on its encrypted path
 *   unanswered     one hasn't yet
 *   no-cipher      this host can't encrypt
 *   keyless-peer   a static peer can't read the encrypted traffic
 *   keyed-peer     a static peer could, but wouldn't switch together with the cluster
 */
export type EncryptionReport = "ready" | "unanswered" | "no-cipher" | "keyless-peer" | "keyed-peer";

/** Nothing waits for a laptop or a job that is away. */
const isExcused = (cluster: ViewedCluster, { id, mayBeAbsent, isShortLived }: NodeRow): boolean =>
  (mayBeAbsent === true || isShortLived === true) && cluster.distances().get(id) === Number.POSITIVE_INFINITY;

export function encryptionReport(context: SwitchContext, cluster: ViewedCluster, network: NetworkRecord): EncryptionReport {
  const peers = takesPeers(context, network) ? peersOn(context, network) : [];
  if (peers.length > 0) return peers.every((peer) => hasKeys(context, peer)) ? "keyed-peer" : "keyless-peer";
  if (context.host.cipher().by === "none") return "no-cipher";
  return unansweredHosts(context, cluster, network).length === 0 ? "ready" : "unanswered";
}

/** The hosts with which the network works today, and from which nothing has come back on the encrypted path. */
export function unansweredHosts(context: SwitchContext, cluster: ViewedCluster, network: NetworkRecord): NodeRow[] {
  const self = cluster.node(cluster.self!.id)!;
  const answering = (context.keys?.peers() ?? []).filter(({ heard, path }) => heard && path.kind !== "none");
  const addresses = new Set<string | null>(answering.map(({ address }) => address));
  return keyPartners(context, cluster, [network]).filter(
    (node) => isSameSite(self, node) && !isLost(node) && !isExcused(cluster, node) && !addresses.has(vtepAddress(context, node, true)),
  );
}

/** The hosts that have not reported that they are ready. */
export function awaitedHosts(context: SwitchContext, cluster: ViewedCluster, { id }: NetworkRecord): NodeRow[] {
  return allHosts(context).filter((node) => node.encryptionReports?.[id] !== "ready" && !isExcused(cluster, node));
}

/** Returns what becomes of the network now. Null: it has to wait. */
export function encryptionVerdict(context: SwitchContext, cluster: ViewedCluster, network: NetworkRecord): "encrypt" | PlainReason | null {
  if (lacksEncryption(context, network)) return "encrypt";
  if (!isUpgraded(context)) return null;
  const hosts = allHosts(context);
  if (hosts.some(({ encryptionReports }) => encryptionReports?.[network.id] === "keyless-peer")) return "keyless-peer";
  const links = hosts.flatMap(({ mtuBytes }) => mtuBytes ?? []);
  const driver = context.drivers.get(network.driver);
  if (!isOwnOverlay(network) && links.some((bytes) => driver.lacksRoomToEncrypt!(network, context.host, bytes))) return "mtu";
  return awaitedHosts(context, cluster, network).length === 0 ? "encrypt" : null;
}
