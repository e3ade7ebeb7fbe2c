// Shows on which path this host reaches the ranges of others, and what keeps it from a better one.
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, option, remedy } from "../../diagnostics/diagnostic.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import type { KernelRoute } from "../../routes/changes.ts";
import type { RouteKind } from "../../routes/range-routes.ts";
import type { ViewContext } from "../state/context.ts";
import type { RangeView } from "../types.ts";

type PathContext = Pick<ViewContext, "cluster" | "ranges">;

/** "10.244.2.0/24 via 192.0.2.9 on eth0" */
const routeText = ({ destination, gateway, interfaceName }: KernelRoute): string =>
  [destination, ...(gateway === null ? [] : ["via", gateway]), ...(interfaceName === null ? [] : ["on", interfaceName])].join(" ");

export function describeRoute(
  { cluster, ranges }: PathContext,
  network: Pick<NetworkRecord, "id">,
  subnet: string,
  host: string,
): Pick<RangeView, "way" | "detail"> {
  const rival = ranges.rivals.find(({ destination }) => destination === subnet);
  if (rival !== undefined) return { way: "routers", detail: `another program's route takes precedence: ${routeText(rival)}` };
  const found = ranges.routeOf(network.id, subnet);
  if (found === undefined) return { way: "overlay", detail: "" };
  const { kind: way, interfaceName, isNarrow, isRefused, range } = found;
  if (isNarrow && way === "overlay")
    return { way, detail: `the link of ${host} has a smaller MTU, and only VXLAN reports that to senders` };
  if (!isRefused) return { way, detail: "" };
  if (isDown(cluster, range.host)) return { way, detail: `${host} doesn't answer, see \`weft node ls\`` };
  const strict = subnet.includes(":") ? "" : `, or does ${host} have rp_filter=1`;
  return {
    way,
    detail: `${host} doesn't answer unencapsulated packets: does something on the link of ${interfaceName} drop packets with unknown addresses${strict}?`,
  };
}

const isDown = (cluster: ViewContext["cluster"], host: string): boolean => cluster?.distances().get(host) === Number.POSITIVE_INFINITY;

type RefusedContext = Pick<ViewContext, "cluster" | "ranges" | "state">;

/** The networks on which plain packets to hosts aren't answered, and these hosts. `way`: the path that is used all the same. */
function refusedOn({ cluster, ranges, state }: RefusedContext, way: RouteKind): { readonly network: string; readonly hosts: string }[] {
  const refused = new Map<Id, Set<string>>();
  for (const one of ranges.routes) {
    const { network, range, isRefused } = one;
    if (!isRefused || one.kind !== way || isDown(cluster, range.host)) continue;
    refused.getOrInsert(network, new Set()).add(cluster?.node(range.host)?.name ?? range.host);
  }
  return [...refused].flatMap(([id, hosts]) => {
    const network = state.networks.get(id)?.name;
    return network === undefined ? [] : { network, hosts: someOf([...hosts]) };
  });
}

/** Notes that need no action: VXLAN works just as well. */
export const routeNotes = (context: RefusedContext): Diagnostic[] =>
  refusedOn(context, "overlay").map(({ network, hosts }) => {
    const fallback = diagnostic("vxlan-fallback", network);
    return fallback`network ${network} uses VXLAN to ${hosts}, because unencapsulated packets get no reply: ${remedy`${command("weft route ls")} shows what may drop them`}`;
  });

/** Warnings for the administrator. */
export function routeWarnings(context: RefusedContext): Diagnostic[] {
  const { ranges, state } = context;
  const warnings = refusedOn(context, "direct").map(({ network, hosts }) => {
    const blocked = diagnostic("route-blocked", network);
    return blocked`network ${network} can't reach ${hosts}, because unencapsulated packets get no reply: ${remedy`see ${command("weft route ls")}, or create the network again without ${option("encapsulate", "never")}`}`;
  });
  if (ranges.rivals.length === 0) return warnings;
  const first = ranges.routes.find(({ range }) => range.subnet === ranges.rivals[0]!.destination);
  const rival = diagnostic("route-blocked", state.networks.get(first?.network ?? "")?.name);
  const routes = someOf(ranges.rivals.map(routeText));
  return [
    ...warnings,
    rival`other programs have routes to ranges of routed networks, which take precedence over Weft's: ${routes}. ${remedy`Remove them if your routers don't know these ranges`}`,
  ];
}
