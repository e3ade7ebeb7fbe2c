// What node lb does to a packet: another address and MAC, and another bridge domain if the VIP and its member are in two.
//
//   client ─> VIP      TO_MEMBER     the member becomes the destination
//                      TO_HOST       the gateway of a host with members does; the addresses stay
//                      LOOP          as TO_MEMBER, and the VIP becomes the source, for a member that has called itself
//   member ─> client   FROM_MEMBER   the VIP becomes the source. If it is in another domain, the packet goes there, to the gateway by
//                                    which the client came
//
// in   a packet that rewrite.readTransport has read
// out  the packet. An answer that is too long for the VIP's domain is dropped: its sender knows only the MTU of its own
//
import { DOMAIN_FLAG_CLAMP_MSS, DOMAIN_FLAG_HAS_VNI } from "../shared/abi";
import { DROP_MTU_EXCEEDED } from "../shared/counters";
import { NODE_PORT_OUTPUT } from "../shared/nodes";
import * as ethernet from "../wire/ethernet";
import * as tcp from "../wire/tcp";
import { drop } from "../core/counters";
import { deservesError, exceeds, sendTooBig } from "../core/icmp-error";
import { clampMss } from "../core/mss";
import { BALANCED, CROSSED, FRAGMENT, Packet } from "../core/packet";
import { DESTINATION, highOf, l4, lowOf, ports, readTransport, set, SOURCE, swapped, tcpFlags } from "../core/rewrite";
import { room } from "../core/vector";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as flows from "../state/flow";
import * as fragments from "../state/fragment";
import * as original from "../state/original";
import * as portTable from "../tables/port";
import * as vips from "../tables/vip";

/**
 * Translates the packet. For a first fragment, also remembers the translation for the later ones. state/fragment explains each kind and its
 * arguments. Reports false if the packet was dropped.
 */
export function translate(packet: Packet, ip: usize, kind: u32, low: u64, high: u64, mac: u64, domain: u32): bool {
  if (packet.flags & FRAGMENT) fragments.remember(packet.domain, ip, packet.protocol, kind, low, high, mac, domain);
  if (domain != <u32>packet.domain) original.keepReceiver(packet);
  if (kind == fragments.FROM_MEMBER) {
    if (domain != <u32>packet.domain && !cross(packet, domain, mac)) return false;
    set(packet, ip, SOURCE, low, high);
    ethernet.setSource(packet.offset, vips.MAC);
    return true;
  }
  ethernet.setDestination(packet.offset, mac);
  if (kind == fragments.TO_HOST || domain != <u32>packet.domain) packet.flags |= CROSSED;
  if (kind == fragments.TO_HOST) return true;
  if (kind == fragments.LOOP) {
    set(packet, ip, SOURCE, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
    ethernet.setSource(packet.offset, vips.MAC);
  }
  set(packet, ip, DESTINATION, low, high);
  packet.domain = <u16>domain;
  packet.flags |= BALANCED;
  return true;
}

/**
 * Moves an answer to the VIP's domain, where `gateway` receives it. If the answer is too long there, notifies its sender and reports false.
 */
export function cross(packet: Packet, domain: u32, gateway: u64): bool {
  const target = domains.at(domain);
  const mtuBytes = target.mtuBytes;
  if ((target.flags & DOMAIN_FLAG_HAS_VNI) != 0 && exceeds(packet, mtuBytes)) {
    if (deservesError(packet, mtuBytes) && room(NODE_PORT_OUTPUT) != 0 && portTable.takeErrorAllowance(packet.port)) {
      sendTooBig(NODE_PORT_OUTPUT, packet, mtuBytes);
    }
    drop(packet, DROP_MTU_EXCEEDED);
    return false;
  }
  if ((tcpFlags & tcp.SYN) != 0 && packet.l4 != 0 && (target.flags & DOMAIN_FLAG_CLAMP_MSS) != 0) clampMss(packet, mtuBytes);
  ethernet.setDestination(packet.offset, gateway);
  packet.domain = <u16>domain;
  packet.flags |= CROSSED;
  return true;
}

/** Undoes the translation of a packet that can't be sent. Its sender then recognises the packet in an ICMP error. */
export function restore(packet: Packet): void {
  const ip = <usize>packet.offset + packet.l3;
  if (!readTransport(packet, ip)) return;
  if (packet.flags & BALANCED) restoreDestination(packet, ip);
  else restoreAnswer(packet, ip);
}

function restoreAnswer(packet: Packet, ip: usize): void {
  const vip = vips.find(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE));
  if (vip == 0) return;
  flows.seek(lowOf(ip, DESTINATION), highOf(ip, DESTINATION), swapped(ports), packet.protocol);
  const flow = flows.ofClient(vip, vips.hostOf(ethernet.destination(packet.offset)));
  if (flow === null) return;
  const member = backends.at(flow.backend);
  set(packet, ip, SOURCE, member.addressLow, member.addressHigh);
  ethernet.setSource(packet.offset, member.mac);
  packet.domain = <u16>backends.domainOf(member);
}

function restoreDestination(packet: Packet, ip: usize): void {
  flows.seek(lowOf(ip, SOURCE), highOf(ip, SOURCE), ports, packet.protocol);
  const flow = flows.ofMember(packet.domain, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
  if (flow === null) return;
  set(packet, ip, DESTINATION, vips.at(flow.vip).addressLow, vips.at(flow.vip).addressHigh);
  ethernet.setDestination(packet.offset, vips.MAC);
}
