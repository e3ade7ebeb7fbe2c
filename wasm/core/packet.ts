// What the engine knows of a frame that crosses the graph. The bytes stay where native put them; only this descriptor moves.
//
//   0        4        8       12      16       18     20     22       24       26        28   29   30
//   ┌────────┬────────┬───────┬───────┬────────┬──────┬──────┬────────┬────────┬─────────┬────┬────┬──────┐
//   │ offset │ length │ flags │ flow  │ domain │ port │ vtep │ toPort │ toVtep │ segment │ gso│ l3 │ l4   │
//   └────────┴────────┴───────┴───────┴────────┴──────┴──────┴────────┴────────┴─────────┴────┴────┴──────┘
//   32          34         35      36              38               40   44        46          48
//   ┌───────────┬──────────┬───────┬───────────────┬────────────────┬────┬─────────┬───────────┐
//   │ ethertype │ protocol │ ecn   │ checksumStart │ checksumOffset │ id │ payload │ followers │
//   └───────────┴──────────┴───────┴───────────────┴────────────────┴────┴─────────┴───────────┘
//
// Input nodes take a descriptor from the pool for each frame. Nothing returns one: the pool is a bump allocator that is reset when the
// chunk has left the graph. Clones (floods) are descriptors of their own over the same bytes and have the flag SHARED. Their bytes must be
// copied before they are changed.
//
// @ts-nocheck: AssemblyScript's decorators
import { PACKETS, PACKETS_LENGTH } from "../shared/layout";

/** The transport checksum is partial: its field only holds the sum of the pseudo-header. The sender must add the rest. */
export const NEEDS_CHECKSUM: u32 = 1;
export const FROM_UNDERLAY: u32 = 2;
export const TRACED: u32 = 4;
/** Another packet refers to the same bytes, so they must not be changed. */
export const SHARED: u32 = 8;
/** The transport checksum is right. It was verified here, or by the kernel. */
export const CHECKSUM_GOOD: u32 = 16;
/** An IP fragment. Its transport header can't be trusted, and it is never segmented or merged. */
export const FRAGMENT: u32 = 64;
/** Built by the engine: an ICMP error, or an ARP or neighbour discovery answer. */
export const ORIGINATED: u32 = 128;
/** Arrived in ESP, so it is authentic and was encrypted in transit. */
export const OPENED: u32 = 256;
/** Received by an uplink, but sent by a station of the same domain. Either a switch returned it (macvlan mode vepa), or there is a loop. */
export const REFLECTED: u32 = 512;
/** Translated by node lb. It may leave through the port that it came from, because a member may connect to its own service. */
export const BALANCED: u32 = 1024;
/** Sent by node lb to a station in another bridge domain or on another host. The FDB has that station, so the packet is never flooded. */
export const CROSSED: u32 = 2048;
/** The sending host has marked whether the checksum is unfinished (esp/marks). NEEDS_CHECKSUM has the answer. */
export const MARKED: u32 = 4096;

@unmanaged export class Packet {
  offset: u32; // first byte of the Ethernet header
  length: u32; // bytes from offset; up to 64 KB for a super-frame
  flags: u32;
  flow: u32; // hash of the inner 5-tuple: the same for all packets of a flow
  domain: u16; // bridge domain (index)
  port: u16; // receiving port
  vtep: u16; // the VTEP that sent it; 0 for none
  toPort: u16; // destination: a port ...
  toVtep: u16; // ... or a VTEP, if not 0
  segment: u16; // bytes of payload per segment of a super-frame, 0 for a plain frame
  gso: u8; // VNET_GSO_* without the ECN bit, 0 for a plain frame
  l3: u8; // offset of the IP header from the frame's first byte: 14, 18 or 22; 0 if not IP
  l4: u16; // offset of the TCP/UDP/ICMP header; 0 if none can be trusted
  ethertype: u16; // host order, after any VLAN tags
  protocol: u8; // IP protocol of the L4 header, 0 if none
  ecn: u8; // ECN field of the tunnel's IP header
  checksumStart: u16; // with NEEDS_CHECKSUM: offset of the first checksummed byte in the frame ...
  checksumOffset: u16; // ... and of the field, relative to it
  id: u32; // trace id, 0 if not traced
  payload: u16; // offset of the first byte after the L4 header; 0 if none
  followers: u16; // packets after this one that the graph treats alike (core/train)
}

if (offsetof<Packet>() != 48) ERROR("Packet must be 48 bytes");

/** Bytes in a descriptor. Consecutive packets have adjacent descriptors. */
export const SIZE: usize = 48;
export const PACKET_MAX: u32 = PACKETS_LENGTH / 48;

let next: usize = PACKETS;

/** Packet descriptors left for this chunk. */
@inline export function free(): u32 {
  return <u32>((<usize>PACKETS + <usize>PACKETS_LENGTH - next) / SIZE);
}

/** A zeroed descriptor. The caller has checked `free()`. */
@inline export function take(): Packet {
  const p = next;
  next += SIZE;
  v128.store(p, i64x2.splat(0));
  v128.store(p, i64x2.splat(0), 16);
  v128.store(p, i64x2.splat(0), 32);
  return changetype<Packet>(p);
}

/** A second descriptor for the same bytes. Both become SHARED. The caller has checked `free()`. */
@inline export function clone(packet: Packet): Packet {
  packet.flags |= SHARED;
  const from = changetype<usize>(packet);
  const p = next;
  next += SIZE;
  v128.store(p, v128.load(from));
  v128.store(p, v128.load(from, 16), 16);
  v128.store(p, v128.load(from, 32), 32);
  return changetype<Packet>(p);
}

/** The position in the pool, for `rewind`. */
@inline export function mark(): usize {
  return next;
}

/** Frees the descriptors taken since `mark`: clones of a flood that have left the graph while other packets still wait. */
@inline export function rewind(to: usize): void {
  next = to;
}

/** Frees all descriptors after the chunk has left the graph. */
@inline export function reset(): void {
  next = PACKETS;
}
