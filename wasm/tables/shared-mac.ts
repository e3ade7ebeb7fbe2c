// Lets the stations behind an uplink share one MAC, as with the kernel's ipvlan. Inside the engine each has its own.
//
//   station ─> packet-output ─> parent     the source becomes the shared MAC, and so do the MACs in ARP and neighbour discovery
//   parent ─> packet-input ─> station      the IP destination says whose MAC the frame gets
//
// The neighbour table has the declared addresses. IPv6 addresses that a kernel derives from its MAC contain it (RFC 4291 appendix A).
//
import { ETHERTYPE_ARP, ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as arp from "../wire/arp";
import * as ethernet from "../wire/ethernet";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as ndp from "../wire/ndp";
import * as neighbors from "./neighbor";
import * as arena from "../core/arena";
import * as checksum from "../core/checksum";
import { isNeighborDiscovery } from "../core/classify";
import { NEEDS_CHECKSUM, Packet, SHARED } from "../core/packet";

/** Gives a frame from outside the MACs that stations have inside. It isn't classified yet. */
export function restore(packet: Packet, shared: u64): void {
  const frame: usize = packet.offset;
  if (ethernet.destination(frame) == shared) {
    const receiver = stationOf(packet, false);
    if (receiver != 0) ethernet.setDestination(frame, receiver);
  }
  // A switch has returned a station's frame.
  if (ethernet.source(frame) == shared) {
    const sender = stationOf(packet, true);
    if (sender != 0) ethernet.setSource(frame, sender);
  }
}

/** The MAC that belongs to the frame's source or destination address, or 0. */
function stationOf(packet: Packet, isSource: bool): u64 {
  const type = ethernet.type(packet.offset);
  const p = <usize>packet.offset + ethernet.LENGTH;
  const length = packet.length - ethernet.LENGTH;
  if (type == <u32>ETHERTYPE_ARP && arp.fits(p, length)) {
    return neighbors.findIpv4(packet.domain, isSource ? arp.senderIp(p) : arp.targetIp(p));
  }
  if (type == <u32>ETHERTYPE_IPV4 && length >= ipv4.LENGTH) {
    return neighbors.findIpv4(packet.domain, isSource ? ipv4.source(p) : ipv4.destination(p));
  }
  if (type != <u32>ETHERTYPE_IPV6 || length < ipv6.LENGTH) return 0;
  const address = isSource ? ipv6.source(p) : ipv6.destination(p);
  const declared = neighbors.find(packet.domain, load<u64>(address), load<u64>(address, 8));
  const identifier = bswap<u64>(load<u64>(address, 8));
  if (declared != 0 || ((identifier >> 24) & 0xffff) != 0xfffe) return declared;
  return (((identifier >> 40) << 24) | (identifier & 0xffffff)) ^ 0x020000000000;
}

/** Puts the shared MAC into ARP and neighbour discovery. The frame is copied first. Reports false if there is no room for that. */
export function announce(packet: Packet, shared: u64): bool {
  const isSolicitation =
    <u32>packet.protocol == <u32>IP_PROTOCOL_ICMPV6 && packet.l4 != 0 &&
    icmpv6.type(<usize>packet.offset + packet.l4) == ndp.ROUTER_SOLICITATION;
  if (!isSolicitation && !isNeighborDiscovery(packet)) return true;
  const frame = arena.scratch(packet.length);
  if (frame == 0) return false;
  memory.copy(frame, packet.offset, packet.length);
  packet.offset = <u32>frame;
  packet.flags |= SHARED; // the copy has no headroom
  if (<u32>packet.ethertype == <u32>ETHERTYPE_ARP) {
    if (packet.payload != 0) arp.setSenderMac(frame + packet.payload, shared);
  } else if (<u32>packet.ethertype == <u32>ETHERTYPE_IPV6) {
    const ip = frame + packet.l3;
    const message = frame + packet.l4;
    const length = <u32>packet.l3 + ipv6.LENGTH + ipv6.payloadLength(ip) - <u32>packet.l4;
    ndp.setMacs(message, length, shared);
    ndp.setChecksumRaw(message, 0);
    const pseudo = checksum.pseudoIpv6(ip, IP_PROTOCOL_ICMPV6) + checksum.swap16(length);
    ndp.setChecksumRaw(message, checksum.complement(pseudo + checksum.sum(message, length)));
    packet.flags &= ~NEEDS_CHECKSUM;
  }
  return true;
}
