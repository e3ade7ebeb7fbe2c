// ethernet-input: classifies frames of all origins, and drops those that a bridge must not forward.
//
// in   frames from tap-input, packet-input and vxlan-decap
// out  policy; machine-service (frames of virtual machines and of what serves them)
// not  here: VLAN filtering, since tagged frames pass unchanged as part of their network
//
// Of a train (core/train), only the first packet continues, with the others as its followers.
//
// Captures copy received frames here, where those of all inputs look the same.
//
// @ts-nocheck: AssemblyScript's decorators
import { DIRECTION_RX, VNET_GSO_TCPV4, VNET_GSO_TCPV6, VNET_GSO_UDP_L4 } from "../shared/abi";
import {
  COUNTER_MULTICAST, DROP_BAD_GSO, DROP_ECN_NOT_CAPABLE, DROP_MALFORMED_IP, DROP_RESERVED_MULTICAST, DROP_RUNT, DROP_SOURCE_MULTICAST,
  DROP_SOURCE_ZERO,
} from "../shared/counters";
import { NODE_ETHERNET_INPUT, NODE_MACHINE_SERVICE, NODE_POLICY } from "../shared/nodes";
import { ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import { SEGMENT_MIN } from "../wire/piece";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import * as capture from "../core/capture";
import { unfinishedSum } from "../core/checksum";
import { classify } from "../core/classify";
import { takeMark } from "../core/congestion";
import { add, drop } from "../core/counters";
import { FROM_UNDERLAY, MARKED, NEEDS_CHECKSUM, Packet } from "../core/packet";
import * as trace from "../core/trace";
import * as train from "../core/train";
import { clear, forward, packetAt, waiting } from "../core/vector";
import { fieldOf } from "../esp/marks";
import * as domains from "../tables/bridge-domain";
import * as ports from "../tables/port";

export function ethernetInput(): void {
  const n = waiting(NODE_ETHERNET_INPUT);
  const capturing = capture.armed();
  const observed = capturing || trace.armed();
  train.end();
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_ETHERNET_INPUT, i);
    if (train.joins(packet)) continue;
    train.end();
    const frame: usize = packet.offset;
    if (packet.length < ethernet.LENGTH) {
      drop(packet, DROP_RUNT);
      continue;
    }
    const whole = classify(packet);
    const unfinished = (packet.flags & FROM_UNDERLAY) != 0 ? findUnfinished(packet) : 0;
    if (capturing && ports.captured(packet.port, packet.domain)) capture.copy(packet, packet.port, DIRECTION_RX);
    if (trace.armed()) {
      trace.considerAddress(packet);
    }
    if (ethernet.isSourceMulticast(frame)) {
      drop(packet, DROP_SOURCE_MULTICAST);
      continue;
    }
    if (ethernet.source(frame) == 0) {
      drop(packet, DROP_SOURCE_ZERO);
      continue;
    }
    if (ethernet.isMulticast(frame)) {
      if (ethernet.isReserved(frame)) {
        drop(packet, DROP_RESERVED_MULTICAST);
        continue;
      }
      add(COUNTER_MULTICAST, 1);
    }
    if (!whole) {
      drop(packet, DROP_MALFORMED_IP);
      continue;
    }
    if (packet.gso != 0 && !agrees(packet)) {
      drop(packet, DROP_BAD_GSO);
      continue;
    }
    if (packet.ecn != 0 && !takeMark(packet)) {
      drop(packet, DROP_ECN_NOT_CAPABLE);
      continue;
    }
    if (!observed) train.begin(packet, unfinished);
    forward(ports.at(packet.port).serves == 0 ? NODE_POLICY : NODE_MACHINE_SERVICE, packet);
  }
  clear(NODE_ETHERNET_INPUT);
}

/**
 * Finds out whether a frame from another host has an unfinished checksum, and describes it if so. Returns what train.begin needs.
 *
 * Weft hosts mark such frames. A kernel's VXLAN device over a virtual link (veth, virtio) may leave the inner checksum to hardware that
 * doesn't exist. Then the field holds the pseudo-header's sum, and super-frames arrive whole. A sandbox accepts both if its virtio-net
 * header says so. One finished checksum in 65,536 happens to look like this. It is then not verified; nothing else changes.
 */
@inline function findUnfinished(packet: Packet): u32 {
  const offset = fieldOf(packet);
  if (packet.flags & MARKED) {
    if (offset == 0) packet.flags &= ~NEEDS_CHECKSUM;
    packet.checksumStart = packet.l4;
    packet.checksumOffset = <u16>offset;
    return train.NO_SUM;
  }
  if (offset == 0) return 0;
  const field: u32 = load<u16>(<usize>packet.offset + packet.l4 + offset);
  const unfinished = unfinishedSum(packet);
  if (field == 0 || unfinished != field) return unfinished;
  packet.flags |= NEEDS_CHECKSUM;
  packet.checksumStart = packet.l4;
  packet.checksumOffset = <u16>offset;
  if (packet.protocol == IP_PROTOCOL_TCP) findSuperFrame(packet);
  return unfinished;
}

/**
 * TCP that is longer than the network's MTU came whole over a virtual link, or GRO has merged it (tables/second-port). The size of its
 * segments is lost, so it gets the largest. Otherwise a veth or a router would drop it.
 */
@inline function findSuperFrame(packet: Packet): void {
  const most = domains.at(packet.domain).mtuBytes + packet.l3;
  if (packet.length <= most || packet.gso != 0 || most < <u32>packet.payload + SEGMENT_MIN) return;
  packet.gso = <u8>(<u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? VNET_GSO_TCPV4 : VNET_GSO_TCPV6);
  packet.segment = <u16>(most - packet.payload);
}

/** Reports whether the headers match the offload. Segmentation relies on them. */
function agrees(packet: Packet): bool {
  const l4: u32 = packet.l4;
  if (l4 == 0 || <u32>packet.checksumStart != l4) return false;
  if (packet.gso == VNET_GSO_UDP_L4) {
    if (packet.protocol != IP_PROTOCOL_UDP || <u32>packet.checksumOffset != udp.CHECKSUM) return false;
  } else {
    const type: u32 = packet.gso == VNET_GSO_TCPV4 ? ETHERTYPE_IPV4 : ETHERTYPE_IPV6;
    if (<u32>packet.ethertype != type || packet.protocol != IP_PROTOCOL_TCP || <u32>packet.checksumOffset != tcp.CHECKSUM) return false;
  }
  // A super-frame of one segment is a plain frame, as in the kernel. Other nodes needn't handle this case.
  if (packet.length <= <u32>packet.payload + packet.segment) {
    packet.gso = 0;
    packet.segment = 0;
  }
  return true;
}
