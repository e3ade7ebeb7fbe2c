// The options of ipvlan networks. The messages begin with Docker's words.
import { invalidArgument } from "../../base/errors.ts";
import { PARENT_OPTIONS } from "../macvlan/options.ts";
import { type Option, type OptionValues, readOptions } from "../options.ts";

const MODES = ["l2", "l3", "l3s"] as const;
const FLAGS = ["bridge", "private", "vepa"] as const;

/** The first value is the default. */
function oneOf<T extends string>(what: "mode" | "flag", values: readonly [T, ...T[]], doc: string): Option<T> {
  const [fallback] = values;
  const read = (text: string): T => {
    const value = text === "" ? fallback : values.find((one) => one === text);
    if (value !== undefined) return value;
    throw invalidArgument(
      `requested ipvlan ${what} '${text}' is not valid, '${fallback}' is the ipvlan driver default: use one of ${values.join(", ")}`,
    );
  };
  return { key: `ipvlan_${what}`, doc, fallback, read };
}

const IPVLAN_OPTIONS = {
  ...PARENT_OPTIONS,
  mode: oneOf("mode", MODES, "l2: sandboxes are stations on the parent's network. l3 or l3s: the host routes between them and the parent."),
  flag: oneOf(
    "flag",
    FLAGS,
    "How sandboxes reach each other: bridge (directly), vepa (through the parent's switch) or private (not at all).",
  ),
} as const;

export const readIpvlanOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof IPVLAN_OPTIONS> =>
  readOptions("ipvlan", IPVLAN_OPTIONS, given);
