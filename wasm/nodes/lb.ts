// lb: balances load. It sends packets to a VIP to one of the members behind it, and gives their answers the VIP's address.
//
//   client ─ to the VIP ─> lb ─ to the member ─> l2-forward
//   member ─ to the client ─> lb ─ from the VIP ─> l2-forward
//
// in   frames of bridge domains that have VIPs or their members, from l2-learn and neighbor-proxy. Those to a VIP are sent to the VIPs' MAC
// out  l2-forward; port-output (errors and resets to a client whose VIP has no members, or is gone); vxlan-encap (errors for a
//      client on another host that the receiver's rules refuse)
// not  here: which member has a flow (state/flow), how a new flow gets a member (tables/backend), ARP and neighbour discovery, what exactly
//      changes in a packet (balance/translate, balance/icmp)
//
// Both translations happen on the client's host. So members need no settings: programs that bind one address, VMs and containers all serve,
// and they see the client's own address. A member on another host gets ordinary frames.
//
// - Fragments: the first one has the ports. The later ones are translated like it (state/fragment).
// - ICMP errors are translated with the packet that they quote.
// - The engine itself answers pings of a VIP.
// - While the members of a service sleep, the first packets of new connections wait for them (state/held).
// - A member that refuses a TCP connection, because its program has just ended, is passed over: the SYN immediately goes to another. If a
//   member is silent, the client's next SYN does.
// - A member may connect to its own service and be chosen itself. Its kernel would drop a packet from its own address, so the VIP becomes
//   the source, and the answer comes back here.
//
// Routing mesh: all hosts of a cluster have the VIP in one domain, so clients may use any of them. Each host's kernel has a gateway in that
// domain, whose MAC contains the host's number. Members are in other domains. They send their answers to the kernel, but lb takes these out
// before.
//
//   host by which the client comes                      host with members
//   kernel ─ C to VIP ─> lb ─ unchanged, to gateway ═════> lb ─ C to member ─> member
//   kernel <─ VIP to C ─ lb <══ unchanged, to gateway ═ lb <─ member to C ─ member
//
// The second host chooses among its own members only, so no packet goes round in circles. A flow remembers the gateway by which it came.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  BALANCED_AFTER_REFUSAL, BALANCED_AFTER_SILENCE, BALANCED_BY_FLOW, BALANCED_BY_HASH, EVENT_BALANCED, EVENT_FROM_BACKEND, EVENT_FROM_HOST,
  VIP_FLAG_AFFINITY,
} from "../shared/abi";
import {
  DROP_VIP_FRAGMENT, DROP_VIP_LATE, DROP_VIP_PORT_IN_USE, DROP_VIP_REFUSED, DROP_VIP_UNKNOWN, DROP_VIP_WITHOUT_MEMBERS,
} from "../shared/counters";
import { NODE_L2_FORWARD, NODE_LB, NODE_PORT_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as tcp from "../wire/tcp";
import { drop } from "../core/counters";
import { deservesError, sendUnreachable } from "../core/icmp-error";
import { FROM_UNDERLAY, Packet, TRACED } from "../core/packet";
import { DESTINATION, highOf, l4, lowOf, ports, readTransport, SOURCE, swapped, tcpFlags } from "../core/rewrite";
import { sendReset } from "../core/tcp-reset";
import * as trace from "../core/trace";
import { clear, forward, packetAt, room, waiting } from "../core/vector";
import { arrives, mayTranslateAnswer } from "../firewall/judge";
import { isError } from "../firewall/protocols";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as flows from "../state/flow";
import * as fragments from "../state/fragment";
import * as held from "../state/held";
import * as portTable from "../tables/port";
import * as syns from "../state/syn";
import * as vips from "../tables/vip";
import { echo, errorToClient, errorToMember, isEchoRequest, isIcmp, noteRefusal } from "../balance/icmp";
import { claim, takeBackDirect, takeBackFlow } from "../balance/taken";
import { translate } from "../balance/translate";

export function lb(): void {
  const n = waiting(NODE_LB);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_LB, i);
    const frame: usize = packet.offset;
    const isPlain = <u32>packet.l3 == ethernet.LENGTH; // IP without VLAN tags, which belong to the stations
    const destination = ethernet.destination(frame);
    if (destination == vips.MAC) {
      if (!isPlain) {
        drop(packet, DROP_VIP_UNKNOWN);
        continue;
      }
      if (!fromClient(packet)) continue;
    } else if (isPlain && !ethernet.isMulticast(frame)) {
      const isMesh = (packet.flags & FROM_UNDERLAY) != 0 && vips.isGateway(destination);
      if (!(isMesh ? fromHost(packet, destination) : fromStation(packet))) continue;
    }
    handOn(packet);
  }
  clear(NODE_LB);
}

