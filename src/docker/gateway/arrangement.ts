// Computes how a container's interfaces, routes and ports should be, from what Docker and Weft have stored. gateways.ts applies it.
import type { ContainerRoutes } from "../../controller/changes/containers/routes.ts";
import type { SandboxView } from "../../controller/types.ts";
import { ANYWHERE, bareAddress } from "../../net/text.ts";
import type { ContainerLayout } from "../../netns/container-kernel.ts";
import type { ForeignNetwork } from "../../records/records.ts";
import type { ByFamily, StoredContainer, StoredEndpoint } from "../mirror/files/container.ts";
import { type DockerSettings, translatedFamilies } from "../mirror/settings.ts";
import type { DockerRecords } from "../records.ts";
import { foreignPorts, type Treatments, takenPorts } from "./ports.ts";
import { chooseRoutes, dockersChoice, FAMILIES, gatewaysOf, type Place } from "./routes.ts";

export interface Arrangement {
  /** The endpoint on docker_gwbridge, unless the container uses it. */
  readonly stub: StoredEndpoint | undefined;
  readonly routes: ContainerRoutes;
  /** Null: it stays as Docker has made it. */
  readonly layout: Omit<ContainerLayout, "namespace"> | null;
  /** Changes when the layout has to be applied again, because it differs or because Docker has changed the routes. */
  readonly inputs: string;
}

type Records = Pick<DockerRecords, "endpoint" | "network" | "version">;

export function arrangementOf(container: StoredContainer, view: SandboxView, records: Records, settings: DockerSettings): Arrangement {
  const all = container.endpoints.map((stored) => placeOf(stored, view, records));
  const own = all.flatMap(({ id }) => records.endpoint(id) ?? []);
  // Otherwise the container keeps the routes that Docker has given it.
  const isManaged = own.some(({ path }) => path === "stub" || path === "gateway");
  const isBridgeNeeded = !isManaged || all.some(({ needsGatewayBridge, exit }) => needsGatewayBridge && exit === undefined);
  const stub = all.find(({ isOnGatewayBridge, id }) => isOnGatewayBridge && (!isBridgeNeeded || own.some((one) => one.stub === id)));
  const places = all.filter((one) => one !== stub);
  const byDocker = dockersChoice(all);
  const chosen = isManaged ? chooseRoutes(places, view.sandbox.egress !== undefined) : byDocker;

  const names = own.flatMap(({ mac, renamed }) => (renamed === undefined ? [] : [[mac, renamed] as const]));
  const routes = defaultRoutes(
    chosen,
    own.some(({ hasNetAdmin }) => hasNetAdmin),
  );
  const gateways = all.flatMap((place) => FAMILIES.flatMap((family) => gatewaysOf(place)[family] ?? []));
  const droppedGateways = gateways.filter((gateway) => !routes.some((one) => one.gateway === gateway));
  // After a restart with live-restore, Docker finds interfaces by their addresses. Otherwise the stub has none, so no program announces it.
  const layout = {
    ...(stub && { unusedMac: stub.mac, keepsAddresses: settings.hasLiveRestore }),
    names: Object.fromEntries(names),
    routes,
    droppedGateways,
  };

  const translated = translatedFamilies(settings, records.version);
  const treatment = (family: 4 | 6): Treatments[4] =>
    chosen[family] && (chosen[family].exit !== undefined && translated.includes(family) ? "translated" : "proxied");
  const isGateway = FAMILIES.some((family) => chosen[family]?.exit !== undefined) && !chosen[4]?.isOnGatewayBridge;
  const isPreferred = FAMILIES.some((family) => chosen[family]?.exit?.isPreferred);
  const taken = isGateway ? takenPorts(all, { 4: treatment(4), 6: treatment(6) }) : [];
  return {
    stub,
    layout: isManaged || names.length > 0 ? layout : null,
    inputs: JSON.stringify([stub?.id, ...FAMILIES.flatMap((family) => [chosen[family]?.id, byDocker[family]?.id]), names]),
    routes: {
      order: FAMILIES.flatMap((family) => records.network(chosen[family]?.network.id ?? "")?.network ?? []),
      foreign: places.filter(({ id }) => records.endpoint(id) === undefined).map((place) => foreignNetwork(place, chosen)),
      ...(!isGateway && { foreignPorts: foreignPorts(all) }),
      stubAddress: stub?.addresses[4] === undefined ? null : bareAddress(stub.addresses[4]),
      leavesLikeDocker: isGateway && !isPreferred,
      // With `weft.gateway`, the host's firewall applies, even if Docker has bound the ports on a bridge whose name comes first.
      ports: isPreferred ? taken.map(({ isOfDocker: _, ...port }) => port) : taken,
    },
  };
}

function placeOf(stored: StoredEndpoint, { endpoints }: SandboxView, records: Records): Place {
  const [{ path } = {}, record] = [records.endpoint(stored.id), records.network(stored.network.id)];
  const view = endpoints.find(({ network }) => network.id === record?.network);
  const isExit = record?.hasGateway || path === "stub" || path === "gateway";
  if (!isExit || view === undefined || stored.network.isInternal) return stored;
  const gateway = (family: 4 | 6, address: string | null): string | undefined => stored.addresses[family] && (address ?? undefined);
  const gateways = { 4: gateway(4, view.gatewayIpv4), 6: gateway(6, view.gatewayIpv6) };
  return { ...stored, exit: { gateways, isPreferred: record!.hasGateway, hasEgressList: "weft.egress" in view.network.options } };
}

const foreignNetwork = (place: Place, chosen: ByFamily<Place>): ForeignNetwork => ({
  ...{ name: place.network.name, driver: place.network.driver, isInternal: place.network.isInternal, mac: place.mac },
  addresses: FAMILIES.flatMap((family) => place.addresses[family] ?? []),
  defaultRoutes: FAMILIES.filter((family) => chosen[family] === place),
});

/** Leaves out default routes without a gateway, which only Docker sets. */
export const defaultRoutes = (chosen: ByFamily<Place>, isReplaceable = false): ContainerLayout["routes"] =>
  FAMILIES.flatMap((family) => {
    const place = chosen[family];
    const gateway = place && gatewaysOf(place)[family];
    return gateway === undefined || ANYWHERE.includes(gateway) ? [] : { mac: place!.mac, gateway, isReplaceable };
  });
