// GRO: consecutive packets of one flow are handed to a sandbox as one super-frame, because its kernel needs the same time for 64 KiB as for
// 64 bytes.
//
//   packet 0   │ headers │ payload │
//   packet 1   │ headers │ payload │
//   packet 2   │ headers │ payl │
//                                     ─>  │ vnet │ headers 0, amended │ + payload + payload + payl
//
// merging.ts says which packets merge, and super-frame.ts what an aggregate becomes.
//
// Checksums: a packet's checksum is verified when another packet is to join it. So a single packet costs nothing, and is delivered as it
// came: a bridge forwards wrong checksums, and the receiver's kernel counts them.
//
// Order: any other packet of a flow (a super-frame from the sender, a pure ACK, a FIN) first closes the flow's aggregate. Aggregates take
// room in the ring when they close, so a flow's packets are in order there. A fragment has no ports, so its flow is unknown. It closes all
// aggregates between its addresses.
//
// Aggregates stay open across the chunks of a batch, and are all sent at its end: no packet waits for a later batch.
//
// in   `offer`: unicast for a local port, in order
// out  transmit descriptors; offload/deliver writes those of single packets
//
import { EVENT_COALESCED, EVENT_SENT, VNET_HEADER_LENGTH } from "../shared/abi";
import { COUNTER_GRO_COALESCED } from "../shared/counters";
import { AGGREGATES, AGGREGATES_LENGTH } from "../shared/layout";
import { GRO_SEGMENTS_MAX } from "../shared/limits";
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as tcp from "../wire/tcp";
import { add, tx } from "../core/counters";
import { FRAGMENT, Packet } from "../core/packet";
import * as trace from "../core/trace";
import * as transmit from "../core/transmit";
import { ANY, Aggregate, at, keyOf, setKey, setOf, slotOf, WAYS, waysWith } from "./aggregate";
import { deliver } from "./deliver";
import { follows, mergeable, sameFlow, hasGoodChecksum } from "./merging";
import { addPayload, compose, grow } from "./super-frame";

let openAggregates: u32 = 0; // bit i: aggregate i is open

/**
 * Takes a packet for `packet.toPort`. It joins an aggregate, or is sent after any packets that it must not overtake. `takesUdp`: the port
 * accepts UDP super-frames. Returns the aggregate if the packet has joined one that is still open.
 */
export function offer(packet: Packet, takesUdp: bool): Aggregate | null {
  if (packet.l4 == 0 || packet.flags & FRAGMENT) {
    if (packet.l3 != 0 && openAggregates != 0) closeConversation(packet);
    deliver(packet);
    return null;
  }
  if (packet.protocol != IP_PROTOCOL_TCP && (packet.protocol != IP_PROTOCOL_UDP || !takesUdp)) {
    deliver(packet);
    return null;
  }
  const set = setOf(packet);
  const ways = waysWith(set, keyOf(packet));
  if (!mergeable(packet)) {
    if (ways != 0) close(at(set * WAYS + ctz(ways)));
    deliver(packet);
    return null;
  }
  if (ways != 0) {
    const aggregate = at(set * WAYS + ctz(ways));
    if (
      sameFlow(aggregate, packet) && follows(aggregate, packet) && (aggregate.segments != 1 || hasGoodChecksum(aggregate)) &&
      hasGoodChecksum(packet) && join(aggregate, packet)
    ) return (openAggregates & (1 << slotOf(aggregate))) != 0 ? aggregate : null;
    close(aggregate);
  }
  // No packet may follow a PSH, so it is sent immediately.
  if (packet.protocol == IP_PROTOCOL_TCP && (tcp.flags(<usize>packet.offset + packet.l4) & tcp.PSH) != 0) deliver(packet);
  else begin(packet, set);
  return null;
}

