// The options of bridge networks.
import { invalidArgument } from "../../base/errors.ts";
import type { GatewayMode } from "../../nat/types.ts";
import type { Family } from "../../net/address.ts";
import { canonicalAddress, parseAddress } from "../../net/address.ts";
import {
  COMMON_OPTIONS,
  flag,
  interfaceName,
  type OptionValues,
  optionOf,
  PORTS_MASQUERADE,
  type RefusedOptions,
  readOptions,
} from "../options.ts";

const GATEWAY_MODES: readonly GatewayMode[] = ["nat", "nat-unprotected", "routed", "isolated"];

function gatewayMode(text: string, key: string): GatewayMode {
  const mode = GATEWAY_MODES.find((one) => one === text);
  if (mode === undefined) throw invalidArgument(`unknown gateway mode ${text} for ${key}: use ${GATEWAY_MODES.join(", ")}`);
  return mode;
}

const addressOf =
  (family: Family) =>
  (text: string, key: string): string => {
    if (parseAddress(text, key).family !== family) throw invalidArgument(`invalid ${key} ${text}: use an IPv${family} address`);
    return canonicalAddress(text);
  };

export const BRIDGE_OPTIONS = {
  ...COMMON_OPTIONS,
  // As in Docker, an empty name means the default. Scripts write `-o ...name=${NAME:-}`.
  bridgeName: optionOf<string | null>("com.docker.network.bridge.name", null, (text, key) =>
    text === "" ? null : interfaceName(text, key),
  ),
  enableIcc: flag("com.docker.network.bridge.enable_icc", true),
  inhibitIpv4: flag("com.docker.network.bridge.inhibit_ipv4", false),
  masquerade: flag("com.docker.network.bridge.enable_ip_masquerade", true),
  masqueradesClients: PORTS_MASQUERADE,
  hostBindingIpv4: optionOf<string | null>("com.docker.network.bridge.host_binding_ipv4", null, addressOf(4)),
  gatewayModeIpv4: optionOf<GatewayMode>("com.docker.network.bridge.gateway_mode_ipv4", "nat", gatewayMode),
  gatewayModeIpv6: optionOf<GatewayMode>("com.docker.network.bridge.gateway_mode_ipv6", "nat", gatewayMode),
  defaultBridge: flag("com.docker.network.bridge.default_bridge", false),
  discover: optionOf<readonly string[] | null>("weft.discover", null, (text, key) =>
    text.split(",").map((name) => interfaceName(name, key)),
  ),
  hostIpv4: optionOf<string | null>("com.docker.network.host_ipv4", null, addressOf(4)),
  hostIpv6: optionOf<string | null>("com.docker.network.host_ipv6", null, addressOf(6)),
} as const;

const BRIDGE_REFUSED: RefusedOptions = {
  "com.docker.network.bridge.trusted_host_interfaces": "published ports are reachable at the host's addresses, from every interface",
};

export const readBridgeOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof BRIDGE_OPTIONS> =>
  readOptions("bridge", BRIDGE_OPTIONS, given, BRIDGE_REFUSED);
