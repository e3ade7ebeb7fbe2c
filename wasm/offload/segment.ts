// Cuts a super-frame (TSO, USO) into datagrams that fit the wire, without copying its payload. Each datagram consists of headers that are
// written here, and a slice of the bytes where native put them.
//
//   super-frame   │ Ethernet, tags, IP, L4 │ payload ............................. │
//                            │ copied           │ slice 0 │ slice 1 │ ... │ rest │
//                            ▼                  ▼
//   datagram i    │ VXLAN │ headers i │  +  │ slice i │        all of one length but the last: a run (core/runs)
//
// What changes from segment to segment, as in Linux's tcp_gso_segment and __udp_gso_segment:
//   IPv4 total length, identification (+1 each), header checksum; IPv6 payload length
//   TCP sequence; FIN and PSH in the last only; CWR in the first only; checksum
//   UDP length, checksum
// All other header bytes are summed once for a super-frame. The pseudo-header's sum is computed from the addresses, since senders differ in
// what they write to the checksum field of a super-frame. Inside ESP, a peer may accept just that sum as the checksum (esp/marks).
//
// Segments with at most COPY_MAX bytes of payload are copied behind their headers instead. Two iovecs cost native and the kernel more than
// the copy, and a whole run of copies is one iovec. Segments for ESP are always copied, into the datagrams that esp/seal lays out.
//
// in   a packet with gso set; the run that it belongs to; the VXLAN header. The frame may be SHARED, as it is only read
// out  its datagrams in the run, or a drop
// not  here: IPv6 routing headers, where the pseudo-header has another destination. Such packets are dropped as bad-gso
//
// @ts-nocheck: AssemblyScript's decorators
import { EVENT_SEGMENTED, VNET_GSO_UDP_L4 } from "../shared/abi";
import { COUNTER_GSO_SEGMENTED, COUNTER_GSO_SEGMENTS, DROP_BAD_GSO, DROP_ENGINE_FULL } from "../shared/counters";
import { HEADER_SLOT_LENGTH } from "../shared/layout";
import {
  ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP, UDP_HEADER_LENGTH, VXLAN_HEADER_LENGTH,
} from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as vxlan from "../wire/vxlan";
import * as arena from "../core/arena";
import { copy16, copy8 } from "../core/bytes";
import { complement, complementNonZero, fold, pseudoOf, sum, swap16 } from "../core/checksum";
import { add, drop } from "../core/counters";
import { FRAGMENT, Packet } from "../core/packet";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { SecurityAssociation } from "../esp/sa";
import * as seal from "../esp/seal";

/** Payloads up to this size are cheaper to copy than to send in a separate iovec. */
const COPY_MAX: u32 = 256;
/** Returned by `reserve` if there is no room. */
const FULL: usize = <usize>-1;

let first: usize = 0;

/** Start of the last super-frame's first datagram, with VXLAN and other headers. Its payload is where native put it. */
export function firstHead(): usize {
  return first;
}

/** Reports whether one of the extension headers, which classify has checked, is a routing header. */
function isRouted(ip: usize): bool {
  let header = ip + ipv6.LENGTH;
  let kind = ipv6.nextHeader(ip);
  while (ipv6.isExtension(kind)) {
    if (kind == ipv6.EXTENSION_ROUTING) return true;
    const next = ipv6.extensionNext(header);
    header += ipv6.extensionLength(header, kind);
    kind = next;
  }
  return false;
}

/** Reports whether the frame's headers match its gso type. If so, all offsets can be trusted. */
export function consistent(packet: Packet): bool {
  const l3: u32 = packet.l3;
  const l4: u32 = packet.l4;
  const payload: u32 = packet.payload;
  if (packet.segment == 0 || l3 == 0 || payload <= l4 || payload >= packet.length || packet.flags & FRAGMENT) return false;
  const ip = <usize>packet.offset + l3;
  if (packet.ethertype == ETHERTYPE_IPV4) {
    if (l4 != l3 + ipv4.headerLength(ip)) return false;
  } else if (packet.ethertype == ETHERTYPE_IPV6) {
    if (l4 < l3 + ipv6.LENGTH || (l4 != l3 + ipv6.LENGTH && isRouted(ip))) return false;
  } else {
    return false;
  }
  if (packet.gso == VNET_GSO_UDP_L4) return packet.protocol == IP_PROTOCOL_UDP && payload == l4 + UDP_HEADER_LENGTH;
  return packet.protocol == IP_PROTOCOL_TCP && payload >= l4 + tcp.LENGTH;
}

