// Lists this host's subnets that machines outside can reach with a route to it, without address translation, and the ranges of routed
// networks.
import { comparePrefixes, formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import { hostPlaces, withholdsPlain } from "../plan/other-hosts.ts";
import { translationOf } from "../plan/publications.ts";
import type { ViewContext } from "../state/context.ts";
import type { RangeView, RouteView } from "../types.ts";
import { listNetworks } from "./networks.ts";
import { describeRoute } from "./range-routes.ts";

export function listRoutes(context: Pick<ViewContext, "state" | "pending" | "drivers">): RouteView[] {
  return listNetworks(context).flatMap((network) => {
    const translation = network.configOnly ? undefined : translationOf(context, network);
    if (translation === undefined || translation.internal) return [];
    return [translation.ipv4, translation.ipv6].flatMap((family): RouteView[] => {
      if (family === null) return [];
      const subnets = family.ranges ?? [family.subnet];
      const whole = family.ranges === undefined ? {} : { whole: family.subnet };
      const isExposed = translation.exposed?.some((prefix) => isIpv6(prefix) === isIpv6(family.subnet)) === true;
      if (isExposed || family.mode === "nat-unprotected") return subnets.map((subnet) => ({ subnet, ...whole, network, ports: "all" }));
      return family.mode === "routed" ? subnets.map((subnet) => ({ subnet, network, ports: "published" })) : [];
    });
  });
}

type RangeContext = Pick<ViewContext, "cluster" | "drivers" | "grandfathering" | "keys" | "pending" | "ranges" | "state" | "underlay">;

/** The ranges that the cluster's hosts have, by network and address. */
export function listRanges(context: RangeContext): RangeView[] {
  const { cluster, drivers } = context;
  const networks = listNetworks(context).filter(({ driver }) => drivers.get(driver).withRanges !== undefined);
  return networks.flatMap((network) => {
    const reached = new Set(hostPlaces(context, network).flatMap(({ ranges = [] }) => ranges));
    const ranges = [...(cluster?.rangesOf(network.id) ?? [])];
    return ranges
      .map(([first, { node, length }]) => ({ node, prefix: parsePrefix(`${first}/${length}`) }))
      .sort((a, b) => comparePrefixes(a.prefix, b.prefix))
      .map(({ node, prefix }): RangeView => {
        const subnet = formatPrefix(prefix);
        const host = cluster?.node(node)?.name ?? node;
        if (node === cluster?.self?.id) return { subnet, network, host, way: "here", detail: "" };
        if (reached.has(subnet)) return { subnet, network, host, ...describeRoute(context, network, subnet, host) };
        const row = cluster?.node(node);
        if (row !== undefined && withholdsPlain(context, network, row))
          return { subnet, network, host, way: "none", detail: "it would cross a public address unencrypted, see `weft status`" };
        return { subnet, network, host, way: "none", detail: `VXLAN doesn't get through to ${host}, see \`weft node ls\`` };
      });
  });
}
