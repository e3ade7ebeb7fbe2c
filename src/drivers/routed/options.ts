// The options of routed networks: those of bridges that don't concern a single host, and how the subnets are divided.
import { invalidArgument } from "../../base/errors.ts";
import type { Encapsulation } from "../../routes/types.ts";
import { BRIDGE_OPTIONS } from "../bridge/options.ts";
import { COMMON_OPTIONS, integer, type Option, type OptionValues, optionOf, readOptions } from "../options.ts";
import { ENCRYPTION } from "../overlay/options.ts";

export const ENCAPSULATE = "weft.encapsulate";
const ENCAPSULATIONS: readonly Encapsulation[] = ["auto", "always", "never"];
const MODES = ["nat", "nat-unprotected"];

/** The other modes of bridges are for clients with a route to one host. */
const mode = (option: Option<"nat" | "nat-unprotected" | "routed" | "isolated">): typeof option => ({
  ...option,
  read: (text, key) => {
    if (!MODES.includes(text)) throw invalidArgument(`invalid value ${text} for ${key}: a routed network supports ${MODES.join(" or ")}`);
    return option.read(text, key);
  },
});

const OWN = {
  rangeIpv4: optionOf<number>("weft.range.ipv4", 24, integer(9, 29)),
  rangeIpv6: optionOf<number>("weft.range.ipv6", 64, integer(33, 125)),
  encapsulation: {
    key: ENCAPSULATE,
    fallback: "auto",
    read: (text, key) => {
      const found = ENCAPSULATIONS.find((one) => one === text);
      if (found === undefined) throw invalidArgument(`invalid value ${text} for ${key}: use ${ENCAPSULATIONS.join(", ")}`);
      return found;
    },
  } as Option<Encapsulation>,
  encrypted: ENCRYPTION,
} as const;

export const ROUTED_OPTIONS = {
  ...COMMON_OPTIONS,
  ...OWN,
  masquerade: BRIDGE_OPTIONS.masquerade,
  gatewayModeIpv4: mode(BRIDGE_OPTIONS.gatewayModeIpv4),
  gatewayModeIpv6: mode(BRIDGE_OPTIONS.gatewayModeIpv6),
} as const;

export const readRoutedOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof ROUTED_OPTIONS> =>
  readOptions("routed", ROUTED_OPTIONS, given);

const OWN_KEYS: readonly string[] = Object.values(OWN).map(({ key }) => key);

/** The options that a bridge has too. */
export const bridgeOptions = (given: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(given).filter(([key]) => !OWN_KEYS.includes(key)));