/** Sum of the IPv4 header at `ip` without the fields that differ between segments: total length, identification, checksum. */
@inline function fixedIpv4(ip: usize): u64 {
  return (
    <u64>load<u16>(ip) + <u64>load<u16>(ip, 6) + <u64>load<u16>(ip, 8) + <u64>ipv4.source(ip) + <u64>ipv4.destination(ip) +
    sum(ip + ipv4.LENGTH, ipv4.headerLength(ip) - ipv4.LENGTH)
  );
}

/** Sum of the TCP header at `l4` without sequence, flags and checksum. */
@inline function fixedTcp(l4: usize): u64 {
  return (
    <u64>load<u32>(l4) + <u64>load<u32>(l4, 8) + <u64>load<u8>(l4, 12) + <u64>load<u16>(l4, 14) + <u64>load<u16>(l4, 18) +
    sum(l4 + tcp.LENGTH, tcp.headerLength(l4) - tcp.LENGTH)
  );
}

/**
 * Reports whether the segments of a plaintext super-frame are copied into scratch, and need no header slots. This is the case if they are
 * small, or if their headers don't fit into a slot (two tags, IPv6 and all TCP options).
 */
@inline export function copiesSegments(packet: Packet): bool {
  return <u32>packet.segment <= COPY_MAX || ((<u32>packet.payload + 7) & ~7) + <u32>VXLAN_HEADER_LENGTH > <u32>HEADER_SLOT_LENGTH;
}

/** Adds the super-frame's datagrams to `run`, each with `header`. Reports false if the packet was dropped. */
export function segment(packet: Packet, run: runs.Run, header: u64): bool {
  return cut(packet, run, header, 0, changetype<SecurityAssociation>(0), 0, 0);
}

/** Adds the super-frame's segments to `run` as Ethernet frames, without a tunnel's header. Reports false if the packet was dropped. */
export function segmentPlain(packet: Packet, run: runs.Run): bool {
  return cut(packet, run, 0, 0, changetype<SecurityAssociation>(0), 0, VXLAN_HEADER_LENGTH);
}

/** The same as `segment` in ESP, with association `index`. `udpPort` is the port of the peer's tunnel. */
export function segmentSealed(
  packet: Packet, run: runs.Run, header: u64, index: u32, sa: SecurityAssociation, udpPort: u32,
): bool {
  return cut(packet, run, header, index, sa, udpPort, 0);
}

/** Reserves room for all segments. Returns the position of the first, 0 if header slots are used, or FULL. */
@inline function reserve(packet: Packet, count: u32, pieceLength: u32, copies: bool, sealedLength: u32): usize {
  if (!copies) return arena.headerSlotsLeft() < count ? FULL : 0;
  const plainLength = count * pieceLength + packet.length - <u32>packet.payload;
  const start = arena.scratch(sealedLength != 0 ? count * sealedLength : plainLength);
  return start == 0 ? FULL : start;
}

/** Writes the fields of an IPv4 header that differ between segments. `base` is the sum of the others. */
@inline function writeIpv4(ip: usize, base: u64, identification: u32, length: u32): void {
  const total = swap16(length);
  const id = swap16(identification);
  store<u16>(ip, <u16>total, 2);
  store<u16>(ip, <u16>id, 4);
  ipv4.setChecksumRaw(ip, complement(base + <u64>total + <u64>id));
}

/** Writes the fields of a TCP header that differ between segments. `base` is the sum of the others and of the pseudo-header's addresses. */
@inline function writeTcp(header: usize, base: u64, sequence: u32, flags: u32, length: u32, payloadSum: u64): void {
  const position = bswap<u32>(sequence);
  store<u32>(header, position, 4);
  tcp.setFlags(header, flags);
  tcp.setChecksumRaw(header, complement(base + <u64>position + <u64>(flags << 8) + <u64>swap16(length) + payloadSum));
}

/** Writes the same fields with an unfinished checksum. `pseudo` is the sum of the pseudo-header without the length. */
@inline function writeTcpUnfinished(header: usize, pseudo: u64, sequence: u32, flags: u32, length: u32): void {
  store<u32>(header, bswap<u32>(sequence), 4);
  tcp.setFlags(header, flags);
  tcp.setChecksumRaw(header, fold(pseudo + <u64>swap16(length)));
}

/** The same for UDP. */
@inline function writeUdpUnfinished(header: usize, pseudo: u64, length: u32): void {
  const field = swap16(length);
  store<u16>(header, <u16>field, 4);
  store<u16>(header, <u16>fold(pseudo + <u64>field), 6);
}

