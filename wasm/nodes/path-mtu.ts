// path-mtu: handles ICMP errors of routers that could not forward a datagram because of its length. ICMP has no authentication, so anybody
// who knows two addresses can send such errors. An error is believed if it quotes what only the path has seen. For ESP that is the SPI and
// a sequence number that was sent there a moment ago (RFC 4301 section 8.2). For plaintext VXLAN it is a datagram that was sent since an
// error first called the path narrow (state/path-proof). The kernel believes addresses and ports, so its path MTU is not used: the
// underlay's sockets send whatever the interface takes, unfragmented (src/ports/underlay.ts).
//
//   IPv4   │ IP │ ICMP 3/4, MTU │ quoted: IP │ UDP, if ESP uses it │ SPI, sequence number ...
//   IPv6        │ ICMPv6 2, MTU │ quoted: IPv6 │ UDP, if ESP uses it │ SPI, sequence number ...
//                                         ... │ UDP │ VXLAN │ the frame's first 80 bytes
//
// in   receive descriptors of PORT_PATH_MTU: ICMP "too big" only, thanks to a filter on the socket
// out  no packets: each ends here, with a drop reason that says what came of it
//      the VTEP's path MTU, which applies from the next packet on (tables/path), and an event if it has changed
// not  here: ICMP errors to the sandboxes (vxlan-encap), and expiry (tables/vtep)
//
// Some routers quote eight bytes, the least that RFC 792 demands. That includes no SPI of ESP in UDP, and nothing of VXLAN, so such errors
// are not believed.
//
import {
  DOMAIN_FLAG_ENCRYPTED, ESP_EVENT_PATH_MTU, ESP_EVENT_PATH_SUSPECTED, ESP_EVENT_PLAIN_PATH_MTU, EVENT_PATH_MTU, PORT_FLAG_IPV4_HEADER,
  RX_LENGTH, RX_OFFSET, RX_PORT, SECOND_PORT_DISTANCE,
} from "../shared/abi";
import {
  DROP_PATH_MTU_FOREIGN, DROP_PATH_MTU_LEARNED, DROP_PATH_MTU_SEQUENCE, DROP_PATH_MTU_SHORT, DROP_PATH_MTU_SPI, DROP_PATH_MTU_UNPROVEN,
  DROP_PATH_MTU_VALUE, DROP_TRUNCATED,
} from "../shared/counters";
import { QUOTED_DESTINATION } from "../shared/layout";
import { MTU_MIN_IPV6, PATH_MTU_AGE_S, PATH_MTU_MIN_IPV4 } from "../shared/limits";
import { NODE_PATH_MTU } from "../shared/nodes";
import { ENTROPY_PORT_MIN, ESP_UDP_PORT, IP_PROTOCOL_ESP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as esp from "../wire/esp";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as mapped from "../wire/mapped";
import * as piece from "../wire/piece";
import * as udp from "../wire/udp";
import * as vxlan from "../wire/vxlan";
import * as checksum from "../core/checksum";
import * as clock from "../core/clock";
import { drop } from "../core/counters";
import * as cursor from "../core/cursor";
import * as datagrams from "../core/datagrams";
import { Packet } from "../core/packet";
import * as trace from "../core/trace";
import * as espEvent from "../esp/event";
import * as domains from "../tables/bridge-domain";
import * as members from "../tables/member";
import * as path from "../tables/path";
import * as fastPath from "../state/fast-path";
import * as pathProof from "../state/path-proof";
import * as ports from "../tables/port";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";
import * as vteps from "../tables/vtep";

/** How old a quoted sequence number may be: one second, at a million datagrams a second. */
const RECENT: u32 = 1 << 20;

export function pathMtu(): void {
  const tracing = trace.armed();
  while (cursor.more() && ports.nextInput() == NODE_PATH_MTU) {
    const descriptor = cursor.descriptor();
    const port: u32 = load<u16>(descriptor, RX_PORT);
    if (!cursor.fits(1)) return;
    const length = load<u32>(descriptor, RX_LENGTH);
    const packet = datagrams.takeNext(port, load<u32>(descriptor, RX_OFFSET), length, length);
    cursor.next();
    if (tracing) trace.considerPort(packet);
    if (datagrams.truncated(descriptor)) drop(packet, DROP_TRUNCATED);
    else if (ports.at(port).flags & PORT_FLAG_IPV4_HEADER) drop(packet, heardIpv4(packet));
    else drop(packet, heardIpv6(packet));
  }
}

/** Returns the drop reason for the message. */
function heardIpv4(packet: Packet): u32 {
  const ip: usize = packet.offset;
  if (!ipv4.fits(ip, packet.length)) return DROP_PATH_MTU_SHORT;
  const message = ip + ipv4.headerLength(ip);
  const length = ipv4.totalLength(ip) - ipv4.headerLength(ip);
  if (length < icmp.LENGTH + ipv4.LENGTH || !icmp.isFragmentationNeeded(message)) return DROP_PATH_MTU_SHORT;
  // A raw IPv4 socket delivers messages without checking their checksums.
  if (checksum.fold(checksum.sum(message, length)) != 0xffff) return DROP_PATH_MTU_SHORT;
  const quoted = message + icmp.LENGTH;
  const header = ipv4.headerLength(quoted);
  if (load<u8>(quoted) >> 4 != 4 || header < ipv4.LENGTH || icmp.LENGTH + header > length) return DROP_PATH_MTU_SHORT;
  if (ipv4.isLaterFragment(quoted)) return DROP_PATH_MTU_FOREIGN;
  mapped.write(QUOTED_DESTINATION, ipv4.destination(quoted));
  const bytes = icmp.nextHopMtu(message);
  const total = ipv4.totalLength(quoted);
  const isSmaller = bytes >= <u32>PATH_MTU_MIN_IPV4 && bytes < total;
  const left = length - icmp.LENGTH - header;
  return judge(packet, QUOTED_DESTINATION, ipv4.protocol(quoted), quoted + header, left, total, isSmaller ? bytes : 0);
}

/** The same for IPv6, where the kernel has checked the checksum. */
function heardIpv6(packet: Packet): u32 {
  const message: usize = packet.offset;
  const length = packet.length;
  if (length < icmpv6.LENGTH + ipv6.LENGTH || icmpv6.type(message) != icmpv6.PACKET_TOO_BIG) return DROP_PATH_MTU_SHORT;
  const quoted = message + icmpv6.LENGTH;
  if (load<u8>(quoted) >> 4 != 6) return DROP_PATH_MTU_SHORT;
  const bytes = icmpv6.mtu(message);
  const total = ipv6.LENGTH + ipv6.payloadLength(quoted);
  const isSmaller = bytes >= <u32>MTU_MIN_IPV6 && bytes < total;
  const left = length - icmpv6.LENGTH - ipv6.LENGTH;
  const behind = quoted + ipv6.LENGTH;
  return judge(packet, ipv6.destination(quoted), ipv6.nextHeader(quoted), behind, left, total, isSmaller ? bytes : 0);
}

/**
 * Returns the drop reason for an error about an IP packet of `total` bytes. The error quotes `length` bytes after its header, at `p`, and
 * reports an MTU of `bytes`; 0 means an impossible value.
 */
function judge(packet: Packet, destination: usize, protocol: u32, p: usize, length: u32, total: u32, bytes: u32): u32 {
  if (protocol == IP_PROTOCOL_UDP && length >= udp.LENGTH && udp.sourcePort(p) != ESP_UDP_PORT) {
    return judgePlain(packet, destination, p, length, total, bytes);
  }
  const vtep = sentTo(destination, protocol, p, length);
  if (vtep < 0) return ~vtep;
  return bytes == 0 ? <u32>DROP_PATH_MTU_VALUE : learn(packet, vtep, bytes);
}

/** The same for a UDP datagram that isn't ESP. */
function judgePlain(packet: Packet, destination: usize, p: usize, length: u32, total: u32, bytes: u32): u32 {
  const vtep = vteps.find(destination);
  const distance = udp.destinationPort(p) - <u32>vteps.at(vtep).udpPort;
  const isItsPort = distance == 0 || distance == <u32>SECOND_PORT_DISTANCE;
  if (vtep == 0 || udp.sourcePort(p) < <u32>ENTROPY_PORT_MIN || !isItsPort) return DROP_PATH_MTU_FOREIGN;
  if (length < udp.LENGTH + pathProof.PROOF_LENGTH) return DROP_PATH_MTU_SHORT;
  const datagram = p + udp.LENGTH;
  // A piece of a whole frame has the VNI at the same offset. It proves nothing, but makes this host send only VXLAN from then on.
  const hasVni = vxlan.hasVni(datagram) || piece.isOne(datagram, pathProof.PROOF_LENGTH);
  const domain = hasVni ? domains.byVni(vxlan.vni(datagram)) : -1;
  if (domain < 0 || !members.has(domain, vtep) || (domains.at(domain).flags & DOMAIN_FLAG_ENCRYPTED) != 0) return DROP_PATH_MTU_FOREIGN;
  const former = vteps.at(vtep).plainMtu;
  if (bytes == 0 || (former != 0 && bytes > former)) return DROP_PATH_MTU_VALUE;
  if (!pathProof.proves(vtep, datagram, total, bytes)) {
    const wasInDoubt = vteps.isInDoubt(vtep);
    pathProof.suspect(vtep, bytes);
    // A path in doubt gets no flows, so they are taken back once.
    if (fastPath.areWanted() && !wasInDoubt && vteps.isInDoubt(vtep)) espEvent.add(ESP_EVENT_PATH_SUSPECTED, vtep, 0, 0, 0, 0);
    return DROP_PATH_MTU_UNPROVEN;
  }
  vteps.narrowPlain(vtep, bytes, clock.seconds() + PATH_MTU_AGE_S);
  pathProof.confirm(vtep, bytes);
  trace.mark(packet, EVENT_PATH_MTU, vtep, bytes, 0);
  if (bytes != former) espEvent.addPathMtu(ESP_EVENT_PLAIN_PATH_MTU, vtep, 0, packet.offset, bytes);
  return DROP_PATH_MTU_LEARNED;
}

/**
 * The VTEP to which a quoted datagram was sent a moment ago. `length` bytes of the datagram, after its IP header, are at `p`. If this host
 * didn't send it, returns the inverted drop reason.
 */
function sentTo(destination: usize, protocol: u32, p: usize, length: u32): i32 {
  const inUdp = protocol == IP_PROTOCOL_UDP;
  if (inUdp) {
    if (length < udp.LENGTH) return ~DROP_PATH_MTU_SHORT;
    if (udp.sourcePort(p) != ESP_UDP_PORT) return ~DROP_PATH_MTU_FOREIGN;
  } else if (protocol != IP_PROTOCOL_ESP) {
    return ~DROP_PATH_MTU_FOREIGN;
  }
  const header = p + (inUdp ? <usize>udp.LENGTH : 0);
  if (length < esp.LENGTH + (inUdp ? udp.LENGTH : 0)) return ~DROP_PATH_MTU_SHORT;
  const vtep = path.peerOf(esp.spi(header), destination, inUdp ? udp.destinationPort(p) : 0);
  if (vtep == 0) return ~DROP_PATH_MTU_SPI;
  // Modulo 2^32, a number that hasn't been sent yet looks very old.
  const sent = sad.at(spd.outbound(vtep)).sequence;
  const ago = <u32>sent - esp.sequence(header);
  return <u64>ago < min<u64>(sent, RECENT) ? vtep : ~DROP_PATH_MTU_SEQUENCE;
}

function learn(packet: Packet, vtep: u32, bytes: u32): u32 {
  const former = vteps.at(vtep).pathMtu;
  if (former != 0 && bytes > former) return DROP_PATH_MTU_VALUE;
  vteps.narrow(vtep, bytes, clock.seconds() + PATH_MTU_AGE_S);
  trace.mark(packet, EVENT_PATH_MTU, vtep, bytes, 0);
  if (bytes != former) {
    const index = spd.outbound(vtep);
    espEvent.addPathMtu(ESP_EVENT_PATH_MTU, index, sad.at(index).spi, packet.offset, bytes);
  }
  return DROP_PATH_MTU_LEARNED;
}
