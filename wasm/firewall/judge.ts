// Judges packets of sandboxes with limits.
//
// The first packet of a connection is judged, and the connection is remembered (state/connection), so answers pass:
//
//   sandbox ─> others    passes if it belongs to a known connection, or if the sandbox's rules allow it to begin one
//   others ─> sandbox    the same, if the sandbox has rules about callers. Otherwise it passes, and begins a connection, except for TCP
//                        segments other than a SYN: they may belong to one that was refused. The sandbox may only reset those (strays)
//
// The port says which sandbox has sent a frame, whatever addresses the frame has. Callers are known by their addresses. For a sandbox with
// rules about callers, these are checked in each packet against what the control plane knows (sender), because a neighbour can guess the
// ports of a connection. So packets carry nothing extra, and a kernel's VXLAN device can be a peer.
//
// Connections that are open when the rules change are judged again (revise). A sandbox that gets its first rules may exchange datagrams
// that were never judged. The first one that is seen may then be an answer, which mustn't count as opening a connection: its ports tell
// (`isAnswer`).
//
// ARP and neighbour discovery pass. Other floods of these sandboxes are dropped: nobody says who receives them. Sandboxes with rules about
// callers get none (l2-flood), nor ARP or neighbour discovery that claims another station's address.
//
// @ts-nocheck: AssemblyScript's decorators
import { DOMAIN_FLAG_HOST_LISTENS, DOMAIN_FLAG_OWN_SOURCES, PORT_FLAG_HOST, PORT_UPLINK } from "../shared/abi";
import {
  DROP_EGRESS_DENIED, DROP_EGRESS_FRAGMENT, DROP_INGRESS_DENIED, DROP_MEMBER_UNREACHABLE, DROP_SOURCE_FORGED,
} from "../shared/counters";
import { ETHERTYPE_IPV6, IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as mapped from "../wire/mapped";
import * as ndp from "../wire/ndp";
import * as tcp from "../wire/tcp";
import { isNeighborDiscovery } from "../core/classify";
import { drop } from "../core/counters";
import { deservesError, sendProhibited } from "../core/icmp-error";
import { BALANCED, FRAGMENT, FROM_UNDERLAY, ORIGINATED, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import { sendReset } from "../core/tcp-reset";
import * as transport from "../core/transport";
import { room } from "../core/vector";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import * as ports from "../tables/port";
import * as vips from "../tables/vip";
import * as connections from "../state/connection";
import * as fragments from "../state/fragment";
import * as groups from "../state/group";
import * as refusals from "../state/refusal";
import { audit } from "./audit";
import { isError, isIcmp, portsOf, tcpFlagsOf } from "./protocols";
import { isErrorDue } from "./remote-callers";
import { allow, end, isOver, mayGoOn, OF_SENDER } from "./revise";
import { hasBorrowedSource, isFrom, isFromOutside, isTrue, mayAnswer, misleads } from "./sender";
import { noteStray, resetsStray } from "./strays";

/** Distinguish fragments that pass here from fragments that lb has translated. */
const FRAGMENTS_HERE: u32 = 0x10000;
const FRAGMENTS_OF_CALLERS: u32 = 0x20000;
/** The first port that Linux assigns to programs that don't ask for a particular port. Most servers use lower ones. */
const CHOSEN_PORT: u32 = 32768;

/**
 * Reports false if it has dropped the packet. `errors`: the node that sends errors to ports. `toSender`: the node that takes an error to
 * this packet's sender, which may be on another host. `onward`: the packet's next node. `isForLb`: the next node is lb, which calls
 * `arrives` after giving members' answers the address that their client knows.
 */
export function passes(packet: Packet, errors: u32, toSender: u32, onward: u32, isForLb: bool): bool {
  const isDiscovery = isNeighborDiscovery(packet);
  // Only lb gives packets the MAC of VIPs, after this.
  const mayMislead = isDiscovery || ethernet.source(packet.offset) == vips.MAC;
  if (misleadsHost(packet) || (mayMislead && isForClosed(packet) && (!isDiscovery || misleads(packet)))) {
    drop(packet, DROP_SOURCE_FORGED);
    return false;
  }
  const lists: u32 = packet.flags & FROM_UNDERLAY ? 0 : ports.at(packet.port).lists;
  const isFlood = ethernet.isMulticast(packet.offset);
  const receiver = isFlood || isForLb ? 0 : limitedReceiver(packet);
  if (!isFlood && !isDiscovery && (packet.flags & FROM_UNDERLAY) == 0) audit(packet, packet.port, false);
  if ((lists == 0 && receiver == 0) || isDiscovery) return true;
  if ((lists & OF_SENDER) != 0 && isFlood && !isRouterSolicitation(packet)) {
    groups.noteDropped(packet);
    drop(packet, DROP_EGRESS_DENIED);
    return false;
  }
  if (lists != 0 && !isFlood && !mayLeave(packet, lists, errors, onward)) return false;
  return receiver == 0 || mayArrive(packet, receiver, errors, toSender, onward);
}

/** Judges packets that lb forwards to a sandbox, which may have limits. Reports false if it has dropped the packet. */
export function arrives(packet: Packet, errors: u32, toSender: u32, onward: u32): bool {
  const receiver = limitedReceiver(packet);
  if (receiver == 0) return true;
  // The sender knows the sandbox by another address, so it can't get an error.
  if (packet.flags & BALANCED) return mayArrive(packet, receiver, 0, 0, 0);
  return isNeighborDiscovery(packet) || mayArrive(packet, receiver, errors, toSender, onward);
}

/** Call this before lb translates a member's answer, which hides who has sent it. Reports false if it has dropped the packet. */
export function mayTranslateAnswer(packet: Packet): bool {
  if (domains.at(packet.domain).limited == 0 || !hasBorrowedSource(packet) || !isForClosed(packet)) return true;
  drop(packet, DROP_SOURCE_FORGED);
  return false;
}

/** Reports whether the receiver is a local sandbox with rules about callers. */
function isForClosed(packet: Packet): bool {
  return (<u32>ports.at(limitedReceiver(packet)).lists & ~OF_SENDER) != 0;
}

/** The receiver's local port if that has limits; otherwise 0. */
@inline function limitedReceiver(packet: Packet): u32 {
  const place = fdb.find(fdb.keyOf(packet.domain, ethernet.destination(packet.offset)));
  return place === null || place.vtep != 0 || !ports.isJudged(ports.at(place.port)) ? 0 : <u32>place.port;
}

function isRouterSolicitation(packet: Packet): bool {
  if (<u32>packet.ethertype != <u32>ETHERTYPE_IPV6 || packet.protocol != IP_PROTOCOL_ICMPV6 || packet.l4 == 0) return false;
  return icmpv6.type(<usize>packet.offset + packet.l4) == ndp.ROUTER_SOLICITATION;
}

/** Judges a packet from a sandbox with limits. Reports false if it has dropped the packet. */
function mayLeave(packet: Packet, lists: u32, errors: u32, onward: u32): bool {
  if (packet.l3 == 0) return refuse(packet, 0, 0, errors);
  const ip = <usize>packet.offset + packet.l3;
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length)) return refuse(packet, 0, 0, errors);
  // With a forged source, it could fake a connection from a forbidden address and answer it, or make hosts that it may reach send their
  // answers there.
  if ((lists & OF_SENDER) != 0 && !isOwn(packet, lowOf(ip, SOURCE), highOf(ip, SOURCE))) {
    drop(packet, DROP_EGRESS_DENIED);
    return false;
  }
  const protocol = transport.protocol();
  const domain = <u32>packet.domain | FRAGMENTS_HERE;
  if (transport.isLaterFragment()) {
    if (fragments.find(domain, ip, protocol) !== null) return true;
    drop(packet, DROP_EGRESS_FRAGMENT);
    return false;
  }
  const low = lowOf(ip, DESTINATION);
  const high = highOf(ip, DESTINATION);
  if (isIcmp(protocol) && transport.offset() + icmp.LENGTH <= length && isError(protocol, ip + transport.offset())) {
    return answersConnection(packet, ip, length) || refuse(packet, protocol, 0, errors);
  }
  const port: u32 = packet.port;
  const flags = tcpFlagsOf(packet);
  connections.setEnds(port, lowOf(ip, SOURCE), highOf(ip, SOURCE), low, high);
  const known = connections.find(portsOf(ip, length), protocol);
  const isCall = (flags & (tcp.SYN | tcp.ACK)) == tcp.SYN;
  const destination = transport.hasPorts(protocol) ? transport.destination() : 0;
  if (known !== null && isOver(known, isCall)) {
    // The rules allow it, but its member can't be reached. That is no refusal.
    if (mayGoOn(known)) {
      if (flags != 0) end(packet, known, true, errors, onward);
      drop(packet, DROP_MEMBER_UNREACHABLE);
      return false;
    }
    if (flags == 0 || isCall) {
      connections.touch(known, true, 0);
      return refuse(packet, protocol, destination, errors);
    }
    if (end(packet, known, true, errors, onward) && known.begun == connections.BY_SANDBOX) refusals.note(packet, protocol, destination);
    drop(packet, DROP_EGRESS_DENIED);
    return false;
  }
  if (known === null && resetsStray(packet)) return true;
  const answers = known === null && isAnswer(port, protocol);
  const isCalled = answers || (known === null && isEchoReply(packet));
  if (isCalled && !allow(port, lists & ~OF_SENDER, low, high, protocol, answers ? transport.source() : 0)) {
    connections.forbid(connections.begin(connections.BY_CALLER));
    drop(packet, DROP_INGRESS_DENIED);
    return false;
  }
  // A sandbox may answer a connection, but not open one back over the same ports.
  if ((known === null && !answers) || isCall) {
    if (!allow(port, lists & OF_SENDER, low, high, protocol, destination)) return refuse(packet, protocol, destination, errors);
  }
  const asked = ethernet.destination(packet.offset);
  if (known === null) {
    connections.begin(isCalled ? connections.BY_CALLER : connections.BY_SANDBOX, asked);
  } else {
    connections.touch(known, true, flags);
    if (isCall) known.begun = connections.BY_SANDBOX;
    if (known.begun == connections.BY_SANDBOX) connections.setAsked(known, asked);
  }
  if (packet.flags & FRAGMENT) fragments.remember(domain, ip, protocol, fragments.AS_IT_IS, 0, 0, 0, 0);
  return true;
}

