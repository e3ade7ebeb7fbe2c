// Connections on watched networks: who talks to whom, by which ports, and how much.
//
//   l2-forward ─> packets with a known target ─> look ─> outputs
//                                                │
//                                             WATCHED ─ what has changed, each second ─> host
//
//   0       16       32      36       38         39      40                                72      80     84    86      88
//   ┌───────┬────────┬───────┬────────┬──────────┬───────┬─────────────────────────────────┬───────┬──────┬─────┬───────┐
//   │ first │ second │ ports │ domain │ protocol │ state │ bytes, packets of first, second │ began │ seen │ vip │ watch │ 96
//   └───────┴────────┴───────┴────────┴──────────┴───────┴─────────────────────────────────┴───────┴──────┴─────┴───────┘
//
// Both directions are one entry. The first end is the one with the lower address, so that each packet finds it by its own headers.
//
// A connection to a service is one with the member that serves it, and `vip` says whom the client has called. Packets have been translated
// when they come here, so those of the member are looked up in lb's flows.
//
// The table is a cache of buckets with eight slots, which are filled in order. A connection has its place in one bucket or, if that is
// full, in the one beside it. If both are full, a connection that the host has read makes room, first one that has ended, then the one that
// was silent longest: the host knows it, and adds what comes later. If the host has read none, it hears how many it misses. With several
// workers, one may see the packets of one direction only. The host adds them up.
//
// not here: floods, ARP and neighbour discovery; ICMP errors, which belong to other connections; frames between a virtual machine and the
// interface that serves it
//
// @ts-nocheck: AssemblyScript's decorators
import {
  PORT_SERVICE, WATCHED_BEGAN, WATCHED_BY_SECOND, WATCHED_FIRST_BYTES, WATCHED_FIRST_FINISHED, WATCHED_LENGTH_EACH, WATCHED_PORTS,
  WATCHED_RESET, WATCHED_SECOND_FINISHED, WATCHED_SEEN_BEGIN, WATCHED_STATE, WATCHED_VIP,
} from "../shared/abi";
import {
  POLLED_MS, WATCHED, WATCHED_CHANGED, WATCHED_CHANGED_LENGTH, WATCHED_LENGTH, WATCHED_USED, WATCHED_USED_LENGTH,
} from "../shared/layout";
import { WATCHED_DATAGRAM_S, WATCHED_MAX } from "../shared/limits";
import { NODE_FLOOD_QUEUE, NODE_GRO, NODE_PACKET_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as clock from "../core/clock";
import { mix64 } from "../core/mix";
import { BALANCED, CROSSED, FRAGMENT, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import * as transport from "../core/transport";
import { packetAt, waiting } from "../core/vector";
import * as watch from "../core/watch";
import * as backends from "../tables/backend";
import * as ports from "../tables/port";
import * as vips from "../tables/vip";
import * as flows from "./flow";
import * as fragments from "./fragment";

@unmanaged class Watched {
  firstLow: u64; // bytes 0..8 as loaded
  firstHigh: u64; // 8..16
  secondLow: u64;
  secondHigh: u64;
  ports: u32;
  domain: u16;
  protocol: u8;
  state: u8; // WATCHED_*
  firstBytes: u64; // payload bytes, without headers
  secondBytes: u64;
  firstPackets: u64;
  secondPackets: u64;
  began: f64; // as POLLED_MS
  seen: u32; // second of the last packet
  vip: u16; // 0: the client connected to the server directly
  watch: u16; // the number of the watch; any other number: free
}

const SIZE: u32 = WATCHED_LENGTH_EACH;
if (offsetof<Watched>() != 88) ERROR("Watched's fields must end at 88 bytes");
if (offsetof<Watched>("ports") != WATCHED_PORTS) ERROR("ports is not at WATCHED_PORTS");
if (offsetof<Watched>("state") != WATCHED_STATE) ERROR("state is not at WATCHED_STATE");
if (offsetof<Watched>("firstBytes") != WATCHED_FIRST_BYTES) ERROR("firstBytes is not at WATCHED_FIRST_BYTES");
if (offsetof<Watched>("began") != WATCHED_BEGAN) ERROR("began is not at WATCHED_BEGAN");
if (WATCHED_MAX * WATCHED_LENGTH_EACH > WATCHED_LENGTH) ERROR("WATCHED outgrows its region");
if (WATCHED_MAX > WATCHED_USED_LENGTH * 8) ERROR("WATCHED_USED outgrows its region");

const WAYS: u32 = 8;
const BUCKETS: u32 = WATCHED_MAX / 8;
/** Distinguishes fragments recorded here from fragments that lb has translated. */
const FRAGMENTS_HERE: u32 = 0x40000;

let missed: u32 = 0;

// The current packet: its ends, as the connection has them.
let sourceLow: u64 = 0;
let sourceHigh: u64 = 0;
let targetLow: u64 = 0;
let targetHigh: u64 = 0;
let both: u32 = 0; // the source's port first, as loaded
let protocol: u32 = 0;
let domain: u32 = 0;
let vip: u32 = 0;

/** Records all packets of the chunk that are about to be sent. */
export function look(): void {
  lookAt(NODE_GRO);
  lookAt(NODE_VXLAN_ENCAP);
  lookAt(NODE_PACKET_OUTPUT);
  lookAt(NODE_FLOOD_QUEUE);
}

function lookAt(node: u32): void {
  const n = waiting(node);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(node, i);
    if (packet.l3 == 0 || ethernet.isMulticast(packet.offset)) continue;
    // A packet that crosses to another domain belongs to the member's domain, which is found later.
    if (!watch.watches(packet.domain) && (packet.flags & CROSSED) == 0) continue;
    if (node == NODE_GRO && (ports.at(packet.toPort).kind == PORT_SERVICE || ports.at(packet.port).kind == PORT_SERVICE)) continue;
    note(packet);
  }
}

function note(packet: Packet): void {
  const ip = <usize>packet.offset + packet.l3;
  if (!transport.read(ip, packet.length - packet.l3)) return;
  protocol = transport.protocol();
  domain = packet.domain;
  const length = payloadOf(packet, ip);
  if (transport.isLaterFragment()) {
    const first = fragments.find(domain | FRAGMENTS_HERE, ip, protocol);
    if (first !== null) count(changetype<Watched>(<usize>first.addressLow), first.mac != 0, length);
    return;
  }
  both = transport.ports();
  if ((protocol == <u32>IP_PROTOCOL_ICMP || protocol == <u32>IP_PROTOCOL_ICMPV6) && !readEcho(packet)) return;
  sourceLow = lowOf(ip, SOURCE);
  sourceHigh = highOf(ip, SOURCE);
  targetLow = lowOf(ip, DESTINATION);
  targetHigh = highOf(ip, DESTINATION);
  vip = 0;
  if ((packet.flags & BALANCED) != 0 || ethernet.source(packet.offset) == vips.MAC) findMember(packet);
  if (!watch.watches(domain)) return;

  const flags = protocol == <u32>IP_PROTOCOL_TCP && packet.l4 != 0 ? tcp.flags(<usize>packet.offset + packet.l4) : 0;
  const isFirst = comesFirst();
  const one = find(isFirst, flags, length);
  if (one === null) return;
  if (flags & (tcp.FIN | tcp.RST)) finish(one, isFirst, flags);
  count(one, isFirst, length);
  if (packet.flags & FRAGMENT) {
    fragments.remember(packet.domain | FRAGMENTS_HERE, ip, protocol, fragments.AS_IT_IS, changetype<usize>(one), 0, isFirst ? 1 : 0, 0);
  }
}

/** The packet's payload for programs; `transport` has read the packet. Padding after short packets doesn't count. */
function payloadOf(packet: Packet, ip: usize): u32 {
  const length = load<u8>(ip) >> 4 == 4 ? ipv4.totalLength(ip) : ipv6.LENGTH + ipv6.payloadLength(ip);
  const headers = packet.payload != 0 ? <u32>packet.payload - packet.l3 : transport.offset();
  return length > headers ? length - headers : 0;
}

/** Reports whether the ICMP packet is an echo request or reply. Both have the same identifier, which is used in place of ports. */
function readEcho(packet: Packet): bool {
  if (packet.l4 == 0) return false;
  const message = <usize>packet.offset + packet.l4;
  const type = icmp.type(message);
  const isIpv4 = protocol == <u32>IP_PROTOCOL_ICMP;
  if (type != (isIpv4 ? icmp.ECHO_REQUEST : icmpv6.ECHO_REQUEST) && type != (isIpv4 ? icmp.ECHO_REPLY : icmpv6.ECHO_REPLY)) return false;
  const identifier: u32 = load<u16>(message, icmp.IDENTIFIER);
  both = identifier | (identifier << 16);
  return true;
}

/** For a packet that lb has translated: finds the service, and replaces its address with the member's. */
function findMember(packet: Packet): void {
  const isLoop = (packet.flags & BALANCED) != 0 && ethernet.source(packet.offset) == vips.MAC;
  if (isLoop) {
    vip = vips.find(domain, sourceLow, sourceHigh);
    sourceLow = targetLow;
    sourceHigh = targetHigh;
  } else if (packet.flags & BALANCED) {
    flows.seek(sourceLow, sourceHigh, both, protocol);
    const flow = flows.ofMember(domain, targetLow, targetHigh);
    if (flow !== null) vip = flow.vip;
  } else {
    const answering = vips.find(domain, sourceLow, sourceHigh);
    if (answering == 0) return;
    flows.seek(targetLow, targetHigh, swapped(both), protocol);
    const flow = flows.ofClient(answering, vips.hostOf(ethernet.destination(packet.offset)));
    if (flow === null || backends.isHost(backends.at(flow.backend))) return;
    const member = backends.at(flow.backend);
    vip = answering;
    sourceLow = member.addressLow;
    sourceHigh = member.addressHigh;
    domain = backends.domainOf(member);
  }
}

/** Reports whether the source is the connection's first end. */
function comesFirst(): bool {
  if (sourceHigh != targetHigh) return sourceHigh < targetHigh;
  if (sourceLow != targetLow) return sourceLow < targetLow;
  return (both & 0xffff) <= both >> 16;
}

// ── the table ──

@inline function at(slot: u32): Watched {
  return changetype<Watched>(<usize>WATCHED + <usize>(slot * SIZE));
}

@inline function slotOf(one: Watched): u32 {
  return <u32>(changetype<usize>(one) - WATCHED) / SIZE;
}

/** Slot `way` of the bucket at slot `bucket` and the adjacent bucket. */
@inline function slotIn(bucket: u32, way: u32): u32 {
  return way < WAYS ? bucket + way : (bucket ^ WAYS) + way - WAYS;
}

@inline function isMarked(bits: usize, slot: u32): bool {
  return (<u32>load<u8>(bits + <usize>(slot >> 3)) & (1 << (slot & 7))) != 0;
}

@inline function mark(bits: usize, slot: u32): void {
  const byte = bits + <usize>(slot >> 3);
  store<u8>(byte, <u8>(<u32>load<u8>(byte) | (1 << (slot & 7))));
}

/** The packet's connection, which is created if necessary. Null: the packet is left over from a closed connection. */
function find(isFirst: bool, flags: u32, length: u32): Watched | null {
  const firstLow = isFirst ? sourceLow : targetLow;
  const firstHigh = isFirst ? sourceHigh : targetHigh;
  const secondLow = isFirst ? targetLow : sourceLow;
  const secondHigh = isFirst ? targetHigh : sourceHigh;
  const inOrder = isFirst ? both : swapped(both);
  const key = <u64>inOrder << 24 | <u64>domain << 8 | <u64>protocol;
  const hash = mix64(firstHigh ^ key, mix64(firstLow ^ secondHigh, secondLow));
  const bucket = (<u32>(hash >> 32) & (BUCKETS - 1)) * WAYS;
  const isCall = (flags & (tcp.SYN | tcp.ACK)) == tcp.SYN;
  for (let way: u32 = 0; way < 2 * WAYS; way++) {
    const one = at(slotIn(bucket, way));
    if (<u32>one.watch != watch.current()) break;
    if (one.ports != inOrder || one.firstHigh != firstHigh || one.secondHigh != secondHigh) continue;
    if (one.firstLow != firstLow || one.secondLow != secondLow || <u32>one.protocol != protocol || <u32>one.domain != domain) continue;
    if (isCall ? isRepeated(one, isFirst) : !isOver(one)) return one;
    if (!isCall && protocol == <u32>IP_PROTOCOL_TCP) return null;
    begin(one, isFirst, flags);
    return one;
  }
  // Without payload, this may be the last acknowledgement of a connection that lost its slot.
  if (protocol == <u32>IP_PROTOCOL_TCP && (flags & tcp.SYN) == 0 && (length == 0 || (flags & tcp.RST) != 0)) return null;
  const one = place(bucket);
  one.firstLow = firstLow;
  one.firstHigh = firstHigh;
  one.secondLow = secondLow;
  one.secondHigh = secondHigh;
  one.ports = inOrder;
  one.domain = <u16>domain;
  one.protocol = <u8>protocol;
  begin(one, isFirst, flags);
  return one;
}

/** Reports whether a SYN repeats the one that opened the connection. */
function isRepeated(one: Watched, isFirst: bool): bool {
  return !isOver(one) && (isFirst ? one.secondPackets : one.firstPackets) == 0;
}

/** Starts a connection in a slot that has its key. */
function begin(one: Watched, isFirst: bool, flags: u32): void {
  const isAnswer = (flags & (tcp.SYN | tcp.ACK)) == (tcp.SYN | tcp.ACK);
  one.state = <u8>((isFirst != isAnswer ? 0 : WATCHED_BY_SECOND) | ((flags & tcp.SYN) != 0 ? WATCHED_SEEN_BEGIN : 0));
  one.firstBytes = 0;
  one.secondBytes = 0;
  one.firstPackets = 0;
  one.secondPackets = 0;
  one.began = load<f64>(POLLED_MS);
  one.vip = <u16>vip;
  one.watch = <u16>watch.current();
  mark(WATCHED_USED, slotOf(one));
}

function finish(one: Watched, isFirst: bool, flags: u32): void {
  if (flags & tcp.RST) one.state |= <u8>WATCHED_RESET;
  else one.state |= <u8>(isFirst ? WATCHED_FIRST_FINISHED : WATCHED_SECOND_FINISHED);
}

function count(one: Watched, isFirst: bool, length: u32): void {
  if (isFirst) {
    one.firstBytes += length;
    one.firstPackets++;
  } else {
    one.secondBytes += length;
    one.secondPackets++;
  }
  one.seen = clock.seconds();
  mark(WATCHED_CHANGED, slotOf(one));
}

/** Reports whether the connection has ended, as far as this worker sees it. After a long silence, datagrams count as a new connection. */
function isOver(one: Watched): bool {
  if (<u32>one.protocol != <u32>IP_PROTOCOL_TCP) return clock.seconds() - one.seen > <u32>WATCHED_DATAGRAM_S;
  const state: u32 = one.state;
  if (state & WATCHED_RESET) return true;
  const isFirstOver = one.firstPackets == 0 || (state & WATCHED_FIRST_FINISHED) != 0;
  return isFirstOver && (one.secondPackets == 0 || (state & WATCHED_SECOND_FINISHED) != 0);
}

/** Makes room for a connection that belongs to the bucket. */
function place(bucket: u32): Watched {
  let victim = at(bucket);
  let isRead = false;
  for (let way: u32 = 0; way < 2 * WAYS; way++) {
    const one = at(slotIn(bucket, way));
    if (<u32>one.watch != watch.current()) return one;
    const isKnown = !isMarked(WATCHED_CHANGED, slotOf(one));
    if (isKnown && isOver(one)) return one;
    if (isKnown == isRead ? one.seen < victim.seen : isKnown) {
      victim = one;
      isRead = isKnown;
    }
  }
  if (!isRead) missed++;
  return victim;
}

// ── for the host ──

/** Makes the next reads return all connections, not just changed ones. */
export function readAll(): void {
  for (let offset: usize = 0; offset < <usize>WATCHED_CHANGED_LENGTH; offset += 8) {
    const changed = <usize>WATCHED_CHANGED + offset;
    store<u64>(changed, load<u64>(changed) | load<u64>(<usize>WATCHED_USED + offset));
  }
}

/** Writes at most `room` records of changed connections to `target`. Returns how many; fewer than `room` means that these were the last. */
export function read(target: usize, room: u32): u32 {
  let written: u32 = 0;
  for (let word: u32 = 0; word < <u32>WATCHED_CHANGED_LENGTH / 8; word++) {
    const changed = <usize>WATCHED_CHANGED + <usize>(word * 8);
    let bits = load<u64>(changed);
    if (bits == 0) continue;
    for (; bits != 0 && written < room; bits &= bits - 1) {
      const one = at(word * 64 + <u32>ctz(bits));
      if (<u32>one.watch == watch.current()) write(target + <usize>(written++ * SIZE), one);
    }
    store<u64>(changed, bits);
    if (written == room) break;
  }
  return written;
}

function write(record: usize, one: Watched): void {
  memory.copy(record, changetype<usize>(one), WATCHED_VIP);
  if (vips.isSet(one.vip)) v128.store(record, v128.load(changetype<usize>(vips.at(one.vip))), WATCHED_VIP);
  else v128.store(record, i64x2.splat(0), WATCHED_VIP);
}

/** Returns how many connections were lost since the last call because others needed their slots. */
export function takeMissed(): u32 {
  const some = missed;
  missed = 0;
  return some;
}

/** Forgets all connections when a watch starts. Their memory stays as it is: a new watch number makes them stale. */
export function forget(): void {
  memory.fill(WATCHED_USED, 0, WATCHED_USED_LENGTH);
  memory.fill(WATCHED_CHANGED, 0, WATCHED_CHANGED_LENGTH);
  missed = 0;
}

export function reset(): void {
  missed = 0;
}
