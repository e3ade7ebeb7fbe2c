// All options that Docker passes on, for networks, endpoints and address pools. Weft or Docker itself implements them, or they are refused
// with a remedy. Unknown options are refused too, because otherwise a misspelt option would silently have no effect.

import { invalidArgument } from "../base/errors.ts";
import { nearest } from "../base/nearest.ts";
import { DRIVER_OPTION, LIMIT_OPTIONS, limitIn, NETWORK_OPTION, refuseMisspelt, unknownOption } from "../controller/views/engine-words.ts";
import { checkSettings, EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import { BINDING_OPTION } from "./settings.ts";

/** Whether containers use this host's address on the network as their gateway, instead of Docker's bridge. */
export const GATEWAY_OPTION = "weft.gateway";

const DISCOVER_OPTION = "weft.discover";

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
  /** Whether containers use this host's address there as their gateway. */
  readonly hasGateway: boolean;
  /** Whether the user has asked for Docker's bridge as the gateway. */
  readonly wantsDockerBridge: boolean;
  readonly enableIpv4: boolean;
  readonly enableIpv6: boolean;
  readonly internal: boolean;
  /** The options of Weft's driver, which knows them and refuses others. */
  readonly rest: Readonly<Record<string, string>>;
}

/** Reads the options of a network. Apart from users, only Docker itself sets some. */
export function readNetworkOptions(options: DockerOptions): NetworkOptions {
  const given = Object.entries(options?.[GENERIC] ?? {}).map(([key, value]) => [key, String(value)] as const);
  const { [NETWORK_OPTION]: existing, [DRIVER_OPTION]: driver, [GATEWAY_OPTION]: gateway, ...rest } = Object.fromEntries(given);
  const limit = limitIn(rest);
  if (limit !== undefined && gateway === "false") {
    throw invalidArgument(
      `conflicting options: ${limit} and ${GATEWAY_OPTION}=false: containers would also be on Docker's bridge, where Weft sees no packets`,
    );
  }
  if (gateway !== undefined && gateway !== "true" && gateway !== "false")
    throw invalidArgument(`invalid value ${gateway} for ${GATEWAY_OPTION}: use true or false`);
  refuseMisspelt(Object.keys(rest), [NETWORK_OPTION, DRIVER_OPTION, GATEWAY_OPTION, ...LIMIT_OPTIONS]);
  if (usesDhcp(rest))
    throw invalidArgument(
      "weft.dhcp can't work, because Docker assigns the addresses: leave it out, and use an --ip-range outside the DHCP server's pool",
    );
  const hasGateway = gateway === "true" || limit !== undefined;
  for (const [key, text] of Object.entries(rest)) {
    const own = OF_GATEWAY_BRIDGE.get(key);
    // With a gateway on the network, Weft publishes the ports and provides egress.
    if (!hasGateway && own !== undefined && !own.accepted.includes(text)) {
      const why = "Docker publishes the ports and provides egress through its own bridge docker_gwbridge";
      // These options make a bridge the default.
      const isBridge = existing === undefined && (driver ?? "bridge") === "bridge";
      const byWeft = isBridge ? `add \`-o ${GATEWAY_OPTION}=true\`, so that Weft does both, or ` : "";
      throw invalidArgument(`option ${key}=${text} has no effect on this network, because ${why}: ${byWeft}${own.remedy}`);
    }
  }
  return {
    ...{ existing, driver, rest, hasGateway, wantsDockerBridge: gateway === "false" },
    enableIpv4: options?.[ENABLE_IPV4] !== false,
    enableIpv6: options?.[ENABLE_IPV6] === true,
    internal: options?.[INTERNAL] === true,
  };
}

const TRUE = ["true", "1", "t", "T", "TRUE", "True"];
export const usesDhcp = (options: Readonly<Record<string, string>>): boolean => TRUE.includes(options["weft.dhcp"] ?? "");

export const ICC_OPTION = "com.docker.network.bridge.enable_icc";
/** Without the option, the containers of all networks would reach each other on that bridge. */
export const CREATE_GATEWAY_BRIDGE = `docker network create -o ${ICC_OPTION}=false docker_gwbridge`;

const ON_THAT_BRIDGE = `leave it out, or add it to \`${CREATE_GATEWAY_BRIDGE}\`, and run that before containers need the bridge`;

/** Bridge options that only affect Weft's own published ports and egress. `accepted`: what Docker's bridge does anyway. */
const OF_GATEWAY_BRIDGE = new Map<string, { readonly accepted: readonly string[]; readonly remedy: string }>(
  Object.entries({
    [BINDING_OPTION]: {
      accepted: ["", "0.0.0.0"],
      remedy: "leave it out, and specify the address for each port, as in `docker run -p 127.0.0.1:8080:80`",
    },
    "com.docker.network.bridge.enable_ip_masquerade": { accepted: TRUE, remedy: ON_THAT_BRIDGE },
    // An isolated network is internal, and has no egress through any bridge.
    "com.docker.network.bridge.gateway_mode_ipv4": { accepted: ["nat", "isolated"], remedy: ON_THAT_BRIDGE },
    "com.docker.network.bridge.gateway_mode_ipv6": { accepted: ["nat", "isolated"], remedy: ON_THAT_BRIDGE },
    [DISCOVER_OPTION]: { accepted: [], remedy: "leave it out" },
    "com.docker.network.host_ipv4": { accepted: [], remedy: ON_THAT_BRIDGE },
    "com.docker.network.host_ipv6": { accepted: [], remedy: ON_THAT_BRIDGE },
  }),
);

const INTERFACE_PREFIX = "com.docker.network.container_iface_prefix";

/**
 * Docker numbers the interfaces of a container: eth0, eth1. Up to version 29.7, it also does so if the user has chosen a name, so the
 * prefix of "lan0" produces that name.
 */
export const interfacePrefix = (network: { readonly options: Readonly<Record<string, string>> }, chosenName: string): string =>
  /^(.*\D)0$/.exec(chosenName)?.[1] ?? (network.options[INTERFACE_PREFIX] || "eth");

// ── endpoints ────────────────────────────────────────────────────────────────────────────────────────────────────────

/** The name that the user has chosen for the interface. */
export const INTERFACE_NAME = "com.docker.network.endpoint.ifname";
/** Docker itself sets them, once the interface is in the container. */
const INTERFACE_SYSCTLS = "com.docker.network.endpoint.sysctls";
const OF_USERS = [INTERFACE_NAME, INTERFACE_SYSCTLS, EGRESS_ADDRESS_LABEL];
/** Docker adds this option to the user's. Everything else that it adds isn't text. */
const MAC_ADDRESS = "com.docker.network.endpoint.macaddress";

/** `interfaceName` empty: the user has chosen none. Unlike a label, `egressAddress` is known before the container's program starts. */
export function readEndpointOptions(options: DockerOptions): { readonly interfaceName: string; readonly egressAddress?: string } {
  for (const [key, value] of Object.entries(options ?? {})) {
    if (typeof value !== "string" || key === MAC_ADDRESS || OF_USERS.includes(key)) continue;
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
