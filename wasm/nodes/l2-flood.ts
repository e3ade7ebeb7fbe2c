// l2-flood: sends broadcast, multicast and unknown unicast to all other ports and VTEPs of the bridge domain.
//
//            ┌─> each local port, except for the one that the frame came from. An isolated sender reaches no other isolated port, unless
//            │   the frame is ARP or neighbour discovery and there is a link. Unknown unicast skips ports whose MACs are all pinned.
//   frame ───┤   The modes of macvlan restrict its stations, and sandboxes with rules about callers only get ARP and neighbour discovery
//            └─> each VTEP of the domain, if the frame came from a local port (split horizon: each host floods its own frames to all
//                others, so frames from a host are not sent on to hosts)
//
// in   flood-queue: frames for one receiver with their batch, others when it is their turn
// out  port-output, packet-output (uplinks), vxlan-encap
// not  here: who wants a multicast group (state/group)
//
// Copies are descriptors over the same bytes (SHARED), and the last one is the packet itself. So a flood to one port needs no copy. The
// node knows that a target is the last one when it finds no other. Therefore it holds each target until it has found the next.
//
// A chunk of broadcasts in a large network may need more copies than all rings hold. So the node stops when the next copy might not fit,
// and leaves the rest in its vector. It continues there after the output nodes have run, or native has flushed.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_ENCRYPTED, DOMAIN_FLAG_HAS_VNI, EVENT_CLONED, PORT_FLAG_ISOLATED, PORT_FLAG_NO_FLOOD, PORT_FLAG_PRIVATE, PORT_FLAG_VEPA,
  PORT_MACHINE, PORT_UPLINK, RULE_LIST_CALLERS,
} from "../shared/abi";
import { COUNTER_CLONED, COUNTER_FLOODED, DROP_NO_MEMBERS } from "../shared/counters";
import { IOVEC_MAX, RUN_SEGMENTS_MAX, RUN_SLOTS, TX_RING_MAX } from "../shared/limits";
import { NODE_L2_FLOOD, NODE_PACKET_OUTPUT, NODE_PORT_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import * as ethernet from "../wire/ethernet";
import * as arena from "../core/arena";
import { completeChecksum } from "../core/checksum";
import { isNeighborDiscovery } from "../core/classify";
import { add, drop } from "../core/counters";
import { CHECKSUM_GOOD, clone, free, FROM_UNDERLAY, NEEDS_CHECKSUM, ORIGINATED, Packet, REFLECTED } from "../core/packet";
import * as trace from "../core/trace";
import * as transmit from "../core/transmit";
import { packetAt, room, send, shift, waiting } from "../core/vector";
import * as seal from "../esp/seal";
import { copiesSegments } from "../offload/segment";
import { areLinked } from "../firewall/links";
import { misleads } from "../firewall/sender";
import * as groups from "../state/group";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as members from "../tables/member";
import * as ports from "../tables/port";

// Transmit descriptors that open runs and aggregates may still need.
const DESCRIPTORS_KEPT: u32 = 2 * RUN_SLOTS;
const IOVECS_KEPT: u32 = 2 * RUN_SLOTS * RUN_SEGMENTS_MAX + IOVEC_MAX / 16;
// Scratch that a copy may need in addition to its frame.
const SCRATCH_KEPT: u32 = 256;
// Bytes that a tunnel and ESP add to each segment, in addition to its own headers.
const AROUND: u32 = 80;
// Scratch that open runs reserve for encrypted datagrams and may not use.
const AHEAD_KEPT: u32 = RUN_SLOTS * 4096;

const STAGE_NEW = 0;
const STAGE_PORTS = 1;
const STAGE_VTEPS = 2;

// Kinds of targets, as bits. All ports except macvlan stations and uplinks are BRIDGE, which reaches all others.
const BRIDGE: u32 = 1;
const VEPA: u32 = 2; // PORT_FLAG_VEPA >> 5 is the number of this bit, and the same holds for PRIVATE
const PRIVATE: u32 = 4;
const UPLINK: u32 = 8;
const MODES: u32 = PORT_FLAG_VEPA | PORT_FLAG_PRIVATE;
if (PORT_FLAG_VEPA >> 5 != 1 || PORT_FLAG_PRIVATE >> 5 != 2) ERROR("kindOf() computes with the modes' flags");

// State of the current flood, which is the first packet of the vector.
let stage = STAGE_NEW;
let upcoming: u32 = 0; // next port + 1, or next member; 0 at the end of the list
let reach: u32 = 0; // kinds of targets that may receive the frame
let except: u32 = 0; // another port that must not receive it, besides its sender
let closes = false; // sandboxes with rules about callers must not receive it
let holding = false;
let heldPort: u32 = 0;
let heldVtep: u32 = 0;

// What the copies of this call will need in the output nodes.
let descriptors: u32 = 0;
let iovecs: u32 = 0;
let slots: u32 = 0;
let bytes: u32 = 0;
let operations: u32 = 0;

/** Floods waiting packets as long as there is room. Reports false if there wasn't room for a single copy. */
export function l2Flood(): bool {
  descriptors = 0;
  iovecs = 0;
  slots = 0;
  bytes = 0;
  operations = 0;
  const n = waiting(NODE_L2_FLOOD);
  let some = false;
  let i: u32 = 0;
  for (; i < n; i++) {
    const packet = packetAt(NODE_L2_FLOOD, i);
    if (stage == STAGE_NEW) start(packet);
    while (find(packet)) {
      if (holding) {
        if (!fits(packet)) break;
        emit(clone(packet));
        add(COUNTER_CLONED, 1);
        some = true;
      }
      hold(packet);
    }
    if (stage != STAGE_NEW) break; // there is another target, but no room for the previous one
    if (!holding) {
      drop(packet, DROP_NO_MEMBERS);
    } else {
      if (!fits(packet)) {
        stage = STAGE_VTEPS; // continue here with the last target: the lists stay at their end
        break;
      }
      emit(packet);
      holding = false;
    }
    some = true;
  }
  shift(NODE_L2_FLOOD, i);
  return some;
}

/** Starts the flood of the first packet. */
function start(packet: Packet): void {
  const domain = domains.at(packet.domain);
  add(COUNTER_FLOODED, 1);
  stage = STAGE_PORTS;
  upcoming = domain.firstPort;
  holding = false;
  except = packet.port;
  const from = ports.at(packet.port);
  closes = domain.limited != 0 && (!isNeighborDiscovery(packet) || misleads(packet));
  groups.start(packet);
  if (packet.flags & REFLECTED) reach = returnsTo(packet);
  // The daemon's queries are for the stations here. The network outside has a querier of its own, or wants none.
  else if (from.kind == PORT_UPLINK || (packet.flags & ORIGINATED) != 0) reach = BRIDGE | VEPA | PRIVATE;
  else reach = (from.flags & MODES) != 0 ? UPLINK : BRIDGE | UPLINK;
  // VTEPs need a finished checksum, and local ports accept it. It must be written before the bytes are shared.
  if ((packet.flags & NEEDS_CHECKSUM) != 0 && packet.gso == 0 && domain.members != 0) {
    completeChecksum(packet);
    packet.flags = (packet.flags & ~NEEDS_CHECKSUM) | CHECKSUM_GOOD;
  }
}

/** The targets for a frame from a local station that came back from outside: those that the station didn't reach directly. */
function returnsTo(packet: Packet): u32 {
  const source = fdb.find(fdb.keyOf(packet.domain, ethernet.source(packet.offset)));
  if (source === null) return 0;
  except = source.port;
  const modes = ports.at(source.port).flags & MODES;
  if (modes & PORT_FLAG_PRIVATE) return 0;
  return modes & PORT_FLAG_VEPA ? VEPA | BRIDGE : VEPA;
}

@inline function kindOf(port: ports.Port): u32 {
  return port.kind == PORT_UPLINK ? UPLINK : BRIDGE << ((<u32>port.flags & MODES) >> 5);
}

/** Finds the next target for a copy. At the end of both lists, sets `stage` to NEW and reports false. */
function find(packet: Packet): bool {
  if (stage == STAGE_PORTS) {
    const from = ports.at(packet.port);
    // An underlay port is never isolated, so frames from VTEPs reach isolated ports.
    const isolated = (from.flags & PORT_FLAG_ISOLATED) != 0;
    const unknown = !ethernet.isMulticast(packet.offset);
    const asks = isolated && from.rules != 0 && isNeighborDiscovery(packet);
    while (upcoming != 0) {
      const port = upcoming - 1;
      const candidate = ports.at(port);
      const skip =
        port == <u32>packet.port || port == except || (reach & kindOf(candidate)) == 0 ||
        (isolated && (candidate.flags & PORT_FLAG_ISOLATED) != 0 && !(asks && areLinked(packet.port, port))) ||
        (unknown && (candidate.flags & PORT_FLAG_NO_FLOOD) != 0) ||
        (closes && <u32>candidate.lists >> RULE_LIST_CALLERS != 0);
      if (!skip && groups.isForPort(port)) return true;
      upcoming = candidate.next;
    }
    const domain = domains.at(packet.domain);
    const tunnels = (packet.flags & FROM_UNDERLAY) == 0 && (domain.flags & DOMAIN_FLAG_HAS_VNI) != 0;
    stage = STAGE_VTEPS;
    upcoming = tunnels ? members.first(packet.domain) : 0;
  }
  while (upcoming != 0 && !groups.isForVtep(members.vtepOf(upcoming))) upcoming = members.next(upcoming);
  if (upcoming != 0) return true;
  stage = STAGE_NEW;
  return false;
}

/** Holds the target, and moves on in the list. */
@inline function hold(packet: Packet): void {
  holding = true;
  if (stage == STAGE_PORTS) {
    heldPort = upcoming - 1;
    heldVtep = 0;
    upcoming = ports.at(heldPort).next;
  } else {
    heldPort = 0;
    heldVtep = members.vtepOf(upcoming);
    upcoming = members.next(upcoming);
  }
}

/** Reports whether a copy to the held target fits, including everything it may need in the output nodes, and reserves that if so. */
function fits(packet: Packet): bool {
  const sealing = heldVtep != 0 && (domains.at(packet.domain).flags & DOMAIN_FLAG_ENCRYPTED) != 0;
  const cuts = packet.gso != 0 && (heldVtep != 0 || ports.at(heldPort).kind == PORT_MACHINE);
  const segments: u32 = cuts ? packet.length / packet.segment + 1 : 1;
  // Encrypted datagrams are always copied. With protocol 50, each is sent separately.
  const copies = sealing || (cuts && copiesSegments(packet));
  const scratch: u32 = copies
    ? packet.length + segments * (<u32>packet.payload + AROUND) + SCRATCH_KEPT
    : packet.gso == 0 ? packet.length + SCRATCH_KEPT : 0;
  const sends: u32 = sealing ? segments : segments / RUN_SEGMENTS_MAX + 1;
  // If everything is empty, waiting wouldn't help. Then the copy is sent, and dropped if it doesn't fit.
  const idle = descriptors == 0 && transmit.filled() == 0 && arena.untouched();
  if (!idle) {
    if (room(NODE_PORT_OUTPUT) == 0 || room(NODE_PACKET_OUTPUT) == 0 || room(NODE_VXLAN_ENCAP) == 0 || free() == 0) return false;
    if (!copies && slots + segments > arena.headerSlotsLeft()) return false;
    if (bytes + max(scratch, packet.length + SCRATCH_KEPT) + (sealing ? AHEAD_KEPT : 0) > arena.scratchLeft()) return false;
    if (sealing && operations + segments > seal.room()) return false;
    if (transmit.filled() + descriptors + sends + DESCRIPTORS_KEPT > <u32>TX_RING_MAX) return false;
    if (!transmit.fits(iovecs + 3 * segments + IOVECS_KEPT)) return false;
  }
  descriptors += sends;
  iovecs += 3 * segments;
  bytes += scratch;
  if (sealing) operations += segments;
  if (!copies) slots += segments;
  return true;
}

/** Sends a copy to the held target. */
function emit(copy: Packet): void {
  trace.mark(copy, EVENT_CLONED, heldPort, heldVtep, 0);
  copy.toPort = <u16>heldPort;
  copy.toVtep = <u16>heldVtep;
  if (heldVtep != 0) send(NODE_VXLAN_ENCAP, copy);
  else send(ports.at(heldPort).kind == PORT_UPLINK ? NODE_PACKET_OUTPUT : NODE_PORT_OUTPUT, copy);
}

export function reset(): void {
  stage = STAGE_NEW;
  holding = false;
  upcoming = 0;
}
