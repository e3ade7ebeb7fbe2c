// What faults do to a packet that is about to leave for its receiver's port: they lose it, or let it arrive later.
//
//   packet ─> cut? ─> lost? ─> delayed by the sum of all delays
//
// Each segment of a super-frame may be lost by itself, as on a wire. So more than one packet can remain of it, and `next` gives the others.
//
// Whether a packet is lost follows from the fault's seed, the sender's name, and which packet of which connection it is
// (state/fault-count).
//
// ARP and neighbour discovery always pass: a test is about the network behind the cable, and stale neighbours would outlive it.
//
// in   a packet between whose ports there are faults
// out  the same packet, as often as something of it remains
//
// @ts-nocheck: AssemblyScript's decorators
import { FAULT_FLAG_CUT, FAULT_FLAG_REJECT, FAULT_FLAG_RESET } from "../shared/abi";
import { COUNTER_CLONED, DROP_ENGINE_FULL, DROP_FAULT_CUT, DROP_FAULT_LOSS } from "../shared/counters";
import { FAULT_DELAY_MAX_MS } from "../shared/limits";
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as tcp from "../wire/tcp";
import { isNeighborDiscovery } from "../core/classify";
import { add, drop } from "../core/counters";
import { mix64 } from "../core/mix";
import { BALANCED, CROSSED, FROM_UNDERLAY, Packet } from "../core/packet";
import * as remains from "../offload/remains";
import { consistent } from "../offload/segment";
import * as counts from "../state/fault-count";
import * as faults from "../tables/fault";
import * as vips from "../tables/vip";
import { restore } from "../balance/translate";
import { tell } from "../firewall/judge";
import { NOBODY, receiverOf, senderOf } from "./ends";

/** The faults of the packet's sender and receiver. */
let sender = faults.sidesOf(NOBODY);
let receiver = faults.sidesOf(NOBODY);
let delay: u32 = 0;
/** The faults that drop some of the packets. */
let losing: u64 = 0;
/** Of the super-frame: the number of segments, and the first segment not judged yet. */
let segments: u32 = 0;
let position: u32 = 0;
/** Whether part of the super-frame has already been judged. Further parts are additional packets. */
let isDivided = false;

/** Reports whether there are faults between the packet's sender and `packet.toPort`, where it is about to go. */
@inline export function areBetween(packet: Packet): bool {
  receiver = receiverOf(packet);
  if ((receiver.sends | receiver.receives) == 0) return false;
  sender = senderOf(packet);
  return faults.areBetween(sender, receiver);
}

/** The delay for what `start` or `next` left of the packet. */
export function delayMs(): u32 {
  return delay;
}

/**
 * Reports whether anything is left of the packet. `areBetween` has just returned true for it. `errors`: the node that sends errors to its
 * sender; 0: nobody is told of a cut.
 */
export function start(packet: Packet, errors: u32): bool {
  delay = 0;
  losing = 0;
  segments = 0;
  position = 0;
  if (isNeighborDiscovery(packet)) return true;
  for (let left = faults.thatHit(sender, receiver, packet); left != 0; left &= left - 1) {
    const fault = faults.at(<u32>ctz(left));
    if ((fault.kind & FAULT_FLAG_REJECT) != 0 && (packet.flags & FROM_UNDERLAY) != 0 && tellsSender(packet)) continue;
    if ((fault.kind & FAULT_FLAG_RESET) != 0 && isReset(packet)) continue;
    if ((fault.kind & FAULT_FLAG_CUT) != 0) {
      if ((fault.kind & FAULT_FLAG_REJECT) != 0 && errors != 0) reject(packet, errors);
      drop(packet, DROP_FAULT_CUT);
      return false;
    }
    delay = min<u32>(delay + fault.delayMs, FAULT_DELAY_MAX_MS);
    if (fault.loss != 0) losing |= left & (0 - left);
  }
  if (losing == 0) return true;
  if (packet.gso == 0 || !consistent(packet)) {
    if (!isLost(packet)) return true;
    drop(packet, DROP_FAULT_LOSS);
    return false;
  }
  isDivided = false;
  segments = remains.start(packet);
  if (segments != 0) return next(packet);
  drop(packet, DROP_ENGINE_FULL);
  return false;
}

/** Turns the packet into the next surviving part of a super-frame. Reports false if there is none. */
export function next(packet: Packet): bool {
  while (position < segments && isLost(packet)) {
    lose(packet, DROP_FAULT_LOSS);
    position++;
  }
  if (position >= segments) return false;
  const first = position++;
  while (position < segments && !isLost(packet)) position++;
  const isTaken = remains.take(packet, first, position);
  if (position < segments) {
    // The segment after the part is lost.
    lose(packet, DROP_FAULT_LOSS);
    position++;
  }
  if (!isTaken) {
    lose(packet, DROP_ENGINE_FULL);
    return next(packet);
  }
  divide();
  return true;
}

function lose(packet: Packet, reason: u32): void {
  divide();
  drop(packet, reason);
}

function divide(): void {
  if (isDivided) add(COUNTER_CLONED, 1);
  isDivided = true;
}

/** Each fault decides independently, and counts the packet whatever the others do. */
function isLost(packet: Packet): bool {
  let lost = false;
  for (let left = losing; left != 0; left &= left - 1) {
    const number = <u32>ctz(left);
    const fault = faults.at(number);
    const seed = (<u64>sender.name << 32) | <u64>fault.seed;
    if (<u32>(mix64(seed, counts.next(number, sender.name, packet.flow)) >> 32) < fault.loss) lost = true;
  }
  return lost;
}

function reject(packet: Packet, errors: u32): void {
  // The error must quote the packet as its sender wrote it.
  if ((packet.flags & (BALANCED | CROSSED)) != 0 || ethernet.source(packet.offset) == vips.MAC) restore(packet);
  tell(packet, errors);
}

function isReset(packet: Packet): bool {
  return packet.l4 != 0 && <u32>packet.protocol == <u32>IP_PROTOCOL_TCP && (tcp.flags(<usize>packet.offset + packet.l4) & tcp.RST) != 0;
}

/** Reports whether the packet may be another host's error for a local sender that is cut off from there. */
function tellsSender(packet: Packet): bool {
  if (packet.l4 == 0) return false;
  const l4 = <usize>packet.offset + packet.l4;
  const protocol: u32 = packet.protocol;
  if (protocol == <u32>IP_PROTOCOL_TCP) return isReset(packet);
  if (protocol == <u32>IP_PROTOCOL_ICMP) return icmp.isError(icmp.type(l4));
  return protocol == <u32>IP_PROTOCOL_ICMPV6 && icmpv6.isError(icmpv6.type(l4));
}
