// How much this host passes on between others: `rate` bytes in a millisecond at most, of which each busy pair of hosts may have an equal
// share. What one pair doesn't want belongs to the others.
//
//   in each interval    count what every pair wants, whether it gets it or not
//   at its end          wanted: 5, 40, 60 of 50   ─>   share: 22.5, so that they get 5, 22.5 and 22.5
//
// Each pair has a bucket that fills at the speed of the share. The emptier it is, the more single datagrams are dropped, so TCP settles at
// that speed before it loses all. Between hosts that are near, TCP can't be that slow: it empties the bucket, waits for 0.2 s or more after
// the losses, and finds the bucket full. The last tenth is for small datagrams: pings, acknowledgements, and notes about paths.
//
// A pair that wants more than in the last interval takes from others for a moment. `level` falls then. When half of it is used, it lowers
// the shares until the sum is right again.
//
// @ts-nocheck: AssemblyScript's decorators
import { POLLED_MS, RELAY_PAIRS, RELAY_PAIRS_LENGTH, RELAY_PAIR_INDEX, RELAY_PAIR_INDEX_LENGTH } from "../shared/layout";
import { RELAY_MAX } from "../shared/limits";
import { clear } from "../core/memory";
import * as index from "../core/number-index";

/** Two hosts with datagrams to relay in this interval, or in the last one. */
@unmanaged class Pair {
  tokens: f64; // bytes that may be relayed immediately
  filledMs: f64; // when `tokens` was brought up to date
  wanted: f64; // bytes that the pair wanted to send in this interval
  hosts: u32; // the VTEPs' numbers, the lower one first
  due: f32; // fraction of a datagram due to be dropped early
}

const PAIR_LENGTH: usize = 32;
const SLOTS: u32 = RELAY_PAIR_INDEX_LENGTH / index.PAIR_LENGTH;
if (offsetof<Pair>() != PAIR_LENGTH) ERROR("a Pair must be 32 bytes");
if (RELAY_MAX * 32 > RELAY_PAIRS_LENGTH) ERROR("RELAY_PAIRS outgrows its region");
if (RELAY_MAX * 2 > RELAY_PAIR_INDEX_LENGTH / index.PAIR_LENGTH) ERROR("RELAY_PAIR_INDEX would be more than half full");

/** The size of a bucket: the pair's share in this time, but at least a few datagrams. */
const BUCKET_MS: f64 = 400;
const BUCKET_MIN: f64 = 16384;
/** Longer than TCP waits after losses, so a pair keeps its share in the meantime. A pair that is silent for this long has a full bucket. */
const INTERVAL_MS: f64 = 500;
if (INTERVAL_MS < BUCKET_MS) ERROR("forgotten pairs would get more than their share");
/** The fraction of datagrams dropped early when the bucket is nearly empty. */
const EARLY_MAX: f64 = 0.1;
/** The part of the bucket, and of the common lead, that is reserved for datagrams of at most SMALL_MAX bytes. */
const RESERVED: f64 = 0.1;
const SMALL_MAX: u32 = 300;
/** How far all pairs together may be ahead of the limit. */
const AHEAD_MS: f64 = 1000;

let rate: f64 = 0;
let share: f64 = 0;
let level: f64 = 0; // 1: nothing is ahead of the limit
let levelMs: f64 = 0;
let beganMs: f64 = 0; // start of the interval
let pairs: u32 = 0;

@inline function at(pair: u32): Pair {
  return changetype<Pair>(<usize>RELAY_PAIRS + <usize>pair * PAIR_LENGTH);
}

@inline function bucket(): f64 {
  return max<f64>(BUCKET_MIN, share * BUCKET_MS);
}

/** Sets the limit in bytes per millisecond; 0: nothing is relayed. */
export function limit(bytesPerMs: f64): void {
  rate = bytesPerMs;
  share = bytesPerMs;
  level = 1;
}

