// The other machines that may connect to this host's ports. A firewall often treats them differently: it may admit the LAN or a VPN to
// all ports, and the internet to few. So each kind has one client that stands for it.
import { readFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { addressRange, type Family, parseAddress } from "../net/address.ts";
import { parseInterfaceAddress, parsePrefix, prefixesOverlap } from "../net/prefix.ts";
import { bareAddress } from "../net/text.ts";

/** An address of this host. */
export interface Entrance {
  readonly interfaceName: string;
  /** "192.168.1.10/24" */
  readonly cidr: string;
  /** Whether the interface has a default route. */
  readonly isUplink: boolean;
}

export interface Caller {
  readonly family: Family;
  readonly interfaceName: string;
  /** Null: an address on the internet that no rule names. */
  readonly source: string | null;
  /** The host's address. */
  readonly destination: string;
}

const OF_CONTAINERS = /^(br-|ov-|docker|veth|wf|weft)/;

/** The interfaces with a default route for IPv4. */
export async function defaultInterfaces(): Promise<string[]> {
  const routes = await readFile("/proc/net/route", "utf8").catch(() => "");
  return Array.from(routes.matchAll(/^(\S+)\t0{8}\t(?:\S+\t){5}0{8}\t/gm), ([, name]) => name!);
}

export async function hostEntrances(): Promise<Entrance[]> {
  const uplinks = await defaultInterfaces();
  return Object.entries(networkInterfaces()).flatMap(([label, addresses = []]) => {
    // An address may have a label such as "eth0:1".
    const [interfaceName = ""] = label.split(":");
    return addresses.flatMap(({ cidr, internal, scopeid }) =>
      cidr === null || internal || scopeid ? [] : { interfaceName, cidr, isUplink: uplinks.includes(interfaceName) },
    );
  });
}

function callerAt({ interfaceName, cidr }: Entrance, source: string | null): Caller {
  const destination = bareAddress(cidr);
  return { family: parseAddress(destination).family, interfaceName, source, destination };
}

/** A neighbour on each link, a stranger behind each uplink, and a client in each of the prefixes `named`. */
export function callersOf(entrances: readonly Entrance[], named: readonly string[]): Caller[] {
  const outer = entrances.filter(({ interfaceName, isUplink }) => isUplink || !OF_CONTAINERS.test(interfaceName));
  // Nobody on the internet reaches an IPv6 address of the LAN, but a router may forward ports to its IPv4 addresses.
  const uplinks = outer.filter(({ cidr, isUplink }) => isUplink && addressRange(parseAddress(bareAddress(cidr))) !== "uniqueLocal");
  const ofNamed = named.flatMap((text) => {
    const prefix = parsePrefix(text);
    const near = entrances.filter((one) => prefixesOverlap(parseInterfaceAddress(one.cidr).prefix, prefix));
    const ways = near.length > 0 ? near.filter((one) => outer.includes(one)) : uplinks;
    return ways.map((one) => callerAt(one, bareAddress(text))).filter(({ family }) => family === prefix.family);
  });
  return [...uplinks.map((one) => callerAt(one, null)), ...outer.map((one) => callerAt(one, bareAddress(one.cidr))), ...ofNamed];
}
