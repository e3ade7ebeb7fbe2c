// What --advertise-address means on this host: one of its own addresses, or a public address or DNS name that leads to it through a NAT.

import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { invalidArgument } from "../base/errors.ts";
import { canonicalAddress, tryParseAddress } from "../net/address.ts";
import { isHostAddress } from "../net/host-address.ts";
import { tryHostAndPort } from "../net/host-and-port.ts";
import { PORT_MAX } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import type { PublicAddress } from "./rows.ts";
import type { ClusterWire } from "./wire.ts";

/** As the user has specified it. */
export interface Advertising {
  /** "198.51.100.7", "home.example:17946". Empty: the daemon's underlay addresses. */
  readonly advertiseAddress: string;
  /** The public port that leads to this host's ESP. Absent or 0: the standard one. */
  readonly advertiseEspPort?: number;
}

export interface AdvertisedOptions {
  readonly wire: Pick<ClusterWire, "locating">;
  readonly clusterPort: number;
  /** Finds out whether this host has the address, or is in its subnet. Absent: only its own addresses can be advertised. */
  readonly whereIs?: (address: string) => Promise<"here" | "subnet" | "elsewhere">;
}

export type StoredAdvertised = Pick<PublicAddress, "clusterPort" | "espPort"> & { readonly host: string };

export interface Advertised {
  /** The address of this host that the user has chosen. Empty: none. */
  readonly own: string;
  /** Addresses that lead here from elsewhere. */
  readonly outside: readonly string[];
  /** What is stored, to find the address again when it changes. */
  readonly stored?: StoredAdvertised;
}

/** Throws INVALID_ARGUMENT for what can't lead to this host. */
export async function readAdvertised(options: AdvertisedOptions, { advertiseAddress, advertiseEspPort }: Advertising): Promise<Advertised> {
  const { clusterPort, whereIs, wire } = options;
  const espPort = advertiseEspPort || ESP_UDP_PORT;
  if (!Number.isInteger(espPort) || espPort < 1 || espPort > PORT_MAX)
    throw invalidArgument(`invalid --advertise-esp-port ${espPort}: use a port from 1 to ${PORT_MAX}`);
  if (advertiseAddress === "") {
    if (espPort === ESP_UDP_PORT) return { own: "", outside: [] };
    throw invalidArgument(`--advertise-esp-port ${espPort} needs a public address: specify one with --advertise-address`);
  }
  if (whereIs === undefined) return { own: canonicalAddress(advertiseAddress, "advertised address"), outside: [] };
  const place = tryHostAndPort(advertiseAddress, clusterPort);
  const isName = place !== null && tryParseAddress(place.host) === null;
  if (place === null || (isName && /^[\d.]+$/.test(place.host))) {
    throw invalidArgument(
      `invalid advertised address ${JSON.stringify(advertiseAddress)}: use an IPv4 or IPv6 address or a DNS name, with a port if the router's public port isn't ${clusterPort}`,
    );
  }
  const found = isName ? ((await wire.locating?.resolve(place.host)) ?? []) : [canonicalAddress(place.host)];
  const places = new Map(await Promise.all(found.map(async (address) => [address, await whereIs(address)] as const)));
  const outside = found.filter((address) => places.get(address) === "elsewhere" && isHostAddress(address));
  const stored = { host: isName ? place.host : found[0]!, clusterPort: place.port, espPort };
  if (outside.length > 0) return { own: "", outside, stored };
  const own = found.find((address) => places.get(address) === "here" && (!isName || isHostAddress(address)));
  if (own === undefined) throw invalidArgument(whyNotHere(place.host, found, places.get(found[0] ?? "") === "subnet"));
  // Inside its own network, a public name often leads to the private address.
  if (isName) return { own, outside: [], stored };
  if (place.port === clusterPort && espPort === ESP_UDP_PORT) return { own, outside: [] };
  throw invalidArgument(
    `${own} is an address of this host, where it uses the ports ${clusterPort} and ${ESP_UDP_PORT}: leave out the other port, or specify the public address of the router that forwards it`,
  );
}

function whyNotHere(host: string, [address]: readonly string[], isInSubnet: boolean): string {
  const remedy = "use one of this host's addresses, or the public address or DNS name that is forwarded to it";
  if (address === undefined) return `the advertised name ${host} has no address in DNS: ${remedy}`;
  const what = address === host ? `advertised address ${host}` : `the advertised name ${host} resolves to ${address}, which`;
  const reason = isInSubnet
    ? "is in a subnet of this host, but isn't an address of this host"
    : "isn't an address that other hosts can connect to";
  return `${what} ${reason}: ${remedy}`;
}

/** The public address of a host that has these own ones. Undefined: none was advertised. */
export function publicAddressOf({ outside, stored }: Advertised, addresses: readonly string[]): PublicAddress | undefined {
  if (stored === undefined || outside.length === 0) return undefined;
  const [address] = addresses.flatMap((own) => outside.filter((one) => isIpv6(one) === isIpv6(own)));
  if (address === undefined) {
    throw invalidArgument(
      `advertised address ${outside[0]} can't be forwarded to this host, which has no address of that family: it has ${addresses.join(" and ")}`,
    );
  }
  const name = nameIn(stored);
  return { address, clusterPort: stored.clusterPort, espPort: stored.espPort, ...(name === undefined ? {} : { name }) };
}

/** The DNS name that the user has advertised, if it was one. */
export const nameIn = (stored: StoredAdvertised | undefined): string | undefined =>
  stored !== undefined && tryParseAddress(stored.host) === null ? stored.host : undefined;