/** Reports whether the datagram that `transport` has read seems to answer a datagram from before the sandbox's first rules. */
function isAnswer(port: u32, protocol: u32): bool {
  return protocol == <u32>IP_PROTOCOL_UDP && ports.mayAnswerOld(port) && transport.source() < CHOSEN_PORT &&
    transport.destination() >= CHOSEN_PORT;
}

/** A reply never opens a connection of the sandbox, on which a forbidden ping could go on. */
function isEchoReply(packet: Packet): bool {
  if (packet.l4 == 0 || !isIcmp(packet.protocol)) return false;
  return icmp.type(<usize>packet.offset + packet.l4) == (packet.protocol == IP_PROTOCOL_ICMP ? icmp.ECHO_REPLY : icmpv6.ECHO_REPLY);
}

/** Reports whether the sandbox has the address. Behind an uplink, routers give it IPv6 addresses that the control plane doesn't know. */
function isOwn(packet: Packet, low: u64, high: u64): bool {
  const owner = neighbors.find(packet.domain, low, high);
  if (owner != 0) return owner == ethernet.source(packet.offset);
  return domains.at(packet.domain).uplink != 0 && !mapped.isIpv4(low, high);
}

/** Reports whether the packet goes from a sandbox to a host that relies on its source, and that is another sandbox's address. */
@inline function misleadsHost(packet: Packet): bool {
  return (domains.at(packet.domain).flags & (DOMAIN_FLAG_OWN_SOURCES | DOMAIN_FLAG_HOST_LISTENS)) != 0 && isForgedForHost(packet);
}

