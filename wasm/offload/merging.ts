// Which packets merge: only those that segmentation of the result would give back byte for byte, as in Linux's GRO.
//
//   same domain, port, MACs, tag, addresses, ports; TOS, flow label, TTL, flags word; equal payload lengths, except the last one's
//   IPv4: identifications that count up by one, or are all equal with DF, where they have no meaning (RFC 6864)
//   TCP: consecutive sequence numbers; same acknowledgement, window, options; no flag but ACK, and PSH in the last one
//   UDP: with a checksum
//   never: Ethernet padding, IP options, extension headers, two tags
//
// There is one difference: equal identifications count up after segmentation. No receiver may rely on them.
//
// @ts-nocheck: AssemblyScript's decorators
import { VNET_HEADER_LENGTH } from "../shared/abi";
import { HEADER_SLOT_LENGTH } from "../shared/layout";
import { ETHERNET_HEADER_LENGTH, ETHERTYPE_IPV4, IP_PROTOCOL_TCP, UDP_HEADER_LENGTH, VLAN_TAG_LENGTH } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import { fold, pseudoOf, verifies } from "../core/checksum";
import { CHECKSUM_GOOD, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { ANY, Aggregate } from "./aggregate";

/** Headers up to this length fit into a slot after a virtio-net header, when copied in steps of 8 bytes. */
const HEADERS_MAX: u32 = (HEADER_SLOT_LENGTH - VNET_HEADER_LENGTH) & ~7;
export const IP_LENGTH_MAX: u32 = 65535;

/** Reports whether packets of this kind can merge. */
export function mergeable(packet: Packet): bool {
  const l3: u32 = packet.l3;
  const l4: u32 = packet.l4;
  const length = packet.length;
  if (packet.gso != 0 || l3 > <u32>ETHERNET_HEADER_LENGTH + VLAN_TAG_LENGTH || <u32>packet.payload > HEADERS_MAX) return false;
  if (length <= packet.payload || <u32>packet.payload < l4 + UDP_HEADER_LENGTH) return false;
  const ip = <usize>packet.offset + l3;
  if (packet.ethertype == ETHERTYPE_IPV4) {
    if (l4 - l3 != ipv4.LENGTH || ipv4.totalLength(ip) + l3 != length) return false;
  } else {
    if (l4 - l3 != ipv6.LENGTH || ipv6.payloadLength(ip) + l4 != length) return false;
  }
  const header = <usize>packet.offset + l4;
  const partial = (packet.flags & NEEDS_CHECKSUM) != 0;
  if (partial && <u32>packet.checksumStart != l4) return false;
  if (packet.protocol == IP_PROTOCOL_TCP) {
    if (partial && <u32>packet.checksumOffset != tcp.CHECKSUM) return false;
    // The reserved bits must be zero, and ACK must be set.
    return (load<u8>(header, 12) & 15) == 0 && (tcp.flags(header) | tcp.PSH) == (tcp.ACK | tcp.PSH);
  }
  if (partial) {
    if (<u32>packet.checksumOffset != udp.CHECKSUM) return false;
  } else if (udp.checksumRaw(header) == 0) {
    return false;
  }
  return udp.datagramLength(header) + l4 == length;
}

/** Reports whether a packet with the aggregate's hash really belongs to its flow. */
@inline export function sameFlow(aggregate: Aggregate, packet: Packet): bool {
  const a: usize = aggregate.offset;
  const b: usize = packet.offset;
  const l3: usize = packet.l3;
  if (
    aggregate.domain != packet.domain || aggregate.toPort != packet.toPort || aggregate.l3 != packet.l3 ||
    aggregate.ethertype != packet.ethertype || aggregate.protocol != packet.protocol
  ) return false;
  if (load<u64>(a) != load<u64>(b) || load<u64>(a, 6) != load<u64>(b, 6)) return false;
  if (l3 != ETHERNET_HEADER_LENGTH && load<u32>(a, 14) != load<u32>(b, 14)) return false;
  if (packet.ethertype == ETHERTYPE_IPV4) {
    if (ipv4.addresses(a + l3) != ipv4.addresses(b + l3)) return false;
  } else {
    const differ = v128.or(
      v128.xor(v128.load(a + l3, 8), v128.load(b + l3, 8)),
      v128.xor(v128.load(a + l3, 24), v128.load(b + l3, 24)),
    );
    if (v128.any_true(differ)) return false;
  }
  return load<u32>(a + packet.l4) == load<u32>(b + packet.l4);
}

/** Reports whether the packet is what segmentation of the aggregate, extended by this payload, would produce next. */
@inline export function follows(aggregate: Aggregate, packet: Packet): bool {
  const length = packet.length - packet.payload;
  if (
    length > aggregate.size || aggregate.payload != packet.payload ||
    aggregate.bytes + length + (<u32>packet.payload - packet.l3) > IP_LENGTH_MAX
  ) return false;
  const a = <usize>aggregate.offset + packet.l3;
  const b = <usize>packet.offset + packet.l3;
  if (packet.ethertype == ETHERTYPE_IPV4) {
    // Version, header length, TOS; flags and fragment offset; TTL and protocol.
    if (load<u16>(a) != load<u16>(b) || load<u32>(a, 6) != load<u32>(b, 6)) return false;
    const step = (ipv4.identification(b) - aggregate.identification) & 0xffff;
    if (step > 1 || (step == 0 && (ipv4.fragment(b) & ipv4.FLAG_DONT_FRAGMENT) == 0)) return false;
    if (aggregate.step != ANY && <u32>aggregate.step != step) return false;
  } else {
    // Version, traffic class, flow label; next header and hop limit.
    if (load<u32>(a) != load<u32>(b) || load<u16>(a, 6) != load<u16>(b, 6)) return false;
  }
  if (packet.protocol == IP_PROTOCOL_TCP) return followsTcp(aggregate, packet);
  return true;
}

function followsTcp(aggregate: Aggregate, packet: Packet): bool {
  const a = <usize>aggregate.offset + packet.l4;
  const b = <usize>packet.offset + packet.l4;
  if (tcp.sequence(b) != aggregate.sequence || load<u32>(a, 8) != load<u32>(b, 8)) return false;
  // Data offset and window. Flags were checked earlier.
  if (load<u8>(a, 12) != load<u8>(b, 12) || load<u16>(a, 14) != load<u16>(b, 14)) return false;
  return hasSameOptions(a, b, packet.payload - packet.l4);
}

/** Reports whether two TCP headers of `length` bytes have the same options and urgent pointer, even though URG isn't set. */
@inline export function hasSameOptions(a: usize, b: usize, length: usize): bool {
  if (load<u16>(a, 18) != load<u16>(b, 18)) return false;
  for (let i: usize = tcp.LENGTH; i < length; i += 4) if (load<u32>(a + i) != load<u32>(b + i)) return false;
  return true;
}

/**
 * Reports whether the packet's checksums are right. Always computes the IPv4 header's, and the transport checksum only if the kernel hasn't
 * checked it.
 */
@inline export function hasGoodChecksum(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  if (packet.ethertype == ETHERTYPE_IPV4 && !hasGoodIpv4Checksum(ip)) return false;
  if ((packet.flags & (NEEDS_CHECKSUM | CHECKSUM_GOOD)) == 0) {
    const l4 = <usize>packet.offset + packet.l4;
    if (!verifies(pseudoOf(packet), l4, packet.length - packet.l4, packet.protocol)) return false;
  }
  return true;
}

/** Reports whether an IPv4 header without options has the right checksum. */
@inline export function hasGoodIpv4Checksum(ip: usize): bool {
  const total = <u64>load<u32>(ip) + <u64>load<u32>(ip, 4) + <u64>load<u32>(ip, 8) + <u64>load<u32>(ip, 12) + <u64>load<u32>(ip, 16);
  return fold(total) == 0xffff;
}