/** The same as `writeTcp` for UDP. The length counts twice: in the header and in the pseudo-header. */
@inline function writeUdp(header: usize, base: u64, length: u32, payloadSum: u64): void {
  const field = swap16(length);
  store<u16>(header, <u16>field, 4);
  store<u16>(header, <u16>complementNonZero(base + <u64>field + <u64>field + payloadSum), 6);
}

/** The flags of a segment. Only the first segment has CWR, and only the last has FIN and PSH. */
@inline function flagsOf(flags: u32, isFirst: bool, isLast: bool): u32 {
  return flags & (isLast ? 0xff : ~(tcp.FIN | tcp.PSH)) & (isFirst ? 0xff : ~tcp.CWR);
}

/** `leftOut`: bytes at the start of each datagram that aren't sent. */
@inline function cut(
  packet: Packet, run: runs.Run, header: u64, index: u32, sa: SecurityAssociation, udpPort: u32, leftOut: u32,
): bool {
  const sealing = index != 0;
  if (!consistent(packet)) {
    drop(packet, DROP_BAD_GSO);
    return false;
  }
  const frame: usize = packet.offset;
  const l3: u32 = packet.l3;
  const l4: u32 = packet.l4;
  const headers: u32 = packet.payload;
  const size: u32 = packet.segment;
  const count = (packet.length - headers + size - 1) / size;
  const pieceLength = <u32>VXLAN_HEADER_LENGTH + headers;
  const copies = sealing || copiesSegments(packet);
  let next = reserve(packet, count, pieceLength, copies, sealing ? seal.sealedLength(sa, pieceLength + size) : 0);
  if (next == FULL) {
    drop(packet, DROP_ENGINE_FULL);
    return false;
  }

  const isTcp = packet.protocol == IP_PROTOCOL_TCP;
  const isIpv4 = packet.ethertype == ETHERTYPE_IPV4;
  const ipBase: u64 = isIpv4 ? <u64>fold(fixedIpv4(frame + l3)) : 0;
  const unfinished = sealing && sa.understands != 0;
  const pseudo = pseudoOf(packet);
  const l4Base: u64 = unfinished ? 0 : <u64>fold(pseudo + (isTcp ? fixedTcp(frame + l4) : <u64>load<u32>(frame + l4)));
  const identification = isIpv4 ? ipv4.identification(frame + l3) : 0;
  const sequence = isTcp ? tcp.sequence(frame + l4) : 0;
  const flags = isTcp ? tcp.flags(frame + l4) : 0;

  let slice = frame + headers;
  let left = packet.length - headers;
  for (let i: u32 = 0; i < count; i++) {
    const length = min(size, left);
    const head = sealing ? seal.contentOf(next) : copies ? next : arena.headerSlot();
    if (i == 0) first = head;
    vxlan.write(head, header);
    const copy = head + VXLAN_HEADER_LENGTH;
    copy8(copy, frame, headers);
    const l4Length = headers - l4 + length;
    if (isIpv4) writeIpv4(copy + l3, ipBase, identification + i, l4 - l3 + l4Length);
    else ipv6.setPayloadLength(copy + l3, l4 - l3 - ipv6.LENGTH + l4Length);
    const segmentFlags = isTcp ? flagsOf(flags, i == 0, left <= size) : 0;
    if (unfinished) {
      if (isTcp) writeTcpUnfinished(copy + l4, pseudo, sequence + i * size, segmentFlags, l4Length);
      else writeUdpUnfinished(copy + l4, pseudo, l4Length);
    } else {
      const payloadSum = sum(slice, length);
      if (isTcp) writeTcp(copy + l4, l4Base, sequence + i * size, segmentFlags, l4Length, payloadSum);
      else writeUdp(copy + l4, l4Base, l4Length, payloadSum);
    }

    const packets: u32 = i == 0 ? 1 : 0;
    if (sealing) {
      const isLater = seal.mayCopyLater(sa);
      if (!isLater) memory.copy(head + pieceLength, slice, length);
      next += seal.datagram(index, sa, run, packets, next, pieceLength + length, packet.flow, udpPort);
      if (isLater) seal.copyLater(pieceLength, slice, length);
    } else if (copies) {
      copy16(head + pieceLength, slice, length);
      next = head + pieceLength + length;
      runs.add(run, packets, <u32>head + leftOut, pieceLength + length - leftOut, 0, 0);
    } else {
      runs.add(run, packets, <u32>head + leftOut, pieceLength - leftOut, <u32>slice, length);
    }
    slice += length;
    left -= length;
  }
  add(COUNTER_GSO_SEGMENTED, 1);
  add(COUNTER_GSO_SEGMENTS, count);
  trace.mark(packet, EVENT_SEGMENTED, count, size, 0);
  return true;
}
