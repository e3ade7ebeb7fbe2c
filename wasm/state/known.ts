// Known flows: what the engine hands over to the kernel. Programs there (native/bpf/forward.c) repeat what the engine has just done with a
// packet for the flow's next ones, and leave to the engine whatever they can't know.
//
//   gro ──────────> mayLeave ─┐
//   gro ──────────> mayEnter ─┼─> KNOWN_LOG ─ flush ─> the kernel's table of flows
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
//                     same ports (balance/taken)
//   other hosts       reached over IPv4, by a path on which no packet was too long. The network isn't encrypted
//   MACs              of this host's sandboxes, pinned to their ports. Learned ones move and age without a change of tables
//   addresses         the sender's own, where the host relies on them. What is only added to the tables takes back no flows
//   observers         none: each capture and trace must see all packets that it asked for. Watches add the kernel's figures, and get
//                     a packet of each flow when they begin, because the domain's generation is raised
//
// Sandboxes may have limits: their rules judge the packet that opens a connection, and others pass because the connection is known
// (state/connection). It is remembered for longer than the kernel knows its flows. The control plane raises the generation before rules
// change, so the first packet after that is judged by the new ones.
//
// A TCP flow leaves with its SYN, when no other segments are under way that later ones could overtake. The engine may have lowered the
// SYN's MSS. That isn't repeated, because the engine gets all segments with SYN, FIN or RST.
//
// in   packets that gro is about to send, unless a fault is on their way
// out  at most one record for each flow and batch; native ignores those whose ports it can't connect
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_HAS_VNI, DOMAIN_FLAG_OWN_SOURCES, FDB_FLAG_STATIC, KNOWN_AS_IT_IS, KNOWN_BACKEND, KNOWN_CHANGE, KNOWN_DESTINATION,
  KNOWN_DOMAIN, KNOWN_FROM_MEMBER, KNOWN_GENERATION, KNOWN_HEADER_LENGTH, KNOWN_IS_IPV6, KNOWN_LENGTH, KNOWN_MACS, KNOWN_MTU,
  KNOWN_NEW_ADDRESS, KNOWN_NEW_MAC, KNOWN_PORT, KNOWN_PROTOCOL, KNOWN_REMOTE, KNOWN_SOURCE, KNOWN_TAKEN_BACK, KNOWN_TO_PORT,
  KNOWN_TRANSPORT_PORTS, KNOWN_UDP_PORT, KNOWN_VNI, PORT_FLAG_CAPTURE, PORT_FLAG_HOST, PORT_FLAG_ISOLATED, PORT_FLAG_NO_FLOOD,
  PORT_FLAG_NO_UDP_GSO, PORT_TAP, PORT_UNDERLAY,
} from "../shared/abi";
import { KNOWN_FLOWS, KNOWN_FLOWS_LENGTH, KNOWN_LOG, KNOWN_LOG_LENGTH } from "../shared/layout";
import { KNOWN_LOG_MAX, KNOWN_MAX } from "../shared/limits";
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as mapped from "../wire/mapped";
import * as tcp from "../wire/tcp";
import * as capture from "../core/capture";
import { BALANCED, CHECKSUM_GOOD, FROM_UNDERLAY, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { highOf, lowOf, SOURCE } from "../core/rewrite";
import * as trace from "../core/trace";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import * as ports from "../tables/port";
import * as vteps from "../tables/vtep";
import * as original from "./original";

if (KNOWN_HEADER_LENGTH + KNOWN_LOG_MAX * KNOWN_LENGTH > KNOWN_LOG_LENGTH) ERROR("KNOWN_LOG outgrows its region");

/** Checksums may be unfinished: the frame keeps its description in the kernel. */
const PACKET_FLAGS: u32 = NEEDS_CHECKSUM | CHECKSUM_GOOD;
/** Isolated ports may exchange what links allow, and these go by protocol and ports. */
const PORT_FLAGS: u32 = PORT_FLAG_HOST | PORT_FLAG_ISOLATED | PORT_FLAG_CAPTURE | PORT_FLAG_NO_FLOOD | PORT_FLAG_NO_UDP_GSO;
const SLOTS: u32 = KNOWN_FLOWS_LENGTH / 4;

let enabled = false;

export function enable(on: bool): void {
  enabled = on;
  if (!on) store<u32>(KNOWN_LOG, 0);
}

/** Reports whether flows are handed over. */
@inline export function areWanted(): bool {
  return enabled && !trace.armed();
}

@inline function slotOf(packet: Packet): usize {
  return <usize>KNOWN_FLOWS + <usize>((packet.flow >> 8 & (SLOTS - 1)) << 2);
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
  if (enabled) memory.fill(KNOWN_FLOWS, 0, KNOWN_FLOWS_LENGTH);
}

/** Reports whether the kernel may forward the packet's flow to `packet.toPort`, where gro is about to send it. */
export function mayLeave(packet: Packet): bool {
  return isPlain(packet, PACKET_FLAGS | BALANCED) && isBetweenSandboxes(packet) && !isCaptured(packet);
}

/** The same for a packet from another host. */
export function mayEnter(packet: Packet): bool {
  if (packet.vtep == 0 || !isPlain(packet, PACKET_FLAGS | FROM_UNDERLAY) || !isSimple(packet)) return false;
  return (
    ports.at(packet.port).kind == PORT_UNDERLAY && vteps.isIpv4(packet.vtep) &&
    isBehind(packet.domain, original.sender, packet.vtep) &&
    isSandbox(packet.toPort) && isPinned(packet.domain, ethernet.destination(packet.offset), packet.toPort) && !isCaptured(packet)
  );
}

/** Reports whether the kernel may forward the packet's flow to `packet.toVtep`. The network isn't encrypted. */
export function mayGoOut(packet: Packet): bool {
  if (!isPlain(packet, PACKET_FLAGS | BALANCED) || !isSimple(packet)) return false;
  const vtep = vteps.at(packet.toVtep);
  if (!vteps.isIpv4(packet.toVtep) || vtep.suspectedMtu != 0 || vteps.pathBytes(packet.toVtep, false) != 0) return false;
  return (
    isSandbox(packet.port) && isPinned(packet.domain, original.sender, packet.port) &&
    isBehind(packet.domain, ethernet.destination(packet.offset), packet.toVtep) &&
    !(capture.armed() && (ports.captured(packet.port, packet.domain) || capture.wantsDatagrams(vtep.port)))
  );
}

/** Reports whether the packet is TCP or UDP with nothing in front of it but Ethernet and a plain IP header, and no end of a connection. */
@inline function isPlain(packet: Packet, flags: u32): bool {
  if ((packet.flags & ~flags) != 0 || <u32>packet.l3 != ethernet.LENGTH) return false;
  const ip = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? ipv4.LENGTH : ipv6.LENGTH;
  if (<u32>packet.l4 != ethernet.LENGTH + ip) return false;
  if (packet.protocol == IP_PROTOCOL_UDP) return true;
  return packet.protocol == IP_PROTOCOL_TCP && (tcp.flags(<usize>packet.offset + packet.l4) & (tcp.FIN | tcp.RST)) == 0;
}

/** Reports whether the domain has no uplink, and the flows of services don't change with the packet. */
@inline function isSimple(packet: Packet): bool {
  return domains.at(packet.domain).uplink == 0 && original.read(packet);
}

function isBetweenSandboxes(packet: Packet): bool {
  if (!isSimple(packet)) return false;
  return (
    isSandbox(packet.port) && isPinned(packet.domain, original.sender, packet.port) &&
    isSandbox(packet.toPort) && isPinned(packet.domain, ethernet.destination(packet.offset), packet.toPort) &&
    (!isHostGuarded(packet) || isOwnSource(packet))
  );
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
  return capture.armed() && (ports.captured(packet.port, packet.domain) || ports.captured(packet.toPort, packet.domain));
}

/**
 * Writes a record of the packet's flow, which one of the functions above has just allowed. If there is no room, the flow's next packet may
 * get one. `vtep`: the other host that it comes from or goes to, or 0. `toPort`: by which port it leaves. `udpPort`: where the receiving
 * host listens.
 */
export function note(packet: Packet, vtep: u32, toPort: u32, udpPort: u32): void {
  const count = load<u32>(KNOWN_LOG);
  if (count >= <u32>KNOWN_MAX) return;
  const domain = domains.at(packet.domain);
  const frame: usize = packet.offset;
  const record = <usize>KNOWN_LOG + KNOWN_HEADER_LENGTH + <usize>(count * KNOWN_LENGTH);
  store<u16>(record, packet.port, KNOWN_PORT);
  store<u16>(record, <u16>toPort, KNOWN_TO_PORT);
  store<u16>(record, packet.domain, KNOWN_DOMAIN);
  store<u16>(record, (domain.flags & DOMAIN_FLAG_HAS_VNI) != 0 ? <u16>domain.mtuBytes : 0, KNOWN_MTU);
  store<u32>(record, domain.generation, KNOWN_GENERATION);
  store<u32>(record, packet.protocol, KNOWN_PROTOCOL);
  store<u32>(record, load<u32>(frame + packet.l4), KNOWN_TRANSPORT_PORTS);
  store<u64>(record, load<u64>(frame), KNOWN_MACS);
  store<u32>(record, load<u32>(frame, 8), KNOWN_MACS + 8);
  const ip = frame + packet.l3;
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  store<u16>(record, isIpv4 ? 0 : 1, KNOWN_IS_IPV6);
  if (isIpv4) {
    v128.store(record, i64x2.splat(0), KNOWN_SOURCE);
    v128.store(record, i64x2.splat(0), KNOWN_DESTINATION);
    store<u32>(record, ipv4.source(ip), KNOWN_SOURCE);
    store<u32>(record, ipv4.destination(ip), KNOWN_DESTINATION);
  } else {
    v128.store(record, v128.load(ipv6.source(ip)), KNOWN_SOURCE);
    v128.store(record, v128.load(ipv6.destination(ip)), KNOWN_DESTINATION);
  }
  store<u32>(record, original.change, KNOWN_CHANGE);
  store<u32>(record, original.backend, KNOWN_BACKEND);
  if (original.change != KNOWN_AS_IT_IS) writeChange(record);
  // Entry 0 of the VTEPs is empty.
  v128.store(record, v128.load(changetype<usize>(vteps.at(vtep))), KNOWN_REMOTE);
  store<u32>(record, domain.vni, KNOWN_VNI);
  store<u16>(record, <u16>udpPort, KNOWN_UDP_PORT);
  store<u32>(KNOWN_LOG, count + 1);
  store<u32>(slotOf(packet), keyOf(packet));
}

/** Turns a record with the headers of the packet as it leaves into one with those as it came, and what was changed. */
function writeChange(record: usize): void {
  const isSource = original.change == KNOWN_FROM_MEMBER;
  const address = record + (isSource ? KNOWN_SOURCE : KNOWN_DESTINATION);
  const macs = record + KNOWN_MACS;
  v128.store(record, v128.load(address), KNOWN_NEW_ADDRESS);
  writeAddress(address, original.addressLow, original.addressHigh);
  store<u32>(record, load<u32>(macs + (isSource ? 6 : 0)), KNOWN_NEW_MAC);
  store<u16>(record, load<u16>(macs + (isSource ? 6 : 0), 4), KNOWN_NEW_MAC + 4);
  if (isSource) ethernet.setSource(macs, original.mac);
  else ethernet.setDestination(macs, original.mac);
}

/**
 * Takes back what the sandbox with the address `low`, `high` sends to the other address, before any packet of this batch is sent.
 * `bothPorts`: as in its packets. Reports false if there is no room, which the next flush makes.
 */
export function takeBack(domain: u32, low: u64, high: u64, toLow: u64, toHigh: u64, bothPorts: u32, protocol: u32): bool {
  if (!enabled || (protocol != <u32>IP_PROTOCOL_TCP && protocol != <u32>IP_PROTOCOL_UDP)) return true;
  const place = fdb.find(fdb.keyOf(domain, neighbors.find(domain, low, high)));
  if (place === null) return true;
  const count = load<u32>(KNOWN_LOG);
  if (count >= <u32>KNOWN_LOG_MAX) return false;
  const record = <usize>KNOWN_LOG + KNOWN_HEADER_LENGTH + <usize>(count * KNOWN_LENGTH);
  memory.fill(record, 0, KNOWN_LENGTH);
  store<u32>(record, KNOWN_TAKEN_BACK, KNOWN_CHANGE);
  store<u16>(record, place.vtep == 0 ? place.port : vteps.at(place.vtep).port, KNOWN_PORT);
  store<u32>(record, domains.at(domain).vni, KNOWN_VNI);
  store<u32>(record, protocol, KNOWN_PROTOCOL);
  store<u16>(record, mapped.isIpv4(low, high) ? 0 : 1, KNOWN_IS_IPV6);
  store<u32>(record, bothPorts, KNOWN_TRANSPORT_PORTS);
  writeAddress(record + KNOWN_SOURCE, low, high);
  writeAddress(record + KNOWN_DESTINATION, toLow, toHigh);
  store<u32>(KNOWN_LOG, count + 1);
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
