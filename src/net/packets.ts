// The packet codec: reads and composes Ethernet, IPv4, IPv6 and UDP.
//
// Reading copies nothing and verifies no checksum, because a guest may leave checksums to its NIC.
import type { Address, Family } from "./address.ts";
import { complement, sum } from "./internet-checksum.ts";

export const ETHERNET_BYTES = 14;
export const ETHER_TYPE = { 4: 0x0800, 6: 0x86dd, arp: 0x0806, vlan: 0x8100 } as const;
export const IP_HEADER_BYTES = { 4: 20, 6: 40 } as const;
export const UDP_BYTES = 8;
export const ICMP = { 4: 1, 6: 58 } as const;
export const IGMP = 2;
export const TCP = 6;
export const UDP = 17;
export const IPV6_FRAGMENT = 44;
export const DONT_FRAGMENT = 0x4000;
const HOP_BY_HOP = 0;
const DESTINATION_OPTIONS = 60;

export interface Packet {
  readonly family: Family;
  readonly protocol: number;
  readonly hopLimit: number;
  /** The source, followed by the destination. */
  readonly addresses: Buffer;
  readonly payload: Buffer;
  /** From the IP header on, for ICMP errors to quote. */
  readonly bytes: Buffer;
  readonly fragment: { readonly id: number; readonly offset: number; readonly isLast: boolean } | undefined;
}

export interface Header {
  /** Both have 4 or 16 bytes. */
  readonly source: Uint8Array;
  readonly destination: Uint8Array;
  readonly protocol: number;
  readonly hopLimit?: number;
  /** IPv4's options, or IPv6's hop-by-hop header. */
  readonly options?: Uint8Array;
  /** Only for IPv4, as is `fragmentWord`, which has the identification, the flags and the offset. */
  readonly typeOfService?: number;
  readonly fragmentWord?: number;
}

export interface Macs {
  readonly sourceMac: Uint8Array;
  readonly destinationMac: Uint8Array;
}

export type End = "source" | "destination";

export const u16 = (value: number): Buffer => Buffer.of(value >>> 8, value);
export const u32 = (value: number): Buffer => Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);
export const familyOf = (address: Uint8Array): Family => (address.length === 4 ? 4 : 6);

/** Reads 4 or 16 bytes. */
export function readAddress(bytes: Uint8Array, from = 0, to = bytes.length): Address {
  let value = 0n;
  for (let at = from; at < to; at += 2) value = (value << 16n) | BigInt((bytes[at]! << 8) | bytes[at + 1]!);
  return { family: to - from === 4 ? 4 : 6, value };
}

export const sourceOf = ({ addresses }: Packet): Address => readAddress(addresses, 0, addresses.length / 2);
export const destinationOf = ({ addresses }: Packet): Address => readAddress(addresses, addresses.length / 2);

/** Returns a view of the address. */
export const addressAt = ({ addresses }: Packet, end: End): Buffer =>
  end === "source" ? addresses.subarray(0, addresses.length / 2) : addresses.subarray(addresses.length / 2);

function parseIpv4(bytes: Buffer, isQuote: boolean): Packet | undefined {
  const headerBytes = (bytes[0]! & 15) * 4;
  const length = bytes.readUInt16BE(2);
  if (headerBytes < 20 || headerBytes > Math.min(length, bytes.length)) return undefined;
  if (!isQuote && length > bytes.length) return undefined;
  const place = bytes.readUInt16BE(6) & 0x3fff;
  return {
    family: 4,
    protocol: bytes[9]!,
    hopLimit: bytes[8]!,
    addresses: bytes.subarray(12, 20),
    payload: bytes.subarray(headerBytes, length),
    bytes,
    fragment: place === 0 ? undefined : { id: bytes.readUInt16BE(4), offset: (place & 0x1fff) * 8, isLast: place < 0x2000 },
  };
}

