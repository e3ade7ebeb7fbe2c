// Keeps the host's routes to other hosts' ranges up to date, after each change of networks, hosts, kernel routes and ping results. So
// routes that another program has removed come back.

import { isDeepStrictEqual } from "node:util";
import { systemTimers, type Timers } from "../../base/clock.ts";
import { type Job, job } from "../../base/jobs.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { Tracked } from "../../base/tracked.ts";
import { DIRECT } from "../../cluster/host-traits.ts";
import type { RangeRow } from "../../cluster/rows.ts";
import { isSameSite } from "../../cluster/sites.ts";
import type { NearRange } from "../../nat/types.ts";
import { formatPrefix } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import type { NetworkNamespaces } from "../../netns/namespaces.ts";
import { wholeSubnets } from "../../records/ranges.ts";
import type { Id } from "../../records/records.ts";
import { directPairs, type KernelRoute, rivals } from "../../routes/changes.ts";
import { pairsOf, type RangeRoute, rangeRoutesOf, routesOf } from "../../routes/range-routes.ts";
import { Trials } from "../../routes/trials.ts";
import type { Neighbor, Range, RoutedNetwork } from "../../routes/types.ts";
import { applyRoutes, kernelRoutes, neighborsOf } from "../apply/range-routes.ts";
import { settleRest } from "../apply/settle.ts";
import { hidesSubnet } from "../plan/host-conflicts.ts";
import { reachedNodes } from "../plan/other-hosts.ts";
import { translationOf } from "../plan/publications.ts";
import type { Context, RangeRouter, ViewContext } from "../state/context.ts";

/** The cluster's ranges. */
export interface Ranges {
  /** The id of this host. */
  readonly self: string;
  readonly networks: readonly RoutedNetwork[];
  /** The addresses of the other hosts, by id. */
  readonly addresses: ReadonlyMap<string, readonly string[]>;
  /** Hosts whose link has a smaller MTU than this host's. Absent: none. */
  readonly narrow?: ReadonlySet<string>;
}

type RangeContext = Pick<ViewContext, "cluster" | "drivers" | "grandfathering" | "keys" | "namespaces" | "state" | "underlay">;

/** An unchanged row returns the same object, whose addresses are cached (routes/range-routes.ts). */
const rangesByRow = new WeakMap<RangeRow, Range>();

function rangeOf(first: string, row: RangeRow): Range {
  return rangesByRow.getOrInsertComputed(row, () => ({ host: row.node, subnet: `${first}/${row.length}` }));
}

/** Reads this from the records and the cluster's rows. Hosts behind a NAT never share a link with others. */
export async function rangesOfCluster(context: RangeContext): Promise<Ranges> {
  const { cluster, drivers, state, underlay } = context;
  const networks: RoutedNetwork[] = [];
  for (const network of state.networks.values()) {
    const transit = drivers.get(network.driver).transit?.(network);
    const bridgeName = translationOf(context, network)?.interfaceName;
    if (transit === undefined || bridgeName === undefined || (await hidesSubnet(context, network))) continue;
    const reached = new Set([cluster?.self?.id, ...reachedNodes(context, network).map(({ node }) => node.id)]);
    const rows = [...(cluster?.rangesOf(network.id) ?? [])].filter(([, { node }]) => reached.has(node));
    networks.push({
      ...{
        id: network.id,
        subnets: wholeSubnets(network).map(formatPrefix),
        encapsulation: transit.encapsulation,
        bridgeName,
        transitName: transit.interfaceName,
      },
      ranges: rows.map(([first, row]) => rangeOf(first, row)),
    });
  }
  const others = networks.length === 0 ? [] : (cluster?.otherNodes() ?? []);
  const self = cluster?.node(cluster.self?.id ?? "");
  // flannel's VXLAN nodes refuse packets that aren't encapsulated.
  const near = others.filter((node) => (self === undefined ? !node.isRoaming : isSameSite(self, node)) && node.features?.includes(DIRECT));
  const narrow = near.filter(({ mtuBytes }) => mtuBytes !== undefined && mtuBytes < underlay.mtuBytes);
  // Another host only accepts plain packets in the families in which it knows this one.
  const isShared = (address: string): boolean => underlay.addresses.some((own) => isIpv6(own) === isIpv6(address));
  return {
    ...{ self: cluster?.self?.id ?? "", networks },
    addresses: new Map(near.map(({ id, addresses }) => [id, addresses.filter(isShared)])),
    narrow: new Set(narrow.map(({ id }) => id)),
  };
}

