// Settings that sandboxes, services and containers have alike. They are stored as labels, because that is all that a container's engine
// passes on. A member has those of its service, unless it has its own.
import { invalidArgument } from "../base/errors.ts";
import { addressRange, formatAddress, tryParseAddress } from "../net/address.ts";
import { isIpv6 } from "../net/text.ts";

export const BANDWIDTH_LABEL = "weft.bandwidth";
export const EGRESS_ADDRESS_LABEL = "weft.egress-address";
export const ADVERTISE_LABEL = "weft.advertise";

const UNITS: Readonly<Record<string, number>> = { kbit: 1e3, mbit: 1e6, gbit: 1e9 };
/** The kernel saves up to a second of the rate, which has to hold the longest packet: 64 KB. */
const BITS_MIN = 1e6;
const BITS_MAX = 100e9;

/** Returns bytes per second. */
function readBandwidth(text: string): number {
  const [, number, unit = ""] = /^(\d+(?:\.\d+)?)([a-z]+)$/.exec(text.toLowerCase()) ?? [];
  const bits = Number(number) * (UNITS[unit] ?? Number.NaN);
  if (!(bits >= BITS_MIN && bits <= BITS_MAX)) throw invalidArgument(`invalid bandwidth "${text}": use 1mbit to 100gbit, such as 50mbit`);
  return Math.round(bits / 8);
}

function readEgressAddresses(text: string): string[] {
  const addresses = text.split(",").map((word) => {
    const address = tryParseAddress(word.trim());
    if (address !== null && !["unspecified", "loopback", "linkLocal", "multicast", "broadcast"].includes(addressRange(address)))
      return formatAddress(address);
    throw invalidArgument(`invalid egress address "${word}": use an address of the host, such as 192.0.2.7`);
  });
  if (new Set(addresses.map(isIpv6)).size < addresses.length)
    throw invalidArgument(`invalid egress addresses "${text}": use at most one for IPv4 and one for IPv6`);
  return addresses;
}

function readAdvertise(text: string): boolean {
  if (text === "" || text === "true" || text === "false") return text !== "false";
  throw invalidArgument(`invalid value "${text}" for ${ADVERTISE_LABEL}: use true or false`);
}

const READERS = { [BANDWIDTH_LABEL]: readBandwidth, [EGRESS_ADDRESS_LABEL]: readEgressAddresses, [ADVERTISE_LABEL]: readAdvertise };

export type SettingLabel = keyof typeof READERS;
export const SETTING_LABELS = Object.keys(READERS) as readonly SettingLabel[];

type Labels = Readonly<Record<string, string>>;

/** Throws INVALID_ARGUMENT if one of these labels has an invalid value. */
export function checkSettings(labels: Labels): void {
  for (const label of SETTING_LABELS) if (labels[label] !== undefined) READERS[label](labels[label]);
}

/** The value in the first of the label sets that has one. Undefined: none has, or it is invalid, as a container's may be. */
export function settingOf<Label extends SettingLabel>(
  label: Label,
  ...sets: readonly (Labels | undefined)[]
): ReturnType<(typeof READERS)[Label]> | undefined {
  const text = sets.find((labels) => labels?.[label] !== undefined)?.[label];
  try {
    return text === undefined ? undefined : (READERS[label](text) as ReturnType<(typeof READERS)[Label]>);
  } catch {
    return undefined;
  }
}
