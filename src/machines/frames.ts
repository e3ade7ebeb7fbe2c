// The frames of requests and answers: Ethernet, then IPv4 or IPv6, then UDP or ICMPv6. Headers are written without options.
//
// Checksums of requests aren't verified: a guest may leave them to its NIC, and the link is this host's memory.
import { complement, sum } from "../net/internet-checksum.ts";
import { SERVICE } from "./lease.ts";

const ETHERNET_BYTES = 14;
const ETHERTYPE_IPV4 = 0x0800;
const ETHERTYPE_IPV6 = 0x86dd;
const IPV4_BYTES = 20;
const IPV6_BYTES = 40;
const UDP_BYTES = 8;
export const ICMP = 1;
export const UDP = 17;
export const ICMPV6 = 58;

export const u16 = (value: number): Buffer => Buffer.of(value >>> 8, value);
export const u32 = (value: number): Buffer => Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);

export interface Packet {
  readonly source: Buffer;
  readonly destination: Buffer;
  readonly protocol: number;
  readonly hopLimit: number;
  /** Starting with the protocol's header. */
  readonly content: Buffer;
}

/** Returns the packet of a frame for the service interface or a group; null for all other frames. */
export function readPacket(frame: Buffer, sender: Buffer): Packet | null {
  if (frame.length < ETHERNET_BYTES || !frame.subarray(6, 12).equals(sender)) return null;
  const isForGroup = (frame[0]! & 1) !== 0;
  if (!isForGroup && !frame.subarray(0, 6).equals(SERVICE.mac)) return null;
  return readIp(frame);
}

/** Returns the packet of any frame; null if it is malformed, a fragment of IPv4, or not IP. */
export function readIp(frame: Buffer): Packet | null {
  if (frame.length < ETHERNET_BYTES) return null;
  const packet = frame.subarray(ETHERNET_BYTES);
  const type = frame.readUInt16BE(12);
  return type === ETHERTYPE_IPV4 ? readIpv4(packet) : type === ETHERTYPE_IPV6 ? readIpv6(packet) : null;
}

function readIpv4(packet: Buffer): Packet | null {
  if (packet.length < IPV4_BYTES || packet[0]! >> 4 !== 4) return null;
  const headerBytes = (packet[0]! & 15) * 4;
  const totalBytes = packet.readUInt16BE(2);
  const isFragment = (packet.readUInt16BE(6) & 0x3fff) !== 0;
  if (headerBytes < IPV4_BYTES || totalBytes < headerBytes || totalBytes > packet.length || isFragment) return null;
  return {
    ...{ source: packet.subarray(12, 16), destination: packet.subarray(16, 20), protocol: packet[9]!, hopLimit: packet[8]! },
    content: packet.subarray(headerBytes, totalBytes),
  };
}

function readIpv6(packet: Buffer): Packet | null {
  if (packet.length < IPV6_BYTES || packet[0]! >> 4 !== 6) return null;
  const end = IPV6_BYTES + packet.readUInt16BE(4);
  if (end > packet.length) return null;
  return {
    ...{ source: packet.subarray(8, 24), destination: packet.subarray(24, 40), protocol: packet[6]!, hopLimit: packet[7]! },
    content: packet.subarray(IPV6_BYTES, end),
  };
}

/** Returns the payload of a UDP datagram; null if the packet isn't one for this port. */
export function readDatagram({ protocol, content }: Packet, port: number): Buffer | null {
  if (protocol !== UDP || content.length < UDP_BYTES || content.readUInt16BE(2) !== port) return null;
  const end = content.readUInt16BE(4);
  return end < UDP_BYTES || end > content.length ? null : content.subarray(UDP_BYTES, end);
}

/** Where an answer goes. */
export interface Addressing {
  readonly mac: Uint8Array;
  /** Absent: the service interface's. */
  readonly sourceMac?: Uint8Array;
  readonly source: Uint8Array;
  readonly destination: Uint8Array;
}

export function datagramFrame(addressing: Addressing, sourcePort: number, destinationPort: number, data: Uint8Array): Buffer {
  const header = [u16(sourcePort), u16(destinationPort), u16(UDP_BYTES + data.length), u16(0)];
  return packetFrame(addressing, UDP, 64, Buffer.concat([...header, data]), 6);
}

/** `message` starts with type and code; its checksum is computed here. */
export function icmpv6Frame(addressing: Addressing, message: Buffer): Buffer {
  // A hop limit of 255 proves that no router forwarded the packet (RFC 4861 section 6.1.2).
  return packetFrame(addressing, ICMPV6, 255, message, 2);
}

/** The same for IPv4, whose checksum has no pseudo-header. */
export function icmpFrame(addressing: Addressing, message: Buffer): Buffer {
  message.writeUInt16BE(complement(sum(message)), 2);
  return ipFrame(addressing, ICMP, 64, message);
}

function packetFrame(addressing: Addressing, protocol: number, hopLimit: number, content: Buffer, checksumAt: number): Buffer {
  // The pseudo-headers of both families have the same sum.
  const total = sum(addressing.source) + sum(addressing.destination) + content.length + protocol + sum(content);
  // 0 would mean that there is no checksum. 0xffff is equivalent.
  content.writeUInt16BE(complement(total) || 0xffff, checksumAt);
  return ipFrame(addressing, protocol, hopLimit, content);
}

function ipFrame(
  { mac, sourceMac = SERVICE.mac, source, destination }: Addressing,
  protocol: number,
  hopLimit: number,
  content: Buffer,
): Buffer {
  const isIpv4 = source.length === 4;
  const ethernet = [mac, sourceMac, u16(isIpv4 ? ETHERTYPE_IPV4 : ETHERTYPE_IPV6)];
  if (!isIpv4) {
    return Buffer.concat([...ethernet, u32(0x60000000), u16(content.length), Buffer.of(protocol, hopLimit), source, destination, content]);
  }
  const header = Buffer.concat([
    ...[Buffer.of(0x45, 0), u16(IPV4_BYTES + content.length), u16(0), u16(0x4000)], // don't fragment
    ...[Buffer.of(hopLimit, protocol), u16(0), source, destination],
  ]);
  header.writeUInt16BE(complement(sum(header)), 10);
  return Buffer.concat([...ethernet, header, content]);
}
