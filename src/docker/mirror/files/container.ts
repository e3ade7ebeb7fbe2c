// A container's networks and ports, as Docker has stored them (data-root.ts). The records are libnetwork's Endpoint and Network, and its
// bridge driver's bridgeEndpoint. Their fields are the same from Docker 20.10 to 29.
import { basename } from "node:path";
import { z } from "zod";
import { type PortBinding, portBindings } from "../../protocol/messages.ts";
import { GENERIC, INTERFACE_NAME } from "../../protocol/options.ts";
import { containerFile, type DataRoot, type FindRecords } from "./data-root.ts";

/** Docker adds an endpoint there to each container that has no gateway. */
export const GATEWAY_BRIDGE = "docker_gwbridge";

const text = z.string().nullish();
const flag = z.boolean().nullish();

const networkRecord = z.object({
  ...{ id: z.string(), name: z.string(), networkType: z.string(), internal: flag, enableIPv6: flag },
  generic: z.object({ [GENERIC]: z.record(z.string(), z.unknown()).nullish() }).nullish(),
});

const endpointName = z.object({ id: z.string(), name: z.string(), sandbox: text });
const endpointRecord = endpointName.extend({
  generic: z.object({ "com.docker.network.portmap": z.array(z.unknown()).nullish() }).nullish(),
  ep_iface: z.object({ addr: text, addrv6: text, mac: text, srcName: text }),
  joinInfo: z
    .object({
      ...{ gw: text, gw6: text, disableGatewayService: flag },
      StaticRoutes: z.array(z.object({ Destination: z.object({ IP: z.string() }).nullish() })).nullish(),
    })
    .nullish(),
});

const bridgeEndpointRecord = z.object({
  PortMapping: portBindings,
  ExternalConnConfig: z.object({ PortBindings: portBindings }).nullish(),
});

const endpointSettings = z.object({ DriverOpts: z.record(z.string(), z.string()).nullish() }).nullish();
const configFile = z.object({
  Created: z.string().optional(),
  NetworkSettings: z.object({ SandboxKey: text, Networks: z.record(z.string(), endpointSettings).nullish() }),
});

export interface StoredNetwork {
  readonly id: string;
  readonly name: string;
  readonly driver: string;
  readonly isInternal: boolean;
  readonly hasIpv6: boolean;
  readonly options: Readonly<Record<string, unknown>>;
}

/** A value for each family that has one. */
export type ByFamily<T> = { readonly [family in 4 | 6]?: T | undefined };

export interface StoredEndpoint {
  readonly id: string;
  readonly network: StoredNetwork;
  /** Compose's `gw_priority`. */
  readonly priority: number;
  readonly mac: string;
  /** The interface's name on the host, before Docker moves it. */
  readonly hostName: string;
  /** With prefix lengths. */
  readonly addresses: ByFamily<string>;
  /** Those that its driver has given Docker. The unspecified address: a default route without a gateway. */
  readonly gateways: ByFamily<string>;
  /** Whether Docker has added it, for another endpoint that `needsGatewayBridge`. */
  readonly isOnGatewayBridge: boolean;
  readonly needsGatewayBridge: boolean;
  /** The host's ports that Docker has bound for it, and those that the user has asked for. */
  readonly bound: readonly PortBinding[];
  readonly requested: readonly PortBinding[];
  /** Whether Docker has created it with ports to publish. It binds them after it has stored the endpoint. */
  readonly hasPorts: boolean;
}

export interface StoredContainer {
  /** As an ISO time. */
  readonly createdAt?: string | undefined;
  /** Whether its program hasn't started yet. */
  readonly isStarting: boolean;
  /** The networks that it joins when it starts. Docker may not have stored those of a swarm. `interfaceName` is empty by default. */
  readonly planned: readonly { readonly network: StoredNetwork | undefined; readonly interfaceName: string }[];
  /** The endpoints that it has joined. */
  readonly endpoints: readonly StoredEndpoint[];
  /** All of Docker's networks. */
  readonly networks: readonly StoredNetwork[];
}

