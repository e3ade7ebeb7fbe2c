// What a virtual machine learns about one of its networks, and from whom: the service interface, whose addresses are the same for each
// card. Answers are composed from the bytes of `Lease`, so a mistake in a text is found when the lease is set.
import { addressBytes, parseAddress } from "../net/address.ts";
import { encodeName, isEncodable } from "../net/dns-name.ts";
import { parseMac } from "../net/mac.ts";
import { parseInterfaceAddress } from "../net/prefix.ts";
import { SERVICE_IPV4, SERVICE_IPV6, SERVICE_MAC, SERVICE_RESOLVER_IPV6 } from "../net/service-addresses.ts";

export interface MachineLease {
  /** The MAC of the machine's NIC. Other senders get no answer. */
  readonly mac: string;
  /** "10.2.0.5/24" */
  readonly ipv4: string | null;
  /** "fd00::5/64" */
  readonly ipv6: string | null;
  /** Null: no default route through this NIC. */
  readonly routerIpv4: string | null;
  /** The router's link-local address and its MAC. Null: no default route through this NIC. */
  readonly routerIpv6: { readonly address: string; readonly mac: string } | null;
  readonly mtuBytes: number;
  readonly hostname: string;
  /** "" for none. */
  readonly domain: string;
  /** In this order. If it is empty, names are searched in `domain`. */
  readonly search: readonly string[];
}

export interface Lease {
  readonly mac: Buffer;
  readonly ipv4: { readonly address: Buffer; readonly mask: Buffer; readonly router: Buffer | null } | null;
  readonly ipv6: { readonly address: Buffer; readonly prefix: Buffer; readonly prefixLength: number } | null;
  readonly routerIpv6: { readonly address: Buffer; readonly mac: Buffer } | null;
  readonly mtuBytes: number;
  readonly hostname: string;
  readonly domain: string;
  /** Encoded names. */
  readonly search: readonly Uint8Array[];
}

/**
 * Logs what a machine reports about its address: that another station has it ("declined"), or that it no longer needs it ("released"). The
 * address stays the machine's in any case. Also logs if the search list didn't fit into an answer ("shortened").
 */
export type Notice = (event: "declined" | "released" | "shortened", family: "ipv4" | "ipv6") => void;

const macOf = (text: string): Buffer => Buffer.from(parseMac(text).replaceAll(":", ""), "hex");
const addressOf = (text: string): Buffer => Buffer.from(addressBytes(parseAddress(text)));

export const SERVICE = {
  mac: macOf(SERVICE_MAC),
  /** The DHCP server and the resolver. */
  ipv4: addressOf(SERVICE_IPV4),
  ipv6: addressOf(SERVICE_IPV6),
  resolverIpv6: addressOf(SERVICE_RESOLVER_IPV6),
} as const;

/** Throws INVALID_ARGUMENT for a malformed address. */
export function parseLease(lease: MachineLease): Lease {
  const { mac, ipv4, ipv6, routerIpv4, routerIpv6, mtuBytes, hostname, domain, search } = lease;
  const domains = search.length > 0 ? search : [domain];
  return {
    ...{ mac: macOf(mac), mtuBytes, hostname, domain, search: domains.filter(isEncodable).map(encodeName) },
    ipv4: ipv4 === null ? null : { ...parseIpv4(ipv4), router: routerIpv4 === null ? null : addressOf(routerIpv4) },
    ipv6: ipv6 === null ? null : parseIpv6(ipv6),
    routerIpv6: routerIpv6 === null ? null : { address: addressOf(routerIpv6.address), mac: macOf(routerIpv6.mac) },
  };
}

function parseIpv4(text: string): { address: Buffer; mask: Buffer } {
  const { address, prefix } = parseInterfaceAddress(text);
  const mask = Buffer.alloc(4);
  mask.writeUInt32BE(2 ** 32 - 2 ** (32 - prefix.length));
  return { address: Buffer.from(addressBytes(address)), mask };
}

function parseIpv6(text: string): { address: Buffer; prefix: Buffer; prefixLength: number } {
  const { address, prefix } = parseInterfaceAddress(text);
  return { address: Buffer.from(addressBytes(address)), prefix: Buffer.from(addressBytes(prefix)), prefixLength: prefix.length };
}

/**
 * Encodes as many whole names from the start of a list as fit into `roomBytes`. If the end of a name already occurred in an earlier one, it
 * is replaced by a pointer (RFC 1035 section 4.1.4).
 */
export function compressedNames(names: readonly Uint8Array[], roomBytes: number): { readonly bytes: Buffer; readonly count: number } {
  const known = new Map<string, number>();
  let bytes = Buffer.alloc(0);
  for (const [count, name] of names.entries()) {
    const parts: Uint8Array[] = [];
    let at = 0;
    for (let end = bytes.length; name[at] !== 0;) {
      const rest = Buffer.from(name.subarray(at)).toString("latin1");
      const pointer = known.get(rest);
      if (pointer !== undefined) {
        parts.push(Buffer.of(0xc0 | (pointer >> 8), pointer & 0xff));
        break;
      }
      known.set(rest, end);
      const label = name.subarray(at, at + name[at]! + 1);
      parts.push(label);
      at += label.length;
      end += label.length;
    }
    if (name[at] === 0) parts.push(Buffer.alloc(1));
    const longer = Buffer.concat([bytes, ...parts]);
    if (longer.length > roomBytes) return { bytes, count };
    bytes = longer;
  }
  return { bytes, count: names.length };
}

/** Returns as many whole names from the start of a list as fit into `roomBytes`. */
export function namesWithin(names: readonly Uint8Array[], roomBytes: number): Buffer {
  let left = roomBytes;
  const beyond = names.findIndex((name) => {
    left -= name.length;
    return left < 0;
  });
  return Buffer.concat(beyond < 0 ? names : names.slice(0, beyond));
}