/** Opens an aggregate with this packet. In a full set, closes another aggregate first. */
function begin(packet: Packet, set: u32): void {
  const free = waysWith(set, 0);
  // Any other aggregate will do. The new flow's hash chooses it, so two flows don't keep closing the same one.
  const slot = set * WAYS + (free != 0 ? ctz(free) : (packet.flow >> 16) & (WAYS - 1));
  const aggregate = at(slot);
  if (free == 0) close(aggregate);
  const to = changetype<usize>(aggregate);
  const from = changetype<usize>(packet);
  v128.store(to, v128.load(from));
  v128.store(to, v128.load(from, 16), 16);
  v128.store(to, v128.load(from, 32), 32);
  const length = packet.length - packet.payload;
  aggregate.segments = 1;
  aggregate.bytes = length;
  aggregate.size = length;
  aggregate.header = 0;
  aggregate.step = ANY;
  if (packet.ethertype == ETHERTYPE_IPV4) aggregate.identification = <u16>ipv4.identification(<usize>packet.offset + packet.l3);
  if (packet.protocol == IP_PROTOCOL_TCP) aggregate.sequence = tcp.sequence(<usize>packet.offset + packet.l4) + length;
  setKey(slot, keyOf(packet));
  openAggregates |= 1 << slot;
}

/** Adds a packet that `follows` and has a good checksum. Reports false if there is no room for a super-frame's headers. */
function join(aggregate: Aggregate, packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  const l4 = <usize>packet.offset + packet.l4;
  const length = packet.length - packet.payload;
  if (aggregate.segments == 1) {
    if (!grow(aggregate)) return false;
    tx(aggregate);
  }
  if (packet.ethertype == ETHERTYPE_IPV4) {
    const id = ipv4.identification(ip);
    aggregate.step = <u16>(id - aggregate.identification);
    aggregate.identification = <u16>id;
  }
  addPayload(aggregate, packet.offset + packet.payload, length, aggregate.segments);
  aggregate.segments++;
  aggregate.bytes += length;
  tx(packet);
  trace.mark(packet, EVENT_COALESCED, aggregate.segments, 0, 0);
  let last = length < aggregate.size || aggregate.segments == GRO_SEGMENTS_MAX;
  if (packet.protocol == IP_PROTOCOL_TCP) {
    aggregate.sequence += length;
    if (tcp.flags(l4) & tcp.PSH) {
      tcp.setFlags(<usize>aggregate.header + VNET_HEADER_LENGTH + packet.l4, tcp.ACK | tcp.PSH);
      last = true;
    }
  }
  if (last) close(aggregate);
  return true;
}

/** Sends the aggregate. */
function close(aggregate: Aggregate): void {
  const slot = slotOf(aggregate);
  setKey(slot, 0);
  openAggregates &= ~(1 << slot);
  const segments = aggregate.segments;
  if (segments == 1) {
    deliver(aggregate);
    return;
  }
  if (!transmit.fits(segments + 1)) {
    transmit.unsend(aggregate.toPort, segments);
    return;
  }
  compose(aggregate);
  add(COUNTER_GRO_COALESCED, segments);
  trace.mark(aggregate, EVENT_SENT, aggregate.toPort, 1, 0);
}

/** Closes all aggregates between the addresses of a packet whose flow is unknown. */
function closeConversation(packet: Packet): void {
  for (let set = openAggregates; set != 0; set &= set - 1) {
    const aggregate = at(ctz(set));
    if (aggregate.domain != packet.domain || aggregate.ethertype != packet.ethertype) continue;
    const a = <usize>aggregate.offset + aggregate.l3;
    const b = <usize>packet.offset + packet.l3;
    const same = packet.ethertype == ETHERTYPE_IPV4
      ? ipv4.addresses(a) == ipv4.addresses(b)
      : load<u64>(a, 16) == load<u64>(b, 16) && load<u64>(a, 32) == load<u64>(b, 32);
    if (same) close(aggregate);
  }
}

/** Sends all open aggregates at the end of the batch. */
export function closeAggregates(): void {
  while (openAggregates != 0) close(at(ctz(openAggregates)));
}

/** Part of the engine's reset. */
export function reset(): void {
  memory.fill(AGGREGATES, 0, AGGREGATES_LENGTH);
  openAggregates = 0;
}
