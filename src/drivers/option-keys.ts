// The keys of all drivers' options, for code that must tell them from other programs' options before it knows the driver.
import { BRIDGE_OPTIONS } from "./bridge/options.ts";
import { IPVLAN_OPTIONS } from "./ipvlan/options.ts";
import { MACVLAN_OPTIONS } from "./macvlan/options.ts";
import { ENABLE_IPV4, ENABLE_IPV6, type OptionSchema } from "./options.ts";
import { OVERLAY_OPTIONS } from "./overlay/options.ts";
import { ROUTED_OPTIONS } from "./routed/options.ts";

const SCHEMAS: readonly OptionSchema[] = [BRIDGE_OPTIONS, OVERLAY_OPTIONS, ROUTED_OPTIONS, MACVLAN_OPTIONS, IPVLAN_OPTIONS];

export const DRIVER_OPTION_KEYS: readonly string[] = [
  ...new Set([ENABLE_IPV4, ENABLE_IPV6, ...SCHEMAS.flatMap((schema) => Object.values(schema).map(({ key }) => key))]),
];