/** Reports whether `length` bytes between these VTEPs are within the limit, and counts them. */
export function takes(one: u32, other: u32, length: u32): bool {
  if (rate == 0) return false;
  const now = load<f64>(POLLED_MS);
  if (now - beganMs >= INTERVAL_MS) endInterval(now);
  const number = pairOf((min(one, other) << 16) | max(one, other), now);
  if (number < 0) return false;
  const pair = at(number);
  pair.wanted += length;
  const full = bucket();
  pair.tokens = min(full, pair.tokens + share * (now - pair.filledMs));
  pair.filledMs = now;
  level = min<f64>(1, level + (now - levelMs) / AHEAD_MS);
  levelMs = now;
  const isSmall = length <= SMALL_MAX;
  const reserved = isSmall ? 0 : RESERVED;
  const part = <f64>length / (rate * AHEAD_MS);
  if (pair.tokens < <f64>length + reserved * full || level < part + reserved) return false;
  if (!isSmall && isDue(pair, 1 - pair.tokens / full)) return false;
  pair.tokens -= length;
  level -= part;
  return true;
}

/** Reports whether a datagram should be dropped early. `used`: the empty part of the bucket. */
function isDue(pair: Pair, used: f64): bool {
  const square = used * used;
  pair.due += <f32>(EARLY_MAX * square * square);
  if (pair.due < 1) return false;
  pair.due -= 1;
  return true;
}

/** The number of a pair, which starts with a full bucket; -1 if there are too many. */
function pairOf(hosts: u32, now: f64): i32 {
  const known = index.find(RELAY_PAIR_INDEX, SLOTS, hosts);
  if (known >= 0) return known;
  if (pairs == RELAY_MAX) return -1;
  const pair = at(pairs);
  pair.hosts = hosts;
  pair.wanted = 0;
  pair.due = 0;
  pair.tokens = bucket();
  pair.filledMs = now;
  index.set(RELAY_PAIR_INDEX, SLOTS, hosts, pairs);
  return pairs++;
}

function endInterval(now: f64): void {
  forgetSilent();
  share = shareOf(rate * min<f64>(1, 2 * level), now - beganMs);
  for (let i: u32 = 0; i < pairs; i++) at(i).wanted = 0;
  beganMs = now;
}

/** Forgets pairs that had nothing to send. Their buckets are full again. */
function forgetSilent(): void {
  for (let i: u32 = 0; i < pairs; ) {
    const pair = at(i);
    if (pair.wanted != 0) {
      i++;
      continue;
    }
    index.remove(RELAY_PAIR_INDEX, SLOTS, pair.hosts);
    const last = at(--pairs);
    if (i == pairs) break;
    memory.copy(changetype<usize>(pair), changetype<usize>(last), PAIR_LENGTH);
    index.set(RELAY_PAIR_INDEX, SLOTS, pair.hosts, i);
  }
}

/** Each pair's share of `capacity`, if all want as much as in the last `elapsedMs`. */
function shareOf(capacity: f64, elapsedMs: f64): f64 {
  if (pairs == 0) return capacity;
  let equal: f64 = 0;
  let wanting = pairs; // pairs that want more than an equal share
  let before: u32 = 0;
  while (wanting != before) {
    before = wanting;
    equal = (capacity - sumUpTo(equal, elapsedMs)) / <f64>wanting;
    wanting = 0;
    for (let i: u32 = 0; i < pairs; i++) if (at(i).wanted / elapsedMs > equal) wanting++;
    // Each pair may use what others leave.
    if (wanting == 0) return most(elapsedMs) + capacity - sumUpTo(equal, elapsedMs);
  }
  return equal;
}

/** The total wanted by pairs that want no more than `share` each. */
function sumUpTo(share: f64, elapsedMs: f64): f64 {
  let sum: f64 = 0;
  for (let i: u32 = 0; i < pairs; i++) {
    const wanted = at(i).wanted / elapsedMs;
    if (wanted <= share) sum += wanted;
  }
  return sum;
}

/** The most that one pair wants. */
function most(elapsedMs: f64): f64 {
  let most: f64 = 0;
  for (let i: u32 = 0; i < pairs; i++) most = max(most, at(i).wanted / elapsedMs);
  return most;
}

/** Part of the engine's reset. */
export function reset(): void {
  limit(0);
  levelMs = 0;
  beganMs = 0;
  pairs = 0;
  clear(RELAY_PAIR_INDEX, RELAY_PAIR_INDEX_LENGTH);
}
