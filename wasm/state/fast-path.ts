// The fast path: what the engine hands over to the kernel. Programs there (native/bpf/forward.c) repeat what the engine has just done with
// a packet for the flow's next ones, and leave to the engine whatever they can't know.
//
//   gro ──────────> mayLeave ─┐
//   gro ──────────> mayEnter ─┼─> FAST_LOG ─ flush ─> the kernel's table of flows
//   vxlan-encap ──> mayGoOut ─┘
//
// These functions name what may leave, and not what stays, so a new feature of the engine stays until somebody has thought about it. A flow
// may leave if its verdict depends on nothing but
//
//   the flow      what the program compares: receiving port, both MACs, IP addresses, protocol, ports, and the length with the MTU
//   the tables    the control plane raises the domain's generation before it changes them, which takes its flows back
//
// That leaves out what the engine learns by itself and what follows from the clock:
//
//   ports             TAPs without modes of macvlan, and no machines
//   bridge domains    without an uplink
//   services          flows to their members and the answers, which the kernel translates like the engine (state/original). They are
//                     taken back when the client's packets go to another member, or when the client calls a member directly over the
//                     same ports (balance/taken). A flow of the routing mesh is in two domains, and depends on both
//   other hosts       reached over IPv4, by a path whose MTU isn't in doubt. None of the flow's domains is encrypted
//   MACs              of this host's sandboxes, pinned to their ports. Learned ones move and age without a change of tables
//   addresses         the sender's own, where the host relies on them. What is only added to the tables takes back no flows
//   observers         none: each capture and trace must see all packets that it asked for. Watches add the kernel's figures, and get
//                     a packet of each flow when they begin, because the domain's generation is raised
//
// Sandboxes may have limits: their rules judge the packet that opens a connection, and others pass because the connection is known
// (state/connection). It is remembered for longer than the kernel knows its flows. The control plane raises the generation before rules
// change, so the first packet after that is judged by the new ones.
//
// The echo requests of one ping are a flow, and so are the replies.
//
// A TCP flow leaves with its SYN, when no other segments are under way that later ones could overtake. The engine may have lowered the
// SYN's MSS. That isn't repeated, because the engine gets each SYN that may need it. It only gets FIN and RST if it keeps state for the
// connection.
//
// If it keeps none, and no table has looked at the ports, one record is for all TCP from that address to the other, like a megaflow of Open
// vSwitch. Further connections then never reach the engine. That rules out allowlists and services: after a change, the engine has to know
// who opened each connection, and which member has it. It also rules out audit mode and watches, which report every connection.
//
// in   packets that gro is about to send, unless a fault is on their way
// out  at most one record for each flow and batch; native ignores those whose ports it can't connect
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_CLAMP_MSS, DOMAIN_FLAG_ENCRYPTED, DOMAIN_FLAG_HAS_VNI, DOMAIN_FLAG_OWN_SOURCES, FAST_ANY_PORTS, FAST_AS_IT_IS, FAST_BACKEND,
  FAST_CHANGE, FAST_COOKIE, FAST_DESTINATION, FAST_DOMAIN, FAST_FROM_MEMBER, FAST_GENERATION, FAST_HEADER_LENGTH, FAST_IS_IPV6,
  FAST_LENGTH, FAST_MACS, FAST_MAY_END, FAST_MTU, FAST_NEW_ADDRESS, FAST_NEW_MACS, FAST_PORT, FAST_PROTOCOL, FAST_REMOTE, FAST_SOURCE,
  FAST_TAKEN_BACK, FAST_TO_PORT, FAST_TRANSPORT_PORTS, FAST_UDP_PORT, FAST_VIP_DOMAIN, FAST_VIP_GENERATION, FAST_VNI, FDB_FLAG_STATIC,
  PORT_FLAG_CAPTURE, PORT_FLAG_HOST, PORT_FLAG_ISOLATED, PORT_FLAG_NO_FLOOD, PORT_FLAG_NO_UDP_GSO, PORT_TAP, PORT_UNDERLAY,
} from "../shared/abi";
import { FAST_FLOWS, FAST_FLOWS_LENGTH, FAST_LOG, FAST_LOG_LENGTH } from "../shared/layout";
import { FAST_LOG_MAX, FAST_MAX } from "../shared/limits";
import { ETHERTYPE_IPV4, IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as mapped from "../wire/mapped";
import * as tcp from "../wire/tcp";
import * as capture from "../core/capture";
import { BALANCED, CHECKSUM_GOOD, CROSSED, FROM_UNDERLAY, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "../core/rewrite";
import * as trace from "../core/trace";
import * as watch from "../core/watch";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import { frameMax } from "../tables/path";
import * as ports from "../tables/port";
import * as vteps from "../tables/vtep";
import * as original from "./original";

if (FAST_HEADER_LENGTH + FAST_LOG_MAX * FAST_LENGTH > FAST_LOG_LENGTH) ERROR("FAST_LOG outgrows its region");

/** Checksums may be unfinished: the frame keeps its description in the kernel. state/original decides about lb's flags. */
const PACKET_FLAGS: u32 = NEEDS_CHECKSUM | CHECKSUM_GOOD | BALANCED | CROSSED;
/** Isolated ports may exchange what links allow, and these go by protocol and ports. */
const PORT_FLAGS: u32 = PORT_FLAG_HOST | PORT_FLAG_ISOLATED | PORT_FLAG_CAPTURE | PORT_FLAG_NO_FLOOD | PORT_FLAG_NO_UDP_GSO;
const SLOTS: u32 = FAST_FLOWS_LENGTH / 4;

let enabled = false;

export function enable(on: bool): void {
  enabled = on;
  if (!on) store<u32>(FAST_LOG, 0);
}

/** Reports whether flows are handed over. */
@inline export function areWanted(): bool {
  return enabled && !trace.armed();
}

@inline function slotOf(packet: Packet): usize {
  return <usize>FAST_FLOWS + <usize>((packet.flow >> 8 & (SLOTS - 1)) << 2);
}

/** Never 0, which marks a free slot. */
@inline function keyOf(packet: Packet): u32 {
  return packet.flow | 1;
}

/** Reports whether the packet's flow has no record in this batch. Flows that share a slot may get several. */
@inline export function isNew(packet: Packet): bool {
  return load<u32>(slotOf(packet)) != keyOf(packet);
}

export function startBatch(): void {
  if (enabled) memory.fill(FAST_FLOWS, 0, FAST_FLOWS_LENGTH);
}

/** Reports whether the kernel may forward the packet's flow to `packet.toPort`, where gro is about to send it. */
export function mayLeave(packet: Packet): bool {
  if (!isPlain(packet, PACKET_FLAGS) || !isSimple(packet)) return false;
  return isFromSandbox(packet) && isForSandbox(packet) && (!isHostGuarded(packet) || isOwnSource(packet)) && !isCaptured(packet);
}

/** The same for a packet from another host. */
export function mayEnter(packet: Packet): bool {
  if (packet.vtep == 0 || !isPlain(packet, PACKET_FLAGS | FROM_UNDERLAY) || !isSimple(packet) || isEncrypted()) return false;
  return (
    ports.at(packet.port).kind == PORT_UNDERLAY && vteps.isIpv4(packet.vtep) &&
    isBehind(original.firstDomain, original.station, packet.vtep) && isForSandbox(packet) && !isCaptured(packet)
  );
}

/** Reports whether the kernel may forward the packet's flow to `packet.toVtep`. */
export function mayGoOut(packet: Packet): bool {
  if (!isPlain(packet, PACKET_FLAGS) || !isSimple(packet) || isEncrypted()) return false;
  const vtep = vteps.at(packet.toVtep);
  if (!vteps.isIpv4(packet.toVtep) || vteps.isInDoubt(packet.toVtep)) return false;
  return (
    isFromSandbox(packet) && isBehind(packet.domain, ethernet.destination(packet.offset), packet.toVtep) &&
    !(capture.armed() && (isCapturedAt(packet.port) || capture.wantsDatagrams(vtep.port)))
  );
}

/**
 * Reports whether the packet is TCP, UDP or a ping, with nothing in front of it but Ethernet and a plain IP header, and no end of a
 * connection.
 */
@inline function isPlain(packet: Packet, flags: u32): bool {
  if ((packet.flags & ~flags) != 0 || <u32>packet.l3 != ethernet.LENGTH) return false;
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  if (<u32>packet.l4 != ethernet.LENGTH + (isIpv4 ? ipv4.LENGTH : ipv6.LENGTH)) return false;
  const header = <usize>packet.offset + packet.l4;
  if (packet.protocol == IP_PROTOCOL_TCP) return (tcp.flags(header) & (tcp.FIN | tcp.RST)) == 0;
  if (packet.protocol == IP_PROTOCOL_UDP) return true;
  const type = icmp.type(header);
  if (isIpv4) return packet.protocol == IP_PROTOCOL_ICMP && (type == icmp.ECHO_REQUEST || type == icmp.ECHO_REPLY);
  return packet.protocol == IP_PROTOCOL_ICMPV6 && (type == icmpv6.ECHO_REQUEST || type == icmpv6.ECHO_REPLY);
}

/** Reports whether the flows of services don't change with the packet, and its domains have no uplink. The functions below need this. */
@inline function isSimple(packet: Packet): bool {
  return original.read(packet) && (domains.at(original.memberDomain).uplink | domains.at(original.vipDomain).uplink) == 0;
}

@inline function isEncrypted(): bool {
  return ((domains.at(original.memberDomain).flags | domains.at(original.vipDomain).flags) & DOMAIN_FLAG_ENCRYPTED) != 0;
}

function isFromSandbox(packet: Packet): bool {
  return isSandbox(packet.port) && isPinned(original.firstDomain, original.station, packet.port);
}

function isForSandbox(packet: Packet): bool {
  return isSandbox(packet.toPort) && isPinned(packet.domain, ethernet.destination(packet.offset), packet.toPort);
}

/** Reports whether the packet goes to the host, which accepts only the senders' own addresses. */
function isHostGuarded(packet: Packet): bool {
  return (domains.at(packet.domain).flags & DOMAIN_FLAG_OWN_SOURCES) != 0 && (ports.at(packet.toPort).flags & PORT_FLAG_HOST) != 0;
}

/** Reports whether the sender is known to have the address. One that nobody has may belong to a new sandbox later. */
function isOwnSource(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  return neighbors.find(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE)) == ethernet.source(packet.offset);
}

function isSandbox(port: u32): bool {
  const entry = ports.at(port);
  return entry.kind == PORT_TAP && (entry.flags & ~PORT_FLAGS) == 0 && entry.serves == 0;
}

function isPinned(domain: u32, mac: u64, port: u32): bool {
  const entry = fdb.find(fdb.keyOf(domain, mac));
  return entry !== null && (entry.flags & FDB_FLAG_STATIC) != 0 && entry.vtep == 0 && <u32>entry.port == port;
}

/** Reports whether the MAC is at the other host. It may be learned: the kernel knows flows to other hosts for a second only. */
function isBehind(domain: u32, mac: u64, vtep: u32): bool {
  const entry = fdb.find(fdb.keyOf(domain, mac));
  return entry !== null && <u32>entry.vtep == vtep;
}

@inline function isCaptured(packet: Packet): bool {
  return capture.armed() && (isCapturedAt(packet.port) || isCapturedAt(packet.toPort));
}

function isCapturedAt(port: u32): bool {
  return ports.captured(port, original.memberDomain) || ports.captured(port, original.vipDomain);
}

/** The longest IP packet that may be in the domain. */
@inline function mtuOf(domain: domains.BridgeDomain): u32 {
  return (domain.flags & DOMAIN_FLAG_HAS_VNI) != 0 && domain.mtuBytes != 0 ? <u32>domain.mtuBytes : 0x10000;
}

/** The longest IP packet that fits the path to another host. The engine gets longer ones, and tells their senders. */
@inline function mtuTo(vtep: u32): u32 {
  const most = frameMax(vtep, false);
  return most == 0 ? 0x10000 : most - ethernet.LENGTH;
}

/**
 * Writes a record of the packet's flow, which one of the functions above has just allowed. If there is no room, the flow's next packet may
 * get one. `vtep`: the other host that it comes from or goes to, or 0. `toPort`: by which port it leaves. `udpPort`: where the receiving
 * host listens. `cookie`: for its second port, or 0.
 */
export function note(packet: Packet, vtep: u32, toPort: u32, udpPort: u32, cookie: u32 = 0): void {
  const count = load<u32>(FAST_LOG);
  if (count >= <u32>FAST_MAX) return;
  const domain = domains.at(original.memberDomain);
  const vipDomain = domains.at(original.vipDomain);
  const frame: usize = packet.offset;
  const record = <usize>FAST_LOG + FAST_HEADER_LENGTH + <usize>(count * FAST_LENGTH);
  store<u16>(record, packet.port, FAST_PORT);
  store<u16>(record, <u16>toPort, FAST_TO_PORT);
  store<u16>(record, <u16>original.memberDomain, FAST_DOMAIN);
  store<u32>(record, domain.generation, FAST_GENERATION);
  store<u16>(record, <u16>original.vipDomain, FAST_VIP_DOMAIN);
  store<u32>(record, vipDomain.generation, FAST_VIP_GENERATION);
  store<u16>(record, <u16>min(min(mtuOf(domain), mtuOf(vipDomain)), mtuTo(vtep)), FAST_MTU);
  if (isForAnyPorts(packet, toPort)) {
    store<u32>(record, IP_PROTOCOL_TCP | FAST_ANY_PORTS, FAST_PROTOCOL);
    store<u32>(record, 0, FAST_TRANSPORT_PORTS);
  } else {
    writeTransport(record, packet.protocol, frame + packet.l4);
  }
  ethernet.setDestination(record + FAST_MACS, original.receiver);
  ethernet.setSource(record + FAST_MACS, original.sender);
  store<u64>(record, load<u64>(frame), FAST_NEW_MACS);
  store<u32>(record, load<u32>(frame, 8), FAST_NEW_MACS + 8);
  const ip = frame + packet.l3;
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  store<u16>(record, isIpv4 ? 0 : 1, FAST_IS_IPV6);
  if (isIpv4) {
    v128.store(record, i64x2.splat(0), FAST_SOURCE);
    v128.store(record, i64x2.splat(0), FAST_DESTINATION);
    store<u32>(record, ipv4.source(ip), FAST_SOURCE);
    store<u32>(record, ipv4.destination(ip), FAST_DESTINATION);
  } else {
    v128.store(record, v128.load(ipv6.source(ip)), FAST_SOURCE);
    v128.store(record, v128.load(ipv6.destination(ip)), FAST_DESTINATION);
  }
  store<u32>(record, original.change, FAST_CHANGE);
  store<u16>(record, needsEnd(packet.port, toPort) ? 0 : 1, FAST_MAY_END);
  store<u32>(record, original.backend, FAST_BACKEND);
  if (original.change != FAST_AS_IT_IS) writeChange(record);
  else v128.store(record, i64x2.splat(0), FAST_NEW_ADDRESS);
  // Entry 0 of the VTEPs is empty.
  v128.store(record, v128.load(changetype<usize>(vteps.at(vtep))), FAST_REMOTE);
  // Between hosts, the routing mesh is in the VIP's domain.
  store<u32>(record, vipDomain.vni, FAST_VNI);
  store<u32>(record, cookie, FAST_COOKIE);
  store<u16>(record, <u16>udpPort, FAST_UDP_PORT);
  store<u32>(FAST_LOG, count + 1);
  store<u32>(slotOf(packet), keyOf(packet));
}

/** Reports whether the engine has to see each connection begin and end: for a service, for enforced or audited rules, or for a watch. */
@inline function needsEnd(port: u32, toPort: u32): bool {
  return original.change != FAST_AS_IT_IS || ports.isJudged(ports.at(port)) || ports.isJudged(ports.at(toPort)) || watch.armed();
}

/** Reports whether the engine would do the same with each TCP segment from this address to the other. */
function isForAnyPorts(packet: Packet, toPort: u32): bool {
  if (packet.protocol != IP_PROTOCOL_TCP || needsEnd(packet.port, toPort)) return false;
  // Links between isolated ports go by ports.
  if ((ports.at(packet.port).flags & ports.at(toPort).flags & PORT_FLAG_ISOLATED) != 0) return false;
  const domain = domains.at(packet.domain);
  // The kernel checks a SYN's MSS against the record's MTU, which only a domain with a VNI has.
  if ((domain.flags & (DOMAIN_FLAG_CLAMP_MSS | DOMAIN_FLAG_HAS_VNI)) == DOMAIN_FLAG_CLAMP_MSS) return false;
  if (domain.hadVips == 0) return true;
  const ip = <usize>packet.offset + packet.l3;
  return !backends.mayServe(lowOf(ip, SOURCE), highOf(ip, SOURCE)) && !backends.mayServe(lowOf(ip, DESTINATION), highOf(ip, DESTINATION));
}

@inline function writeTransport(record: usize, protocol: u32, header: usize): void {
  const isPing = protocol != <u32>IP_PROTOCOL_TCP && protocol != <u32>IP_PROTOCOL_UDP;
  store<u32>(record, isPing ? protocol | <u32>load<u16>(header) << 8 : protocol, FAST_PROTOCOL);
  store<u32>(record, isPing ? <u32>load<u16>(header, icmp.IDENTIFIER) * 0x10001 : load<u32>(header), FAST_TRANSPORT_PORTS);
}

/** Turns a record with the addresses of the packet as it leaves into one with those as it came, and what was changed. */
function writeChange(record: usize): void {
  const address = record + (original.change == FAST_FROM_MEMBER ? FAST_SOURCE : FAST_DESTINATION);
  v128.store(record, v128.load(address), FAST_NEW_ADDRESS);
  writeAddress(address, original.addressLow, original.addressHigh);
}

/**
 * Takes back what the sandbox with the address `low`, `high` sends to the other address, before any packet of this batch is sent.
 * `bothPorts`: as in its packets. Reports false if there is no room, which the next flush makes.
 */
export function takeBack(domain: u32, low: u64, high: u64, toLow: u64, toHigh: u64, bothPorts: u32, protocol: u32): bool {
  return !enabled || takeBackAt(neighbors.find(domain, low, high), domain, low, high, toLow, toHigh, bothPorts, protocol);
}

/** The same for what comes through the gateway with this MAC. */
export function takeBackAt(mac: u64, domain: u32, low: u64, high: u64, toLow: u64, toHigh: u64, bothPorts: u32, protocol: u32): bool {
  if (!enabled || (protocol != <u32>IP_PROTOCOL_TCP && protocol != <u32>IP_PROTOCOL_UDP)) return true;
  const place = fdb.find(fdb.keyOf(domain, mac));
  if (place === null) return true;
  const count = load<u32>(FAST_LOG);
  if (count >= <u32>FAST_LOG_MAX) return false;
  const record = <usize>FAST_LOG + FAST_HEADER_LENGTH + <usize>(count * FAST_LENGTH);
  memory.fill(record, 0, FAST_LENGTH);
  store<u32>(record, FAST_TAKEN_BACK, FAST_CHANGE);
  store<u16>(record, place.vtep == 0 ? place.port : vteps.at(place.vtep).port, FAST_PORT);
  store<u32>(record, domains.at(domain).vni, FAST_VNI);
  store<u32>(record, protocol, FAST_PROTOCOL);
  store<u16>(record, mapped.isIpv4(low, high) ? 0 : 1, FAST_IS_IPV6);
  store<u32>(record, bothPorts, FAST_TRANSPORT_PORTS);
  writeAddress(record + FAST_SOURCE, low, high);
  writeAddress(record + FAST_DESTINATION, toLow, toHigh);
  store<u32>(FAST_LOG, count + 1);
  return true;
}

function writeAddress(to: usize, low: u64, high: u64): void {
  const isIpv4 = mapped.isIpv4(low, high);
  store<u64>(to, isIpv4 ? high >> 32 : low);
  store<u64>(to, isIpv4 ? 0 : high, 8);
}

export function reset(): void {
  enable(false);
}
