// An aggregate: packets of one flow that are being merged. There are GRO_SLOTS of 1 KiB in sets of WAYS, found by their flow's hash.
//
//   AGGREGATES ┌ aggregate ┬ aggregate ┬ ... ┬ keys, a u32 each
//              │ packet 0, state, iovecs of payloads
//
// @ts-nocheck: AssemblyScript's decorators
import { IOVEC_LENGTH } from "../shared/abi";
import { AGGREGATES, AGGREGATES_LENGTH } from "../shared/layout";
import { GRO_SEGMENTS_MAX, GRO_SLOTS } from "../shared/limits";
import { Packet } from "../core/packet";

/** The first packet as it was received, and the state of the packets that joined it. */
@unmanaged export class Aggregate extends Packet {
  segments: u32; // 1: only the first packet
  bytes: u32; // total bytes of payload
  size: u32; // bytes of payload in each segment except the last
  sequence: u32; // TCP: of the next packet
  identification: u16; // IPv4: of the last packet
  step: u16; // IPv4: difference of identifications, 0 or 1; ANY until there are two packets
  header: u32; // position of the virtio-net header and headers; 0 with one packet
  end: u32; // where the next payload is copied to; 0 if payloads are not copied
}

/** Value of `step` before it is known. */
export const ANY: u16 = 2;
/** Offset of an aggregate's iovecs. */
export const PIECES: usize = 80;
export const WAYS: u32 = 4;
const STRIDE: usize = 1024;
const KEYS: usize = AGGREGATES + 1024 * GRO_SLOTS;
const SETS: u32 = GRO_SLOTS / WAYS;

if (offsetof<Aggregate>() > 80) ERROR("an aggregate's fields outgrow their room");
if (80 + GRO_SEGMENTS_MAX * IOVEC_LENGTH > 1024) ERROR("an aggregate's iovecs outgrow their room");
if (GRO_SLOTS != 32) ERROR("the set of open aggregates is one u32, its slots 8 sets of 4");
if (1024 * GRO_SLOTS + 4 * GRO_SLOTS > AGGREGATES_LENGTH) ERROR("AGGREGATES outgrows its region");

@inline export function at(slot: u32): Aggregate {
  return changetype<Aggregate>(<usize>AGGREGATES + STRIDE * <usize>slot);
}

@inline export function slotOf(aggregate: Aggregate): u32 {
  return <u32>((changetype<usize>(aggregate) - AGGREGATES) / STRIDE);
}

// Keys are hashes of flows, and never 0, which marks a closed slot. The four keys of a set are compared at once.
@inline export function keyOf(packet: Packet): u32 {
  return packet.flow | 1;
}

@inline export function setOf(packet: Packet): u32 {
  return (packet.flow >> 8) & (SETS - 1);
}

@inline export function waysWith(set: u32, key: u32): i32 {
  return i32x4.bitmask(i32x4.eq(v128.load(KEYS + <usize>(set << 4)), i32x4.splat(key)));
}

@inline export function setKey(slot: u32, key: u32): void {
  store<u32>(KEYS + <usize>(slot << 2), key);
}
