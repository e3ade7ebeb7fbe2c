// The options of ipvlan networks. The messages begin with Docker's words.
import { oneOf, PARENT_OPTIONS } from "../macvlan/options.ts";
import { type OptionValues, readOptions } from "../options.ts";

const MODES = ["l2", "l3", "l3s"] as const;
const FLAGS = ["bridge", "private", "vepa"] as const;

export const IPVLAN_OPTIONS = {
  ...PARENT_OPTIONS,
  mode: oneOf("ipvlan", "mode", MODES),
  flag: oneOf("ipvlan", "flag", FLAGS),
} as const;

export const readIpvlanOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof IPVLAN_OPTIONS> =>
  readOptions("ipvlan", IPVLAN_OPTIONS, given);
