// IPv6 header, RFC 8200 section 3, and the extension headers before the transport header (section 4). Accessors are in host order and
// assume `fits`; addresses are 16 bytes in place.
//
//    0                   1                   2                   3
//   +-------+---------------+---------------------------------------+
//   |Version| Traffic Class |           Flow Label                  |
//   +-------+---------------+-------+---------------+---------------+
//   |         Payload Length        |  Next Header  |   Hop Limit   |
//   +-------------------------------+---------------+---------------+
//   |                       Source Address (16)                     |
//   |                    Destination Address (16)                   |
//   +---------------------------------------------------------------+
//
//   extension:  | Next Header | Length / 8 - 1 | ...
//   fragment:   | Next Header | 0 | Offset:13 0:2 M:1 | Identification:32 |   always 8 bytes
//
// Not here: jumbograms (RFC 2675; payload length 0 means an empty packet). AH and ESP count as transport protocols.
//
// @ts-nocheck: AssemblyScript's decorators
export const LENGTH: u32 = 40;
const PAYLOAD_LENGTH = 4;
const NEXT_HEADER = 6;
const HOP_LIMIT = 7;
const SOURCE = 8;
const DESTINATION = 24;

export const EXTENSION_HOP_BY_HOP: u32 = 0;
export const EXTENSION_ROUTING: u32 = 43;
export const EXTENSION_FRAGMENT: u32 = 44;
export const EXTENSION_DESTINATION: u32 = 60;
export const EXTENSION_LENGTH_MIN: u32 = 8;

/** Reports whether `length` bytes at `p` hold the header and the full payload. */
@inline export function fits(p: usize, length: u32): bool {
  return length >= LENGTH && load<u8>(p) >> 4 == 6 && LENGTH + payloadLength(p) <= length;
}

@inline export function payloadLength(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, PAYLOAD_LENGTH));
}

/** The ECN field: two bits of the traffic class (RFC 3168). */
@inline export function ecn(p: usize): u32 {
  return (load<u8>(p, 1) >> 4) & 3;
}

@inline export function setEcn(p: usize, ecn: u32): void {
  store<u8>(p, (load<u8>(p, 1) & 0xcf) | <u8>(ecn << 4), 1);
}

@inline export function nextHeader(p: usize): u32 {
  return load<u8>(p, NEXT_HEADER);
}

@inline export function hopLimit(p: usize): u32 {
  return load<u8>(p, HOP_LIMIT);
}

/** Address of the 16 source bytes. */
@inline export function source(p: usize): usize {
  return p + SOURCE;
}

/** Address of the 16 destination bytes. */
@inline export function destination(p: usize): usize {
  return p + DESTINATION;
}

/** Reports whether the 16 bytes at `address` can belong to a host: not unspecified, loopback (::/127) or multicast. */
@inline export function isHost(address: usize): bool {
  return load<u8>(address) != 0xff && !(load<u64>(address) == 0 && (load<u64>(address, 8) & 0xfeffffffffffffff) == 0);
}

/** Reports whether the 16 bytes at `address` are ::. */
@inline export function isUnspecified(address: usize): bool {
  return (load<u64>(address) | load<u64>(address, 8)) == 0;
}

@inline export function isMulticast(address: usize): bool {
  return load<u8>(address) == 0xff;
}

/** Reports whether `next` is an extension header that `extensionLength` can skip. */
@inline export function isExtension(next: u32): bool {
  return next == EXTENSION_HOP_BY_HOP || next == EXTENSION_ROUTING || next == EXTENSION_FRAGMENT || next == EXTENSION_DESTINATION;
}

/** Length of the extension header at `p`. At least 8 bytes of it must exist. */
@inline export function extensionLength(p: usize, kind: u32): u32 {
  return kind == EXTENSION_FRAGMENT ? 8 : (<u32>load<u8>(p, 1) + 1) << 3;
}

@inline export function extensionNext(p: usize): u32 {
  return load<u8>(p);
}

/** The offset in a fragment header, in bytes. */
@inline export function fragmentOffset(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, 2)) & 0xfff8;
}

/** Reports whether a fragment header belongs to a fragmented packet. An atomic fragment (RFC 6946) is complete. */
@inline export function isPiece(p: usize): bool {
  return (<u32>bswap<u16>(load<u16>(p, 2)) & 0xfff9) != 0;
}

@inline export function setPayloadLength(p: usize, length: u32): void {
  store<u16>(p, bswap<u16>(<u16>length), PAYLOAD_LENGTH);
}

/** Writes everything except the addresses, with traffic class and flow label 0. */
@inline export function write(p: usize, payloadLength: u32, nextHeader: u32, hopLimit: u32): void {
  store<u32>(p, 0x60);
  store<u16>(p, bswap<u16>(<u16>payloadLength), PAYLOAD_LENGTH);
  store<u8>(p, <u8>nextHeader, NEXT_HEADER);
  store<u8>(p, <u8>hopLimit, HOP_LIMIT);
}