function parseIpv6(bytes: Buffer, isQuote: boolean): Packet | undefined {
  const length = 40 + bytes.readUInt16BE(4);
  if (!isQuote && length > bytes.length) return undefined;
  let protocol = bytes[6]!;
  let payload = bytes.subarray(40, length);
  while ((protocol === HOP_BY_HOP || protocol === DESTINATION_OPTIONS) && payload.length >= 8) {
    protocol = payload[0]!;
    payload = payload.subarray(8 + payload[1]! * 8);
  }
  let fragment: Packet["fragment"];
  if (protocol === IPV6_FRAGMENT && payload.length >= 8) {
    const place = payload.readUInt16BE(2);
    fragment = { id: payload.readUInt32BE(4), offset: place & 0xfff8, isLast: (place & 1) === 0 };
    protocol = payload[0]!;
    payload = payload.subarray(8);
  }
  return { family: 6, protocol, hopLimit: bytes[7]!, addresses: bytes.subarray(8, 40), payload, bytes, fragment };
}

/** Returns undefined if the packet is malformed. `isQuote`: it comes from an ICMP error, and may be cut off. */
export function parsePacket(family: Family, bytes: Buffer, isQuote = false): Packet | undefined {
  if (bytes.length < IP_HEADER_BYTES[family] || bytes[0]! >> 4 !== family) return undefined;
  return family === 4 ? parseIpv4(bytes, isQuote) : parseIpv6(bytes, isQuote);
}

/** Returns undefined if the frame has no IP packet, or a malformed one. */
export function packetOf(frame: Buffer): Packet | undefined {
  const type = frame.length < ETHERNET_BYTES ? 0 : frame.readUInt16BE(12);
  if (type !== ETHER_TYPE[4] && type !== ETHER_TYPE[6]) return undefined;
  return parsePacket(type === ETHER_TYPE[4] ? 4 : 6, frame.subarray(ETHERNET_BYTES));
}

/** Returns the data of a UDP datagram; undefined if the packet isn't a whole one for this port. */
export function readDatagram({ protocol, payload, fragment }: Packet, port: number): Buffer | undefined {
  if (protocol !== UDP || fragment !== undefined || payload.length < UDP_BYTES || payload.readUInt16BE(2) !== port) return undefined;
  const end = payload.readUInt16BE(4);
  return end < UDP_BYTES || end > payload.length ? undefined : payload.subarray(UDP_BYTES, end);
}

/** The pseudo-headers of both families have the same sum. ICMP for IPv4 and IGMP have none. */
const pseudoHeaderSum = (protocol: number, addressesSum: number, payloadBytes: number): number =>
  protocol === ICMP[4] || protocol === IGMP ? 0 : addressesSum + protocol + payloadBytes;

/** Reports whether the checksum of the IP header is right. IPv6 has none. */
export const hasValidHeader = ({ family, bytes }: Packet): boolean => family === 6 || complement(sum(bytes, 0, (bytes[0]! & 15) * 4)) === 0;

/** Reports whether the checksum of TCP, UDP, ICMP or IGMP is right. */
export const hasValidChecksum = ({ protocol, addresses, payload }: Packet): boolean =>
  complement(pseudoHeaderSum(protocol, sum(addresses), payload.length) + sum(payload)) === 0;

/** Writes the checksum into a payload of those protocols, where it is still 0. `restSum`: the sum of UDP's data that `payload` lacks. */
export function fillChecksum({ source, destination, protocol }: Header, payload: Buffer, restSum = 0): void {
  const payloadBytes = protocol === UDP ? payload.readUInt16BE(4) : payload.length;
  const value = complement(pseudoHeaderSum(protocol, sum(source) + sum(destination), payloadBytes) + sum(payload) + restSum);
  // In UDP, 0 means "no checksum" (RFC 768).
  if (protocol === UDP) payload.writeUInt16BE(value || 0xffff, 6);
  else payload.writeUInt16BE(value, protocol === TCP ? 16 : 2);
}

const headerBytesOf = ({ source, options }: Header): number => IP_HEADER_BYTES[familyOf(source)] + (options?.length ?? 0);

