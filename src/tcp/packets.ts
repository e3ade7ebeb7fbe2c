// Reads and composes IP packets of both families. A composed packet is a frame whose Ethernet header link.ts fills in.
import { type Address, addressBytes, type Family } from "../net/address.ts";
import { complement, sum } from "../net/internet-checksum.ts";

export const ETHERNET_BYTES = 14;
export const ETHER_TYPE = { 4: 0x0800, 6: 0x86dd, arp: 0x0806 } as const;
export const IP_HEADER_BYTES = { 4: 20, 6: 40 } as const;
export const ICMP = { 4: 1, 6: 58 } as const;
export const TCP = 6;
export const UDP = 17;
export const IPV6_FRAGMENT = 44;
/** Hop-by-hop and destination options. */
const IPV6_OPTIONS = [0, 60];

export const TCP_FLAG = { fin: 1, syn: 2, rst: 4, ack: 16 } as const;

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

/** The two ends of a connection. */
export interface Flow {
  readonly local: Address;
  readonly localPort: number;
  readonly remote: Address;
  readonly remotePort: number;
}

/** Reads 4 or 16 bytes. */
export function readAddress(family: Family, bytes: Buffer, at: number): Address {
  if (family === 4) return { family, value: BigInt(bytes.readUInt32BE(at)) };
  return { family, value: (bytes.readBigUInt64BE(at) << 64n) | bytes.readBigUInt64BE(at + 8) };
}

export const sourceOf = ({ family, addresses }: Packet): Address => readAddress(family, addresses, 0);
export const destinationOf = ({ family, addresses }: Packet): Address => readAddress(family, addresses, addresses.length / 2);

/** The flow of a received TCP or UDP packet. */
export function flowOf(packet: Packet): Flow {
  const { payload } = packet;
  return {
    local: destinationOf(packet),
    localPort: payload.readUInt16BE(2),
    remote: sourceOf(packet),
    remotePort: payload.readUInt16BE(0),
  };
}

/** Identifies the flow of a received TCP packet without parsing its addresses. */
export const keyOfPacket = ({ addresses, payload }: Packet): string => addresses.toString("latin1") + payload.toString("latin1", 0, 4);

/** Returns what `keyOfPacket` returns for the flow's packets. */
export function keyOfFlow({ local, localPort, remote, remotePort }: Flow): string {
  const ports = [remotePort >> 8, remotePort & 255, localPort >> 8, localPort & 255];
  return String.fromCharCode(...addressBytes(remote), ...addressBytes(local), ...ports);
}

/** Reports whether a single host can have this address. IPv4-mapped addresses never appear in packets. */
export function isUnicast({ family, value }: Address): boolean {
  if (family === 4) return value >> 24n !== 0n && value >> 28n < 14n;
  return value !== 0n && value >> 120n !== 0xffn && value >> 32n !== 0xffffn;
}

function parseIpv4(bytes: Buffer, isQuote: boolean): Packet | undefined {
  const headerBytes = (bytes[0]! & 15) * 4;
  const length = bytes.readUInt16BE(2);
  if (headerBytes < 20 || headerBytes > Math.min(length, bytes.length)) return undefined;
  if (!isQuote && (length > bytes.length || complement(sum(bytes, 0, headerBytes)) !== 0)) return undefined;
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
  while (IPV6_OPTIONS.includes(protocol) && payload.length >= 8) {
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

function checksum(protocol: number, addresses: Uint8Array, payload: Uint8Array): number {
  const pseudoHeader = protocol === ICMP[4] ? 0 : sum(addresses) + protocol + payload.length;
  return complement(pseudoHeader + sum(payload));
}

/** Reports whether the checksum of TCP, UDP or ICMP is right. */
export const hasValidChecksum = ({ protocol, addresses, payload }: Packet): boolean => checksum(protocol, addresses, payload) === 0;

export interface Header {
  readonly source: Address;
  readonly destination: Address;
  readonly protocol: number;
  readonly hopLimit?: number;
}

/** Writes the checksum into a payload of TCP, UDP or ICMP, where it is still 0. */
export function fillChecksum({ source, destination, protocol }: Header, payload: Buffer): void {
  const value = checksum(protocol, Buffer.concat([addressBytes(source), addressBytes(destination)]), payload);
  if (protocol === UDP) payload.writeUInt16BE(value || 0xffff, 6);
  else payload.writeUInt16BE(value, protocol === TCP ? 16 : 2);
}

/** `fragmentWord`: bytes 4 to 7 of an IPv4 header. */
export function composeFrame({ source, destination, protocol, hopLimit = 64 }: Header, payload: Uint8Array, fragmentWord = 0): Buffer {
  const headerBytes = IP_HEADER_BYTES[source.family];
  const frame = Buffer.allocUnsafe(ETHERNET_BYTES + headerBytes + payload.length).fill(0, 0, ETHERNET_BYTES + headerBytes);
  const ip = frame.subarray(ETHERNET_BYTES);
  ip.set(payload, headerBytes);
  if (source.family === 4) {
    ip[0] = 0x45;
    ip.writeUInt16BE(ip.length, 2);
    ip.writeUInt32BE(fragmentWord, 4);
    ip[8] = hopLimit;
    ip[9] = protocol;
    ip.set(addressBytes(source), 12);
    ip.set(addressBytes(destination), 16);
    ip.writeUInt16BE(complement(sum(ip, 0, headerBytes)), 10);
  } else {
    ip[0] = 0x60;
    ip.writeUInt16BE(payload.length, 4);
    ip[6] = protocol;
    ip[7] = hopLimit;
    ip.set(addressBytes(source), 8);
    ip.set(addressBytes(destination), 24);
  }
  return frame;
}

/** The header of an answer to this packet. */
export function replyHeader(packet: Packet, protocol: number): Header {
  return { source: destinationOf(packet), destination: sourceOf(packet), protocol };
}

/** Returns the reset that answers a segment without a connection (RFC 9293 section 3.10.7.1). */
export function resetFor(segment: Buffer): Buffer {
  const flags = segment[13]!;
  const reset = Buffer.alloc(20);
  segment.copy(reset, 0, 2, 4);
  segment.copy(reset, 2, 0, 2);
  reset[12] = 0x50;
  if (flags & TCP_FLAG.ack) {
    segment.copy(reset, 4, 8, 12);
    reset[13] = TCP_FLAG.rst;
  } else {
    const length = segment.length - (segment[12]! >> 4) * 4 + (flags & TCP_FLAG.syn ? 1 : 0) + (flags & TCP_FLAG.fin);
    reset.writeUInt32BE((segment.readUInt32BE(4) + length) >>> 0, 8);
    reset[13] = TCP_FLAG.rst | TCP_FLAG.ack;
  }
  return reset;
}
