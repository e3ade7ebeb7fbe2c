// Counts what happened to packets: u64 values in COUNTERS (numbers in shared/counters.ts) and a few for each port (shared/abi.ts). Each
// packet passes exactly one of `drop`, `tx` and `txUnderlay`, so the law rx + cloned + originated = tx + drops holds.
//
// Sent bytes are counted by transmit descriptor. So they include what merging, segmentation and tunnels add or remove, as the receiver's
// count does.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  EVENT_DROP, PORT_DROPS, PORT_HANDOVER, PORT_KIND, PORT_LENGTH, PORT_MACHINE, PORT_NONE, PORT_PACKET, PORT_RX_BYTES, PORT_RX_PACKETS,
  PORT_TX_BYTES, PORT_TX_PACKETS,
  TX_DESCRIPTOR_LENGTH, TX_DESTINATION, TX_ERRNO, TX_ERRNO_STREAM_CLOSED, TX_ERRNO_STREAM_FULL, TX_LENGTH, TX_PACKETS, TX_PORT, TX_SOCKET,
  VNET_HEADER_LENGTH,
} from "../shared/abi";
import {
  COUNTER_HANDED_OVER, COUNTER_RX, COUNTER_TX, DROP_BASE, DROP_FAULT_FULL, DROP_MACHINE_AWAY, DROP_MACHINE_FULL, DROP_SEND_QUEUE_FULL,
  DROP_SEND_REFUSED, DROP_TCP_NOT_CONNECTED, DROP_TCP_QUEUE_FULL,
} from "../shared/counters";
import { COUNTERS, COUNTERS_LENGTH, PORTS, TX_RING } from "../shared/layout";
import { PORT_MAX } from "../shared/limits";
import * as dropLog from "./drop-log";
import { Packet, TRACED } from "./packet";
import * as trace from "./trace";
import * as watch from "./watch";

const EAGAIN: u32 = 11;
const ENOBUFS: u32 = 105;
/** Native has no room to delay another frame. */
const EDQUOT: u32 = 122;

@inline export function add(counter: u32, n: u64): void {
  const at = <usize>COUNTERS + (<usize>counter << 3);
  store<u64>(at, load<u64>(at) + n);
}

@inline function addToPort(port: u32, field: usize, n: u64): void {
  const at = <usize>PORTS + <usize>port * PORT_LENGTH + field;
  store<u64>(at, load<u64>(at) + n);
}

/** Counts a frame received by `packet.port`. The input node has checked the port. */
@inline export function rx(packet: Packet): void {
  add(COUNTER_RX, 1);
  addToPort(packet.port, PORT_RX_PACKETS, 1);
  addToPort(packet.port, PORT_RX_BYTES, packet.length);
}

/** Counts more bytes of a packet that `port` receives in parts. */
@inline export function rxMore(port: u32, bytes: u32): void {
  addToPort(port, PORT_RX_BYTES, bytes);
}

/** Counts packets as sent by the local port `packet.toPort`. They are in a descriptor, or in an aggregate that will become a descriptor. */
@inline export function tx(packet: Packet, packets: u32 = 1): void {
  add(COUNTER_TX, packets);
  addToPort(packet.toPort, PORT_TX_PACKETS, packets);
}

/** Counts a packet as sent to a VTEP by the underlay port `port`. It is in a descriptor, or in a run that will become a descriptor. */
@inline export function txUnderlay(port: u32): void {
  add(COUNTER_TX, 1);
  addToPort(port, PORT_TX_PACKETS, 1);
}

/** Drops the packet and its followers for the same reason. `node` is for its trace. */
export function dropAt(node: u32, packet: Packet, reason: u32): void {
  const packets = <u64>packet.followers + 1;
  add(DROP_BASE + reason, packets);
  if (<u32>packet.port < <u32>PORT_MAX) addToPort(packet.port, PORT_DROPS, packets);
  if (packet.flags & TRACED) trace.line(packet, node, EVENT_DROP, reason, 0, 0);
  if (watch.armed()) dropLog.note(node, packet, reason);
}

