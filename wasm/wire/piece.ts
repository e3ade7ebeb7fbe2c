// Pieces: the datagrams in which a whole frame travels to another Weft (offload/whole). Each begins with a mark that looks like a VXLAN
// header without the I flag, so any other receiver drops it, as RFC 7348 demands.
//
//   0      1       3       4     7        8
//   ┌──────┬───────┬───────┬─────┬────────┬──────
//   │ 0x40 │ frame │ index │ VNI │ pieces │ bytes        frame: its number; index: 0 for the first of its pieces
//   └──────┴───────┴───────┴─────┴────────┴──────
// Behind the first mark is what the receiver needs to know of the frame:
//   8         10   11   12        13  16
//   ┌─────────┬────┬────┬─────────┬───┬──────────────────────────────────────────────┬───────
//   │ segment │ l3 │ l4 │ payload │ 0 │ 8 bytes for each later mark, which it displaces │ frame
//   └─────────┴────┴────┴─────────┴───┴──────────────────────────────────────────────┴───────
//
// A mark with no pieces is a question or an answer (tables/agreement), as its index says. The question's number follows. A question to
// the second port (tables/second-port) gets the receiver's cookie in bytes 4 to 8, in network order.
//
// The VNI is in network order, as in VXLAN, and all other numbers are little-endian.
//
// @ts-nocheck: AssemblyScript's decorators
import { PIECE_ASKED_SECOND, PIECE_ASKS_SECOND, PIECE_FLAG } from "../shared/abi";
import { VXLAN_HEADER_LENGTH } from "../shared/protocol";

export const LENGTH: u32 = VXLAN_HEADER_LENGTH;
/** Where the displaced bytes begin. */
export const DISPLACED: u32 = 16;
export const QUESTION_LENGTH: u32 = 16;
/** The most datagrams that older kernels accept in one message (UDP_MAX_SEGMENTS). */
export const PIECES_MAX: u32 = 64;
/** The minimum payload of a segment. The displaced bytes then fit into the first piece. */
export const SEGMENT_MIN: u32 = 512;

const BEHIND: usize = 8;
const FLAG: u32 = PIECE_FLAG;
/** The difference between the marks of consecutive pieces. */
export const STEP: u64 = 1 << 24;
export const ASKS: u64 = 0x01000000 | PIECE_FLAG;
export const ANSWERS: u64 = 0x02000000 | PIECE_FLAG;
export const ASKS_SECOND: u64 = (PIECE_ASKS_SECOND << 24) | PIECE_FLAG;
const ASKED_SECOND: u32 = (PIECE_ASKED_SECOND << 24) | PIECE_FLAG;

/** The headers of a TCP super-frame: IPv4 without options or IPv6 without extension headers, and TCP. */
@unmanaged export class Headers {
  segment: u16; // bytes of payload in each packet
  l3: u8; // where the IP header begins
  l4: u8;
  payload: u8;
}

/** Reports whether the datagram of `length` bytes at `p` is a piece, a question or an answer. */
@inline export function isOne(p: usize, length: u32): bool {
  return <u32>load<u8>(p) == FLAG && length > LENGTH;
}

/** The mark of a frame's first piece. */
@inline export function markOf(frame: u32, vni: u32, pieces: u32): u64 {
  return <u64>(FLAG | (frame << 8)) | (<u64>(bswap<u32>(vni << 8) | (pieces << 24)) << 32);
}

@inline export function indexOf(mark: u64): u32 {
  return <u32>(mark >> 24) & 0xff;
}

@inline export function piecesOf(mark: u64): u32 {
  return <u32>(mark >> 56);
}

/** The frame's headers, as described by the first piece at `p`. */
@inline export function headers(p: usize): Headers {
  return changetype<Headers>(p + BEHIND);
}

/** Reports whether the datagram is a question or an answer, depending on `mark`: ASKS or ANSWERS. */
export function is(p: usize, length: u32, mark: u64): bool {
  return length == QUESTION_LENGTH && load<u64>(p) == mark;
}

/** Reports whether the datagram is a question that has come by the second port. */
export function isAskedSecond(p: usize, length: u32): bool {
  return length == QUESTION_LENGTH && load<u32>(p) == ASKED_SECOND;
}

@inline export function cookieOf(p: usize): u32 {
  return bswap<u32>(load<u32>(p, 4));
}

/** The number of the question or answer at `p`. */
@inline export function questionOf(p: usize): u64 {
  return load<u64>(p, BEHIND);
}

/** Writes a question or an answer. */
export function writeQuestion(p: usize, mark: u64, question: u64): void {
  store<u64>(p, mark);
  store<u64>(p, question, BEHIND);
}
