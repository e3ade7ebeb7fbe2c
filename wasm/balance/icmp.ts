// ICMP to and from VIPs: pings, which the engine answers itself, and errors. An error quotes a packet as its sender has seen it, and so is
// translated together with the quotation. Thanks to that, path MTU discovery and "connection refused" work through a VIP.
//
//   client ─ error about an answer of the VIP ──────────────> the member, about its own packet
//   member, or a router before it ─ error about a packet ───> the client, about its packet to the VIP
//
// in   ICMP packets that rewrite.readTransport has read
//
// @ts-nocheck: AssemblyScript's decorators
import { EVENT_ANSWERED } from "../shared/abi";
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as checksum from "../core/checksum";
import { BALANCED, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { CHECKSUMMED, DESTINATION, highOf, l4, lowOf, set, setAddress, SOURCE, swapped } from "../core/rewrite";
import * as trace from "../core/trace";
import * as transport from "../core/transport";
import * as backends from "../tables/backend";
import * as flows from "../state/flow";
import * as fragments from "../state/fragment";
import * as vips from "../tables/vip";
import { takeBackFlow } from "./taken";
import { cross, translate } from "./translate";

@inline export function isIcmp(protocol: u32): bool {
  return protocol == <u32>IP_PROTOCOL_ICMP || protocol == <u32>IP_PROTOCOL_ICMPV6;
}

export function isEchoRequest(packet: Packet): bool {
  if (l4 == 0) return false;
  return icmp.type(l4) == (<u32>packet.protocol == <u32>IP_PROTOCOL_ICMP ? icmp.ECHO_REQUEST : icmpv6.ECHO_REQUEST);
}

/** Turns an echo request, or a later fragment of one, into the answer. */
export function echo(packet: Packet, ip: usize, isFirst: bool): void {
  const low = lowOf(ip, SOURCE);
  const high = highOf(ip, SOURCE);
  set(packet, ip, SOURCE, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
  set(packet, ip, DESTINATION, low, high);
  if (isFirst) {
    const isIpv4 = <u32>packet.protocol == <u32>IP_PROTOCOL_ICMP;
    const before: u32 = load<u16>(l4);
    store<u8>(l4, <u8>(isIpv4 ? icmp.ECHO_REPLY : icmpv6.ECHO_REPLY));
    if ((packet.flags & NEEDS_CHECKSUM) == 0) updateIcmp(l4, before, load<u16>(l4));
  }
  ethernet.setDestination(packet.offset, ethernet.source(packet.offset));
  ethernet.setSource(packet.offset, vips.MAC);
  packet.flags |= BALANCED;
  trace.mark(packet, EVENT_ANSWERED, 0, 0, vips.MAC);
}

/** Updates an ICMP checksum after bytes that had the sum `before` were changed. */
function updateIcmp(message: usize, before: u64, after: u64): void {
  const field: u32 = load<u16>(message, 2);
  const sum = <u64>(~field & 0xffff) + <u64>(~checksum.fold(before) & 0xffff) + after;
  store<u16>(message, <u16>checksum.complement(sum), 2);
}

/** Reads the packet that an ICMP error quotes. Reports false if this isn't an error, or if it quotes too little. */
function readQuotation(packet: Packet, ip: usize): bool {
  if (packet.l4 == 0) return false;
  const type = icmp.type(l4);
  if (<u32>packet.protocol == <u32>IP_PROTOCOL_ICMP ? !icmp.isError(type) : !icmpv6.isError(type)) return false;
  const behind = <u32>(l4 - ip) + icmp.LENGTH;
  const length = packet.length - packet.l3;
  return behind < length && transport.read(l4 + icmp.LENGTH, length - behind) && !transport.isLaterFragment();
}

/** Replaces an address in the packet read by `readQuotation`. */
function setQuoted(packet: Packet, source: bool, low: u64, high: u64): void {
  const quoted = l4 + icmp.LENGTH;
  const length = packet.offset + packet.length - <u32>quoted;
  const covered = min(length, transport.offset() + CHECKSUMMED);
  const hasChecksum = transport.offset() + CHECKSUMMED <= length;
  const before = checksum.sum(quoted, covered);
  setAddress(quoted, source, low, high, hasChecksum ? quoted + transport.offset() : 0, transport.protocol(), false);
  if ((packet.flags & NEEDS_CHECKSUM) == 0) updateIcmp(l4, before, checksum.sum(quoted, covered));
}

@inline function isPortUnreachable(packet: Packet): bool {
  return <u32>packet.protocol == <u32>IP_PROTOCOL_ICMP ? icmp.isPortUnreachable(l4) : icmpv6.isPortUnreachable(l4);
}

/** Translates a client's error about an answer of the VIP. Reports false if there is no such flow. */
export function errorToMember(packet: Packet, ip: usize, vip: u32): bool {
  if (!readQuotation(packet, ip)) return false;
  const quoted = l4 + icmp.LENGTH;
  flows.seek(lowOf(quoted, DESTINATION), highOf(quoted, DESTINATION), swapped(transport.ports()), transport.protocol());
  const flow = flows.ofClient(vip, vips.hostOf(ethernet.source(packet.offset)));
  if (flow === null) return false;
  const member = backends.at(flow.backend);
  if (backends.isHost(member)) return translate(packet, ip, fragments.TO_HOST, 0, 0, member.mac, packet.domain);
  setQuoted(packet, SOURCE, member.addressLow, member.addressHigh);
  return translate(packet, ip, fragments.TO_MEMBER, member.addressLow, member.addressHigh, member.mac, backends.domainOf(member));
}

/**
 * Translates an error about a client's packet, sent by the member or by a router on the way to it. Other packets stay as they are. Reports
 * false if the packet was dropped.
 */
export function errorToClient(packet: Packet, ip: usize): bool {
  if (!readQuotation(packet, ip)) return true;
  const quoted = l4 + icmp.LENGTH;
  flows.seek(lowOf(quoted, SOURCE), highOf(quoted, SOURCE), transport.ports(), transport.protocol());
  const flow = flows.ofMember(packet.domain, lowOf(quoted, DESTINATION), highOf(quoted, DESTINATION));
  if (flow === null) return true;
  if (isPortUnreachable(packet)) refuse(flow);
  const vip = vips.at(flow.vip);
  const member = backends.at(flow.backend);
  const isMember = highOf(ip, SOURCE) == member.addressHigh && lowOf(ip, SOURCE) == member.addressLow;
  setQuoted(packet, DESTINATION, vip.addressLow, vip.addressHigh);
  const gateway = vips.gatewayOf(flow.host);
  if (isMember) return translate(packet, ip, fragments.FROM_MEMBER, vip.addressLow, vip.addressHigh, gateway, vip.domain);
  return vip.domain == packet.domain || cross(packet, vip.domain, gateway);
}

/** The client's next datagram may go to another member. If there is no room to take the flow back, it soon expires in the kernel. */
function refuse(flow: flows.Flow): void {
  takeBackFlow(flow);
  flows.refused(flow);
}

/**
 * Handles an error that another host has already translated: the member has no program for a client's flow that came through the gateway of
 * `host`.
 */
export function noteRefusal(packet: Packet, ip: usize, vip: u32, host: u32): void {
  if (!readQuotation(packet, ip) || !isPortUnreachable(packet)) return;
  const quoted = l4 + icmp.LENGTH;
  flows.seek(lowOf(quoted, SOURCE), highOf(quoted, SOURCE), transport.ports(), transport.protocol());
  const flow = flows.ofClient(vip, host);
  if (flow !== null) flows.refused(flow);
}
