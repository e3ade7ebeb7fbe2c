// Finds out what a frame is, and fills in ethertype, l3, l4, payload, protocol, flow and the FRAGMENT flag of its packet.
//
// in   any bytes, at least an Ethernet header
// out  offsets that can be trusted. l3: a whole IP header, and all that its length fields claim, lie in the frame. l4 and payload: the
//      transport header (TCP's with its options), and what its length field claims, lie in the IP packet; otherwise both are 0. ARP has no
//      transport header, and payload is where its 28 bytes begin
//
// A frame is refused if its IP header contradicts it. If only the transport header contradicts the IP packet, the bridge forwards the
// frame, but nothing here relies on that header (l4 = 0). Bytes behind the IP packet are padding, and stay.
//
// not here: checksums, which gro verifies where it needs to; options of any header
//
// @ts-nocheck: AssemblyScript's decorators
import {
  ETHERTYPE_ARP, ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP,
} from "../shared/protocol";
import * as arp from "../wire/arp";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as ndp from "../wire/ndp";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import * as vlan from "../wire/vlan";
import { FOLD, mix64 } from "./mix";
import { FRAGMENT, Packet } from "./packet";

/** Extension headers to skip. A sane packet has two. */
const EXTENSIONS_MAX: u32 = 8;
/** Tags to skip before the IP header: 802.1ad and 802.1Q. */
const TAGS_MAX: u32 = 2;

/** Reports false if an IP header contradicts the frame. */
export function classify(packet: Packet): bool {
  const frame: usize = packet.offset;
  let type = ethernet.type(frame);
  let behind = ethernet.LENGTH;
  if (vlan.isTag(type)) {
    for (let tags: u32 = 0; tags < TAGS_MAX && vlan.isTag(type) && behind + vlan.LENGTH <= packet.length; tags++) {
      type = vlan.typeBehind(frame + behind - 2);
      behind += vlan.LENGTH;
    }
  }
  packet.ethertype = <u16>type;
  if (type == <u32>ETHERTYPE_IPV4) return classifyIpv4(packet, behind);
  if (type == <u32>ETHERTYPE_IPV6) return classifyIpv6(packet, behind);
  if (type == <u32>ETHERTYPE_ARP && packet.length >= behind + arp.LENGTH) packet.payload = <u16>behind;
  packet.flow = mix(ethernet.destination(frame) ^ (<u64>type << 48), ethernet.source(frame));
  return true;
}

@inline function classifyIpv4(packet: Packet, l3: u32): bool {
  const ip = <usize>packet.offset + l3;
  if (!ipv4.fits(ip, packet.length - l3)) return false;
  const headerLength = ipv4.headerLength(ip);
  const protocol = ipv4.protocol(ip);
  packet.l3 = <u8>l3;
  packet.protocol = <u8>protocol;
  let ports: u64 = 0;
  if (ipv4.isFragment(ip)) packet.flags |= FRAGMENT;
  else ports = classifyL4(packet, l3 + headerLength, ipv4.totalLength(ip) - headerLength, protocol);
  packet.flow = mix(ipv4.addresses(ip), (ports << 8) | protocol);
  return true;
}

function classifyIpv6(packet: Packet, l3: u32): bool {
  const ip = <usize>packet.offset + l3;
  if (!ipv6.fits(ip, packet.length - l3)) return false;
  packet.l3 = <u8>l3;
  let left = ipv6.payloadLength(ip);
  let at = l3 + ipv6.LENGTH;
  let next = ipv6.nextHeader(ip);
  let steps: u32 = 0;
  while (ipv6.isExtension(next)) {
    const header = <usize>packet.offset + at;
    if (left < ipv6.EXTENSION_LENGTH_MIN) return false;
    const length = ipv6.extensionLength(header, next);
    if (length > left) return false;
    if (next == ipv6.EXTENSION_FRAGMENT && ipv6.isPiece(header)) packet.flags |= FRAGMENT;
    next = ipv6.extensionNext(header);
    at += length;
    left -= length;
    // Nothing can be trusted after a fragment header or too many headers.
    if (packet.flags & FRAGMENT) break;
    if (++steps == EXTENSIONS_MAX) break;
  }
  packet.protocol = <u8>next;
  let ports: u64 = 0;
  if ((packet.flags & FRAGMENT) == 0 && !ipv6.isExtension(next)) ports = classifyL4(packet, at, left, next);
  const folded = mix64(load<u64>(ip, 8), load<u64>(ip, 16)) ^ load<u64>(ip, 24);
  packet.flow = mix(folded * FOLD ^ load<u64>(ip, 32), (ports << 8) | next);
  return true;
}

/** Records the transport header at `l4`, which has at most `left` bytes. Returns its ports as one number, 0 if it has none. */
@inline function classifyL4(packet: Packet, l4: u32, left: u32, protocol: u32): u64 {
  const header = <usize>packet.offset + l4;
  if (protocol == <u32>IP_PROTOCOL_TCP) {
    if (!tcp.fits(header, left)) return 0;
    packet.l4 = <u16>l4;
    packet.payload = <u16>(l4 + tcp.headerLength(header));
    return tcp.ports(header);
  }
  if (protocol == <u32>IP_PROTOCOL_UDP) {
    if (!udp.fits(header, left)) return 0;
    packet.l4 = <u16>l4;
    packet.payload = <u16>(l4 + udp.LENGTH);
    return udp.ports(header);
  }
  if ((protocol == <u32>IP_PROTOCOL_ICMP || protocol == <u32>IP_PROTOCOL_ICMPV6) && left >= icmp.LENGTH) {
    packet.l4 = <u16>l4;
    packet.payload = <u16>(l4 + icmp.LENGTH);
  }
  return 0;
}

/** Reports whether the classified frame is ARP, a neighbour solicitation or a neighbour advertisement. */
export function isNeighborDiscovery(packet: Packet): bool {
  if (<u32>packet.ethertype == <u32>ETHERTYPE_ARP) return true;
  if (<u32>packet.ethertype != <u32>ETHERTYPE_IPV6 || packet.protocol != IP_PROTOCOL_ICMPV6 || packet.l4 == 0) return false;
  const type = icmpv6.type(<usize>packet.offset + packet.l4);
  return type == ndp.SOLICITATION || type == ndp.ADVERTISEMENT;
}

/** A hash of two numbers. */
@inline function mix(a: u64, b: u64): u32 {
  return <u32>mix64(a, b);
}
