// SYNs: the last TCP SYNs to VIPs, as their clients have sent them. If the chosen member refuses the connection, node lb sends the same SYN
// to another one. The client wouldn't send it again, because a refusal ends its attempt. The member hasn't read anything yet, so nothing
// happens twice.
//
//   0        48                  192
//   ┌────────┬───────────────────┐
//   │ Packet │ frame             │   length 0: free
//   └────────┴───────────────────┘
//
// The flow's hash chooses the slot, and a newer SYN overwrites the older one. Members refuse within a millisecond, so this hardly happens
// in between. If it does, the client is refused.
//
// @ts-nocheck: AssemblyScript's decorators
import { COUNTER_ORIGINATED } from "../shared/counters";
import { SYNS, SYNS_LENGTH } from "../shared/layout";
import * as ethernet from "../wire/ethernet";
import * as tcp from "../wire/tcp";
import * as arena from "../core/arena";
import { copy16 } from "../core/bytes";
import { add } from "../core/counters";
import { free, ORIGINATED, Packet, SIZE, take, TRACED } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "../core/rewrite";
import * as flows from "./flow";
import * as vips from "../tables/vip";

const LENGTH: u32 = 192;
/** Room for Ethernet, IP and TCP headers with all options, if IPv6 has no extension headers. */
const FRAME_LENGTH_MAX: u32 = 144;
const SLOTS: u32 = SYNS_LENGTH / 192;
if (SYNS_LENGTH % 192 != 0) ERROR("SYNS must be whole slots");

let cleared = false;

@inline function slot(): Packet {
  return changetype<Packet>(<usize>SYNS + <usize>(flows.print() % SLOTS * LENGTH));
}

/** Keeps the packet, for which flows.seek was called, if it is a SYN without data. */
export function keep(packet: Packet): void {
  const kept = slot();
  kept.length = 0;
  if (packet.followers != 0 || packet.length > FRAME_LENGTH_MAX || packet.l4 == 0) return;
  if (<u32>packet.l4 + tcp.headerLength(<usize>packet.offset + packet.l4) != packet.length) return;
  copy16(changetype<usize>(kept), changetype<usize>(packet), <u32>SIZE);
  copy16(changetype<usize>(kept) + SIZE, packet.offset, packet.length);
}

/** The SYN of the flow that the reset with this TCP header refuses, or null. flows.seek was called for the flow. */
export function refusedBy(reset: usize, flow: flows.Flow): Packet | null {
  const kept = slot();
  if (kept.length == 0) return null;
  const frame = changetype<usize>(kept) + SIZE;
  const ip = frame + kept.l3;
  const syn = frame + kept.l4;
  const isSame =
    tcp.ports(syn) == flow.ports && lowOf(ip, SOURCE) == flow.clientLow && highOf(ip, SOURCE) == flow.clientHigh &&
    vips.find(kept.domain, lowOf(ip, DESTINATION), highOf(ip, DESTINATION)) == <u32>flow.vip &&
    vips.hostOf(ethernet.source(frame)) == <u32>flow.host;
  return isSame && tcp.acknowledgement(reset) == tcp.sequence(syn) + 1 ? kept : null;
}

/**
 * Rebuilds a packet from a saved SYN, as if the client had sent it again. Returns null if there is no room. `refusal`: the packet that
 * caused this.
 */
export function repeated(kept: Packet, refusal: Packet): Packet | null {
  const frame = arena.scratch(kept.length);
  if (frame == 0 || free() == 0) return null;
  memory.copy(frame, changetype<usize>(kept) + SIZE, kept.length);
  const packet = take();
  memory.copy(changetype<usize>(packet), changetype<usize>(kept), SIZE);
  packet.offset = <u32>frame;
  packet.flags = (kept.flags & ~TRACED) | ORIGINATED | (refusal.flags & TRACED);
  packet.id = refusal.id;
  add(COUNTER_ORIGINATED, 1);
  return packet;
}

/** Empties the table before its first use. */
export function prepare(): void {
  if (!cleared) memory.fill(SYNS, 0, SYNS_LENGTH);
  cleared = true;
}

export function reset(): void {
  cleared = false;
}