/** Sends the packet to l2-forward, unless its receiver's rules forbid it. */
@inline function handOn(packet: Packet): void {
  if (domains.at(packet.domain).limited != 0) {
    const toSender = (packet.flags & FROM_UNDERLAY) != 0 ? NODE_VXLAN_ENCAP : NODE_PORT_OUTPUT;
    if (!arrives(packet, NODE_PORT_OUTPUT, toSender, NODE_L2_FORWARD)) return;
  }
  forward(NODE_L2_FORWARD, packet);
}

// All functions below report false if they have dropped the packet.

// ── to a VIP ──

function fromClient(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  const vip = vips.find(packet.domain, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
  if (vip != 0) return toVip(packet, ip, vip);
  // Clients remember the VIPs' MAC for a while after a service is removed.
  readTransport(packet, ip);
  return refuse(packet, DROP_VIP_UNKNOWN);
}

function toVip(packet: Packet, ip: usize, vip: u32): bool {
  const hasPorts = readTransport(packet, ip);
  if (isIcmp(packet.protocol)) return icmpToVip(packet, ip, vip, hasPorts);
  if (!hasPorts) return continueFragment(packet, ip);

  const low = lowOf(ip, SOURCE);
  const high = highOf(ip, SOURCE);
  const looped = vips.at(vip).loops != 0 ? loopOf(packet, vip, low, high) : null;
  if (looped !== null) return answerItself(packet, ip, looped);
  const host = vips.hostOf(ethernet.source(packet.offset));
  flows.seek(low, high, ports, packet.protocol);
  let flow = flows.ofClient(vip, host);
  const isTcp = <u32>packet.protocol == <u32>IP_PROTOCOL_TCP;
  if (vips.holdS(vip) != 0 && needsServing(flow, isTcp) && !backends.serves(vip, held.takersOf(packet))) {
    held.hold(packet, vip, low, high, ports);
    return false;
  }
  let why: u32 = BALANCED_BY_FLOW;
  if (flow === null || flows.mayMove(flow, tcpFlags)) {
    const isNew = flow === null || flows.hasEnded(flow);
    const backend = choose(packet, vip, host, flow === null || isNew ? 0 : flow.backend);
    if (backend == 0) return false;
    if (flow !== null && !isNew && isTcp && backends.takesConnections(flow.backend)) backends.missed(flow.backend);
    if (flow === null || isNew || <u32>flow.backend != backend) {
      if ((flow !== null && !takeBackFlow(flow)) || !takeBackDirect(backend, low, high, ports, packet.protocol)) {
        drop(packet, DROP_VIP_PORT_IN_USE);
        return false;
      }
      flow = flows.begin(vip, backend, host, flow);
      flows.note(flow);
      why = isNew ? BALANCED_BY_HASH : BALANCED_AFTER_SILENCE;
    }
  }
  if ((tcpFlags & (tcp.SYN | tcp.ACK)) == tcp.SYN) syns.keep(packet);
  return toBackend(packet, ip, flow, why);
}

/** Reports whether the client's packet needs a member that serves. Any datagram does, because it would be lost at one that has stopped. */
function needsServing(flow: flows.Flow | null, isTcp: bool): bool {
  return !isTcp || ((tcpFlags & (tcp.SYN | tcp.ACK)) == tcp.SYN && (flow === null || flows.mayMove(flow, tcpFlags)));
}

/** Sends a client's packet, which `readTransport` has read, to the backend of its flow. */
function toBackend(packet: Packet, ip: usize, flow: flows.Flow, why: u32): bool {
  flows.touch(flow, false, tcpFlags);
  const member = backends.at(flow.backend);
  const packets = <u64>packet.followers + 1;
  member.toPackets += packets;
  member.toBytes += packets * packet.length;
  const domain = backends.isHost(member) ? <u32>packet.domain : backends.domainOf(member);
  if (packet.flags & TRACED) {
    const place = backends.isHost(member) ? member.mac : domain == <u32>packet.domain ? 0 : <u64>domain;
    trace.mark(packet, EVENT_BALANCED, flow.backend, why, place);
  }
  let kind = fragments.TO_MEMBER;
  if (backends.isHost(member)) {
    kind = fragments.TO_HOST;
  } else if (member.addressHigh == flow.clientHigh && member.addressLow == flow.clientLow && domain == <u32>packet.domain) {
    kind = fragments.LOOP;
    vips.at(flow.vip).loops = 1;
  }
  return translate(packet, ip, kind, member.addressLow, member.addressHigh, member.mac, domain);
}

/**
 * Chooses a member for the client's flow, for which flows.seek was called. `silent`: the flow's current member if it doesn't answer, or 0.
 * It keeps the flow if there is no other member. Returns 0 if the packet was dropped.
 */
function choose(packet: Packet, vip: u32, host: u32, silent: u32): u32 {
  const isFromHost = (packet.flags & FROM_UNDERLAY) != 0;
  // Departing members still serve, and the other host may not know yet that they are leaving.
  const among = !isFromHost ? backends.ANYWHERE : backends.serves(vip, backends.HERE) ? backends.HERE : backends.LEAVING;
  if (silent != 0 && among == backends.LEAVING) return silent;
  const hash = flows.choiceHash((<u32>vips.at(vip).flags & VIP_FLAG_AFFINITY) != 0);
  let passed = silent;
  for (let tries: u32 = 0; tries < flows.WAYS; tries++) {
    const backend = backends.choose(vip, hash, among, passed);
    if (backend == 0) break;
    if (host == 0 || claim(backend, host)) return backend;
    passed = backend;
  }
  if (silent != 0 && backends.at(silent).weight != 0) return silent;
  refuse(packet, passed == silent ? DROP_VIP_WITHOUT_MEMBERS : DROP_VIP_PORT_IN_USE);
  return 0;
}

/**
 * Sends the client's SYN to another backend after its current one answered with the reset `refusal`. Reports false if there is no other
 * backend. Then the client must get the reset. flows.seek was called for the flow.
 */
function redirect(refusal: Packet, flow: flows.Flow): bool {
  if (l4 == 0) return false;
  const kept = syns.refusedBy(l4, flow);
  if (kept === null) return false;
  const vip: u32 = flow.vip;
  const host: u32 = flow.host;
  const hash = flows.choiceHash((<u32>vips.at(vip).flags & VIP_FLAG_AFFINITY) != 0);
  const among = (kept.flags & FROM_UNDERLAY) != 0 ? backends.HERE : backends.ANYWHERE;
  const backend = backends.chooseNext(vip, hash, among, flow.backend, flows.refusals(flow));
  if (backend == 0 || (host != 0 && !claim(backend, host))) return false;
  if (!takeBackFlow(flow) || !takeBackDirect(backend, flow.clientLow, flow.clientHigh, flow.ports, flow.protocol)) return false;
  const packet = syns.repeated(kept, refusal);
  if (packet === null) return false;
  drop(refusal, DROP_VIP_REFUSED);
  flows.redirect(flow, backend);
  const ip = <usize>packet.offset + packet.l3;
  readTransport(packet, ip);
  // It replaces the refusal among the packets for l2-forward.
  if (toBackend(packet, ip, flow, BALANCED_AFTER_REFUSAL)) handOn(packet);
  return true;
}

/** Returns the flow if a packet to the VIP is the answer of a member that had connected to itself. */
function loopOf(packet: Packet, vip: u32, low: u64, high: u64): flows.Flow | null {
  flows.seek(low, high, swapped(ports), packet.protocol);
  const flow = flows.ofClient(vip, 0);
  if (flow === null) return null;
  const member = backends.at(flow.backend);
  return member.addressHigh == high && member.addressLow == low ? flow : null;
}

function answerItself(packet: Packet, ip: usize, flow: flows.Flow): bool {
  if (flows.isRefusal(flow, tcpFlags) && redirect(packet, flow)) return false;
  flows.touch(flow, true, tcpFlags);
  return translate(packet, ip, fragments.LOOP, flow.clientLow, flow.clientHigh, backends.at(flow.backend).mac, packet.domain);
}

function continueFragment(packet: Packet, ip: usize): bool {
  const first = fragments.find(packet.domain, ip, packet.protocol);
  if (first !== null) return translate(packet, ip, first.kind, first.addressLow, first.addressHigh, first.mac, first.domain);
  drop(packet, DROP_VIP_FRAGMENT);
  return false;
}

function icmpToVip(packet: Packet, ip: usize, vip: u32, isFirst: bool): bool {
  if (!isFirst || isEchoRequest(packet)) {
    echo(packet, ip, isFirst);
    return true;
  }
  if (errorToMember(packet, ip, vip)) return true;
  drop(packet, DROP_VIP_UNKNOWN);
  return false;
}

/**
 * Drops a packet that no member can accept, and notifies its sender. `readTransport` has read the packet. A SYN from another host gets a
 * reset if no member is here. That host then gives it to a member elsewhere (answerOfHost).
 */
function refuse(packet: Packet, reason: u32): bool {
  const isFromHost = (packet.flags & FROM_UNDERLAY) != 0;
  if (deservesError(packet, 0) && room(NODE_PORT_OUTPUT) != 0 && portTable.takeErrorAllowance(packet.port)) {
    const kind = l4 == 0 ? 0 : tcpFlags & (tcp.ACK | tcp.SYN | tcp.RST);
    // With other reasons, the client's next SYN may get through here.
    const isForOthers = isFromHost && kind == tcp.SYN && reason == DROP_VIP_WITHOUT_MEMBERS;
    // The reset replaces the packet among those for l2-forward.
    if (kind == tcp.ACK || isForOthers) sendReset(isFromHost ? NODE_L2_FORWARD : NODE_PORT_OUTPUT, packet, l4);
    else if ((tcpFlags & tcp.RST) == 0 && !isFromHost) sendUnreachable(NODE_PORT_OUTPUT, packet);
  }
  drop(packet, reason);
  return false;
}

/** Refuses a packet that has waited for a member in vain. */
export function refuseHeld(packet: Packet, reason: u32): void {
  readTransport(packet, <usize>packet.offset + packet.l3);
  refuse(packet, reason);
}

// ── from a member ──

/** Gives a member's answer the VIP's address. Other packets stay as they are. */
function fromStation(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  const hasPorts = readTransport(packet, ip);
  if (isIcmp(packet.protocol)) {
    const mayBeAnswer = packet.l4 != 0 && isError(packet.protocol, l4);
    return (!mayBeAnswer || mayTranslateAnswer(packet)) && errorToClient(packet, ip);
  }
  if (!hasPorts) {
    const first = fragments.find(packet.domain, ip, packet.protocol);
    if (first === null || first.kind != fragments.FROM_MEMBER) return true;
    return mayTranslateAnswer(packet) && translate(packet, ip, first.kind, first.addressLow, first.addressHigh, first.mac, first.domain);
  }
  if (!mayPassVip(packet, ip)) return false;
  flows.seek(lowOf(ip, DESTINATION), highOf(ip, DESTINATION), swapped(ports), packet.protocol);
  const flow = flows.ofMember(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE));
  if (flow === null || flows.isDirect(flow)) return true;
  if (!mayTranslateAnswer(packet)) return false;
  if (flows.isRefusal(flow, tcpFlags) && redirect(packet, flow)) return false;
  flows.touch(flow, true, tcpFlags);
  const member = backends.at(flow.backend);
  const packets = <u64>packet.followers + 1;
  backends.answered(member, packets, packets * packet.length);
  const vip = vips.at(flow.vip);
  const gateway = vips.gatewayOf(flow.host);
  trace.mark(packet, EVENT_FROM_BACKEND, flow.backend, 0, vip.domain == packet.domain ? 0 : gateway);
  return translate(packet, ip, fragments.FROM_MEMBER, vip.addressLow, vip.addressHigh, gateway, vip.domain);
}

