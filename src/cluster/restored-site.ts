// Decides the site of a manager that is restored from a backup (sites.ts). No manager can admit it, so it asks the hosts in the backup.

import { forbidden } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import { isPrivateAddress } from "../net/address.ts";
import type { Identity } from "../trust/credentials.ts";
import { FEATURES, type Needs, PUBLIC } from "./features.ts";
import { overlayAddress, placeOf } from "./node-places.ts";
import type { HostLocation, NodeRow, PublicAddress } from "./rows.ts";
import { knowsSites } from "./sites.ts";
import type { ClusterWire } from "./wire.ts";

interface Restoring {
  readonly wire: Pick<ClusterWire, "locating">;
  readonly identity: () => Identity;
  /** Of this host. */
  readonly addresses: readonly string[];
  /** The public address that the user has specified. */
  readonly outside: PublicAddress | undefined;
  /** The hosts that the cluster keeps. */
  readonly others: readonly NodeRow[];
  readonly needs: Needs;
}

interface RestoredSite {
  readonly isRoaming?: true;
  readonly location: HostLocation;
  /** What all hosts must support from now on. */
  readonly needs: Needs;
}

const ASKED = 8;

/** Without a public address, the host takes its place in the first site. */
export async function locateRestored({ wire, identity, addresses, outside, others, needs }: Restoring): Promise<RestoredSite> {
  if (outside === undefined) return { location: {}, needs };
  const first = others.filter(({ isRoaming }) => !isRoaming);
  const isNear = async ({ id, addresses: theirs, clusterPort }: NodeRow): Promise<boolean> => {
    const address = overlayAddress(addresses, theirs);
    if (address === null || !isPrivateAddress(address) || addresses.includes(address)) return false;
    return (await wire.locating?.answers(placeOf({ address, clusterPort }), identity, id)) === true;
  };
  const asked = first.toSorted((a, b) => Number(a.role === "manager") - Number(b.role === "manager")).slice(0, ASKED);
  if (first.length === 0 || (await Promise.all(asked.map(isNear))).includes(true)) return { location: { public: outside }, needs };
  const unable = others.filter((node) => node.role === "worker" && !knowsSites(node)).map(({ name }) => name);
  if (unable.length > 0) {
    throw forbidden(
      `no host of the backup answers in this host's private network, and the version of Weft on ${someOf(unable.sort())} can't follow a manager at a public address: restore the backup in their private network, while one of them is running`,
    );
  }
  const isRemote = first.some((node) => isPrivateAddress(node.addresses[0]!));
  const { what } = FEATURES.find(({ name }) => name === PUBLIC)!;
  return { isRoaming: true, location: { public: outside, ...(isRemote && { isRemote }) }, needs: { ...needs, [PUBLIC]: what } };
}
