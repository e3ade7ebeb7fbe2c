// Plans the answer to Join: the endpoint's path (path.ts), the name of its interface (interface-names.ts), and whether the container stays
// closed until it is arranged (gateways.ts).
import { invalidArgument, WeftError } from "../../base/errors.ts";
import { option, parted, remedy, say } from "../../base/phrase.ts";
import { DRIVER_OPTION } from "../../controller/views/engine-options.ts";
import { recreateNetwork } from "../../diagnostics/recreate.ts";
import type { OwnLists } from "../../policy/audit.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { type DockerHost, networkOf } from "../host.ts";
import { GATEWAY_BRIDGE, type StoredContainer, type StoredNetwork } from "../mirror/files/container.ts";
import type { DockerNetworks } from "../networks/networks.ts";
import { isOfSwarm } from "../networks/swarm.ts";
import { EXPOSED_PORTS, type join, type Message, PORT_MAP } from "../protocol/messages.ts";
import { GATEWAY_OPTION } from "../protocol/options.ts";
import type { DockerEndpoint, DockerNetwork, DockerRecords } from "../records.ts";
import type { GatewayBridge } from "./bridge.ts";
import type { Gateways } from "./gateways.ts";
import { hasNumberedName, nameInterface } from "./interface-names.ts";
import { stubOrGateway } from "./path.ts";

interface Plugin {
  readonly host: Pick<DockerHost, "engines" | "networks" | "grandfathering">;
  readonly records: DockerRecords;
  readonly networks: Pick<DockerNetworks, "defaultBinding">;
  readonly gateways: Pick<Gateways, "read" | "hasNetAdmin" | "linksIn">;
  readonly gatewayBridge?: GatewayBridge;
}

interface Request extends Pick<Message<typeof join>, "Options"> {
  readonly id: string;
  readonly endpoint: DockerEndpoint;
  readonly network: NetworkRecord;
  readonly namespacePath: string;
  readonly lists: OwnLists;
  /** See SortedLabels. Undefined: the container isn't identified yet. */
  readonly createdAt?: string | undefined;
}

const FULL = `the subnet of ${GATEWAY_BRIDGE} is full. The ports still work. To list them, recreate that network with a larger subnet`;

type Path = Pick<DockerEndpoint, "path" | "whyPath" | "pathRemedy" | "hasDockersVeth">;

export interface JoinPlan extends Path, Pick<DockerEndpoint, "renamed" | "hasNetAdmin"> {
  /** For the interface's name. Absent: it is `renamed`. */
  readonly prefix?: string;
  readonly mustClose: boolean;
}

/** Reports whether Weft should be the gateway of this Docker network, although its options don't ask for that. */
const mayBeGateway = ({ driver, internal }: NetworkRecord, id: string, record: DockerNetwork): boolean =>
  !record.hasGateway && !record.isInternal && !internal && !["macvlan", "ipvlan"].includes(driver) && !isOfSwarm(id);

/** Throws if the interface can't have its chosen name, or if the container's allowlists couldn't restrict it. */
export async function planJoin(plugin: Plugin, request: Request): Promise<JoinPlan> {
  const { records } = plugin;
  const { endpoint, network, namespacePath } = request;
  const container = read(plugin, namespacePath);
  const known = container instanceof Error ? null : container;
  const isOwn = (one: string): boolean => records.network(one) !== undefined;
  const name = nameInterface({
    ...{ chosen: endpoint.interfaceName, options: network.options, container: known },
    taken: await takenNames(plugin, request, known),
    isOwn,
  });
  const path = await pathOf(plugin, request, container);
  if (path.path !== "gateway") await plugin.gatewayBridge?.settled();
  refuseOpenWay(plugin, request, path, known);
  if (known !== null && !plugin.host.grandfathering.predates("0.8.0", request.createdAt ?? known.createdAt)) {
    refuseDockersLan(request, known);
    refuseNetAdmin(plugin, request, path, known);
  }
  // An internal bridge leads to the host, unless nat/bridge-guard.ts has confined the container.
  const ways = known?.planned.filter((one) => !one.network?.isInternal || one.network.driver === "bridge");
  const isAlone = known?.isStarting === true && ways!.length <= 1;
  const mustClose = known !== null && ("renamed" in name || path.path === "stub" || (path.path === "gateway" && !isAlone));
  return { ...path, ...name, mustClose, ...(mustClose && plugin.gateways.hasNetAdmin(namespacePath) && { hasNetAdmin: true }) };
}

