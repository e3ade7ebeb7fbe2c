// Replaces an address in an IP packet, and updates the checksums that cover it (RFC 1624). The payload isn't read. So super-frames cost
// no more than other packets, and a wrong checksum stays wrong.
//
//   header checksum       of IPv4
//   transport checksum    of TCP, UDP and ICMPv6, which cover the addresses by the pseudo-header. If the sender's kernel left it partial,
//                         the field holds the pseudo-header's sum, which changes alike. SCTP's checksum covers no address
//
// @ts-nocheck: AssemblyScript's decorators
import { IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as mapped from "../wire/mapped";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import { complement, complementNonZero, fold } from "./checksum";
import { FRAGMENT, NEEDS_CHECKSUM, Packet } from "./packet";
import * as transport from "./transport";

const ICMPV6_CHECKSUM: u32 = 2;
/** Bytes of a transport header up to the end of its checksum. TCP's checksum comes latest. */
export const CHECKSUMMED: u32 = tcp.CHECKSUM + 2;

/** Which address of an IP header to use. */
export const SOURCE: bool = true;
export const DESTINATION: bool = false;

@inline function isIpv4(ip: usize): bool {
  return load<u8>(ip) >> 4 == 4;
}

/** Bytes 0 to 8 of an address. IPv4 addresses are mapped. */
@inline export function lowOf(ip: usize, source: bool): u64 {
  return isIpv4(ip) ? 0 : load<u64>(ip + (source ? 8 : 24));
}

/** Bytes 8 to 16. */
@inline export function highOf(ip: usize, source: bool): u64 {
  return isIpv4(ip) ? mapped.upperHalf(load<u32>(ip + (source ? 12 : 16))) : load<u64>(ip + (source ? 16 : 32));
}

/** The offset in the transport header of a checksum that covers addresses; 0 if there is none. */
function checksumOf(protocol: u32): u32 {
  if (protocol == <u32>IP_PROTOCOL_TCP) return tcp.CHECKSUM;
  if (protocol == <u32>IP_PROTOCOL_UDP) return udp.CHECKSUM;
  return protocol == <u32>IP_PROTOCOL_ICMPV6 ? ICMPV6_CHECKSUM : 0;
}

/**
 * Replaces the source or the destination. `l4`: the transport header; 0 if there is none, as in a later fragment, or if the quotation ends
 * before its checksum. `partial`: the transport checksum is unfinished.
 */
export function setAddress(ip: usize, source: bool, low: u64, high: u64, l4: usize, protocol: u32, partial: bool): void {
  let change: u64; // the new words and the complements of the old ones
  if (isIpv4(ip)) {
    const field = ip + (source ? 12 : 16);
    const next = <u32>(high >> 32);
    change = <u64>(load<u32>(field) ^ 0xffffffff) + <u64>next;
    store<u32>(field, next);
    store<u16>(ip, <u16>complement(<u64>(~<u32>load<u16>(ip, 10) & 0xffff) + change), 10);
  } else {
    const field = ip + (source ? 8 : 24);
    change = inverse(load<u64>(field)) + inverse(load<u64>(field, 8)) + words(low) + words(high);
    store<u64>(field, low);
    store<u64>(field, high, 8);
  }
  const offset = checksumOf(protocol);
  if (l4 == 0 || offset == 0) return;
  const field = l4 + <usize>offset;
  const before: u32 = load<u16>(field);
  if (partial) {
    store<u16>(field, <u16>fold(<u64>before + change));
  } else if (protocol == <u32>IP_PROTOCOL_UDP) {
    if (before != 0) store<u16>(field, <u16>complementNonZero(<u64>(~before & 0xffff) + change));
  } else {
    store<u16>(field, <u16>complement(<u64>(~before & 0xffff) + change));
  }
}

@inline function words(value: u64): u64 {
  return (value & 0xffffffff) + (value >> 32);
}

@inline function inverse(value: u64): u64 {
  return words(~value);
}

// ── packets of the graph ──
// What `readTransport` has found.
export let ports: u32 = 0; // as loaded
export let l4: usize = 0; // the transport header; 0 if it has no checksum that can be updated
export let tcpFlags: u32 = 0;

/** Reads ports and TCP flags. Reports false for a later fragment, which has none. */
export function readTransport(packet: Packet, ip: usize): bool {
  ports = 0;
  l4 = 0;
  tcpFlags = 0;
  if (packet.l4 != 0) {
    l4 = <usize>packet.offset + packet.l4;
    if (transport.hasPorts(packet.protocol)) ports = load<u32>(l4);
    if (<u32>packet.protocol == <u32>IP_PROTOCOL_TCP) tcpFlags = tcp.flags(l4);
    return true;
  }
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length)) return true;
  if (transport.isLaterFragment()) return false;
  ports = transport.ports();
  if ((packet.flags & FRAGMENT) != 0 && transport.offset() + CHECKSUMMED <= length) l4 = ip + transport.offset();
  return true;
}

/** Swaps the ports, as in a packet in the other direction. */
@inline export function swapped(both: u32): u32 {
  return rotl<u32>(both, 16);
}

/** Replaces an address of the packet read by `readTransport`. */
@inline export function set(packet: Packet, ip: usize, source: bool, low: u64, high: u64): void {
  setAddress(ip, source, low, high, l4, packet.protocol, (packet.flags & NEEDS_CHECKSUM) != 0);
}