/** Throws if Docker's files can't be read. */
export const readContainer = (files: DataRoot, namespacePath: string): StoredContainer =>
  files.read(namespacePath, ({ root, sandbox }, find) => {
    const networks = find("network/", networkRecord).map(storedNetwork);
    const named = (name: string): StoredNetwork | undefined => networks.find((one) => one.name === name);
    const { Created, NetworkSettings } = containerFile(root, sandbox.Cid, "config.v2.json", configFile);
    const { SandboxKey, Networks } = NetworkSettings;
    return {
      createdAt: Created,
      isStarting: basename(SandboxKey ?? "") !== basename(namespacePath),
      planned: Object.entries(Networks ?? {}).map(([key, settings]) => ({
        // A user may have named a network by its id.
        network: named(key) ?? networks.find(({ id }) => id.startsWith(key)),
        interfaceName: settings?.DriverOpts?.[INTERFACE_NAME] ?? "",
      })),
      endpoints: networks.flatMap((network) =>
        find(`endpoint/${network.id}/`, endpointRecord, sandbox.ID)
          .filter((one) => one.sandbox === sandbox.ID)
          .map((one) => storedEndpoint(one, network, sandbox.EpPriority?.[one.id] ?? 0, find)),
      ),
      networks,
    };
  });

/**
 * Reports whether Docker has created an endpoint for the container that may get its default route, and hasn't set that route yet. The
 * endpoint first names no sandbox, and then this one. The sandbox only lists it after the route has been set.
 */
export const isAboutToJoin = (files: DataRoot, namespacePath: string, isOwn: (network: string) => boolean): boolean =>
  files.read(namespacePath, ({ sandbox }, find) => {
    const names = [`gateway_${basename(namespacePath)}`, ...find("endpoint/", endpointName, sandbox.ID).map(({ name }) => name)];
    const isComing = (one: z.output<typeof endpointName>): boolean =>
      one.sandbox ? one.sandbox === sandbox.ID && !sandbox.Eps?.some(({ Eid }) => Eid === one.id) : names.includes(one.name);
    const networks = find("network/", networkRecord).filter(({ id, internal }) => !internal && !isOwn(id));
    return networks.some(({ id }) =>
      [sandbox.ID, '"sandbox":""'].some((text) => find(`endpoint/${id}/`, endpointName, text).some(isComing)),
    );
  });

/** Returns the path of the container's /etc/hosts. */
export const hostsFile = (files: DataRoot, namespacePath: string): string =>
  files.read(namespacePath, ({ root, sandbox }) => root.pathOf(sandbox.Cid, "hosts"));

/** Reports whether Docker has added all of the container's endpoints. `own`: the ids of those that Weft has been asked to join. */
export function isConnected({ isStarting, planned, endpoints }: StoredContainer, own: readonly string[]): boolean {
  const joined = endpoints.filter((one) => !one.isOnGatewayBridge);
  // libnetwork's needDefaultGW
  const hasGateway = joined.some(({ gateways, network }) => !network.isInternal && (gateways[4] ?? gateways[6]) !== undefined);
  const needsBridge = !hasGateway && joined.some(({ needsGatewayBridge }) => needsGatewayBridge);
  const hasAll = own.every((id) => joined.some((one) => one.id === id)) && (!isStarting || joined.length >= planned.length);
  return hasAll && needsBridge === joined.length < endpoints.length;
}

const storedNetwork = ({ id, name, networkType, internal, enableIPv6, generic }: z.output<typeof networkRecord>): StoredNetwork => ({
  ...{ id, name, driver: networkType, isInternal: internal === true, hasIpv6: enableIPv6 === true },
  options: generic?.[GENERIC] ?? {},
});

function storedEndpoint(
  record: z.output<typeof endpointRecord>,
  network: StoredNetwork,
  priority: number,
  find: FindRecords,
): StoredEndpoint {
  const { id, name, ep_iface: link, joinInfo } = record;
  const gateway = (given: string | null | undefined, any: string): string | undefined =>
    given || (joinInfo?.StaticRoutes?.some(({ Destination }) => Destination?.IP === any) ? any : undefined);
  const gateways = { 4: gateway(joinInfo?.gw, "0.0.0.0"), 6: link.addrv6 ? gateway(joinInfo?.gw6, "::") : undefined };
  const [bridged] = network.driver === "bridge" ? find(`bridge-endpoint/${id}/`, bridgeEndpointRecord) : [];
  return {
    ...{ id, network, priority, mac: link.mac ?? "", hostName: link.srcName ?? "", gateways },
    addresses: { 4: link.addr || undefined, 6: link.addrv6 || undefined },
    isOnGatewayBridge: network.name === GATEWAY_BRIDGE && name.startsWith("gateway_"),
    needsGatewayBridge: !network.isInternal && !joinInfo?.disableGatewayService && gateways[4] === undefined && gateways[6] === undefined,
    hasPorts: Boolean(record.generic?.["com.docker.network.portmap"]?.length),
    bound: bridged?.PortMapping ?? [],
    requested: bridged?.ExternalConnConfig?.PortBindings ?? [],
  };
}
