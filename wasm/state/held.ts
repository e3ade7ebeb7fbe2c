// The first packets of connections to sleeping services. They wait here while the daemon wakes a member, and then enter node lb again.
//
//   lb ─ no member serves ─> hold ─> CALLS: the daemon hears who waits
//   graph.release ─> next ─> lb      a member serves, or the VIP doesn't hold packets any more
//                         └> refused the time is up, or the daemon has dismissed the client
//
// HELD lists the packets in the order of their arrival, and stays dense. Each entry names the slot of HELD_FRAMES with the descriptor and
// the frame. A client has at most HELD_PER_CLIENT packets here. Neither a client nor a VIP gets more packets than there are free slots, so
// others always find room.
//
// The daemon saves waiting datagrams for its successor, because their senders may not repeat them: `nextChange` reports each slot that
// got or lost one.
//
// A packet counts as received when it leaves, so the law of packets holds after every batch.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  CALL_CLIENT, CALL_DOMAIN, CALL_LENGTH, CALL_PORT, CALL_PROTOCOL, CALL_VIP, VNET_HEADER_LENGTH, WAITING_FRAME, WAITING_FRAME_LENGTH,
  WAITING_HOLD, WAITING_PORT, WAITING_SLOT,
} from "../shared/abi";
import {
  COUNTER_RX, DROP_PORT_DOWN, DROP_VIP_UNKNOWN, DROP_WAKE_DENIED, DROP_WAKE_LIMIT, DROP_WAKE_REPEATED, DROP_WAKE_TIMEOUT,
} from "../shared/counters";
import { ARGUMENTS, CALLS, CALLS_LENGTH, HELD, HELD_FRAMES, HELD_FRAMES_LENGTH, HELD_LENGTH } from "../shared/layout";
import { HELD_MAX, HELD_PER_CLIENT } from "../shared/limits";
import { NODE_LB } from "../shared/nodes";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as arena from "../core/arena";
import * as clock from "../core/clock";
import { add, drop, dropAt } from "../core/counters";
import { free, FROM_UNDERLAY, Packet, SIZE, take, TRACED } from "../core/packet";
import { describe } from "../core/vnet-header";
import * as backends from "../tables/backend";
import * as vips from "../tables/vip";

@unmanaged class Entry {
  clientLow: u64; // bytes 0..8 as loaded
  clientHigh: u64; // 8..16
  ports: u32; // as loaded
  since: u32; // quarter of a second of its arrival
  vip: u16;
  slot: u16;
  protocol: u8;
  isTold: u8; // 1: the daemon was told of this packet
  isDismissed: u8;
  isChanged: u8; // 1: `nextChange` has to report its slot
}

const ENTRY: usize = 32;
const SLOT: usize = 2048;
const FRAME_MAX: u32 = 2048 - 48;
if (offsetof<Entry>() > 32 || HELD_MAX * 32 > HELD_LENGTH) ERROR("HELD outgrows its region");
if (HELD_MAX * 2048 > HELD_FRAMES_LENGTH) ERROR("HELD_FRAMES outgrows its region");
/** The daemon hears of a waiting client once a second at most, in quarters. */
const TOLD_QUARTERS: u32 = 4;

let count: u32 = 0;
/** The entries from `count` up to here are free, and name the slots that were used before. */
let fresh: u32 = 0;
let calls: u32 = 0;
/** How many entries have `isChanged`. */
let changes: u32 = 0;
/** Where `next` continues. */
let cursor: u32 = 0;
/** Why the packet that `next` has returned must be refused. 0: it enters node lb. */
export let refusal: u32 = 0;

@inline function at(index: u32): Entry {
  return changetype<Entry>(<usize>HELD + <usize>index * ENTRY);
}

@inline function packetOf(entry: Entry): Packet {
  return changetype<Packet>(<usize>HELD_FRAMES + <usize>entry.slot * SLOT);
}

/** Which members may get the packet. */
@inline export function takersOf(packet: Packet): u32 {
  return (packet.flags & FROM_UNDERLAY) != 0 ? backends.HERE : backends.ANYWHERE;
}

