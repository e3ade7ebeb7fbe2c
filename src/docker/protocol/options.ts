// All options that Docker passes on, for networks, endpoints and address pools. Weft or Docker itself implements them, or they are refused
// with a remedy. So are misspelt ones, which would silently have no effect. Options that resemble none are ignored (foreign-options.ts).

import { invalidArgument } from "../../base/errors.ts";
import { nearest } from "../../base/nearest.ts";
import { option, say } from "../../base/phrase.ts";
import {
  DRIVER_OPTION,
  LIMIT_OPTIONS,
  limitIn,
  NETWORK_OPTION,
  refuseMisspelt,
  unknownOption,
} from "../../controller/views/engine-options.ts";
import { checkSettings, EGRESS_ADDRESS_LABEL } from "../../records/settings.ts";
import { idleOptions, isForeign } from "./foreign-options.ts";

/** Whether Weft binds the containers' ports itself. On macvlan, false selects Docker's bridge instead of the LAN's router. */
export const GATEWAY_OPTION = "weft.gateway";

/** As passed on by Docker's command line and API. */
export type DockerOptions = Readonly<Record<string, unknown>> | null | undefined;

// ── networks ─────────────────────────────────────────────────────────────────────────────────────────────────────────

export const GENERIC = "com.docker.network.generic";
export const ENABLE_IPV4 = "com.docker.network.enable_ipv4";
export const ENABLE_IPV6 = "com.docker.network.enable_ipv6";
export const INTERNAL = "com.docker.network.internal";

export interface NetworkOptions {
  /** The Weft network that the user names. Undefined: one is created for Docker. */
  readonly existing: string | undefined;
  /** Undefined: the user specifies none. */
  readonly driver: string | undefined;
  /** Whether it has `weft.gateway=true` or an allowlist. */
  readonly hasGateway: boolean;
  /** Whether it has `weft.gateway=false`. */
  readonly wantsDockerBridge: boolean;
  readonly enableIpv4: boolean;
  readonly enableIpv6: boolean;
  readonly internal: boolean;
  /** The options of Weft's driver, which knows them and refuses others. */
  readonly rest: Readonly<Record<string, string>>;
}

const OF_NETWORKS = [NETWORK_OPTION, DRIVER_OPTION, GATEWAY_OPTION, ...LIMIT_OPTIONS];

/** The keys among a network's `driver_opts` that deserve a warning. */
export const idleNetworkOptions = (given: object | null | undefined): string[] => idleOptions(given, OF_NETWORKS);

/** Reads the options of a network. Apart from users, only Docker itself sets some. */
export function readNetworkOptions(options: DockerOptions): NetworkOptions {
  const all = Object.entries(options?.[GENERIC] ?? {}).map(([key, value]) => [key, String(value)] as const);
  const given = all.filter(([key, value]) => !isForeign(key, value, OF_NETWORKS));
  const { [NETWORK_OPTION]: existing, [DRIVER_OPTION]: driver, [GATEWAY_OPTION]: gateway, ...rest } = Object.fromEntries(given);
  const limit = limitIn(rest);
  if (limit !== undefined && gateway === "false") {
    throw invalidArgument(`conflicting options: ${limit} and ${GATEWAY_OPTION}=false: leave out ${GATEWAY_OPTION}`);
  }
  if (gateway !== undefined && gateway !== "true" && gateway !== "false")
    throw invalidArgument(`invalid value ${gateway} for ${GATEWAY_OPTION}: use true or false`);
  refuseMisspelt(Object.keys(rest), OF_NETWORKS);
  if (usesDhcp(rest))
    throw invalidArgument(
      say`weft.dhcp can't work, because Docker assigns the addresses: leave it out, and use an ${option("ip-range")} outside the DHCP server's pool`,
    );
  const hasGateway = gateway === "true" || limit !== undefined;
  return {
    ...{ existing, driver, rest, hasGateway, wantsDockerBridge: gateway === "false" },
    enableIpv4: options?.[ENABLE_IPV4] !== false,
    enableIpv6: options?.[ENABLE_IPV6] === true,
    internal: options?.[INTERNAL] === true,
  };
}

const TRUE = ["true", "1", "t", "T", "TRUE", "True"];
export const usesDhcp = (options: Readonly<Record<string, string>>): boolean => TRUE.includes(options["weft.dhcp"] ?? "");

// ── endpoints ────────────────────────────────────────────────────────────────────────────────────────────────────────

/** The name that the user has chosen for the interface. */
export const INTERFACE_NAME = "com.docker.network.endpoint.ifname";
/** Docker itself sets them, once the interface is in the container. */
const INTERFACE_SYSCTLS = "com.docker.network.endpoint.sysctls";
export const OF_USERS = [INTERFACE_NAME, INTERFACE_SYSCTLS, EGRESS_ADDRESS_LABEL, ...LIMIT_OPTIONS];
/** Docker adds this option to the user's. Everything else that it adds isn't text. */
const MAC_ADDRESS = "com.docker.network.endpoint.macaddress";

/** The keys among an endpoint's `driver_opts` that deserve a warning. */
export const idleEndpointOptions = (given: object | null | undefined): string[] => idleOptions(given, OF_USERS);

/** `interfaceName` empty: the user has chosen none. Unlike a label, `egressAddress` is known before the container's program starts. */
export function readEndpointOptions(options: DockerOptions): { readonly interfaceName: string; readonly egressAddress?: string } {
  for (const [key, value] of Object.entries(options ?? {})) {
    if (typeof value !== "string" || key === MAC_ADDRESS || OF_USERS.includes(key) || isForeign(key, value, OF_USERS)) continue;
    throw unknownOption(key, nearest(key, OF_USERS, key.length / 6) ?? OF_USERS.join('" or "'));
  }
  const egressAddress = options?.[EGRESS_ADDRESS_LABEL];
  if (typeof egressAddress === "string") checkSettings({ [EGRESS_ADDRESS_LABEL]: egressAddress });
  return { interfaceName: String(options?.[INTERFACE_NAME] ?? ""), ...(typeof egressAddress === "string" && { egressAddress }) };
}

// ── address pools ────────────────────────────────────────────────────────────────────────────────────────────────────

/** A swarm sets it for each network. Weft always does this. */
const SERIAL = "com.docker.network.ipam.serial";

/** Reads the options of an address pool (`--ipam-opt`). Returns the name of the Weft network, or undefined. */
export function readPoolOptions(options: DockerOptions): string | undefined {
  for (const [key, value] of Object.entries(options ?? {})) {
    if (key !== NETWORK_OPTION && !(key === SERIAL && value === "true")) throw unknownOption(key, NETWORK_OPTION);
  }
  return options?.[NETWORK_OPTION] as string | undefined;
}
