// vxlan-encap: adds the VXLAN header to frames for other hosts, and finishes checksums that a sandbox's kernel left to its NIC,
// unless they can stay so (esp/marks).
//
// in   l2-forward, l2-flood: toVtep is set
// out  underlay-output, or esp-encrypt if the network is encrypted. A plain frame is a finished datagram, with the header in the headroom
//      before it. A super-frame is unchanged: it is cut where its segments go straight into a run
//      port-output: ICMP errors to senders of packets that are too long for the path to the VTEP
//
// The copies of a flood share their frame and the headroom before it. They belong to one network, and so all write the same header there.
// Its bytes are not read again, since offload/deliver writes a new virtio-net header for shared frames. l2-flood finishes checksums before
// it makes copies for VTEPs, so no shared frame needs one here.
//
// not  here: the outer UDP checksum, which the kernel or the NIC computes; the network's MTU, which policy checks
//
import { DIRECTION_TX, DOMAIN_FLAG_ENCRYPTED, EVENT_TO_VTEP, PORT_UNDERLAY, VNI_NONE } from "../shared/abi";
import { DROP_MTU_EXCEEDED, DROP_NO_UNDERLAY, DROP_VNI_UNKNOWN, DROP_VTEP_UNKNOWN, DROP_VXLAN_NESTED } from "../shared/counters";
import { MTU_MIN_IPV6 } from "../shared/limits";
import { NODE_ESP_ENCRYPT, NODE_PORT_OUTPUT, NODE_UNDERLAY_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import { ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as ipv6 from "../wire/ipv6";
import * as udp from "../wire/udp";
import * as vxlan from "../wire/vxlan";
import * as capture from "../core/capture";
import { completeChecksum } from "../core/checksum";
import { outerEcn } from "../core/congestion";
import { drop } from "../core/counters";
import { BALANCED, CROSSED, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { deservesError, sendTooBig } from "../core/icmp-error";
import * as trace from "../core/trace";
import { clear, packetAt, room, send, waiting } from "../core/vector";
import { isPlain } from "../esp/marks";
import * as fastPath from "../state/fast-path";
import * as domains from "../tables/bridge-domain";
import { isTunnelEnd4, isTunnelEnd6 } from "../tables/nested";
import { frameMax, isLimited, noteIpv6 } from "../tables/path";
import * as ports from "../tables/port";
import * as sad from "../tables/sad";
import * as secondPort from "../tables/second-port";
import * as spd from "../tables/spd";
import * as vips from "../tables/vip";
import * as vteps from "../tables/vtep";
import { restore } from "../balance/translate";

/** Reports whether the frame is a datagram of a tunnel of this host (tables/nested has the rule). */
function nested(packet: Packet, udpPort: u32): bool {
  if (packet.protocol != IP_PROTOCOL_UDP || packet.l4 == 0) return false;
  if (udp.destinationPort(<usize>packet.offset + packet.l4) != udpPort) return false;
  const ip = <usize>packet.offset + packet.l3;
  return packet.ethertype == ETHERTYPE_IPV4
    ? isTunnelEnd4(ip + 16, udpPort, 0)
    : isTunnelEnd6(ipv6.destination(ip), udpPort, 0);
}

/** The length of the frame, or of its segments. */
function lengthOnWire(packet: Packet): u32 {
  return packet.gso == 0 ? packet.length : <u32>packet.payload + packet.segment;
}

/** Reports whether the frame, or a segment of it, is too long for the path to its VTEP. If so, drops it and sends an ICMP error. */
function exceedsPath(packet: Packet, encrypted: bool): bool {
  const most = frameMax(packet.toVtep, encrypted);
  const length = lengthOnWire(packet);
  if (most == 0 || length <= most) return false;
  if (packet.l3 != 0) {
    // IPv6 has no MTU below 1280 (RFC 8200 section 5), so a lower value would be useless.
    const fits = most - packet.l3;
    const mtuBytes = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? fits : max<u32>(fits, MTU_MIN_IPV6);
    const answers = length - packet.l3 > mtuBytes && deservesError(packet, mtuBytes) && room(NODE_PORT_OUTPUT) != 0;
    if (answers && ports.takeErrorAllowance(packet.port)) {
      // The error must quote the packet as its sender wrote it.
      if (packet.flags & (BALANCED | CROSSED)) restore(packet);
      sendTooBig(NODE_PORT_OUTPUT, packet, mtuBytes);
    }
  }
  drop(packet, DROP_MTU_EXCEEDED);
  return true;
}

/** Reports whether the peer accepts the frame's unfinished checksum inside ESP. */
function mayStayUnfinished(packet: Packet): bool {
  const index = spd.outbound(packet.toVtep);
  return sad.isSet(index) && sad.at(index).understands != 0 && isPlain(packet);
}

/**
 * The second port is only for TCP, which GRO merges. Answers of the routing mesh don't use it: the other host forwards them to a NIC, and
 * merged packets stay marked as tunnelled there.
 */
function handOver(packet: Packet, vtep: vteps.Vtep): void {
  const isMerged = packet.protocol == IP_PROTOCOL_TCP && ethernet.source(packet.offset) != vips.MAC;
  const cookie = isMerged ? secondPort.cookieOf(packet.toVtep, vtep.port, changetype<usize>(vtep), vtep.udpPort) : 0;
  if (cookie != secondPort.EXPECTED) fastPath.note(packet, packet.toVtep, vtep.port, vtep.udpPort, cookie);
}

export function vxlanEncap(): void {
  const n = waiting(NODE_VXLAN_ENCAP);
  const capturing = capture.armed();
  const knows = fastPath.areWanted();
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_VXLAN_ENCAP, i);
    if (!vteps.isSet(packet.toVtep)) {
      drop(packet, DROP_VTEP_UNKNOWN);
      continue;
    }
    const vtep = vteps.at(packet.toVtep);
    const port: u32 = vtep.port;
    if (!ports.isSet(port) || ports.at(port).kind != PORT_UNDERLAY) {
      drop(packet, DROP_NO_UNDERLAY);
      continue;
    }
    const domain = domains.at(packet.domain);
    const vni = domain.vni;
    if (vni == <u32>VNI_NONE) {
      drop(packet, DROP_VNI_UNKNOWN);
      continue;
    }
    if (nested(packet, vtep.udpPort)) {
      drop(packet, DROP_VXLAN_NESTED);
      continue;
    }
    const encrypted = (domain.flags & DOMAIN_FLAG_ENCRYPTED) != 0;
    if (encrypted && <u32>packet.ethertype == <u32>ETHERTYPE_IPV6) noteIpv6(packet.toVtep, lengthOnWire(packet) - packet.l3);
    if (isLimited(packet.toVtep, encrypted) && exceedsPath(packet, encrypted)) continue;
    if (knows && !encrypted && fastPath.isNew(packet) && fastPath.mayGoOut(packet)) handOver(packet, vtep);
    if (capturing && ports.captured(port, packet.domain)) capture.copy(packet, port, DIRECTION_TX);
    trace.mark(packet, EVENT_TO_VTEP, packet.toVtep, vni, 0);
    packet.ecn = <u8>outerEcn(packet);
    if (packet.gso == 0) {
      if ((packet.flags & NEEDS_CHECKSUM) != 0 && !(encrypted && mayStayUnfinished(packet))) {
        completeChecksum(packet);
        packet.flags &= ~NEEDS_CHECKSUM;
      }
      packet.offset -= vxlan.LENGTH;
      packet.length += vxlan.LENGTH;
      vxlan.write(packet.offset, vxlan.header(vni));
    }
    send(encrypted ? NODE_ESP_ENCRYPT : NODE_UNDERLAY_OUTPUT, packet);
  }
  clear(NODE_VXLAN_ENCAP);
}
