// The options of macvlan networks. The option `parent` names an interface of the host, or a VLAN of one.
import { VID_MAX } from "../../../wasm/shared/protocol.ts";
import { invalidArgument } from "../../base/errors.ts";
import type { Parent } from "../driver.ts";
import { COMMON_OPTIONS, flag, type Option, type OptionValues, optionOf, readOptions } from "../options.ts";

export const MODE_KEY = "macvlan_mode";
export const DHCP_KEY = "weft.dhcp";

export const MODES = ["bridge", "private", "vepa", "passthru"] as const;
export type Mode = (typeof MODES)[number];

const VID_MIN = 1;

/** The options that ipvlan networks have too. */
export const PARENT_OPTIONS = {
  mtuBytes: COMMON_OPTIONS.mtuBytes,
  interfacePrefix: COMMON_OPTIONS.interfacePrefix,
  announcements: COMMON_OPTIONS.announcements,
  announcementIntervalMs: COMMON_OPTIONS.announcementIntervalMs,
  egress: COMMON_OPTIONS.egress,
  ingress: COMMON_OPTIONS.ingress,
  parent: optionOf<string>("parent", "", (text) => text),
  dhcp: flag(DHCP_KEY, false),
  probe: flag("weft.probe", true),
} as const;

/** The first value is the default. The messages are Docker's. */
export function oneOf<T extends string>(driver: string, what: "mode" | "flag", values: readonly [T, ...T[]]): Option<T> {
  const [fallback] = values;
  const read = (text: string): T => {
    const value = text === "" ? fallback : values.find((one) => one === text);
    if (value !== undefined) return value;
    const usual = `'${fallback}' ${driver === "macvlan" ? "mode " : ""}is the ${driver} driver default`;
    throw invalidArgument(`requested ${driver} ${what} '${text}' is not valid, ${usual}: use one of ${values.join(", ")}`);
  };
  return { key: `${driver}_${what}`, fallback, read };
}

export const MACVLAN_OPTIONS = {
  ...PARENT_OPTIONS,
  mode: oneOf("macvlan", "mode", MODES),
} as const;

export const readMacvlanOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof MACVLAN_OPTIONS> =>
  readOptions("macvlan", MACVLAN_OPTIONS, given);

/** `interfaces`: those of the host. If one of them is itself named NAME.VLAN, the text means that interface. `own`: not to suggest. */
export function readParent(text: string, interfaces: readonly string[], driver = "macvlan", own: readonly string[] = []): Parent {
  if (text === "lo") throw invalidArgument(`loopback interface is not a valid ${driver} parent link`);
  if (interfaces.includes(text)) return { interfaceName: text, vid: 0 };
  const others = interfaces.filter((name) => name !== "lo" && !own.includes(name)).join(", ");
  const [interfaceName = "", vlan = "", ...more] = text.split(".");
  if (more.length > 0) {
    throw invalidArgument(`required interface name format is: name.vlan_id, ex. eth0.10 for vlan 10, instead received ${text}`);
  }
  if (!interfaces.includes(interfaceName) || interfaceName === "lo") {
    throw invalidArgument(
      `-o parent interface was not found on the host: ${interfaceName}; use one of ${others}, or NAME.VLAN for a VLAN on one`,
    );
  }
  if (!/^\d{1,9}$/.test(vlan)) throw invalidArgument(`unable to parse a valid vlan id from: ${vlan} (ex. eth0.10 for vlan 10)`);
  const vid = Number(vlan);
  if (vid < VID_MIN || vid > VID_MAX) throw invalidArgument(`vlan id must be between ${VID_MIN}-${VID_MAX}, received: ${vid}`);
  return { interfaceName, vid };
}
