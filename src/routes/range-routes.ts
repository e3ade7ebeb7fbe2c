// Computes the host's routes to the ranges of other hosts. The next hop of encapsulated packets is the first address of a range, as with
// flannel, which no sandbox gets. The same address of this host is the source of its own packets, so answers take the path to its range.
import { memo } from "../base/memo.ts";
import { addressBits, formatAddress } from "../net/address.ts";
import { parsePrefix } from "../net/prefix.ts";
import { isRefused, type Trial } from "./trial.ts";
import type { HostRoute, Neighbor, Neighbors, Range, RoutedNetwork } from "./types.ts";

/**
 * Higher than the metrics that other programs use, so any other route to a range wins: if a router knows the range, it should carry the
 * packets.
 */
export const RANGE_METRIC = 2048;
/** For the route that keeps packets to unassigned ranges away from the default route. */
export const LAST_METRIC = 2 ** 32 - 1;

/** Two hosts whose direct path can be tested, in one address family of a network. */
export interface Pair {
  /** Changes with everything that the result depends on. */
  readonly id: string;
  /** The first address of this host's range, which its programs use there, and the other host's gateway. */
  readonly from: string;
  readonly to: string;
  /** The other host's range, and the interface whose link it is on. */
  readonly subnet: string;
  readonly interfaceName: string;
  /** The other host's address on that link. */
  readonly nextHop?: string;
}

interface Side {
  readonly range: Range;
  readonly family: 4 | 6;
  readonly first: string;
  readonly gateway: string;
}

/** Formatting the addresses of a thousand ranges takes longer than everything else here. A changed range is a new object. */
const sideOf = memo((range: Range): Side => {
  const { family, value } = parsePrefix(range.subnet);
  return { range, family, first: formatAddress({ family, value }), gateway: formatAddress({ family, value: value + 1n }) };
});

/** Another host's range, with this host's first range in the same family, and the other host's address on the link. */
interface Target {
  readonly own: Side | undefined;
  readonly other: Side;
  /** The next hop of encapsulated packets: the first address of the other host's first range in the family. */
  readonly hop: string;
  readonly neighbor: Neighbor | undefined;
  readonly pair: Pair | undefined;
}

interface Targets {
  readonly self: string;
  readonly neighbors: Neighbors;
  readonly all: readonly Target[];
}

/** Pairs, paths and routes are requested one after the other, and a thousand hosts take a few milliseconds. */
const lastTargets = new WeakMap<RoutedNetwork, Targets>();

function targets(network: RoutedNetwork, self: string, neighbors: Neighbors): readonly Target[] {
  const last = lastTargets.get(network);
  if (last?.self === self && last.neighbors === neighbors) return last.all;
  const all = targetsOf(network, self, neighbors);
  lastTargets.set(network, { self, neighbors, all });
  return all;
}

function targetsOf(network: RoutedNetwork, self: string, neighbors: Neighbors): Target[] {
  const sides = network.ranges.map(sideOf);
  const firsts = new Map<string, Side>();
  for (const side of sides) {
    const key = `${side.family} ${side.range.host}`;
    if (!firsts.has(key)) firsts.set(key, side);
  }
  const firstOf = (host: string, { family }: Side): Side | undefined => firsts.get(`${family} ${host}`);
  return sides
    .filter(({ range }) => range.host !== self)
    .map((other) => {
      const { family } = other;
      const neighbor = neighbors.get(other.range.host)?.find(({ address }) => address.includes(":") === (family === 6));
      const [own, theirs] = [firstOf(self, other), firstOf(other.range.host, other)!];
      const target = { own, other, hop: theirs.first, neighbor };
      const isKept = network.encapsulation === "always" || (network.encapsulation === "auto" && neighbor?.isNarrow);
      if (own === undefined || neighbor === undefined || isKept) return { ...target, pair: undefined };
      const id = [network.id, own.range.subnet, theirs.range.subnet, neighbor.address, neighbor.interfaceName].join(" ");
      return {
        ...target,
        pair: {
          ...{ id, subnet: theirs.range.subnet, interfaceName: neighbor.interfaceName, nextHop: neighbor.address },
          ...{ from: own.first, to: theirs.gateway },
        },
      };
    });
}

/** The pairs with this host whose direct path has to be tested. Each host is in at most one pair per family. */
export function pairsOf(network: RoutedNetwork, self: string, neighbors: Neighbors): Pair[] {
  const pairs = targets(network, self, neighbors).flatMap(({ pair }) => pair ?? []);
  return [...new Map(pairs.map((pair) => [pair.id, pair])).values()];
}

/** "routers": other routers know the path, and this host has none of our routes. */
export type RouteKind = "direct" | "overlay" | "routers";

export interface RangeRoute {
  readonly range: Range;
  readonly kind: RouteKind;
  /** The interface whose link the host is on; null: none. */
  readonly interfaceName: string | null;
  /** Whether plain packets were tested and don't arrive. */
  readonly isRefused: boolean;
  /** Whether the host is on a link with a smaller MTU than this host's. */
  readonly isNarrow: boolean;
}

const kindOf = ({ encapsulation }: RoutedNetwork, { neighbor, pair }: Target, trial: Trial | undefined): RouteKind => {
  if (encapsulation === "never") return neighbor === undefined ? "routers" : "direct";
  return pair !== undefined && trial?.stage === "direct" ? "direct" : "overlay";
};

type Trials = (pair: Pair) => Trial | undefined;

export const rangeRoutesOf = (network: RoutedNetwork, self: string, neighbors: Neighbors, trials: Trials): RangeRoute[] =>
  targets(network, self, neighbors).map((target) => {
    const trial = target.pair && trials(target.pair);
    const isTried = trial !== undefined && isRefused(trial);
    return {
      range: target.other.range,
      kind: kindOf(network, target, trial),
      interfaceName: target.neighbor?.interfaceName ?? null,
      isRefused: isTried,
      isNarrow: target.neighbor?.isNarrow === true,
    };
  });

/** All routes that this host should have for the network. */
export function routesOf(network: RoutedNetwork, self: string, neighbors: Neighbors, trials: Trials): HostRoute[] {
  const routes = new Map<string, HostRoute>();
  const add = (destination: string, via: HostRoute["via"], metric = RANGE_METRIC): void =>
    void routes.set(destination, { destination, via, metric });
  // Without encapsulation, a router may know a range that is missing here.
  if (network.encapsulation !== "never") for (const subnet of network.subnets) add(subnet, null, LAST_METRIC);
  for (const target of targets(network, self, neighbors)) {
    const { own, other, hop, neighbor, pair } = target;
    const trial = pair && trials(pair);
    const kind = kindOf(network, target, trial);
    const source = own?.first ?? null;
    const directly =
      neighbor === undefined ? null : { interfaceName: neighbor.interfaceName, gateway: neighbor.address, onlink: false, source };
    if (kind === "direct") add(other.range.subnet, directly);
    if (kind === "overlay") add(other.range.subnet, { interfaceName: network.transitName, gateway: hop, onlink: true, source });
    if (kind === "overlay" && pair !== undefined && trial?.stage === "tried") add(`${pair.to}/${addressBits(other.family)}`, directly);
  }
  return [...routes.values()];
}
