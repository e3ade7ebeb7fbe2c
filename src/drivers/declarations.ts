// What the drivers' declarations and stored states have in common.
import { z } from "zod";
import { addressInUse, WeftError } from "../base/errors.ts";
import type { Declaration, NeighborDeclaration, PortDeclaration, TapPortDeclaration } from "../datapath/declarations.ts";
import { subnetPairs } from "../ipam/pairs.ts";
import { formatAddress } from "../net/address.ts";
import { randomMac } from "../net/mac.ts";
import { containsAddress, parseInterfaceAddress, parsePrefix } from "../net/prefix.ts";
import { SERVICE_MAC } from "../net/service-addresses.ts";
import type { EndpointRecord, IpamConfig, MachineCard, NetworkRecord } from "../records/records.ts";
import type { DriverHost } from "./driver.ts";

/** Fields of stored states. The length and characters of an interface's name are the kernel's rule (IFNAMSIZ, dev_valid_name). */
export const interfaceText = z.string().regex(/^(?!\.{1,2}$)[^\s/:]{1,15}$/, "an interface's name");
export const macText = z.string().regex(/^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/, "a MAC address");
export const mtuBytes = z.int().positive();

/** Returns the MAC of a new endpoint: `wanted`, or else a random one. Throws ADDRESS_IN_USE if `wanted` is taken. */
export function freeMac(network: NetworkRecord, wanted: string | null, taken: ReadonlySet<string>, host: DriverHost): string {
  if (wanted === null) return randomMac(host.randomBytes, taken);
  if (taken.has(wanted)) throw addressInUse(`MAC address ${wanted} is already used on network ${network.name}: choose another`);
  return wanted;
}

/**
 * Declares the interface of a sandbox: a TAP, a static FDB entry for its MAC address, which keeps other stations from attracting its
 * frames, and its addresses as neighbours.
 */
export function tapEndpoint(
  endpoint: EndpointRecord,
  link: {
    readonly domain: string;
    readonly namespacePath: string;
    readonly mtuBytes: number;
    readonly isolated: boolean;
    /** See TapPortDeclaration.veth. */
    readonly veth?: boolean;
    /** See TapPortDeclaration.isLast. */
    readonly isLast?: boolean;
  },
): Declaration {
  const { interfaceName, mac } = endpoint;
  if (interfaceName === null || mac === null) throw new WeftError("INTERNAL", `endpoint ${endpoint.id} has not joined`);
  const { domain, mtuBytes, isolated } = link;
  const { guest, card } = endpoint;
  const isOnHost = guest !== undefined && !guest.isMoved;
  const place = {
    namespacePath: isOnHost ? null : link.namespacePath,
    interfaceName: isOnHost ? guest.hostName : interfaceName,
    ...(guest?.isMoved ? { movedFrom: guest.hostName } : {}),
    ...(link.isLast ? { isLast: true as const } : {}),
  };
  return {
    ports:
      card === undefined
        ? [{ kind: "tap", id: endpoint.id, domain, ...place, mac, mtuBytes, isolated, ...(link.veth ? { veth: true } : {}) }]
        : cardPorts(endpoint.id, card, { domain, namespacePath: link.namespacePath, interfaceName, mac, isolated }),
    fdb: [{ domain, mac, to: { port: endpoint.id } }],
    neighbors: [
      ...neighbors(domain, mac, [endpoint.ipv4, endpoint.ipv6]),
      ...endpoint.requested.linkLocal.map((address) => ({ domain, address, mac })),
    ],
  };
}

/** The port of a virtual machine's NIC, and its service interface. */
function cardPorts(
  id: string,
  { mtuBytes, ...card }: MachineCard,
  place: Pick<TapPortDeclaration, "domain" | "interfaceName" | "mac" | "isolated"> & { readonly namespacePath: string },
): PortDeclaration[] {
  const { domain, namespacePath, interfaceName, mac, isolated } = place;
  const service = `${id}/service`;
  const common = { domain, namespacePath, mtuBytes };
  return [
    { kind: "tap", id: service, ...common, interfaceName, mac: SERVICE_MAC, isolated: false, isService: true },
    { kind: "machine", id, ...common, ...card, service, mac, isolated },
  ];
}

/** `addresses`: with prefix lengths; null for a family without an address. */
export function neighbors(domain: string, mac: string, addresses: readonly (string | null)[]): NeighborDeclaration[] {
  return addresses
    .filter((text) => text !== null)
    .map((text) => ({ domain, address: formatAddress(parseInterfaceAddress(text).address), mac }));
}

/** Returns the index of the pair of subnets that the endpoint's addresses are in. */
export function pairIndex(network: Pick<NetworkRecord, "ipam">, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): number {
  if (network.ipam.length < 2) return 0; // the usual case, and each endpoint of each host asks
  const index = subnetPairs(network.ipam).findIndex(({ ipv4, ipv6 }) => contains(ipv4, endpoint.ipv4) || contains(ipv6, endpoint.ipv6));
  return Math.max(index, 0);
}

function contains(config: IpamConfig | null, text: string | null): boolean {
  return config !== null && text !== null && containsAddress(parsePrefix(config.subnet), parseInterfaceAddress(text).address);
}

/** The gateway's address with its subnet's prefix length: "10.0.0.1/24". */
export function gatewayWithLength(config: IpamConfig): string | null {
  return config.gateway === null ? null : `${config.gateway}/${parsePrefix(config.subnet).length}`;
}
