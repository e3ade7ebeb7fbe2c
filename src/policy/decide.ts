// What policies say about one sandbox and one peer, for users who ask. The engine decides the same by the rules of policies.ts;
// test/property/policies.test.ts compares the two.
import { memo } from "../base/memo.ts";
import { type Address, parseAddress } from "../net/address.ts";
import type { Protocol } from "../net/port-spec.ts";
import type { PolicyPeer, PolicyPorts, PolicyRecord } from "../records/policies.ts";
import { isWithin } from "./blocks.ts";
import { type Direction, policiesOn } from "./policies.ts";
import { isMeantNetwork, isSelected, type Station, type StationNetwork } from "./stations.ts";

/** A sandbox, or an address outside. */
export interface Peer {
  /** Null: no sandbox. */
  readonly station: Station | null;
  readonly network: StationNetwork | null;
  readonly addresses: readonly string[];
  /** A name on the internet whose addresses nobody has looked up. */
  readonly name?: string;
  /** The name that leads the client to this address. */
  readonly calledAs?: readonly string[];
}

export interface Decision {
  /** The policies that close the sandbox in this direction. Empty: it is open. */
  readonly closing: readonly PolicyRecord[];
  /** The first policy that allows the connection. */
  readonly allowing: PolicyRecord | null;
}

export interface WantedPort {
  /** "other": a protocol without ports, for which `first` is 0. */
  readonly protocol: Protocol | "other";
  readonly first: number;
}

/** `own`: the policies' network. `ports` null: whether the peer is allowed on any port. */
export function decide(
  policies: readonly PolicyRecord[],
  direction: Direction,
  { subject, peer, own }: { readonly subject: Station; readonly peer: Peer; readonly own: StationNetwork },
  ports: WantedPort | null,
): Decision {
  const closing = policiesOn(policies, direction, subject);
  const allowing = closing.find((policy) =>
    policy[direction]!.some(
      (rule) =>
        (rule.peers.length === 0 || rule.peers.some((one) => isMeant(one, peer, own))) &&
        (ports === null || rule.ports.length === 0 || rule.ports.some((one) => covers(one, ports))),
    ),
  );
  return { closing, allowing: allowing ?? null };
}

/** A sandbox's addresses, parsed once because each block of a policy is compared with them. */
const parsedOf = memo((addresses: readonly string[]): readonly Address[] => addresses.map((text) => parseAddress(text)));

/** Reports whether a rule's peer matches this one. */
export function isMeant(wanted: PolicyPeer, { station, network, addresses }: Peer, own: StationNetwork): boolean {
  if (wanted.kind === "prefix") {
    return parsedOf(addresses).some((address) => isWithin(wanted, address));
  }
  if (station === null || network === null) return false;
  return isMeantNetwork(wanted, network, own) && isSelected(wanted.selector, station);
}

export const covers = ({ protocol, first, last }: PolicyPorts, wanted: WantedPort): boolean =>
  (protocol === "any" || protocol === wanted.protocol) && first <= wanted.first && wanted.first <= last;
