// The datagrams of one receive descriptor. With UDP_GRO the kernel puts several of one sender into one buffer, side by side:
//
//   RX_OFFSET ─> ┌ datagram ──┬ datagram ──┬ datagram ─┐
//                └ RX_SEGMENT ┴ RX_SEGMENT ┴ the rest ─┘ RX_LENGTH bytes in all
//
// in   the next receive descriptor, of a port that receives datagrams
// out  its datagrams as packets, one for each call, counted as received. If the chunk is full, the next one continues there
//
// @ts-nocheck: AssemblyScript's decorators
import { RX_FLAGS, RX_FLAG_TRUNCATED, RX_LENGTH, RX_SEGMENT } from "../shared/abi";
import { rx } from "./counters";
import * as cursor from "./cursor";
import { FROM_UNDERLAY, Packet, take } from "./packet";

/** Reports whether the kernel truncated the receive. It can't be split then, and counts as one message. */
@inline export function truncated(descriptor: usize): bool {
  return (load<u16>(descriptor, RX_FLAGS) & RX_FLAG_TRUNCATED) != 0;
}

/** Bytes per datagram in the descriptor. The last datagram may be shorter. */
@inline export function segment(descriptor: usize): u32 {
  const announced: u32 = load<u16>(descriptor, RX_SEGMENT);
  return announced == 0 || truncated(descriptor) ? load<u32>(descriptor, RX_LENGTH) : announced;
}

/**
 * The next datagram; `left` bytes remain in the buffer. `flow` holds the start of the buffer, where native put the outer addresses, until
 * ethernet-input replaces it with the inner frame's hash.
 */
@inline export function takeNext(port: u32, buffer: u32, segment: u32, left: u32): Packet {
  const packet = take();
  packet.offset = buffer + cursor.taken();
  packet.length = min(segment, left);
  packet.flags = FROM_UNDERLAY;
  packet.flow = buffer;
  packet.port = <u16>port;
  cursor.spend(1);
  cursor.advance(packet.length);
  rx(packet);
  return packet;
}
