// Moves certificates between a manager's own rows and the cluster's when a domain changes its kind, as at `weft cluster init`. Authorities
// limit how often a name gets one, and browsers already trust the root for private names.
//
// The cluster only gets the certificates of its own domains, so other hosts learn nothing about a domain on a host-only network.
import type { DoorRows } from "../../cluster/door-rows.ts";
import { moveZones } from "../certificates/dns-zones.ts";
import { Certificates } from "../certificates/rows.ts";
import type { DomainKinds } from "./kinds.ts";

/** Only for a host that may change the cluster's rows. */
export async function shareCertificates(own: DoorRows, cluster: DoorRows, kinds: DomainKinds): Promise<void> {
  const [ofHost, ofCluster] = [kinds.certified(false), kinds.certified(true)];
  await moveZones(own, cluster, ofCluster);
  const [local, before] = [new Certificates(own), new Certificates(cluster)];
  await before.commit(before.adopt(local, ofCluster));
  const shared = new Certificates(cluster);
  const used = new Set([...ofHost].map((name) => local.forName(name)));
  // A copy would come back after the user has removed the cluster's on another host.
  const isInCluster = ({ id, notAfter }: (typeof local.held)[number]): boolean =>
    shared.held.some((one) => one.id === id && one.notAfter >= notAfter && shared.pairOf(one) !== null);
  const moved = local.held.filter((one) => !used.has(one) && isInCluster(one));
  await local.commit(moved.flatMap((one) => local.remove(one)));
  if (!kinds.has(false)) return;
  const rest = new Certificates(own);
  await rest.commit(rest.adopt(shared, ofHost));
}
