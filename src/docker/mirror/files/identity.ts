// Who a container is, as Docker has stored it (data-root.ts). The files have the fields of `docker inspect`, from Docker 20.10 to 29.
import { z } from "zod";
import { orNull } from "../../../base/errors.ts";
import { bareAddress } from "../../../net/text.ts";
import { GATEWAY_BRIDGE } from "./container.ts";
import { CONTAINER_ID, containerFile, type DataRoot, type Root } from "./data-root.ts";

const texts = z.array(z.string()).nullish();

const place = z
  .object({
    NetworkID: z.string().nullish(),
    Aliases: texts,
    DriverOpts: z.record(z.string(), z.string()).nullish(),
    // Weft only gives these back to Docker.
    Links: z.unknown().optional(),
    IPAMConfig: z.unknown().optional(),
    GwPriority: z.unknown().optional(),
    DesiredMacAddress: z.unknown().optional(),
  })
  .nullish();

const configFile = z.object({
  Name: z.string(),
  Created: z.string().exactOptional(),
  State: z.object({ Running: z.boolean(), StartedAt: z.string().optional() }).optional(),
  Image: z.string(),
  ImageManifest: z.object({ platform: z.object({ architecture: z.string(), variant: z.string().exactOptional() }).nullish() }).nullish(),
  Config: z.object({
    Hostname: z.string(),
    Labels: z.record(z.string(), z.string()).nullable().default(null),
    ExposedPorts: z.record(z.string(), z.object({})).nullable().default(null),
  }),
  NetworkSettings: z.object({ Networks: z.record(z.string(), place).nullish() }),
});
const hostConfigFile = z.object({ ExtraHosts: texts, VolumesFrom: texts });

/** libnetwork keeps these as JSON within JSON. */
const nested = <T extends z.ZodType>(type: T) => z.preprocess((text) => JSON.parse(String(text)), type);
const pools = nested(z.array(z.object({ IPAMData: nested(z.object({ Gateway: z.string().nullish() })) })).nullable());
const networkRecord = z.object({ id: z.string(), name: z.string(), ipamV4Info: z.string().nullish(), ipamV6Info: z.string().nullish() });

export type StoredDescription = ReturnType<typeof readDescription>;

/** One of a container's networks. */
export interface StoredPlace {
  readonly networkId: string;
  readonly name: string;
  /** What its user has chosen there, as the `EndpointConfig` of Docker's API. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export interface StoredIdentity {
  /** Docker's id of the container. */
  readonly id: string;
  readonly container: StoredDescription;
  /** On the network that it joins. Null: Docker connects a running container before it stores them. */
  readonly aliases: readonly string[] | null;
  readonly places: readonly StoredPlace[];
  /** The host's addresses on Docker's network `bridge`. */
  readonly bridgeGateways: readonly string[];
  /** Reads another container by its id. Throws if its files can't be read. */
  other(id: string): StoredDescription;
}

function readDescription(root: Root, id: string) {
  const { ImageManifest, ...config } = containerFile(root, id, "config.v2.json", configFile);
  const { ExtraHosts, VolumesFrom } = containerFile(root, id, "hostconfig.json", hostConfigFile);
  const ImageManifestDescriptor = { platform: ImageManifest?.platform ?? null };
  return { ...config, ImageManifestDescriptor, HostConfig: { ExtraHosts: ExtraHosts ?? [], VolumesFrom: VolumesFrom ?? [] } };
}

/** `networkId`: Docker's id of the network that the container joins. Throws if Docker's files can't be read. */
export const readIdentity = (files: DataRoot, namespacePath: string, networkId: string): StoredIdentity =>
  files.read(namespacePath, ({ root, sandbox: { Cid: id } }, find) => {
    const container = readDescription(root, id);
    const networks = find("network/", networkRecord);
    // A user may have named a network by its id.
    const named = (key: string): z.output<typeof networkRecord> | undefined =>
      networks.find(({ name }) => name === key) ?? networks.find((one) => one.id.startsWith(key));
    const all = Object.entries(container.NetworkSettings.Networks ?? {});
    const joined = all.filter(([key]) => named(key)?.id === networkId);
    return {
      id,
      container,
      aliases: joined.length === 0 ? null : joined.flatMap(([, one]) => one?.Aliases ?? []),
      places: all.flatMap(([key, one]) => {
        const network = named(key);
        return network === undefined ? [] : { networkId: network.id, name: network.name, settings: settingsOf(one) };
      }),
      bridgeGateways: networks.filter(({ name }) => name === "bridge").flatMap(gatewaysOf),
      other: (other) => readDescription(root, z.string().regex(CONTAINER_ID).parse(other)),
    };
  });

function settingsOf(stored: z.output<typeof place>): StoredPlace["settings"] {
  const { NetworkID: _, DesiredMacAddress: MacAddress, ...others } = stored ?? {};
  return Object.fromEntries(Object.entries({ ...others, MacAddress }).filter(([, value]) => Boolean(value)));
}

const gatewaysOf = ({ ipamV4Info, ipamV6Info }: z.output<typeof networkRecord>): string[] =>
  [ipamV4Info, ipamV6Info]
    .flatMap((text) => orNull(() => pools.parse(text)) ?? [])
    .flatMap(({ IPAMData: { Gateway } }) => (Gateway ? bareAddress(Gateway) : []));

/** How many containers docker_gwbridge has addresses for, and the names of the namespaces of those that have one. */
export const readGatewayBridge = (files: DataRoot, namespacePath: string): { readonly size: number; readonly users: string[] } =>
  files.read(namespacePath, (_, find) => {
    const { id, ipamV4Info } = find("network/", networkRecord, GATEWAY_BRIDGE).find(({ name }) => name === GATEWAY_BRIDGE)!;
    const size = pools.parse(ipamV4Info)!.reduce((sum, { IPAMData }) => sum + 2 ** (32 - Number(IPAMData.Gateway!.split("/")[1])) - 3, 0);
    return { size, users: find(`endpoint/${id}/`, networkRecord).map(({ name }) => name.replace("gateway_", "")) };
  });

export interface ListedContainer {
  readonly id: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** Docker's ids. Before a container's first start, they may be empty. */
  readonly networks: readonly string[];
}

function readListed(root: Root, id: string): ListedContainer {
  const { Name, State, NetworkSettings } = containerFile(root, id, "config.v2.json", configFile);
  const networks = Object.values(NetworkSettings.Networks ?? {}).map((one) => one?.NetworkID ?? "");
  return { id, name: Name.replace(/^\//, ""), isRunning: State?.Running ?? true, networks };
}

/** Null: Docker's files weren't found. A container without readable files is being created or removed, and Docker can't start it. */
export const listStored = (files: DataRoot): ListedContainer[] | null =>
  orNull(() => {
    const root = files.findRoot();
    return root.containers().flatMap((id) => orNull(() => readListed(root, id)) ?? []);
  });

const endFile = z.object({ HasBeenManuallyStopped: z.boolean(), State: z.object({ ExitCode: z.number() }) });

/** Returns the exit code of a container that has ended by itself, or with Docker. Null: it was stopped or killed, or that is unknown. */
export function ownExitCode(files: DataRoot, id: string): number | null {
  const end = orNull(() => containerFile(files.findRoot(), id, "config.v2.json", endFile));
  return end === null || end.HasBeenManuallyStopped ? null : end.State.ExitCode;
}

/** The name of the container with this namespace. Null: the files don't say. */
export const containerNameIn = (files: DataRoot, namespacePath: string): string | null =>
  orNull(() => files.read(namespacePath, ({ root, sandbox }) => readListed(root, sandbox.Cid).name));
