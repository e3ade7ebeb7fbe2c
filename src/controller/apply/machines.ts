// Serves virtual machines. A machine's sandbox has a namespace without programs, and one interface for each of the machine's NICs.
// The data path connects each card with its interface, which nothing else can reach:
//
//   card ─┬─ the network                                                   service interface: DHCP, router advertisements, resolver
//         └─ service interface (eth0) ─ namespace ─ egress interface       on overlays also the router, and the machine has the address
//                                                                          of the egress interface for the host
//
// If the host has an endpoint on the overlay, this endpoint is the machine's router, as on bridges, and there is no egress interface.
//
// Everything is computed from the machine's endpoints, whenever its resolver is opened or its files would be written.
import type { NameService } from "../../dns/names.ts";
import type { MachineLease } from "../../machines/served.ts";
import { SERVICE_IPV6, SERVICE_MAC } from "../../net/service-addresses.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import { type EndpointView, viewEndpoints } from "../plan/endpoints.ts";
import { gatewayOrder, routeOrder } from "../plan/interfaces.ts";
import type { ApplyContext } from "../state/context.ts";

type Family = "ipv4" | "ipv6";
type ServiceContext = Pick<ApplyContext, "state" | "drivers" | "namespaces" | "machines">;

/** Adds the services for virtual machines to those that all sandboxes have. */
export function withMachines(names: NameService, context: () => ServiceContext): NameService {
  const serveNow = async (sandbox: SandboxRecord): Promise<void> => {
    if (sandbox.machine !== undefined) await serve(context(), sandbox, names.hostSearch?.() ?? []);
  };
  names.onHostSearch?.(async () => {
    for (const sandbox of [...context().state.sandboxes.values()]) if (names.hasFiles(sandbox.id)) await serveNow(sandbox);
  });
  return {
    async open(sandbox) {
      await names.open(sandbox);
      await serveNow(sandbox);
    },
    prepare: async (sandboxes) => names.prepare?.(sandboxes),
    joining: async (sandbox) => names.joining?.(sandbox),
    async refresh(sandbox) {
      await names.refresh(sandbox);
      await serveNow(sandbox);
    },
    async close(sandbox, namespaceStays) {
      await context().machines?.close(sandbox.id);
      await names.close(sandbox, namespaceStays);
    },
    extraHosts: (sandbox) => names.extraHosts?.(sandbox) ?? [],
    lookUp: async (id, wanted) => names.lookUp?.(id, wanted),
    whereTo: async (id, question) => (await names.whereTo?.(id, question)) ?? null,
    addressesOf: (id, name) => names.addressesOf?.(id, name) ?? [],
    namesOf: (address) => names.namesOf?.(address) ?? [],
    searchOf: (id) => names.searchOf?.(id) ?? [],
    isNeighbour: (id, name) => names.isNeighbour?.(id, name) ?? false,
    engineNames: (id) => (names.engineNames === undefined ? [] : names.engineNames(id)),
    foreignNames: (id) => names.foreignNames?.(id) ?? [],
    isForgeable: (id) => names.isForgeable?.(id) ?? false,
    hasFiles: (id) => names.hasFiles(id),
    warning: (id) => names.warning?.(id) ?? context().machines?.warning(id, context().state.sandboxes.get(id)?.name ?? id) ?? null,
    prune: (known) => names.prune(known),
  };
}

async function serve(context: ServiceContext, sandbox: SandboxRecord, hostSearch: readonly string[]): Promise<void> {
  if (context.machines === undefined) return;
  const views = viewEndpoints(context, sandbox).sort(routeOrder);
  const cards = views.filter(({ endpoint }) => endpoint.card !== undefined);
  const egress = views.find(({ network }) => isEgress(network));
  const routers = { ipv4: routed(cards, egress, "ipv4"), ipv6: routed(cards, egress, "ipv6") };
  const names = namesFor(sandbox, cards, hostSearch);
  const leases = new Map<string, MachineLease>();
  for (const card of cards) {
    const hostname = card === cards[0] ? sandbox.hostname : "";
    leases.set(card.endpoint.interfaceName!, { ...(await leaseOf(context, card, routers, egress)), ...names, hostname });
  }
  const translated = Object.values(routers).filter((card) => card?.driver.routerAddresses !== undefined);
  const addresses = translated.length === 0 ? [] : [routers.ipv4?.endpoint.ipv4, routers.ipv6?.endpoint.ipv6].filter((one) => one != null);
  await context.machines.serve(sandbox.id, sandbox.namespacePath, {
    leases,
    egress: egress === undefined ? null : { interfaceName: egress.endpoint.interfaceName!, addresses: addresses.map(bareAddress) },
  });
}

