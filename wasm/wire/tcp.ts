// TCP header, RFC 9293 section 3.1. Accessors are in host order and assume `fits`.
//
//    0                   1                   2                   3
//   +-------------------------------+-------------------------------+
//   |          Source Port          |       Destination Port        |
//   |                        Sequence Number                        |
//   |                    Acknowledgment Number                      |
//   +-------+-------+---------------+-------------------------------+
//   |  Data |Reserv.|C E U A P R S F|            Window             |
//   | Offset|       |               |                               |
//   +-------+-------+---------------+-------------------------------+
//   |           Checksum            |         Urgent Pointer        |
//   |                    [Options], Data                            |
//   +---------------------------------------------------------------+
//
// @ts-nocheck: AssemblyScript's decorators
export const LENGTH: u32 = 20;
const SEQUENCE = 4;
const ACKNOWLEDGEMENT = 8;
const DATA_OFFSET = 12;
const FLAGS = 13;
const WINDOW = 14;
export const CHECKSUM: u32 = 16;

export const FIN: u32 = 1;
export const SYN: u32 = 2;
export const RST: u32 = 4;
export const PSH: u32 = 8;
export const ACK: u32 = 16;
export const CWR: u32 = 128;

export const OPTION_END: u32 = 0;
export const OPTION_NOP: u32 = 1;
export const OPTION_MSS: u32 = 2;
export const OPTION_MSS_LENGTH: u32 = 4;

/** Reports whether `length` bytes at `p` hold the header with its options. */
@inline export function fits(p: usize, length: u32): bool {
  return length >= LENGTH && headerLength(p) >= LENGTH && headerLength(p) <= length;
}

/** 20 to 60. */
@inline export function headerLength(p: usize): u32 {
  return (<u32>load<u8>(p, DATA_OFFSET) >> 4) << 2;
}

/** Both ports as loaded, for use as a key. */
@inline export function ports(p: usize): u32 {
  return load<u32>(p);
}

@inline export function sequence(p: usize): u32 {
  return bswap<u32>(load<u32>(p, SEQUENCE));
}

@inline export function setSequence(p: usize, sequence: u32): void {
  store<u32>(p, bswap<u32>(sequence), SEQUENCE);
}

@inline export function acknowledgement(p: usize): u32 {
  return bswap<u32>(load<u32>(p, ACKNOWLEDGEMENT));
}

@inline export function flags(p: usize): u32 {
  return load<u8>(p, FLAGS);
}

/** As loaded: bytes in network order. */
@inline export function checksumRaw(p: usize): u32 {
  return load<u16>(p, CHECKSUM);
}

@inline export function setFlags(p: usize, flags: u32): void {
  store<u8>(p, <u8>flags, FLAGS);
}

/** The window of resets that an engine sends for a SYN instead of a program. TCP ignores the field, and programs' resets have 0. */
const WINDOW_WITHOUT_PROGRAM: u16 = 1;

/** Writes the header of a reset with a checksum of 0, as the answer to a SYN or to a segment with an acknowledgement. */
export function writeReset(p: usize, segment: usize): void {
  store<u32>(p, rotl<u32>(load<u32>(segment), 16));
  store<u64>(p, 0, ACKNOWLEDGEMENT);
  store<u32>(p, 0, CHECKSUM);
  store<u8>(p, <u8>(LENGTH / 4 << 4), DATA_OFFSET);
  if ((flags(segment) & ACK) != 0) {
    store<u32>(p, load<u32>(segment, ACKNOWLEDGEMENT), SEQUENCE);
    store<u8>(p, <u8>RST, FLAGS);
    return;
  }
  store<u32>(p, 0, SEQUENCE);
  store<u32>(p, bswap<u32>(sequence(segment) + 1), ACKNOWLEDGEMENT);
  store<u8>(p, <u8>(RST | ACK), FLAGS);
  store<u16>(p, bswap<u16>(WINDOW_WITHOUT_PROGRAM), WINDOW);
}

/** Writes the header of a reset to the receiver of a segment with an acknowledgement, with a checksum of 0. */
export function writeEnd(p: usize, segment: usize): void {
  store<u32>(p, load<u32>(segment));
  store<u64>(p, load<u64>(segment, SEQUENCE), SEQUENCE);
  store<u64>(p, 0, DATA_OFFSET);
  store<u8>(p, <u8>(LENGTH / 4 << 4), DATA_OFFSET);
  store<u8>(p, <u8>(RST | ACK), FLAGS);
}

/** Writes the header of a SYN without options, with a checksum of 0. `ports`: as loaded. */
export function writeSyn(p: usize, ports: u32): void {
  store<u32>(p, ports);
  store<u64>(p, 0, SEQUENCE);
  store<u64>(p, 0, DATA_OFFSET);
  store<u8>(p, <u8>(LENGTH / 4 << 4), DATA_OFFSET);
  store<u8>(p, <u8>SYN, FLAGS);
  store<u16>(p, 0xffff, WINDOW);
}

/** Reports whether an engine sent the reset, because no program was there to refuse. */
export function isWithoutProgram(reset: usize): bool {
  return load<u16>(reset, WINDOW) == bswap<u16>(WINDOW_WITHOUT_PROGRAM);
}

/** `sum` is in memory order. */
@inline export function setChecksumRaw(p: usize, sum: u32): void {
  store<u16>(p, <u16>sum, CHECKSUM);
}