function isForgedForHost(packet: Packet): bool {
  if (packet.l3 == 0 || (packet.flags & FROM_UNDERLAY) != 0 || (ports.at(packet.port).flags & PORT_FLAG_HOST) != 0) return false;
  const place = fdb.find(fdb.keyOf(packet.domain, ethernet.destination(packet.offset)));
  // Floods reach the host too.
  if (place !== null && (place.vtep != 0 || (ports.at(place.port).flags & PORT_FLAG_HOST) == 0)) return false;
  return hasBorrowedSource(packet);
}

/** Reports whether the ICMP error quotes a packet that the sandbox received on a known connection. */
function answersConnection(packet: Packet, ip: usize, length: u32): bool {
  return quotedConnection(packet.port, false, ip, length) !== null;
}

/** Reports whether the ICMP error quotes a packet that the receiver has sent, and comes from the other end or from a router on the way. */
function concernsConnection(packet: Packet, receiver: u32, ip: usize, length: u32): bool {
  const known = quotedConnection(receiver, true, ip, length);
  return known !== null && (isFromOutside(packet) || isFromOtherEnd(packet, known));
}

/** Reports whether the sender may send on a connection of a sandbox with rules about callers. */
@inline function isFromOtherEnd(packet: Packet, known: connections.Connection): bool {
  if ((packet.flags & ORIGINATED) != 0 || packet.port == known.port) return true;
  if (known.begun != connections.BY_SANDBOX) return isTrue(packet, known.remoteLow, known.remoteHigh);
  return mayAnswer(packet, known.remoteLow, known.remoteHigh, connections.askedOf(known));
}