/** Drops the packet and its followers for the same reason, at the current node. */
export function drop(packet: Packet, reason: u32): void {
  dropAt(trace.currentNode(), packet, reason);
}

/** Recounts packets that were counted as sent by `port` as drops. */
export function unsend(port: u32, packets: u32, reason: u32): void {
  add(COUNTER_TX, 0 - <u64>packets);
  add(DROP_BASE + reason, packets);
  if (port < <u32>PORT_MAX) {
    addToPort(port, PORT_TX_PACKETS, 0 - <u64>packets);
    addToPort(port, PORT_DROPS, packets);
  }
}

@inline function kindOf(descriptor: usize): u32 {
  const port: u32 = load<u16>(descriptor, TX_PORT);
  return port < <u32>PORT_MAX ? load<u8>(<usize>PORTS + <usize>port * PORT_LENGTH, PORT_KIND) : PORT_NONE;
}

/** The port that counts the descriptor's packets: the port that sends them, or the uplink on a packet port. */
@inline function countedAt(descriptor: usize): u32 {
  return kindOf(descriptor) == PORT_PACKET ? load<u16>(descriptor, TX_SOCKET) : load<u16>(descriptor, TX_PORT);
}

/** Bytes on the wire: a frame without its virtio-net header, a datagram without the outer headers. */
@inline function bytesOf(descriptor: usize): u64 {
  const hasHeader = load<u32>(descriptor, TX_DESTINATION) == 0 && kindOf(descriptor) != PORT_MACHINE;
  return load<u32>(descriptor, TX_LENGTH) - (hasHeader ? VNET_HEADER_LENGTH : 0);
}

/** The drop reason for a packet that the kernel refused to send. */
function refusal(descriptor: usize, errno: u32): u32 {
  if (errno == EDQUOT) return DROP_FAULT_FULL;
  if (errno == TX_ERRNO_STREAM_FULL) return DROP_TCP_QUEUE_FULL;
  if (errno == TX_ERRNO_STREAM_CLOSED) return DROP_TCP_NOT_CONNECTED;
  const isFull = errno == EAGAIN || errno == ENOBUFS;
  if (kindOf(descriptor) == PORT_MACHINE) return isFull ? DROP_MACHINE_FULL : DROP_MACHINE_AWAY;
  return isFull ? DROP_SEND_QUEUE_FULL : DROP_SEND_REFUSED;
}

/** Counts the bytes of the first `count` descriptors, which are about to be sent. Returns `count`. */
export function sending(count: u32): u32 {
  for (let i: u32 = 0; i < count; i++) {
    const descriptor = <usize>TX_RING + <usize>i * TX_DESCRIPTOR_LENGTH;
    addToPort(countedAt(descriptor), PORT_TX_BYTES, bytesOf(descriptor));
  }
  return count;
}

/** After a flush, recounts packets of descriptors that have an errno as drops. */
export function settle(count: u32): void {
  for (let i: u32 = 0; i < count; i++) {
    const descriptor = <usize>TX_RING + <usize>i * TX_DESCRIPTOR_LENGTH;
    const errno: u32 = load<u16>(descriptor, TX_ERRNO);
    if (errno == 0) continue;
    addToPort(countedAt(descriptor), PORT_TX_BYTES, 0 - bytesOf(descriptor));
    const packets: u32 = load<u16>(descriptor, TX_PACKETS);
    if (kindOf(descriptor) == PORT_HANDOVER) add(COUNTER_HANDED_OVER, 0 - <u64>packets);
    unsend(countedAt(descriptor), packets, refusal(descriptor, errno));
    store<u16>(descriptor, 0, TX_ERRNO);
  }
}

export function reset(): void {
  memory.fill(COUNTERS, 0, COUNTERS_LENGTH);
}
