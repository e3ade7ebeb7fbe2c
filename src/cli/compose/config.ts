// What `docker compose config` prints. Compose 1 leaves out more defaults than later versions, and has volumes in their short form.
import { ID_LABEL } from "../../records/project-ids.ts";
import type { Labels } from "./docker.ts";

interface Volume {
  readonly type: string;
  readonly source?: string;
  readonly target: string;
  readonly read_only?: boolean;
  readonly volume?: { readonly subpath?: string };
}

type SecretReference = string | { readonly source: string; readonly target?: string };

/** A secret or a config. */
export interface SecretConfig {
  readonly file?: string;
  readonly content?: string;
  /** The name of a variable. */
  readonly environment?: string;
}

/** A service's settings on one network. */
export interface EndpointConfig {
  readonly driver_opts?: Labels;
  readonly aliases?: readonly string[];
  readonly ipv4_address?: string;
  readonly ipv6_address?: string;
}

export interface PortConfig {
  readonly target: number;
  readonly published?: string | number;
  readonly protocol?: string;
  readonly host_ip?: string;
}

export interface ServiceConfig {
  readonly labels?: Labels;
  readonly environment?: Readonly<Record<string, string | null>>;
  readonly image?: string;
  readonly networks?: Readonly<Record<string, EndpointConfig | null>>;
  readonly network_mode?: string;
  readonly volumes?: readonly (Volume | string)[];
  readonly secrets?: readonly SecretReference[];
  readonly configs?: readonly SecretReference[];
  readonly ports?: readonly (string | PortConfig)[];
  readonly expose?: readonly (string | number)[];
  readonly volumes_from?: readonly string[];
  readonly depends_on?: Readonly<Record<string, { readonly required?: boolean; readonly [key: string]: unknown }>>;
  readonly profiles?: readonly string[];
  /** Set if a plugin of Compose manages the service instead of a container. */
  readonly provider?: unknown;
  readonly scale?: number;
  readonly deploy?: { readonly replicas?: number };
  readonly [key: string]: unknown;
}

/** From Compose 5.6 on. It has most settings of a service. */
export interface JobConfig extends ServiceConfig {
  readonly triggers?: { readonly schedule?: readonly unknown[] };
}

export interface PoolConfig {
  readonly subnet?: string;
  readonly gateway?: string;
  readonly ip_range?: string;
  readonly aux_addresses?: Labels;
}

export interface NetworkConfig {
  readonly name?: string;
  readonly external?: unknown;
  readonly internal?: boolean;
  readonly attachable?: boolean;
  readonly enable_ipv4?: boolean;
  readonly enable_ipv6?: boolean;
  readonly driver?: string;
  readonly driver_opts?: Labels;
  readonly labels?: Labels;
  readonly ipam?: { readonly driver?: string; readonly config?: readonly PoolConfig[] };
}

export interface Config {
  readonly services: Readonly<Record<string, ServiceConfig>>;
  readonly jobs?: Readonly<Record<string, JobConfig>>;
  readonly networks?: Readonly<Record<string, NetworkConfig | null>>;
  readonly volumes?: Readonly<Record<string, { readonly name?: string; readonly external?: unknown } | null>>;
  readonly secrets?: Readonly<Record<string, SecretConfig>>;
  readonly configs?: Readonly<Record<string, SecretConfig>>;
}

/** `config` doubles each dollar sign. */
export const unescaped = (value: string): string => value.replaceAll("$$", "$");
export const escaped = (value: string): string => value.replaceAll("$", "$$$$");

export interface Drivers {
  readonly driver: string;
  readonly ipam: string;
}

export const BRIDGE: Drivers = { driver: "bridge", ipam: "default" };

export const driversOf = (network: NetworkConfig | null | undefined): Drivers => ({
  driver: network?.driver || BRIDGE.driver,
  ipam: network?.ipam?.driver || BRIDGE.ipam,
});

export const sameDrivers = (a: Drivers, b: Drivers): boolean => a.driver === b.driver && a.ipam === b.ipam;

export const scaleOf = ({ scale, deploy }: ServiceConfig): number => scale ?? deploy?.replicas ?? 1;

/** The keys of the networks that a service is on. */
export const networkKeysOf = ({ networks, network_mode: mode }: ServiceConfig): string[] =>
  mode === undefined ? Object.keys(networks ?? { default: null }) : [];

/** The project's networks by their keys. */
export function networksIn(config: Config): Map<string, NetworkConfig> {
  const keys = [...Object.keys(config.networks ?? {}), ...Object.values(config.services).flatMap(networkKeysOf)];
  return new Map(keys.map((key) => [key, config.networks?.[key] ?? {}]));
}

/** Docker's name of a network or volume. */
export const dockerName = (project: string, key: string, defined?: Pick<NetworkConfig, "name" | "external"> | null): string =>
  unescaped(defined?.name ?? (defined?.external ? key : `${project}_${key}`));

export function volumesOf({ volumes = [] }: ServiceConfig): Volume[] {
  return volumes.map((one) => {
    if (typeof one !== "string") return one;
    const [source = "", target] = one.split(":");
    if (target === undefined) return { type: "volume", target: source };
    return { type: source.includes("/") ? "bind" : "volume", source, target };
  });
}

export const isWeftKey = (key: string): boolean => key.startsWith("weft.") || key === ID_LABEL;

/** A service's labels and options for Weft. */
export function weftSettingsOf({ labels, networks = {} }: ServiceConfig): Labels {
  const places = [labels, ...Object.values(networks).map((one) => one?.driver_opts)];
  return Object.fromEntries(places.flatMap((place) => Object.entries(place ?? {})).filter(([key]) => isWeftKey(key)));
}

/** Weft may add a file to this list in .env, which many projects also pass to their containers. */
export const FILE_LIST = "COMPOSE_FILE";

/** Removes Weft's keys, and the maps that only they have filled. */
function stripped(value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const entries = Object.entries(value)
    .filter(([key]) => !isWeftKey(key) && key !== FILE_LIST)
    .map(([key, inner]) => [key, stripped(inner)] as const)
    .filter(([key, inner]) => inner !== null || !["labels", "driver_opts", "ipam", "networks"].includes(key));
  return entries.length === 0 ? null : Object.fromEntries(entries);
}

/** Returns a text that only changes with the settings that converting must leave alone. */
export function apartFromWeft(config: Config): string {
  const networks = [...networksIn(config)].sort().map(([key, { driver, ipam, ...rest }]) => {
    const { driver: ipamDriver, ...pools } = ipam ?? {};
    return [key, stripped({ ...rest, ipam: pools })];
  });
  const { networks: listed, ...rest } = config;
  return JSON.stringify([stripped(rest), networks]);
}