export interface RangeRoutesOptions {
  readonly namespaces: Pick<
    NetworkNamespaces,
    "hostRouting" | "hostLinks" | "hostNextHops" | "pingFromHost" | "configure" | "deleteRoutes"
  >;
  readonly timers: Timers;
  ranges(): Promise<Ranges>;
  /** Makes the host's rules accept the addresses in `near`. */
  admit(): Promise<void>;
}

const PAUSE_MS = 100;

/** Uses the controller's own records. */
export const createRangeRoutes = ({ namespaces }: Pick<Context, "namespaces">, context: () => Context): RangeRoutes =>
  new RangeRoutes({
    ...{ namespaces, timers: systemTimers },
    ranges: () => rangesOfCluster(context()),
    admit: () => settleRest(context()),
  });

export class RangeRoutes implements RangeRouter {
  readonly #options: RangeRoutesOptions;
  readonly #trials: Trials;
  readonly #reviews: Job;
  readonly #queue = new SerialQueue();
  #next: Promise<void> | null = null;
  routes: readonly (RangeRoute & { readonly network: Id })[] = [];
  readonly #near = new Tracked<readonly NearRange[]>([], isDeepStrictEqual);
  /** Other programs' routes that the kernel prefers to ours. */
  rivals: readonly KernelRoute[] = [];
  /** Whether the kernel may have any of our routes. */
  #hasRoutes = true;

  constructor(options: RangeRoutesOptions) {
    this.#options = options;
    this.#reviews = job("range-routes", () => this.apply(), { pauseMs: PAUSE_MS, timers: options.timers });
    const ping: NetworkNamespaces["pingFromHost"] = (...request) => options.namespaces.pingFromHost(...request);
    this.#trials = new Trials({ timers: options.timers, ping, changed: () => this.#reviews.cause() });
  }

  get near(): readonly NearRange[] {
    return this.#near.get();
  }

  routeOf(network: Id, subnet: string): RangeRoute | undefined {
    return this.routes.find((one) => one.network === network && one.range.subnet === subnet);
  }

  apply(): Promise<void> {
    this.#next ??= this.#queue.run(() => {
      this.#next = null;
      return this.#apply();
    });
    return this.#next;
  }

  async #apply(): Promise<void> {
    const { namespaces } = this.#options;
    const { self, networks, addresses, narrow } = await this.#options.ranges();
    if (networks.length === 0 && !this.#hasRoutes) return;
    const [{ routes: present, interfaces }, found] = await Promise.all([kernelRoutes(namespaces), neighborsOf(namespaces, addresses)]);
    const neighbors = new Map(
      [...found].map(([id, all]): [string, readonly Neighbor[]] => [
        id,
        narrow?.has(id) ? all.map((one) => ({ ...one, isNarrow: true })) : all,
      ]),
    );
    this.#trials.follow(
      networks.flatMap((network) => pairsOf(network, self, neighbors)),
      directPairs(present),
    );
    this.routes = networks.flatMap((network) =>
      rangeRoutesOf(network, self, neighbors, this.#trials.of).map((route) => ({ ...route, network: network.id })),
    );
    if (this.#near.set(networks.flatMap((network) => this.#nearOf(network)))) await this.#options.admit();
    // When an interface appears or disappears, this runs again.
    const wanted = networks
      .flatMap((network) => routesOf(network, self, neighbors, this.#trials.of))
      .filter(({ via }) => via === null || interfaces.has(via.interfaceName));
    this.rivals = rivals(present, wanted);
    this.#hasRoutes = true;
    await applyRoutes(namespaces, present, wanted);
    this.#hasRoutes = wanted.length > 0;
  }

  #nearOf({ id, encapsulation, bridgeName }: RoutedNetwork): NearRange[] {
    if (encapsulation === "always") return [];
    return this.routes.flatMap(({ network, range, interfaceName: uplink }) =>
      network !== id || uplink === null ? [] : [{ range: range.subnet, uplink, interfaceName: bridgeName }],
    );
  }

  /** Stops the pings. The routes stay, for the next daemon. */
  async end(): Promise<void> {
    this.#trials.end();
    await this.#reviews.end();
    await this.#next;
  }
}
