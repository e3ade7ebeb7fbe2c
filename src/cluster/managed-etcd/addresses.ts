// The addresses at which the members of etcd call each other. etcd gives all members the same list for a member, and they try one after
// another. So a member lists its public address only if a manager of another site needs it, and then its private ones only if one of its
// own site does.
//
// Its certificate names just these. Two providers may use the same private address, and etcd doesn't check on all paths that a message is
// meant for the member that receives it. This way, TLS fails first.
import type { NodeRow } from "../rows.ts";
import { callAddresses, isAtOwnAddresses, type Located } from "../sites.ts";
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

/**
 * Why a manager can have no member; null: it can. The members' ports are the same everywhere, so a router forwards them to only one of the
 * managers behind it: the one that has a member, or else the first. `members`: the hosts that have one.
 */
export function whyNoMember(
  self: Located & Pick<NodeRow, "id" | "number">,
  managers: readonly NodeRow[],
  members: ReadonlySet<string>,
): string | null {
  if (self.public === undefined || members.has(self.id)) return null;
  const others = managers.filter(({ id }) => id !== self.id);
  if (others.every((other) => isAtOwnAddresses(self, other))) return null;
  const first = others.find(
    (other) => other.public?.address === self.public!.address && (members.has(other.id) || other.number < self.number),
  );
  if (first === undefined) return null;
  return `it shares the public address ${self.public.address} with manager ${first.name}, and a router forwards etcd's ports to only one host: promote a host with a different public address instead`;
}
