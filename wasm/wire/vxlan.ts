// VXLAN header, RFC 7348 section 5: the eight bytes between a UDP header and an inner Ethernet frame. Accessors are in host order and
// assume `fits`.
//
//    0                   1                   2                   3
//    0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//   +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//   |R|R|R|R|I|R|R|R|            Reserved                           |
//   +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//   |                VXLAN Network Identifier (VNI) |   Reserved    |
//   +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//
// Reserved bits are sent as zero and ignored on receipt. So a peer with an unknown extension (GBP, GPE's version bits) is understood as far
// as plain VXLAN goes. Between two Wefts, the last byte has a meaning inside ESP (esp/marks).
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERNET_HEADER_LENGTH, VXLAN_HEADER_LENGTH } from "../shared/protocol";

export const LENGTH: u32 = VXLAN_HEADER_LENGTH;

const FLAGS: usize = 0;
const VNI: usize = 4;
const LAST: usize = 7;
const FLAG_VNI_VALID: u32 = 0x08;

/** Reports whether `length` bytes of UDP payload have room for the header and for an inner Ethernet header. */
@inline export function fits(length: u32): bool {
  return length >= <u32>(VXLAN_HEADER_LENGTH + ETHERNET_HEADER_LENGTH);
}

/** Reports whether the I flag is set. Without it the VNI is invalid. */
@inline export function hasVni(p: usize): bool {
  return (<u32>load<u8>(p, FLAGS) & FLAG_VNI_VALID) != 0;
}

@inline export function vni(p: usize): u32 {
  return bswap<u32>(load<u32>(p, VNI)) >> 8;
}

/** The header for `vni` as one number, for use in many frames. */
@inline export function header(vni: u32): u64 {
  return ((<u64>bswap<u32>(vni << 8)) << 32) | <u64>FLAG_VNI_VALID;
}

/** The header for the VNI in the eight bytes `mark`, which has it at the same offset (wire/piece). */
@inline export function headerOf(mark: u64): u64 {
  return (mark & 0x00ffffff00000000) | <u64>FLAG_VNI_VALID;
}

/** The reserved byte after the VNI. */
@inline export function lastByte(p: usize): u32 {
  return load<u8>(p, LAST);
}

@inline export function setLastByte(p: usize, value: u32): void {
  store<u8>(p, <u8>value, LAST);
}

/** The header with another last byte, which is zero in `header`. */
@inline export function withLastByte(header: u64, value: u32): u64 {
  return header | (<u64>value << 56);
}

/** Writes all eight bytes. */
@inline export function write(p: usize, header: u64): void {
  store<u64>(p, header);
}
