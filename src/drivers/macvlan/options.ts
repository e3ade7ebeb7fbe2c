// The options of macvlan networks. The option `parent` names an interface of the host, or a VLAN of one.
import { VID_MAX } from "../../../wasm/shared/protocol.ts";
import { invalidArgument } from "../../base/errors.ts";
import type { Parent } from "../driver.ts";
import { boolean, COMMON_OPTIONS, type Option, type OptionValues, readOptions } from "../options.ts";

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
  parent: {
    key: "parent",
    doc: "The interface of the host that the network is on, or NAME.VLAN for a VLAN on it. Without a parent, sandboxes only reach each other.",
    fallback: "",
    read: (text) => text,
  } as Option<string>,
  dhcp: {
    key: DHCP_KEY,
    doc: "Whether sandboxes without --ip get their IPv4 address from the DHCP server of the parent's network.",
    fallback: false,
    read: boolean,
  } as Option<boolean>,
  probe: {
    key: "weft.probe",
    doc: "Whether Weft asks the parent's network if an address is in use before a sandbox gets it.",
    fallback: true,
    read: boolean,
  } as Option<boolean>,
} as const;

const MACVLAN_OPTIONS = {
  ...PARENT_OPTIONS,
  mode: {
    key: MODE_KEY,
    doc: "How sandboxes reach each other: bridge (directly), vepa (through the parent's switch) or private (not at all). passthru gives the parent to one sandbox.",
    fallback: "bridge",
    read: readMode,
  } as Option<Mode>,
} as const;

export const readMacvlanOptions = (given: Readonly<Record<string, string>>): OptionValues<typeof MACVLAN_OPTIONS> =>
  readOptions("macvlan", MACVLAN_OPTIONS, given);

function readMode(text: string): Mode {
  const mode = text === "" ? "bridge" : MODES.find((one) => one === text);
  if (mode !== undefined) return mode;
  throw invalidArgument(
    `requested macvlan mode '${text}' is not valid, 'bridge' mode is the macvlan driver default: use one of ${MODES.join(", ")}`,
  );
}

/** `interfaces`: those of the host. If one of them is itself named NAME.VLAN, the text means that interface. `own`: Weft's. */
export function readParent(text: string, interfaces: readonly string[], driver = "macvlan", own: readonly string[] = []): Parent {
  if (text === "lo") throw invalidArgument(`loopback interface is not a valid ${driver} parent link`);
  if (interfaces.includes(text)) return { interfaceName: text, vid: 0 };
  const others = interfaces.filter((name) => name !== "lo" && !own.includes(name)).join(", ");
  if (!text.includes(".")) {
    throw invalidArgument(`-o parent interface was not found on the host: ${text}; use one of ${others}, or NAME.VLAN for a VLAN on one`);
  }
  const parts = text.split(".");
  if (parts.length !== 2) {
    throw invalidArgument(`required interface name format is: name.vlan_id, ex. eth0.10 for vlan 10, instead received ${text}`);
  }
  const [interfaceName = "", vlan = ""] = parts;
  if (!/^\d{1,9}$/.test(vlan)) throw invalidArgument(`unable to parse a valid vlan id from: ${vlan} (ex. eth0.10 for vlan 10)`);
  if (!interfaces.includes(interfaceName) || interfaceName === "lo") {
    throw invalidArgument(`-o parent interface was not found on the host: ${interfaceName}; use one of ${others}`);
  }
  const vid = Number(vlan);
  if (vid < VID_MIN || vid > VID_MAX) throw invalidArgument(`vlan id must be between ${VID_MIN}-${VID_MAX}, received: ${vid}`);
  return { interfaceName, vid };
}
