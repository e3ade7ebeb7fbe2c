// IPv4 header, RFC 791 section 3.1. Accessors are in host order and assume `fits`; addresses are as loaded (network order).
//
//    0                   1                   2                   3
//   +-------+-------+---------------+-------------------------------+
//   |Version|  IHL  |Type of Service|          Total Length         |
//   +-------+-------+---------------+-----+-------------------------+
//   |         Identification        |Flags|      Fragment Offset    |
//   +---------------+---------------+-----+-------------------------+
//   |  Time to Live |    Protocol   |         Header Checksum       |
//   +---------------+---------------+-------------------------------+
//   |                       Source Address                          |
//   |                    Destination Address                        |
//   +---------------------------------------------------------------+
//
// @ts-nocheck: AssemblyScript's decorators
export const LENGTH: u32 = 20;
const TOTAL_LENGTH = 2;
const IDENTIFICATION = 4;
const FRAGMENT = 6;
const TTL = 8;
const PROTOCOL = 9;
const CHECKSUM = 10;
const SOURCE = 12;
const DESTINATION = 16;

export const FLAG_DONT_FRAGMENT: u32 = 0x4000;
export const FLAG_MORE_FRAGMENTS: u32 = 0x2000;
const OFFSET_MASK: u32 = 0x1fff;

/**
 * Reports whether `length` bytes at `p` hold the header and everything up to its total length. Any further bytes are padding of the frame.
 */
@inline export function fits(p: usize, length: u32): bool {
  if (length < LENGTH || load<u8>(p) >> 4 != 4) return false;
  return LENGTH <= headerLength(p) && headerLength(p) <= totalLength(p) && totalLength(p) <= length;
}

/** 20 to 60. */
@inline export function headerLength(p: usize): u32 {
  return (<u32>load<u8>(p) & 15) << 2;
}

/** The ECN field: two bits of the TOS byte (RFC 3168). */
@inline export function ecn(p: usize): u32 {
  return load<u8>(p, 1) & 3;
}

/** Changes the ECN field, and updates the checksum (RFC 1624). A wrong checksum stays wrong. */
export function setEcn(p: usize, ecn: u32): void {
  const before = load<u16>(p);
  const after = (before & 0xfcff) | <u16>(ecn << 8);
  store<u16>(p, after);
  let sum = (~<u32>load<u16>(p, CHECKSUM) & 0xffff) + (~<u32>before & 0xffff) + <u32>after;
  sum = (sum & 0xffff) + (sum >> 16);
  sum = (sum & 0xffff) + (sum >> 16);
  store<u16>(p, <u16>~sum, CHECKSUM);
}

@inline export function totalLength(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, TOTAL_LENGTH));
}

@inline export function identification(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, IDENTIFICATION));
}

/** The flags and fragment offset word. */
@inline export function fragment(p: usize): u32 {
  return <u32>bswap<u16>(load<u16>(p, FRAGMENT));
}

/** Reports whether the packet is a fragment, including the first. */
@inline export function isFragment(p: usize): bool {
  return (fragment(p) & (FLAG_MORE_FRAGMENTS | OFFSET_MASK)) != 0;
}

/** Reports whether the packet is a fragment other than the first. It has no transport header. */
@inline export function isLaterFragment(p: usize): bool {
  return (fragment(p) & OFFSET_MASK) != 0;
}

@inline export function protocol(p: usize): u32 {
  return load<u8>(p, PROTOCOL);
}

/** Network order, as loaded. */
@inline export function source(p: usize): u32 {
  return load<u32>(p, SOURCE);
}

/** Network order, as loaded. */
@inline export function destination(p: usize): u32 {
  return load<u32>(p, DESTINATION);
}

/** Source and destination as one number, for use as a key. */
@inline export function addresses(p: usize): u64 {
  return load<u64>(p, SOURCE);
}

/** Reports whether `address` (as loaded) can belong to a host: not 0.0.0.0/8, loopback, multicast, reserved or broadcast. */
@inline export function isHost(address: u32): bool {
  const first = address & 0xff;
  return first != 0 && first != 127 && first < 224;
}

/**
 * Writes everything except addresses and checksum, without options and fragmentation. Identification 0 is allowed with DF (RFC 6864 section
 * 4.1).
 */
@inline export function write(p: usize, totalLength: u32, protocol: u32, ttl: u32): void {
  store<u32>(p, 0x45);
  setTotalLength(p, totalLength);
  store<u32>(p, 0x40 << 16, IDENTIFICATION);
  setTtl(p, ttl);
  setProtocol(p, protocol);
  setChecksumRaw(p, 0);
}

@inline export function setTotalLength(p: usize, length: u32): void {
  store<u16>(p, bswap<u16>(<u16>length), TOTAL_LENGTH);
}

@inline export function setIdentification(p: usize, identification: u32): void {
  store<u16>(p, bswap<u16>(<u16>identification), IDENTIFICATION);
}

@inline export function setTtl(p: usize, ttl: u32): void {
  store<u8>(p, <u8>ttl, TTL);
}

@inline export function setProtocol(p: usize, protocol: u32): void {
  store<u8>(p, <u8>protocol, PROTOCOL);
}

/** `sum` is in memory order. */
@inline export function setChecksumRaw(p: usize, sum: u32): void {
  store<u16>(p, <u16>sum, CHECKSUM);
}

@inline export function setSource(p: usize, address: u32): void {
  store<u32>(p, address, SOURCE);
}

@inline export function setDestination(p: usize, address: u32): void {
  store<u32>(p, address, DESTINATION);
}
