// Decides the site of a manager that is restored from a backup (sites.ts). No manager can admit it, so it asks the hosts in the backup.

import { isPrivateAddress } from "../net/address.ts";
import type { Identity } from "../trust/credentials.ts";
import { overlayAddress, placeOf } from "./node-places.ts";
import type { HostLocation, NodeRow, PublicAddress } from "./rows.ts";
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
}

interface RestoredSite {
  readonly isRoaming?: true;
  readonly location: HostLocation;
}

const ASKED = 8;

/** Without a public address, the host takes its place in the first site. */
export async function locateRestored({ wire, identity, addresses, outside, others }: Restoring): Promise<RestoredSite> {
  if (outside === undefined) return { location: {} };
  const first = others.filter(({ isRoaming }) => !isRoaming);
  const isNear = async ({ id, addresses: theirs, clusterPort }: NodeRow): Promise<boolean> => {
    const address = overlayAddress(addresses, theirs);
    if (address === null || !isPrivateAddress(address) || addresses.includes(address)) return false;
    return (await wire.locating?.answers(placeOf({ address, clusterPort }), identity, id)) === true;
  };
  const asked = first.toSorted((a, b) => Number(a.role === "manager") - Number(b.role === "manager")).slice(0, ASKED);
  if (first.length === 0 || (await Promise.all(asked.map(isNear))).includes(true)) return { location: { public: outside } };
  const isRemote = first.some((node) => isPrivateAddress(node.addresses[0]!));
  return { isRoaming: true, location: { public: outside, ...(isRemote && { isRemote }) } };
}