/** `ip` starts with zeros. A length that doesn't fit becomes the largest, for captures of merged datagrams. */
function writeHeader(ip: Buffer, header: Header, payloadBytes: number): void {
  const { source, destination, protocol, hopLimit = 64, options } = header;
  const headerBytes = headerBytesOf(header);
  if (options !== undefined) ip.set(options, headerBytes - options.length);
  if (familyOf(source) === 4) {
    ip[0] = 0x40 | (headerBytes / 4);
    ip[1] = header.typeOfService ?? 0;
    ip.writeUInt16BE(Math.min(headerBytes + payloadBytes, 0xffff), 2);
    ip.writeUInt32BE(header.fragmentWord ?? 0, 4);
    ip[8] = hopLimit;
    ip[9] = protocol;
    ip.set(source, 12);
    ip.set(destination, 16);
    ip.writeUInt16BE(complement(sum(ip, 0, headerBytes)), 10);
  } else {
    ip[0] = 0x60;
    ip.writeUInt16BE(Math.min(headerBytes - IP_HEADER_BYTES[6] + payloadBytes, 0xffff), 4);
    ip[6] = options === undefined ? protocol : HOP_BY_HOP;
    ip[7] = hopLimit;
    ip.set(source, 8);
    ip.set(destination, 24);
  }
}

/** Returns only the IP header. */
export function composeHeader(header: Header, payloadBytes: number): Buffer {
  const ip = Buffer.alloc(headerBytesOf(header));
  writeHeader(ip, header, payloadBytes);
  return ip;
}

/** Returns a frame with the payload as it is. Its Ethernet header is still to be filled in. */
export function composeFrame(header: Header, payload: Uint8Array): Buffer {
  const payloadAt = ETHERNET_BYTES + headerBytesOf(header);
  const frame = Buffer.allocUnsafe(payloadAt + payload.length).fill(0, 0, payloadAt);
  writeHeader(frame.subarray(ETHERNET_BYTES), header, payload.length);
  frame.set(payload, payloadAt);
  return frame;
}

/** Fills in the Ethernet header, and returns the frame. */
export function fillEthernet(frame: Buffer, destinationMac: Uint8Array, sourceMac: Uint8Array, etherType: number): Buffer {
  frame.set(destinationMac, 0);
  frame.set(sourceMac, 6);
  frame.writeUInt16BE(etherType, 12);
  return frame;
}

/** Returns a frame that is ready to be sent. It fills in the payload's checksum. */
export function completeFrame(header: Header & Macs, payload: Buffer): Buffer {
  fillChecksum(header, payload);
  return fillEthernet(composeFrame(header, payload), header.destinationMac, header.sourceMac, ETHER_TYPE[familyOf(header.source)]);
}

/** Returns a UDP datagram whose checksum is still 0. `dataBytes` may count more than `data` has. */
export function composeDatagram(sourcePort: number, destinationPort: number, data: Uint8Array, dataBytes = data.length): Buffer {
  const datagram = Buffer.allocUnsafe(UDP_BYTES + data.length).fill(0, 0, UDP_BYTES);
  datagram.writeUInt16BE(sourcePort, 0);
  datagram.writeUInt16BE(destinationPort, 2);
  datagram.writeUInt16BE(Math.min(UDP_BYTES + dataBytes, 0xffff), 4);
  datagram.set(data, UDP_BYTES);
  return datagram;
}

/** Adds a VLAN tag, unless `vid` is 0. */
export const withVlan = (frame: Buffer, vid: number): Buffer =>
  vid === 0 ? frame : Buffer.concat([frame.subarray(0, 12), u16(ETHER_TYPE.vlan), u16(vid), frame.subarray(12)]);

/** The header of an answer to this packet. */
export function replyHeader(packet: Packet, protocol: number): Header {
  return { source: addressAt(packet, "destination"), destination: addressAt(packet, "source"), protocol };
}
