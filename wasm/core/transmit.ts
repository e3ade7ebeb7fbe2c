// The transmit ring: what this batch sends, in order. Native makes one system call of each descriptor (shared/abi.ts), or one message of a
// sendmmsg. Consecutive iovecs name its bytes.
//
//   TX_RING   ┌ descriptor 0 ┬ descriptor 1 ┬ ...          32 B each
//                  │ iovec, iovecs
//   IOVECS    ┌────▼──┬───────┬───────┬ ...                 8 B each: (offset, length)
//
// Both are bump allocators, which `rewind` empties after native has sent everything. Runs and GRO aggregates collect their pieces elsewhere
// and take room in the ring when they are complete. So the ring's order is that of completion, and nothing is reserved in vain.
//
// A packet counts as sent when it is in a descriptor, or in a run or aggregate that will become one. If native can't send the descriptor,
// `settle` (core/counters) moves its packets to the drops, which is why a descriptor has their number. If a run or aggregate finds the ring
// full, `unsend` does the same.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  IOVEC_BYTES, IOVEC_LENGTH, IOVEC_OFFSET, PORT_DROPS, PORT_LENGTH, PORT_TX_PACKETS, TX_DESCRIPTOR_LENGTH, TX_DESTINATION,
  TX_DELAY_MS, TX_DESTINATION_PORT, TX_ERRNO, TX_IOVEC, TX_IOVECS, TX_LENGTH, TX_PACKETS, TX_PORT, TX_SEGMENT, TX_SOCKET,
} from "../shared/abi";
import { COUNTER_TX, DROP_BASE, DROP_TX_RING_FULL } from "../shared/counters";
import { IOVECS, IOVECS_LENGTH, PORTS, TX_RING, TX_RING_LENGTH } from "../shared/layout";
import { IOVEC_MAX, TX_RING_MAX } from "../shared/limits";
import { add } from "./counters";

if (TX_RING_MAX * TX_DESCRIPTOR_LENGTH > TX_RING_LENGTH) ERROR("TX_RING outgrows its region");
if (IOVEC_MAX * IOVEC_LENGTH > IOVECS_LENGTH) ERROR("IOVECS outgrows its region");

let descriptors: u32 = 0;
let iovecs: u32 = 0;

/** Empties the ring after native has sent its contents. */
@inline export function rewind(): void {
  descriptors = 0;
  iovecs = 0;
}

/** Descriptors filled since `rewind`. */
@inline export function filled(): u32 {
  return descriptors;
}

/** Descriptors that still fit if each has two iovecs. */
@inline export function room(): u32 {
  return min<u32>(TX_RING_MAX - descriptors, (IOVEC_MAX - iovecs) >> 1);
}

/** Reports whether another descriptor with `count` iovecs fits. */
@inline export function fits(count: u32): bool {
  return descriptors < <u32>TX_RING_MAX && iovecs + count <= <u32>IOVEC_MAX;
}

/** A new descriptor without iovecs, socket and destination. The caller has checked `fits`. */
@inline export function begin(port: u32, segment: u32, packets: u32): usize {
  const descriptor = <usize>TX_RING + <usize>(descriptors++ * TX_DESCRIPTOR_LENGTH);
  store<u16>(descriptor, <u16>port, TX_PORT);
  store<u16>(descriptor, 0, TX_SOCKET);
  store<u32>(descriptor, iovecs, TX_IOVEC);
  store<u32>(descriptor, 0, TX_IOVECS);
  store<u32>(descriptor, segment, TX_SEGMENT);
  store<u32>(descriptor, 0, TX_DESTINATION);
  store<u32>(descriptor, 0, TX_DESTINATION_PORT);
  store<u32>(descriptor, 0, TX_LENGTH);
  store<u16>(descriptor, <u16>packets, TX_PACKETS);
  store<u16>(descriptor, 0, TX_ERRNO);
  return descriptor;
}

/** Adds `length` bytes at `offset` to the last descriptor. */
@inline export function piece(descriptor: usize, offset: u32, length: u32): void {
  const iovec = <usize>IOVECS + <usize>(iovecs++ * IOVEC_LENGTH);
  store<u32>(iovec, offset, IOVEC_OFFSET);
  store<u32>(iovec, length, IOVEC_BYTES);
  store<u32>(descriptor, load<u32>(descriptor, TX_IOVECS) + 1, TX_IOVECS);
  store<u32>(descriptor, load<u32>(descriptor, TX_LENGTH) + length, TX_LENGTH);
}

/** Adds `count` iovecs, starting at `from`, with a total of `length` bytes. */
export function pieces(descriptor: usize, from: usize, count: u32, length: u32): void {
  memory.copy(<usize>IOVECS + <usize>(iovecs * IOVEC_LENGTH), from, <usize>(count * IOVEC_LENGTH));
  iovecs += count;
  store<u32>(descriptor, load<u32>(descriptor, TX_IOVECS) + count, TX_IOVECS);
  store<u32>(descriptor, load<u32>(descriptor, TX_LENGTH) + length, TX_LENGTH);
}

/** Sets the destination of a descriptor of an underlay port. `address` points to the peer's 16 bytes. */
@inline export function addressTo(descriptor: usize, socket: u32, address: usize, udpPort: u32, tos: u32): void {
  store<u16>(descriptor, <u16>socket, TX_SOCKET);
  store<u32>(descriptor, <u32>address, TX_DESTINATION);
  store<u32>(descriptor, udpPort | (tos << 16), TX_DESTINATION_PORT); // with TX_TOS after the port
}

/** Makes native hold everything filled since descriptor `from` for `ms` milliseconds. It goes from port `sender` to a sandbox. */
export function delay(from: u32, ms: u32, sender: u32): void {
  for (let i = from; i < descriptors; i++) {
    const descriptor = <usize>TX_RING + <usize>(i * TX_DESCRIPTOR_LENGTH);
    store<u16>(descriptor, <u16>ms, TX_DELAY_MS);
    store<u16>(descriptor, <u16>sender, TX_SOCKET);
  }
}

/** Drops `packets` that were counted as sent by `port`, because the ring is full. */
export function unsend(port: u32, packets: u32): void {
  add(COUNTER_TX, 0 - <u64>packets);
  add(DROP_BASE + DROP_TX_RING_FULL, packets);
  const entry = <usize>PORTS + <usize>(port * PORT_LENGTH);
  store<u64>(entry, load<u64>(entry, PORT_TX_PACKETS) - <u64>packets, PORT_TX_PACKETS);
  store<u64>(entry, load<u64>(entry, PORT_DROPS) + <u64>packets, PORT_DROPS);
}