/**
 * A client may connect to a member directly, from the same port as a flow to the VIP. Records that, or refuses the packet: the member
 * couldn't tell a new TCP connection from the open one.
 */
function mayPassVip(packet: Packet, ip: usize): bool {
  if (<u32>packet.protocol == <u32>IP_PROTOCOL_TCP && (tcpFlags & (tcp.SYN | tcp.ACK)) != tcp.SYN) return true;
  flows.seek(lowOf(ip, SOURCE), highOf(ip, SOURCE), ports, packet.protocol);
  const flow = flows.ofMember(packet.domain, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
  if (flow === null || flows.isDirect(flow) || (takeBackFlow(flow) && flows.giveWay(flow))) return true;
  return refuse(packet, DROP_VIP_PORT_IN_USE);
}

// ── from another host ──

/** Sends a client's packet to a member on this host. Records answers of other hosts' members, but leaves them as they are. */
function fromHost(packet: Packet, gateway: u64): bool {
  const ip = <usize>packet.offset + packet.l3;
  const place = fdb.find(fdb.keyOf(packet.domain, gateway));
  if (place === null || place.vtep != 0) return true; // flooded by a host that doesn't know the gateway's location: l2-forward drops it
  const vip = vips.find(packet.domain, lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
  if (vip != 0) return toVip(packet, ip, vip);
  const answering = vips.find(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE));
  if (answering != 0) return answerOfHost(packet, ip, answering, vips.hostOf(gateway));
  if (!vips.isGateway(ethernet.source(packet.offset))) return fromStation(packet);
  // The other host knows a VIP that this host doesn't know yet, or has forgotten. The kernel would try to route the packet.
  readTransport(packet, ip);
  return refuse(packet, DROP_VIP_UNKNOWN);
}

function answerOfHost(packet: Packet, ip: usize, vip: u32, host: u32): bool {
  const hasPorts = readTransport(packet, ip);
  if (isIcmp(packet.protocol)) noteRefusal(packet, ip, vip, host);
  if (isIcmp(packet.protocol) || !hasPorts) return true;
  flows.seek(lowOf(ip, DESTINATION), highOf(ip, DESTINATION), swapped(ports), packet.protocol);
  const flow = flows.ofClient(vip, host);
  if (flow === null) return true;
  const member = backends.at(flow.backend);
  if ((tcpFlags & (tcp.SYN | tcp.RST)) != 0 && !isBehind(packet, member.mac)) {
    // The flow has moved because this host was silent. The client must not connect to both members.
    drop(packet, DROP_VIP_LATE);
    return false;
  }
  if (flows.isRefusal(flow, tcpFlags) && redirect(packet, flow)) return false;
  if ((tcpFlags & tcp.RST) != 0 && tcp.isWithoutProgram(l4)) {
    // A member may be back when the client retries a second later.
    drop(packet, DROP_VIP_WITHOUT_MEMBERS);
    return false;
  }
  flows.touch(flow, true, tcpFlags);
  const packets = <u64>packet.followers + 1;
  backends.answered(member, packets, packets * packet.length);
  trace.mark(packet, EVENT_FROM_HOST, flow.backend, 0, 0);
  return true;
}

/** Reports whether the packet came from the host with this gateway. */
function isBehind(packet: Packet, gateway: u64): bool {
  const place = fdb.find(fdb.keyOf(packet.domain, gateway));
  return place !== null && place.vtep == packet.vtep;
}
