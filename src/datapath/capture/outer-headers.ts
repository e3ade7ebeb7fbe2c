// Rebuilds the IP and UDP headers of the underlay's datagrams. Sockets only exchange payloads, and the kernel keeps the headers, but tshark
// can't decode a VXLAN capture without them.
//
//   as on the wire    addresses, ports, lengths
//   assumed           TTL or hop limit (64), DSCP, ECN and flow label (0), identification (0), no fragmentation, and the UDP checksum:
//                     it is correct for the payload, as the kernel has verified or will write it; the sender may have omitted it
//
// ESP as IP protocol 50 has only an IP header, which raw sockets deliver for received IPv4. There is no Ethernet header, because the MACs
// are unknown; LINKTYPE_RAW needs none.
import { composeDatagram, composeHeader, fillChecksum, type Header, UDP, UDP_BYTES } from "../../net/packets.ts";

const IPV4_MAPPED_PREFIX = 12;
const NO_DATA = new Uint8Array(0);

export interface OuterHeaders {
  /** Addresses in their 16-byte form, IPv4 as ::ffff:a.b.c.d. */
  readonly source: Uint8Array;
  readonly sourcePort: number;
  readonly destination: Uint8Array;
  readonly destinationPort: number;
  readonly payloadLength: number;
  /** The sum of the whole payload. */
  readonly payloadSum: number;
}

export interface IpEnds {
  readonly source: Uint8Array;
  readonly destination: Uint8Array;
  readonly protocol: number;
  readonly payloadLength: number;
}

export function isMapped(address: Uint8Array): boolean {
  return address.subarray(0, 10).every((byte) => byte === 0) && address[10] === 0xff && address[11] === 0xff;
}

function headerOf(source: Uint8Array, destination: Uint8Array, protocol: number): Header {
  const from = isMapped(source) ? IPV4_MAPPED_PREFIX : 0;
  return { source: source.subarray(from, 16), destination: destination.subarray(from, 16), protocol };
}

/** Composes an IP header for a payload of `protocol`. */
export const ipHeader = ({ source, destination, protocol, payloadLength }: IpEnds): Uint8Array =>
  composeHeader(headerOf(source, destination, protocol), payloadLength);

/** Composes the IP and UDP headers. */
export function outerHeaders(outer: OuterHeaders): Uint8Array<ArrayBuffer> {
  const header = headerOf(outer.source, outer.destination, UDP);
  const udp = composeDatagram(outer.sourcePort, outer.destinationPort, NO_DATA, outer.payloadLength);
  fillChecksum(header, udp, outer.payloadSum);
  return new Uint8Array(Buffer.concat([composeHeader(header, UDP_BYTES + outer.payloadLength), udp]));
}