/** The stub's name doesn't count: a container with a name like it has a gateway, so Docker removes the stub. */
async function takenNames(
  { records, gateways }: Plugin,
  { id, endpoint, namespacePath }: Request,
  container: StoredContainer | null,
): Promise<string[]> {
  const planned = records.endpointsIn(namespacePath).flatMap(([other, { renamed }]) => (other === id ? [] : (renamed ?? [])));
  const isNamedByDocker = endpoint.interfaceName === "" && (container === null || !hasNumberedName(container, ""));
  if (isNamedByDocker) return planned;
  const stub = container?.endpoints.find(({ isOnGatewayBridge }) => isOnGatewayBridge);
  const links = await gateways.linksIn(namespacePath);
  return [...planned, ...links.flatMap(({ name, mac }) => (mac === stub?.mac ? [] : name))];
}

function read({ gateways }: Plugin, namespacePath: string): StoredContainer | Error {
  try {
    return gateways.read(namespacePath);
  } catch (error) {
    return error as Error;
  }
}

async function pathOf(plugin: Plugin, request: Request, found: StoredContainer | Error): Promise<Path> {
  const { host, records, networks } = plugin;
  const { endpoint, network, namespacePath, Options } = request;
  const record = records.network(endpoint.networkId)!;
  if (record.hasGateway) return { path: "gateway" };
  if (!mayBeGateway(network, endpoint.networkId, record)) return {};
  if (!(found instanceof Error) && found.networks.some(({ id, isInternal }) => id === endpoint.networkId && isInternal)) return {};
  const published = Options?.[PORT_MAP] ?? [];
  const exposesPorts = (Options?.[EXPOSED_PORTS] ?? []).length > 0;
  const mayNeedBridge =
    published.length > 0 || exposesPorts || (!(found instanceof Error) && found.planned.some((one) => one.network?.driver === "bridge"));
  const lacksBridge = mayNeedBridge && !(found instanceof Error) && !found.networks.some(({ name }) => name === GATEWAY_BRIDGE);
  if (lacksBridge) await plugin.gatewayBridge?.create();
  const container = lacksBridge ? read(plugin, namespacePath) : found;
  try {
    await host.engines.requireGateway(network);
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    const [whyPath, pathRemedy] = parted(error.phrase, "compose");
    // Its other remedies are for users who have asked for a gateway.
    return { path: "shared", whyPath, ...(error.code === "ADDRESS_IN_USE" && { pathRemedy }) };
  }
  if (container instanceof Error) {
    const whyPath = `Weft can't read Docker's files (${container.message})`;
    // The Docker network may be internal.
    if (record.isInternal === null && !record.isOwn) return { path: "shared", whyPath };
    return { path: "gateway", ...(published.length > 0 && { whyPath }) };
  }
  const sharing = records.endpointsIn(namespacePath).filter(([, { path }]) => path === undefined || path === "shared");
  const alike = (id: string): NetworkRecord | undefined => {
    const other = records.network(id);
    const own = networkOf(host, other?.network);
    return own !== undefined && mayBeGateway(own, id, other!) && !sharing.some(([, { networkId }]) => networkId === id) ? own : undefined;
  };
  const isAlike = ({ id }: StoredNetwork): boolean => alike(id) !== undefined;
  const all = [network, ...container.planned.flatMap((one) => alike(one.network?.id ?? "") ?? [])];
  const path = stubOrGateway({
    ...{ container, published, isAlike, networks: all.map((one) => ({ ...one, defaultBinding: networks.defaultBinding(one) })) },
    version: records.version,
    exposesPorts,
    hasNumberedName: hasNumberedName(container, endpoint.interfaceName),
  });
  // If another of its endpoints had to do without a stub, Docker has a gateway and adds none.
  const [whyNoStub] = records.endpointsIn(namespacePath).flatMap(([, one]) => (one.path === "gateway" ? (one.whyPath ?? []) : []));
  if (path === "stub" && whyNoStub !== undefined) return { path: "gateway", whyPath: whyNoStub };
  if (path === "stub" && plugin.gatewayBridge?.admit(namespacePath) === false) return { path: "gateway", whyPath: FULL };
  // Any other network has a gateway, so that Docker adds no stub.
  const isOnBridge = container.planned.every(
    ({ network: one }) => one !== undefined && (one.isInternal || one.driver === "bridge" || isAlike(one)),
  );
  return { path, ...(path === "stub" && container.isStarting && isOnBridge && { hasDockersVeth: true }) };
}

