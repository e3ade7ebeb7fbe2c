// The Internet checksum (RFC 1071). It is the only step of the path whose cost grows with every byte, so it takes 64 bytes at a time.
//
// All sums are in the machine's byte order. One's complement addition gives the right result as long as all summands and the field that
// is written have the same order (RFC 1071 section 2). So fields are loaded, added and stored as they are, and only numbers such as
// lengths are swapped first.
//
// The wide loop uses i32x4.dot_i16x8_s, which multiplies eight signed words by one and adds neighbours. The words here are unsigned, so
// bit 0x8000 is flipped first, which subtracts 32768 from each word, and 65536 for each pair is added back at the end. A lane changes by
// at most 65536 in each step, so it can't overflow within 2 MiB.
//
// Both constant vectors are loaded from memory before the loop. V8 would build literals again in each iteration, which takes a third to
// half of the time of a 1400-byte sum.
//
// @ts-nocheck: AssemblyScript's decorators
import { CHECKSUM_VECTORS } from "../shared/layout";
import { ETHERTYPE_IPV4, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import { Packet } from "./packet";

const BIAS: usize = CHECKSUM_VECTORS;
const ONES: usize = CHECKSUM_VECTORS + 16;

/** Writes the constants to where the loop loads them. Part of `reset`. */
export function initialise(): void {
  v128.store(BIAS, i16x8.splat(-32768));
  v128.store(ONES, i16x8.splat(1));
}

/** Sums the 16-bit words of `length` bytes at `p`. An odd last byte is padded with zero. Fold the result after the last addition. */
export function sum(p: usize, length: u32): u64 {
  let total: u64 = 0;
  let left = length;
  if (left >= 32) {
    const bias = v128.load(BIAS);
    const ones = v128.load(ONES);
    let a = i32x4.splat(0);
    let b = a;
    let pairs: u32 = 0;
    if (left >= 64) {
      let c = a;
      let d = a;
      do {
        a = i32x4.add(a, i32x4.dot_i16x8_s(v128.xor(v128.load(p), bias), ones));
        b = i32x4.add(b, i32x4.dot_i16x8_s(v128.xor(v128.load(p, 16), bias), ones));
        c = i32x4.add(c, i32x4.dot_i16x8_s(v128.xor(v128.load(p, 32), bias), ones));
        d = i32x4.add(d, i32x4.dot_i16x8_s(v128.xor(v128.load(p, 48), bias), ones));
        p += 64;
        left -= 64;
        pairs += 16;
      } while (left >= 64);
      a = i32x4.add(a, c);
      b = i32x4.add(b, d);
    }
    while (left >= 16) {
      a = i32x4.add(a, i32x4.dot_i16x8_s(v128.xor(v128.load(p), bias), ones));
      p += 16;
      left -= 16;
      pairs += 4;
    }
    a = i32x4.add(a, b);
    const biased =
      <i64>i32x4.extract_lane(a, 0) + <i64>i32x4.extract_lane(a, 1) + <i64>i32x4.extract_lane(a, 2) + <i64>i32x4.extract_lane(a, 3);
    total = <u64>(biased + (<i64>pairs << 16));
  }
  while (left >= 8) {
    const words = load<u64>(p);
    total += (words & 0xffffffff) + (words >> 32);
    p += 8;
    left -= 8;
  }
  if (left & 4) {
    total += <u64>load<u32>(p);
    p += 4;
  }
  if (left & 2) {
    total += <u64>load<u16>(p);
    p += 2;
  }
  if (left & 1) total += <u64>load<u8>(p);
  return total;
}

/** Folds a sum to 16 bits. Data that contains its own correct checksum gives 0xffff. */
@inline export function fold(total: u64): u32 {
  total = (total & 0xffffffff) + (total >> 32);
  total = (total & 0xffffffff) + (total >> 32);
  let words = <u32>total;
  words = (words & 0xffff) + (words >> 16);
  return (words & 0xffff) + (words >> 16);
}

/** The checksum field for this sum, in memory order. */
@inline export function complement(total: u64): u32 {
  return ~fold(total) & 0xffff;
}

/** The same for UDP, where a zero field means "no checksum" (RFC 768). 0xffff is the same number in one's complement. */
@inline export function complementNonZero(total: u64): u32 {
  const field = complement(total);
  return field == 0 ? 0xffff : field;
}

/**
 * The final value of a checksum that a sandbox's kernel left partial. `offset` is the field's position in its header. Only UDP's field, at
 * offset 6, must not become 0. In TCP and ICMPv6, 0xffff would mean the same, but analysers warn about it.
 */
@inline export function completed(total: u64, offset: u32): u32 {
  return offset == 6 ? complementNonZero(total) : complement(total);
}

/** Swaps the bytes of a 16-bit number that goes into a sum or a field. */
@inline export function swap16(value: u32): u32 {
  return ((value & 0xff) << 8) | ((value >> 8) & 0xff);
}

/** Sum of the pseudo-header (RFC 793, RFC 8200 section 8.1) for the IPv4 header at `ip`, without the length. Add `swap16(length)`. */
@inline export function pseudoIpv4(ip: usize, protocol: u32): u64 {
  return <u64>load<u32>(ip, 12) + <u64>load<u32>(ip, 16) + <u64>(protocol << 8);
}

/** The same for the IPv6 header at `ip`, which must not have a routing header: that would change the destination. */
@inline export function pseudoIpv6(ip: usize, protocol: u32): u64 {
  return (
    <u64>load<u32>(ip, 8) + <u64>load<u32>(ip, 12) + <u64>load<u32>(ip, 16) + <u64>load<u32>(ip, 20) +
    <u64>load<u32>(ip, 24) + <u64>load<u32>(ip, 28) + <u64>load<u32>(ip, 32) + <u64>load<u32>(ip, 36) + <u64>(protocol << 8)
  );
}

/** Sum of the pseudo-header of the packet's transport protocol, without the length. */
@inline export function pseudoOf(packet: Packet): u64 {
  const ip = <usize>packet.offset + packet.l3;
  return <u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? pseudoIpv4(ip, packet.protocol) : pseudoIpv6(ip, packet.protocol);
}

/** The checksum field of a TCP or UDP packet whose checksum is unfinished: the sum of the whole pseudo-header. */
@inline export function unfinishedSum(packet: Packet): u32 {
  const ip = <usize>packet.offset + packet.l3;
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  const length: u32 = isIpv4 ? ipv4.totalLength(ip) : ipv6.LENGTH + ipv6.payloadLength(ip);
  return fold(pseudoOf(packet) + <u64>swap16(length + packet.l3 - packet.l4));
}

/**
 * Finishes a checksum that a sandbox's kernel left partial (NEEDS_CHECKSUM). The field holds the pseudo-header's sum, so it is included
 * here. This writes to the frame, so a SHARED packet must be copied first. tap-input has checked that the checksummed bytes and the field
 * lie within the frame.
 */
export function completeChecksum(packet: Packet): void {
  const start = <usize>packet.offset + <usize>packet.checksumStart;
  const total = sum(start, packet.length - packet.checksumStart);
  store<u16>(start + <usize>packet.checksumOffset, <u16>completed(total, packet.checksumOffset));
}

/** Reports whether the TCP or UDP checksum at `l4` is right over `length` bytes, all within the frame. */
@inline export function verifies(pseudo: u64, l4: usize, length: u32, protocol: u32): bool {
  // A zero UDP field means that there is no checksum to verify.
  if (protocol == IP_PROTOCOL_UDP && load<u16>(l4, 6) == 0) return false;
  return fold(pseudo + <u64>swap16(length) + sum(l4, length)) == 0xffff;
}
