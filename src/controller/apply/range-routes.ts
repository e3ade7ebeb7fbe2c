// Compares the kernel's routes to other hosts' ranges with the wanted ones, and changes what differs.
import { isIpv6 } from "../../net/text.ts";
import type { NetworkNamespaces, RouteConfig } from "../../netns/namespaces.ts";
import { changesBetween, type KernelRoute } from "../../routes/changes.ts";
import type { HostRoute, Neighbor, Neighbors } from "../../routes/types.ts";

type Host = Pick<NetworkNamespaces, "hostRouting" | "hostLinks" | "hostNextHops" | "configure" | "deleteRoutes">;

const MAIN_TABLE = 254;
const LOOPBACK = "lo";

/** The routes of the main table, and the interfaces that can have routes. */
export async function kernelRoutes(
  host: Pick<Host, "hostRouting" | "hostLinks">,
): Promise<{ routes: KernelRoute[]; interfaces: ReadonlySet<string> }> {
  const [{ routes }, links] = await Promise.all([host.hostRouting(), host.hostLinks()]);
  const names = new Map<number | null, string>(links.map(({ index, name }) => [index, name]));
  const ofMain = routes.filter(({ table }) => table === MAIN_TABLE);
  return {
    routes: ofMain.map(({ interfaceIndex, ...route }) => ({ ...route, interfaceName: names.get(interfaceIndex) ?? null })),
    interfaces: new Set(links.flatMap(({ name, up }) => (up ? name : []))),
  };
}

/** Finds out which of the other hosts are on a link of this host. `addresses`: each host's addresses, by its id. */
export async function neighborsOf(
  host: Pick<Host, "hostNextHops" | "hostLinks">,
  addresses: ReadonlyMap<string, readonly string[]>,
): Promise<Neighbors> {
  const all = [...addresses].flatMap(([id, own]) => own.map((address) => ({ id, address })));
  if (all.length === 0) return new Map();
  const [hops, links] = await Promise.all([host.hostNextHops(all.map(({ address }) => address)), host.hostLinks()]);
  // A host may claim an address of this host, or a loopback address.
  const names = new Map(links.flatMap(({ index, name }) => (name === LOOPBACK ? [] : [[index, name]])));
  const found = new Map<string, Neighbor[]>();
  for (const [at, { id, address }] of all.entries()) {
    const hop = hops[at];
    const interfaceName = hop?.gateway === null ? names.get(hop.interfaceIndex) : undefined;
    if (interfaceName !== undefined) found.getOrInsert(id, []).push({ address, interfaceName });
  }
  return found;
}

export async function applyRoutes(host: Host, present: readonly KernelRoute[], wanted: readonly HostRoute[]): Promise<void> {
  const { add, remove } = changesBetween(present, wanted);
  const byInterface = new Map<string, RouteConfig[]>();
  const stale = remove.map(({ destination, gateway, metric }) => configOf(destination, { gateway, metric }));
  for (const { destination, via, metric } of add) {
    // Routes that refuse packets have no interface, but an interface has to be configured anyway.
    const name = via?.interfaceName ?? LOOPBACK;
    const routes = byInterface.getOrInsert(name, []);
    if (via?.onlink && isIpv6(via.gateway)) {
      // The kernel refuses an IPv6 gateway if a route through another interface leads to it, which the route that is being replaced may do.
      const toGateway = configOf(`${via.gateway}/128`, { gateway: null, metric });
      routes.push(toGateway);
      stale.push(toGateway);
    }
    if (via === null) routes.push({ destination, metric, unreachable: true });
    else routes.push({ ...configOf(destination, { gateway: via.gateway, metric }), onlink: via.onlink, ...sourceOf(via) });
  }
  for (const [name, routes] of byInterface) await host.configure(null, { name, routes });
  if (stale.length > 0) await host.deleteRoutes(null, stale);
}

const configOf = (destination: string, { gateway, metric }: Pick<KernelRoute, "gateway" | "metric">): RouteConfig => ({
  destination,
  ...(gateway === null ? {} : { gateway }),
  ...(metric === null ? {} : { metric }),
});

const sourceOf = ({ source }: { readonly source: string | null }): { source?: string } => (source === null ? {} : { source });
