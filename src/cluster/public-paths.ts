// Between which hosts plain traffic has a globally routable source or destination, so that it may cross the internet.
import { isGlobalAddress } from "../net/address.ts";
import { isIpv6 } from "../net/text.ts";
import { peerAddress } from "./node-places.ts";
import type { NodeRow } from "./rows.ts";
import type { Located } from "./sites.ts";

export type PlacedHost = Located & Pick<NodeRow, "clusterPort" | "number">;

/** Returns the public one of the two addresses that packets to `peer` have. Undefined: both are private. `own`: the sender's addresses. */
export const publicEnd = (own: readonly string[], peer: string): string | undefined =>
  [peer, ...own.filter((address) => isIpv6(address) === isIpv6(peer))].find(isGlobalAddress);

/** The same for two hosts of a cluster. Nodes of Kubernetes have no port for calls. They can't encrypt, and so don't count. */
export function publicEndBetween(one: PlacedHost, other: PlacedHost): string | undefined {
  const address = other.clusterPort === 0 ? null : peerAddress(one.addresses, one, other, false);
  return address === null ? undefined : publicEnd(one.addresses, address);
}
