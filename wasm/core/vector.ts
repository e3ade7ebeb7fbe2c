// Each node has a vector: the list of packets that wait at it. A node takes the packets of its own vector, sends each to the vector of
// another node, and leaves its own empty.
//
//   VECTORS ─> ┌ node 0 ┬ node 1 ┬ ... each: count u32, then MAX_VECTOR packet addresses u32
//
// @ts-nocheck: AssemblyScript's decorators
import { EVENT_NEXT } from "../shared/abi";
import { VECTORS, VECTORS_LENGTH } from "../shared/layout";
import { MAX_VECTOR, NODE_COUNT } from "../shared/nodes";
import { Packet } from "./packet";
import * as trace from "./trace";

const STRIDE = 4 + 4 * MAX_VECTOR;

@inline function at(node: u32): usize {
  return <usize>VECTORS + <usize>(node * STRIDE);
}

@inline export function waiting(node: u32): u32 {
  return load<u32>(at(node));
}

/** Packets that `node` can still accept. Only nodes that create packets need to ask: the chunk limits all others. */
@inline export function room(node: u32): u32 {
  return MAX_VECTOR - load<u32>(at(node));
}

/** The `i`th packet waiting at `node`. */
@inline export function packetAt(node: u32, i: u32): Packet {
  return changetype<Packet>(<usize>load<u32>(at(node) + <usize>(4 * i), 4));
}

/** Sends a packet to `node`, which has room for it. */
@inline export function send(node: u32, packet: Packet): void {
  const vector = at(node);
  const n = load<u32>(vector);
  store<u32>(vector + <usize>(4 * n), <u32>changetype<usize>(packet), 4);
  store<u32>(vector, n + 1);
}

/** Sends a packet to `node`, and adds a line to its trace if it has one. */
@inline export function forward(node: u32, packet: Packet): void {
  trace.mark(packet, EVENT_NEXT, node, 0, 0);
  send(node, packet);
}

@inline export function clear(node: u32): void {
  store<u32>(at(node), 0);
}

/** Removes the first `count` packets. The rest keep waiting. */
export function shift(node: u32, count: u32): void {
  const vector = at(node);
  const left = load<u32>(vector) - count;
  memory.copy(vector + 4, vector + 4 + <usize>(4 * count), <usize>(4 * left));
  store<u32>(vector, left);
}

if (NODE_COUNT * STRIDE > VECTORS_LENGTH) ERROR("VECTORS outgrows its region");
