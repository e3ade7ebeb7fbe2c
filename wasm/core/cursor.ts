// The position in the batch: the next receive descriptor, and how much of it was taken, since a UDP_GRO buffer holds many datagrams. Input
// nodes take packets from here until the chunk is full, and the next chunk continues at the same byte.
//
//   while (cursor.more() && <the node takes it>) { take a frame; cursor.spend(slots); cursor.advance(bytes) or cursor.next() }
//
// @ts-nocheck: AssemblyScript's decorators
import { RX_DESCRIPTOR_LENGTH } from "../shared/abi";
import { RX_RING } from "../shared/layout";
import { RX_CHUNK } from "../shared/nodes";

let index: u32 = 0;
let end: u32 = 0;
let offset: u32 = 0;
let packetsLeft: u32 = 0;
let slotsLeft: u32 = 0;
let always: bool = false; // the first packet always fits

/** Starts a batch of `count` descriptors. */
export function start(count: u32): void {
  index = 0;
  end = count;
  offset = 0;
}

/**
 * Starts a chunk of at most RX_CHUNK packets, which together may need `slots` header slots or transmit descriptors. `fresh` means that all
 * of these are free, so waiting wouldn't give the first packet more room.
 */
export function startChunk(slots: u32, fresh: bool): void {
  packetsLeft = RX_CHUNK;
  slotsLeft = slots;
  always = fresh;
}

/** Descriptors left to process. */
@inline export function left(): u32 {
  return end - index;
}

/** Reports whether a descriptor is left and the chunk has room for a packet from it. */
@inline export function more(): bool {
  return index < end && packetsLeft != 0;
}

/** Reports whether a packet that needs `slots` fits into the chunk. The first packet of a fresh chunk always does. */
@inline export function fits(slots: u32): bool {
  return slots <= slotsLeft || (always && packetsLeft == <u32>RX_CHUNK);
}

/** The next receive descriptor. */
@inline export function descriptor(): usize {
  return <usize>RX_RING + <usize>index * RX_DESCRIPTOR_LENGTH;
}

/** Bytes already taken from it. */
@inline export function taken(): u32 {
  return offset;
}

/** Counts a packet as taken, with the header slots or descriptors that it may need: one per segment. */
@inline export function spend(slots: u32): void {
  packetsLeft--;
  reserve(slots);
}

/** Counts more slots that the last packet may need. */
@inline export function reserve(slots: u32): void {
  slotsLeft -= min(slots, slotsLeft);
}

/** Skips `bytes` of the descriptor. */
@inline export function advance(bytes: u32): void {
  offset += bytes;
}

/** Moves to the next descriptor. */
@inline export function next(): void {
  index++;
  offset = 0;
}
