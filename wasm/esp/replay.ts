// The replay window: which of the newest sequence numbers of an inbound association were received (RFC 4303 section 3.4.3, in the form of
// RFC 6479). It is a ring of words with one bit for each number. The newest word may be partly used, so the window is one word shorter
// than the ring. Moving the window clears whole words and shifts nothing.
//
//   word     0      1      2            127
//          ┌──────┬──────┬──────┬ ... ┬──────┐      number n is bit (n mod 64) of word (n / 64 mod 128)
//          └──────┴──────┴──────┴ ... ┴──────┘
//
// Each number is checked twice. The first check comes before the datagram is decrypted, so replays cost little. The second one counts: of
// two equal datagrams in one batch, it finds the replay.
//
// @ts-nocheck: AssemblyScript's decorators
import { REPLAY_WINDOWS, REPLAY_WINDOWS_LENGTH } from "../shared/layout";
import { REPLAY_BITS, REPLAY_WINDOW, SA_MAX } from "../shared/limits";

const WINDOW_BYTES: usize = REPLAY_BITS / 8;
const WORDS: u64 = REPLAY_BITS / 64;

if (SA_MAX * (REPLAY_BITS / 8) > REPLAY_WINDOWS_LENGTH) ERROR("REPLAY_WINDOWS outgrows its region");
if (REPLAY_WINDOW != REPLAY_BITS - 64) ERROR("the window is one word shorter than the ring");

export const FRESH: u32 = 0;
export const REPLAYED: u32 = 1;
export const LATE: u32 = 2;

@inline function wordAt(sa: u32, sequence: u64): usize {
  return <usize>REPLAY_WINDOWS + <usize>sa * WINDOW_BYTES + (<usize>((sequence >> 6) & (WORDS - 1)) << 3);
}

/** Compares `sequence` with the window of association `sa`, whose newest number is `newest`. Returns FRESH, REPLAYED or LATE. */
export function check(sa: u32, newest: u64, sequence: u64): u32 {
  if (sequence > newest) return FRESH;
  if (sequence == 0 || newest - sequence >= <u64>REPLAY_WINDOW) return LATE;
  return (load<u64>(wordAt(sa, sequence)) >> (sequence & 63)) & 1 ? REPLAYED : FRESH;
}

/** Marks a FRESH number as received. Returns the new newest number. */
export function accept(sa: u32, newest: u64, sequence: u64): u64 {
  if (sequence > newest) {
    const from = newest >> 6;
    const words = min<u64>((sequence >> 6) - from, WORDS);
    for (let i: u64 = 1; i <= words; i++) store<u64>(wordAt(sa, (from + i) << 6), 0);
    newest = sequence;
  }
  const word = wordAt(sa, sequence);
  store<u64>(word, load<u64>(word) | (<u64>1 << (sequence & 63)));
  return newest;
}

/**
 * The extended sequence number for `low`, the 32 bits on the wire: the nearest one to the window (RFC 4303 appendix A2.1). Returns 0, which
 * no datagram has, if it would be negative or too large.
 */
export function extend(newest: u64, low: u32): u64 {
  const high = newest >> 32;
  const newestLow = <u32>newest;
  const edge = newestLow - (REPLAY_WINDOW - 1); // modulo 2^32
  if (newestLow >= <u32>(REPLAY_WINDOW - 1)) {
    if (low >= edge) return (high << 32) | <u64>low;
    return high == 0xffffffff ? 0 : ((high + 1) << 32) | <u64>low;
  }
  if (low < edge) return (high << 32) | <u64>low;
  return high == 0 ? 0 : ((high - 1) << 32) | <u64>low;
}

/** Starts a window in which all numbers up to `newest` count as received, and no later ones. */
export function startBehind(sa: u32, newest: u64): void {
  memory.fill(<usize>REPLAY_WINDOWS + <usize>sa * WINDOW_BYTES, 0xff, WINDOW_BYTES);
  // accept() clears the words that the window reaches. In this word, only the bits after `newest` must be clear.
  store<u64>(wordAt(sa, newest), <u64>-1 >> (63 - (newest & 63)));
}