/** The allowed connection that an error to or from the sandbox behind `port` quotes. `hasSent`: the sandbox sent the quoted packet. */
function quotedConnection(port: u32, hasSent: bool, ip: usize, length: u32): connections.Connection | null {
  const behind = transport.offset() + icmp.LENGTH;
  const quoted = ip + behind;
  if (!transport.read(quoted, length - behind)) return null;
  const own = hasSent ? SOURCE : DESTINATION;
  connections.setEnds(port, lowOf(quoted, own), highOf(quoted, own), lowOf(quoted, !own), highOf(quoted, !own));
  const both = portsOf(quoted, length - behind);
  const known = connections.find(hasSent ? both : swapped(both), transport.protocol());
  return known !== null && !isOver(known, false) ? known : null;
}

/** Judges a packet to a sandbox with limits, and records it to let the answer pass. Reports false if it has dropped the packet. */
function mayArrive(packet: Packet, receiver: u32, errors: u32, toSender: u32, onward: u32): bool {
  audit(packet, receiver, true);
  if (ports.at(receiver).lists == 0) return true;
  const lists: u32 = ports.at(receiver).lists & ~OF_SENDER;
  if (packet.l3 == 0) return lists == 0 || refuseCaller(packet, toSender);
  const ip = <usize>packet.offset + packet.l3;
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length)) return lists == 0 || refuseCaller(packet, toSender);
  const protocol = transport.protocol();
  const domain = <u32>packet.domain | FRAGMENTS_OF_CALLERS;
  if (transport.isLaterFragment()) {
    if (lists == 0) return true;
    const first = fragments.find(domain, ip, protocol);
    return (first !== null && isFrom(packet, first.mac)) || refuseCaller(packet, toSender);
  }
  if (isIcmp(protocol) && (transport.offset() + icmp.LENGTH > length || isError(protocol, ip + transport.offset()))) {
    return lists == 0 || concernsConnection(packet, receiver, ip, length) || refuseCaller(packet, toSender);
  }
  const flags = tcpFlagsOf(packet);
  const low = lowOf(ip, SOURCE);
  const high = highOf(ip, SOURCE);
  const destination = transport.hasPorts(protocol) ? transport.destination() : 0;
  connections.setEnds(receiver, lowOf(ip, DESTINATION), highOf(ip, DESTINATION), low, high);
  const known = connections.find(swapped(portsOf(ip, length)), protocol);
  const isCall = (flags & (tcp.SYN | tcp.ACK)) == tcp.SYN;
  if (lists != 0 && known !== null && !isFromOtherEnd(packet, known)) return refuseCaller(packet, toSender);
  if (known !== null && isOver(known, isCall)) {
    // The member learns of the end from what the sandbox sends: a reset to the VIP has yet to pass lb.
    if (mayGoOn(known)) return refuseCaller(packet, 0, DROP_MEMBER_UNREACHABLE);
    const reason = known.begun == connections.BY_SANDBOX ? DROP_EGRESS_DENIED : DROP_INGRESS_DENIED;
    if (flags == 0 || isCall) {
      connections.touch(known, false, 0);
      return refuseCaller(packet, toSender, reason);
    }
    // Clients of a service learn of the end from what the sandbox sends.
    if (onward != 0) end(packet, known, false, errors, onward);
    drop(packet, reason);
    return false;
  }
  // The other end may answer the sandbox's connection, but not open one back over the same ports. A sandbox always reaches itself.
  const isItself = <u32>packet.port == receiver;
  if (lists != 0 && (known === null || isCall) && !isItself) {
    if (!isTrue(packet, low, high) || !allow(receiver, lists, low, high, protocol, destination)) return refuseCaller(packet, toSender);
  }
  const by = isItself ? connections.BY_ITSELF : connections.BY_CALLER;
  if (known !== null) {
    if (isCall && connections.hasEnded(known)) known.begun = by;
    connections.touch(known, false, flags);
  } else if (lists != 0 || protocol != <u32>IP_PROTOCOL_TCP || isCall) {
    connections.begin(by);
  } else {
    noteStray(packet, receiver);
  }
  if (lists != 0 && (packet.flags & FRAGMENT) != 0) {
    fragments.remember(domain, ip, protocol, fragments.AS_IT_IS, 0, 0, ethernet.source(packet.offset), 0);
  }
  return true;
}