/** Throws if one of Docker's bridges would carry all of the container's traffic with the outside, past its lists. */
function refuseOpenWay(
  { records }: Plugin,
  { lists, network, endpoint }: Request,
  { path, whyPath, pathRemedy }: Path,
  known: StoredContainer | null,
): void {
  if ((lists.egress ?? lists.ingress) === undefined) return;
  const { isInternal, leavesByLan } = records.network(endpoint.networkId)!;
  const needsNoHost = Boolean(isInternal || leavesByLan) || network.driver === "ipvlan";
  const cannot = `weft.${lists.egress === undefined ? "ingress" : "egress"} can't restrict this container`;
  if (path === "shared" || (path === undefined && !needsNoHost && !network.internal))
    throw invalidArgument(
      say`${cannot}, because Docker's bridge docker_gwbridge would carry its traffic${whyPath ? ` (${whyPath})` : ""}: ${remedy`${pathRemedy ?? say`use a network with ${option(GATEWAY_OPTION, "true")}`}`}`,
    );
  const ways = (known?.planned ?? []).flatMap((one) => (one.network === undefined || one.network.isInternal ? [] : one.network));
  if (
    lists.egress !== undefined &&
    path === undefined &&
    ways.length > 0 &&
    ways.every(({ id, driver }) => driver === "bridge" && !records.network(id))
  )
    throw invalidArgument(
      say`${cannot}, because its only way out is Docker's network ${ways[0]!.name}: ${remedy`also connect it to a Weft network that isn't internal`}`,
    );
}

/** Throws if a network of Docker's puts the container on a LAN, where neither the engine nor the host's firewall sees its traffic. */
function refuseDockersLan({ lists }: Request, { planned }: StoredContainer): void {
  const lan = planned.find(({ network }) => network && ["macvlan", "ipvlan"].includes(network.driver) && !network.isInternal)?.network;
  if (lan === undefined || (lists.egress ?? lists.ingress) === undefined) return;
  const advice = remedy`give that network the driver weft with ${option(DRIVER_OPTION, lan.driver)}, and ${recreateNetwork(lan.name)}`;
  throw invalidArgument(
    say`weft.${lists.egress === undefined ? "ingress" : "egress"} can't restrict this container, because Docker's ${lan.driver} network ${lan.name} would carry its traffic: ${advice}`,
  );
}

/**
 * Throws if the container could use a veth from Docker to get around its own lists (controller/plan/veths.ts). The lists of its neighbours
 * don't count: one that somebody adds later mustn't stop a VPN at the next reboot. Nor does Weft avoid the veth by itself, because the
 * host's firewall might then close the container's ports.
 */
function refuseNetAdmin({ host, gateways }: Plugin, request: Request, { hasDockersVeth }: Path, container: StoredContainer): void {
  const { lists, endpoint, network, namespacePath } = request;
  const bridges = container.planned.flatMap((one) => (one.network?.driver === "bridge" ? one.network.name : []));
  if ((lists.egress ?? lists.ingress) === undefined || (!hasDockersVeth && bridges.length === 0)) return;
  if (host.engines.trustsContainers() || !gateways.hasNetAdmin(namespacePath)) return;
  const name = container.networks.find(({ id }) => id === endpoint.networkId)?.name ?? network.name;
  const [veth, advice] =
    bridges.length > 0
      ? [`on Docker's network ${bridges.join(" and ")}`, remedy`connect it only to Weft's networks`]
      : [
          "that Docker adds for its ports",
          remedy`give network ${name} ${option(GATEWAY_OPTION, "true")}, and ${recreateNetwork(name)}. The host's firewall then applies to that network's ports, so open them there first`,
        ];
  throw invalidArgument(
    say`weft.${lists.egress === undefined ? "ingress" : "egress"} can't restrict this container, because it or a sidecar has NET_ADMIN, which can get around the list through the veth ${veth}: ${advice}`,
  );
}
