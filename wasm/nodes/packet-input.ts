// packet-input: takes frames from the parent of macvlan and ipvlan networks, an interface of the host with an AF_PACKET socket.
//
//   descriptor's offset ─> ┌ vnet_hdr 10 ┬ Ethernet frame without its outer tag ...      the tag, if any, in the descriptor
//
// in   receive descriptors of packet ports: one socket receives all VLANs of a parent
// out  ethernet-input, as if received by the uplink of that parent and VLAN
//
// VLAN 0 stands for frames without a tag, and for a tag that has only a priority (IEEE 802.1Q 6.9.1), which is removed. Frames with an
// S-tag belong to no network here. A second tag (802.1ad) belongs to the stations and stays in the frame. A passthru uplink of untagged
// frames also gets all VLANs without an uplink of their own, with their tags restored.
//
// Multicast passes, but unicast only for MACs of the network. The socket's filter lets few other frames through (src/ports/packet.ts), but
// that of the NIC may be coarse, and the host has other stations on the same interface.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  PORT_FLAG_PASSTHRU, RX_FLAGS, RX_FLAG_INJECTED, RX_FLAG_VLAN, RX_FLAG_VLAN_SERVICE, RX_LENGTH, RX_OFFSET, RX_PORT, RX_VLAN_TCI,
  VNET_CHECKSUM_OFFSET, VNET_CHECKSUM_START, VNET_FLAGS, VNET_FLAG_DATA_VALID, VNET_FLAG_NEEDS_CHECKSUM, VNET_GSO_NONE, VNET_GSO_TYPE,
  VNET_HEADER_LENGTH,
} from "../shared/abi";
import { DROP_NOT_OURS, DROP_VLAN_UNKNOWN } from "../shared/counters";
import { NODE_ETHERNET_INPUT, NODE_PACKET_INPUT } from "../shared/nodes";
import { ETHERTYPE_QINQ, ETHERTYPE_VLAN, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import * as vlan from "../wire/vlan";
import { unfinishedSum } from "../core/checksum";
import { classify } from "../core/classify";
import { drop, rx } from "../core/counters";
import * as cursor from "../core/cursor";
import { Packet } from "../core/packet";
import * as sharedMac from "../tables/shared-mac";
import * as trace from "../core/trace";
import { send } from "../core/vector";
import * as vnet from "../offload/vnet";
import * as fdb from "../tables/fdb";
import * as ports from "../tables/port";
import * as uplinks from "../tables/uplink";

export function packetInput(): void {
  while (cursor.more() && ports.nextInput() == NODE_PACKET_INPUT) {
    const descriptor = cursor.descriptor();
    const parent: u32 = load<u16>(descriptor, RX_PORT);
    let header: usize = load<u32>(descriptor, RX_OFFSET);
    const length = load<u32>(descriptor, RX_LENGTH);
    const flags: u32 = load<u16>(descriptor, RX_FLAGS);
    const packet = vnet.take(parent, header, length);
    if (packet === null) return;
    let tpid: u32 = 0; // 0: no tag
    let tci: u32 = 0;
    if (flags & RX_FLAG_VLAN) {
      tpid = flags & RX_FLAG_VLAN_SERVICE ? ETHERTYPE_QINQ : ETHERTYPE_VLAN;
      tci = load<u16>(descriptor, RX_VLAN_TCI);
    } else if (packet.length >= ethernet.LENGTH + vlan.LENGTH && vlan.isTag(ethernet.type(packet.offset))) {
      // Some drivers leave the tag in the frame.
      tpid = ethernet.type(packet.offset);
      tci = bswap<u16>(load<u16>(<usize>packet.offset, ethernet.LENGTH));
      stripTag(packet, header);
    }
    const vid = tci & vlan.VID_MASK;
    let uplink = tpid == <u32>ETHERTYPE_QINQ && vid != 0 ? -1 : uplinks.find(parent, vid);
    if (uplink < 0 && vid != 0 && packet.length >= ethernet.LENGTH) {
      const untagged = uplinks.find(parent, 0);
      if (untagged >= 0 && (ports.at(<u32>untagged).flags & PORT_FLAG_PASSTHRU) != 0) {
        uplink = untagged;
        header = restoreTag(packet, header, tpid, tci);
      }
    }
    if (uplink >= 0) {
      packet.port = <u16>uplink;
      packet.domain = ports.at(<u32>uplink).domain;
    }
    rx(packet);
    if (uplink < 0) {
      drop(packet, DROP_VLAN_UNKNOWN);
      continue;
    }
    if (flags & RX_FLAG_INJECTED) trace.begin(packet);
    else if (trace.armed()) trace.considerPort(packet);
    if (length > <u32>VNET_HEADER_LENGTH && load<u8>(header, VNET_GSO_TYPE) != VNET_GSO_NONE) leaveChecksumUnfinished(packet, header);
    const reason = vnet.check(packet, header, flags);
    if (reason == vnet.NO_REASON && ports.at(packet.port).sharedMac != 0) sharedMac.restore(packet, ports.at(packet.port).sharedMac);
    if (reason != vnet.NO_REASON) drop(packet, reason);
    else if (!isOurs(packet)) drop(packet, DROP_NOT_OURS);
    else send(NODE_ETHERNET_INPUT, packet);
  }
}

@inline function isOurs(packet: Packet): bool {
  if (ethernet.isMulticast(packet.offset) || (ports.at(packet.port).flags & PORT_FLAG_PASSTHRU) != 0) return true;
  return fdb.find(fdb.keyOf(packet.domain, ethernet.destination(packet.offset))) !== null;
}

/** Removes the tag from the frame. The MACs move up to the end of the tag, and the offsets in the virtio-net header change accordingly. */
function stripTag(packet: Packet, header: usize): void {
  vlan.moveMacs(packet.offset, <usize>packet.offset + vlan.LENGTH);
  packet.offset += vlan.LENGTH;
  packet.length -= vlan.LENGTH;
  // If the checksum was to start within the tag, the new offset lies before the payload or far outside, and `check` refuses it.
  if (load<u8>(header, VNET_FLAGS) & VNET_FLAG_NEEDS_CHECKSUM) {
    store<u16>(header, <u16>(<u32>load<u16>(header, VNET_CHECKSUM_START) - vlan.LENGTH), VNET_CHECKSUM_START);
  }
}

/** Restores a tag. MACs and virtio-net header move down into the headroom. Returns the header's new position. */
function restoreTag(packet: Packet, header: usize, tpid: u32, tci: u32): usize {
  const moved = header - vlan.LENGTH;
  const low = load<u64>(header);
  const high = load<u16>(header, 8);
  store<u64>(moved, low);
  store<u16>(moved, high, 8);
  store<u16>(moved, <u16>(<u32>load<u16>(moved, VNET_CHECKSUM_START) + vlan.LENGTH), VNET_CHECKSUM_START);
  packet.offset -= vlan.LENGTH;
  packet.length += vlan.LENGTH;
  vlan.moveMacs(packet.offset + vlan.LENGTH, packet.offset);
  vlan.write(<usize>packet.offset + 12, tpid, tci);
  return moved;
}

/**
 * A super-frame that a NIC merged (LRO) has finished, verified checksums. Segmentation writes new ones. So this gives the frame
 * the form in which a sandbox's kernel sends it: the field holds the pseudo-header's sum, and the rest must be added.
 */
function leaveChecksumUnfinished(packet: Packet, header: usize): void {
  if ((load<u8>(header, VNET_FLAGS) & (VNET_FLAG_NEEDS_CHECKSUM | VNET_FLAG_DATA_VALID)) != VNET_FLAG_DATA_VALID) return;
  if (packet.length < ethernet.LENGTH || !classify(packet) || packet.l4 == 0) return;
  const isTcp = <u32>packet.protocol == <u32>IP_PROTOCOL_TCP;
  if (!isTcp && <u32>packet.protocol != <u32>IP_PROTOCOL_UDP) return;
  const l4 = <usize>packet.offset + packet.l4;
  const partial = unfinishedSum(packet);
  if (isTcp) tcp.setChecksumRaw(l4, partial);
  else udp.setChecksumRaw(l4, partial);
  store<u8>(header, VNET_FLAG_NEEDS_CHECKSUM, VNET_FLAGS);
  store<u16>(header, packet.l4, VNET_CHECKSUM_START);
  store<u16>(header, <u16>(isTcp ? tcp.CHECKSUM : udp.CHECKSUM), VNET_CHECKSUM_OFFSET);
}