/** Drops the packet and notifies its sender where that is useful. `destination`: a port. Always reports false. */
function refuse(packet: Packet, protocol: u32, destination: u32, errors: u32): bool {
  // A reset is the late end of a connection, and no attempt to reach somebody.
  if (tell(packet, errors) && (tcpFlagsOf(packet) & tcp.RST) == 0) refusals.note(packet, protocol, destination);
  drop(packet, DROP_EGRESS_DENIED);
  return false;
}

/** The same for a packet to a sandbox. `toSender`: 0 if the sender can't get an error. */
function refuseCaller(packet: Packet, toSender: u32, reason: u32 = DROP_INGRESS_DENIED): bool {
  if (toSender != 0 && ports.at(limitedReceiver(packet)).silent == 0) tellCaller(packet, toSender);
  if (reason == <u32>DROP_INGRESS_DENIED) refusals.noteCaller(packet, limitedReceiver(packet));
  drop(packet, reason);
  return false;
}

/** Only sandboxes are notified, here or on other hosts, so nobody outside learns what is here. */
function tellCaller(packet: Packet, toSender: u32): void {
  const sender = ports.at(packet.port);
  if (packet.flags & FROM_UNDERLAY) {
    if (deservesError(packet, 0) && room(toSender) != 0 && isErrorDue(packet)) sendRefusal(packet, toSender);
  } else if (sender.kind != PORT_UPLINK && (sender.flags & PORT_FLAG_HOST) == 0) {
    tell(packet, toSender);
  }
}

/** Tells the sender with an ICMP error or a reset that the packet was refused, unless its port is silent. Reports whether one was due. */
export function tell(packet: Packet, errors: u32): bool {
  if (!deservesError(packet, 0) || room(errors) == 0 || !ports.takeErrorAllowance(packet.port)) return false;
  if (ports.at(packet.port).silent == 0) sendRefusal(packet, errors);
  return true;
}

function sendRefusal(packet: Packet, errors: u32): void {
  const flags = tcpFlagsOf(packet);
  if ((flags & (tcp.ACK | tcp.SYN | tcp.RST)) == tcp.ACK) sendReset(errors, packet, <usize>packet.offset + packet.l4);
  else if ((flags & tcp.RST) == 0) sendProhibited(errors, packet);
}