/** Takes the packet and its followers out of the batch, or drops them. `ports`: as loaded. */
export function hold(packet: Packet, vip: u32, low: u64, high: u64, ports: u32): void {
  if (vips.at(vip).held >= <u32>HELD_MAX - count) {
    drop(packet, DROP_WAKE_LIMIT);
    return;
  }
  let ofClient: u32 = 0;
  let isTold = false;
  for (let i: u32 = 0; i < count; i++) {
    const entry = at(i);
    if (entry.clientHigh != high || entry.clientLow != low) continue;
    ofClient++;
    if (<u32>entry.vip != vip || entry.protocol != packet.protocol) continue;
    if (entry.ports == ports && <u32>entry.protocol == <u32>IP_PROTOCOL_TCP) {
      drop(packet, DROP_WAKE_REPEATED);
      return;
    }
    isTold = isTold || (entry.isTold != 0 && entry.ports >> 16 == ports >> 16 && clock.quarters() - entry.since < TOLD_QUARTERS);
  }
  const followers: u32 = packet.followers;
  for (let n: u32 = 0; n <= followers; n++, ofClient++) {
    const own = changetype<Packet>(changetype<usize>(packet) + <usize>n * SIZE);
    const room = <u32>HELD_MAX - count;
    if (ofClient >= min<u32>(HELD_PER_CLIENT, room) || vips.at(vip).held >= room) {
      packet.followers = <u16>(followers - n);
      drop(packet, DROP_WAKE_LIMIT);
      return;
    }
    if (!isTold) tell(packet, vip, low, high, ports);
    if (own.length > FRAME_MAX) {
      packet.followers = 0;
      drop(packet, DROP_WAKE_LIMIT);
    } else {
      const entry = append(vip, low, high, ports, packet.protocol);
      entry.isTold = <u8>!isTold;
      keep(packetOf(entry), packet, own);
      if (isSaved(entry)) change(entry);
    }
    isTold = true;
  }
}

function append(vip: u32, low: u64, high: u64, ports: u32, protocol: u8): Entry {
  const entry = at(count);
  if (count++ == fresh) {
    entry.slot = <u16>(fresh++);
    entry.isChanged = 0;
  }
  entry.clientLow = low;
  entry.clientHigh = high;
  entry.ports = ports;
  entry.since = clock.quarters();
  entry.vip = <u16>vip;
  entry.protocol = protocol;
  entry.isDismissed = 0;
  vips.at(vip).held++;
  add(COUNTER_RX, -1);
  return entry;
}

/** Only the first packet of a train is classified, so `own` gets the descriptor of `first`. */
function keep(kept: Packet, first: Packet, own: Packet): void {
  memory.copy(changetype<usize>(kept), changetype<usize>(first), SIZE);
  memory.copy(changetype<usize>(kept) + SIZE, own.offset, own.length);
  kept.offset = <u32>(changetype<usize>(kept) + SIZE);
  kept.length = own.length;
  kept.followers = 0;
  kept.flags &= ~TRACED;
}

function tell(packet: Packet, vip: u32, low: u64, high: u64, ports: u32): void {
  if (calls == CALLS_LENGTH / CALL_LENGTH) return;
  const record = <usize>CALLS + <usize>(calls++ * CALL_LENGTH);
  v128.store(record, v128.load(changetype<usize>(vips.at(vip))), CALL_VIP);
  store<u64>(record, low, CALL_CLIENT);
  store<u64>(record, high, CALL_CLIENT + 8);
  store<u16>(record, vips.at(vip).domain, CALL_DOMAIN);
  store<u16>(record, <u16>(ports >> 16), CALL_PORT);
  store<u8>(record, packet.protocol, CALL_PROTOCOL);
}

/** Removes the entry. Its slot stays as it is until the next `hold`. */
function remove(index: u32): void {
  const entry = at(index);
  if (isSaved(entry)) change(entry);
  const slot = entry.slot;
  const isChanged = entry.isChanged;
  vips.at(entry.vip).held--;
  count--;
  memory.copy(changetype<usize>(entry), changetype<usize>(entry) + ENTRY, <usize>(count - index) * ENTRY);
  at(count).slot = slot;
  at(count).isChanged = isChanged;
  add(COUNTER_RX, 1);
}