/** The NIC that carries the machine's default route. */
function routed(cards: readonly EndpointView[], egress: EndpointView | undefined, family: Family): EndpointView | undefined {
  return [...cards].sort(gatewayOrder).find((view) => view.endpoint[family] !== null && hasRouter(view, egress, family));
}

const hasRouter = (view: EndpointView, egress: EndpointView | undefined, family: Family): boolean =>
  gatewayOf(view, family) !== null || ownRouter(view, egress, family) !== undefined;

function gatewayOf({ driver, network, endpoint }: EndpointView, family: Family): string | null {
  const { gatewayIpv4, gatewayIpv6 } = driver.join(network, endpoint);
  return family === "ipv4" ? gatewayIpv4 : gatewayIpv6;
}

/**
 * The address at which the service interface is the machine's router. Undefined: another one is, as for a sandbox in the machine's place.
 */
function ownRouter(view: EndpointView, egress: EndpointView | undefined, family: Family): string | undefined {
  if (egress?.endpoint[family] == null || (gatewayOf(view, family) !== null && gatewayOrder(view, egress) < 0)) return undefined;
  const { driver, network, endpoint } = view;
  return driver.routerAddresses?.(network, endpoint).find((address) => isIpv6(address) === (family === "ipv6"));
}

/**
 * Neighbours are searched before the names that the host finds by a short name. Resolvers such as systemd's don't send a query for a name
 * without a dot unless there is a domain to append.
 */
function namesFor(
  { domainname, dns }: SandboxRecord,
  cards: readonly EndpointView[],
  hostSearch: readonly string[],
): Pick<MachineLease, "domain" | "search"> {
  const networks = cards.filter(({ network }) => policyOf(network).resolvesNames).map(({ network }) => network.name);
  const further = dns.search.length > 0 ? dns.search.filter((name) => name !== ".") : hostSearch;
  return {
    domain: domainname || (networks[0] ?? ""),
    search: [...new Set([...networks, ...(domainname === "" ? [] : [domainname]), ...further])],
  };
}

async function leaseOf(
  context: ServiceContext,
  view: EndpointView,
  routers: Readonly<Record<Family, EndpointView | undefined>>,
  egress: EndpointView | undefined,
): Promise<Omit<MachineLease, "hostname" | "domain" | "search">> {
  const { endpoint } = view;
  const own = ownRouter(view, egress, "ipv4");
  return {
    mac: endpoint.mac!,
    ipv4: endpoint.ipv4,
    ipv6: endpoint.ipv6,
    routerIpv4: routers.ipv4 !== view ? null : own === undefined ? gatewayOf(view, "ipv4") : bareAddress(own),
    routerIpv6: routers.ipv6 !== view ? null : await routerIpv6(context, view, egress),
    mtuBytes: endpoint.card!.mtuBytes,
  };
}

/**
 * The router's link-local address, the only one that clients learn. Null: the network's own routers advertise themselves, as on macvlans.
 */
async function routerIpv6(
  { namespaces }: ServiceContext,
  view: EndpointView,
  egress: EndpointView | undefined,
): Promise<MachineLease["routerIpv6"]> {
  const { driver, network } = view;
  if (ownRouter(view, egress, "ipv6") !== undefined) return { address: SERVICE_IPV6, mac: SERVICE_MAC };
  const [gateway] = driver.hostInterfaces(network);
  if (gateway === undefined) return null;
  const mac = (await namespaces.hostLinks()).find(({ name }) => name === gateway.name)?.mac;
  const own = (await namespaces.addresses(null)).filter(({ interfaceName }) => interfaceName === gateway.name);
  const linkLocal = own.find(({ address }) => address.startsWith("fe80:"));
  return mac === undefined || linkLocal === undefined ? null : { address: bareAddress(linkLocal.address), mac };
}
