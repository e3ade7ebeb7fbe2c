// The addresses at which the members of etcd call each other. etcd gives all members the same list for a member, and they try one after
// another. So a member lists its public address only if a manager of another site needs it, and then its private ones only if one of its
// own site does.
//
// Its certificate names just these. Two providers may use the same private address, and etcd doesn't check on all paths that a message is
// meant for the member that receives it. This way, TLS fails first.
import type { NodeRow } from "../rows.ts";
import { callAddresses, isAtOwnAddresses } from "../sites.ts";
import type { CurrentHost } from "../wire.ts";

/** `peers`: the other hosts that have a member, or may get one. */
export function advertisedAddresses(self: CurrentHost, peers: readonly NodeRow[]): readonly string[] {
  const far = peers.filter((peer) => !isAtOwnAddresses(self, peer));
  if (far.length === 0 || self.public === undefined || self.addresses.includes(self.public.address)) return self.addresses;
  // etcd refuses two members with one address, so the host that joined first keeps it.
  const isTaken = (address: string): boolean =>
    far.some(
      (other) =>
        other.number < self.number &&
        other.addresses.includes(address) &&
        peers.some((peer) => peer !== other && isAtOwnAddresses(other, peer)),
    );
  return [self.public.address, ...(far.length === peers.length ? [] : self.addresses.filter((address) => !isTaken(address)))];
}

/** Where this host reaches the member of another. */
export const memberAddresses = (host: NodeRow, self: CurrentHost): string[] => callAddresses(host, self).map(({ address }) => address);