/** Packets from other hosts aren't saved, because they can't be received again at a port. */
function isSaved(entry: Entry): bool {
  return <u32>entry.protocol != <u32>IP_PROTOCOL_TCP && (packetOf(entry).flags & FROM_UNDERLAY) == 0;
}

function change(entry: Entry): void {
  if (entry.isChanged == 0) changes++;
  entry.isChanged = 1;
}

export function changeCount(): u32 {
  return changes;
}

/** Describes the first changed slot from entry `from` on at ARGUMENTS, oldest packets first. Returns the entry after it. */
export function nextChange(from: u32): u32 {
  let index = from;
  while (at(index).isChanged == 0) index++;
  const entry = at(index);
  const kept = packetOf(entry);
  const waits = index < count && isSaved(entry);
  entry.isChanged = 0;
  changes--;
  store<u16>(ARGUMENTS, entry.slot, WAITING_SLOT);
  store<u16>(ARGUMENTS, waits ? <u16>(VNET_HEADER_LENGTH + kept.length) : 0, WAITING_FRAME_LENGTH);
  if (waits) {
    store<u16>(ARGUMENTS, kept.port, WAITING_PORT);
    store<u16>(ARGUMENTS, <u16>vips.holdS(entry.vip), WAITING_HOLD);
    describe(kept, <usize>ARGUMENTS + WAITING_FRAME, 0);
    memory.copy(<usize>ARGUMENTS + WAITING_FRAME + VNET_HEADER_LENGTH, kept.offset, kept.length);
  }
  return index + 1;
}

/** Makes `next` look at all packets again. Reports whether there are any. */
export function review(): bool {
  cursor = 0;
  return count != 0;
}

/** Reports whether `next` has looked at all packets since `review`. */
export function isReviewed(): bool {
  return cursor >= count;
}

/** The oldest packet whose wait is over, with a descriptor and a frame of the current run. Null: there is none, or no room for it. */
export function next(): Packet | null {
  for (; cursor < count; cursor++) {
    const entry = at(cursor);
    const kept = packetOf(entry);
    const holdS = vips.holdS(entry.vip);
    if (holdS == 0 || backends.serves(entry.vip, takersOf(kept))) refusal = 0;
    else if (entry.isDismissed != 0) refusal = DROP_WAKE_DENIED;
    else if (clock.quarters() - entry.since >= 4 * holdS) refusal = DROP_WAKE_TIMEOUT;
    else continue;
    const frame = arena.scratch(kept.length);
    if (frame == 0 || free() == 0) return null;
    memory.copy(frame, kept.offset, kept.length);
    const packet = take();
    memory.copy(changetype<usize>(packet), changetype<usize>(kept), SIZE);
    packet.offset = <u32>frame;
    remove(cursor);
    return packet;
  }
  return null;
}

/** Has the client's packets to the VIP refused. */
export function dismiss(vip: u32, low: u64, high: u64): void {
  for (let i: u32 = 0; i < count; i++) {
    const entry = at(i);
    if (<u32>entry.vip == vip && entry.clientHigh == high && entry.clientLow == low) entry.isDismissed = 1;
  }
}

/** Drops the packets to a VIP that is removed. The next VIP with this number must not get them. */
export function forgetVip(vip: u32): void {
  for (let i = count; i != 0 && vips.at(vip).held != 0; i--) if (<u32>at(i - 1).vip == vip) forget(i - 1, DROP_VIP_UNKNOWN);
}

/** Drops the packets from a port that is removed or moves. They must not be judged as packets of the next port with this number. */
export function forgetPort(port: u32): void {
  for (let i = count; i != 0; i--) if (<u32>packetOf(at(i - 1)).port == port) forget(i - 1, DROP_PORT_DOWN);
}

function forget(index: u32, reason: u32): void {
  dropAt(NODE_LB, packetOf(at(index)), reason);
  remove(index);
}

/** How many records CALLS has. */
export function callCount(): u32 {
  return calls;
}

export function clearCalls(): void {
  calls = 0;
}

export function reset(): void {
  count = 0;
  fresh = 0;
  calls = 0;
  changes = 0;
  cursor = 0;
}
