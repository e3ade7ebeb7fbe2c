// The FDB: where each MAC of a bridge domain is. l2-learn adds learned entries, the control plane pinned ones, and l2-forward reads them.
//
//   0                       8      10      12     14     16
//   ┌───────────────────────┬──────┬───────┬──────┬──────┐
//   │ domain:16 │ MAC:48    │ vtep │ flags │ port │ seen │   key 0 = free slot (MAC 0 is never learned)
//   └───────────────────────┴──────┴───────┴──────┴──────┘
//
//   vtep: the MAC is behind this VTEP; 0: behind the port. seen: the second, modulo 2^16, in which its last frame came
//
// Searches stay short because an eighth of the slots is always free. Learned entries may use a little less than pinned ones, so a flood of
// MACs can't keep out the control plane.
//
// Entries are never evicted, so a flood of MACs in one network can't affect another. A domain learns up to its own limit. After that new
// MACs are refused and counted, and their frames are flooded.
//
// Each second a sixteenth of the table is searched for aged entries, so an entry stays at most 17 seconds longer than its age.
//
// If the host has several workers, they tell each other what they learn, since a frame and its answer may be in two of them: new and moved
// entries, and those still in use from time to time, so the others don't forget them. The host passes these on (core/news) before the batch
// is sent. So when the answer arrives, the entry has arrived as well.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  FDB_AGE_S, FDB_ENTRY_LENGTH, FDB_FLAG_HEARD, FDB_FLAG_SHARED, FDB_FLAG_STATIC, FDB_PORT, FDB_VTEP, PORT_NONE,
} from "../shared/abi";
import { COUNTER_FDB_AGED, COUNTER_FDB_LEARNED, COUNTER_FDB_MOVED, COUNTER_FDB_REFUSED } from "../shared/counters";
import { FDB, FDB_LENGTH, REMOTE_PINS, REMOTE_PINS_LENGTH } from "../shared/layout";
import { DOMAIN_MAX, FDB_SLOTS_DEFAULT, FDB_SLOTS_MAX, SLOTS_PER_CALL, VTEP_MAX } from "../shared/limits";
import * as clock from "../core/clock";
import { add } from "../core/counters";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import * as news from "../core/news";
import * as workers from "../core/workers";
import * as domains from "./bridge-domain";
import * as members from "./member";
import * as ports from "./port";
import * as vteps from "./vtep";

@unmanaged export class FdbEntry {
  key: u64;
  vtep: u16;
  flags: u16; // FDB_FLAG_STATIC: pinned, never ages, never moves; FDB_FLAG_HEARD, FDB_FLAG_SHARED
  port: u16;
  seen: u16;

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline holds(key: u64): bool {
    return this.key == key;
  }

  @inline home(_slots: u32): u32 {
    return home(this.key);
  }

  /** An entry that moves into the part already searched for orphans makes that part due again. */
  moved(from: u32, to: u32): void {
    if (to < orphansFrom && from >= orphansFrom) orphansFrom = to;
  }

  copyTo(target: usize): u32 {
    if (hasOrphans() && isOrphan(this)) return 0;
    v128.store(target, v128.load(changetype<usize>(this)));
    store<u16>(target, this.flags & FDB_FLAG_STATIC ? 0 : <u16>(clock.seconds() - <u32>this.seen), FDB_AGE_S);
    return FDB_ENTRY_LENGTH;
  }
}

if (offsetof<FdbEntry>() != FDB_ENTRY_LENGTH) ERROR("FdbEntry must be 16 bytes");
if (FDB_SLOTS_MAX * FDB_ENTRY_LENGTH > FDB_LENGTH) ERROR("FDB outgrows its region");

const SPREAD: u64 = 0x9e3779b97f4a7c15; // 2^64 / golden ratio: neighbouring MACs land far apart
const SWEEP_SECONDS: u32 = 16;
/** The longest time between two announcements of an entry that is in use. */
const TELL_SECONDS: u32 = 60;
const CACHED_ENTRIES: u32 = 16384; // at one cache line each they take a megabyte, as much as the second-level cache may hold

let slots: u32 = 0;
let shift: u64 = 0;
let used: u32 = 0;
let learnedMax: u32 = 0;
let usedMax: u32 = 0;
let sweepSlot: u32 = 0; // where the sweep continues
let prefetched: u64 = 0;
let orphansFrom: u32 = 0; // slots below it have no orphans

/** `mac`: the six bytes as one big-endian number. */
@inline export function keyOf(domain: u32, mac: u64): u64 {
  return (<u64>domain << 48) | mac;
}

@inline function at(slot: u32): FdbEntry {
  return table.at<FdbEntry>(FDB, slot);
}

@inline function home(key: u64): u32 {
  return <u32>((key * SPREAD) >> shift);
}

@inline function domainOf(entry: FdbEntry): domains.BridgeDomain {
  return domains.at(<u32>(entry.key >> 48));
}

/** The entry of `key`, or the free slot where it belongs. */
@inline function search(key: u64): FdbEntry {
  return table.search<FdbEntry, u64>(FDB, slots, home(key), key);
}

@inline export function find(key: u64): FdbEntry | null {
  const entry = search(key);
  return entry.isFree ? null : entry;
}

/** Reports whether the table is so large that searches wait for memory. Only then does `prefetch` help. */
@inline export function isLarge(): bool {
  return used > CACHED_ENTRIES;
}

/** Loads the first slot of a search for `key`. The loads of successive calls wait for memory at the same time. */
@inline export function prefetch(key: u64): void {
  prefetched ^= load<u64>(changetype<usize>(at(home(key)))); // the result is kept to stop compilers from omitting the load
}

/** Results of `learn`. */
export const KNOWN: u32 = 0; // the MAC is where it was
export const LEARNED: u32 = 1; // the MAC is new, or it moved here
export const REFUSED: u32 = 2; // there was no room for it
export const PINNED: u32 = 3; // the control plane pinned it elsewhere

/** Learns, if `learning`, that `key` is behind `port`, or behind `vtep` if that isn't 0. */
export function learn(key: u64, port: u32, vtep: u32, learning: bool): u32 {
  const now = <u16>clock.seconds();
  const entry = search(key);
  if (entry.isFree) return learning ? insert(entry, key, port, vtep, now) : KNOWN;
  const same = entry.vtep == <u16>vtep && (vtep != 0 || entry.port == <u16>port);
  if (entry.flags & FDB_FLAG_STATIC) return same || (entry.flags & FDB_FLAG_SHARED) != 0 ? KNOWN : PINNED;
  if (same) {
    // Written once a second instead of for each frame, to keep the cache line clean.
    if (entry.seen != now) {
      entry.seen = now;
      if (workers.areSeveral() && isTellingDue(entry, now)) tell(entry, now);
    }
    return KNOWN;
  }
  if (!learning) return KNOWN;
  account(entry, -1);
  entry.vtep = <u16>vtep;
  entry.port = vtep != 0 ? 0 : <u16>port;
  entry.flags = 0;
  entry.seen = now;
  account(entry, 1);
  if (workers.areSeveral()) tell(entry, now);
  add(COUNTER_FDB_MOVED, 1);
  return LEARNED;
}

function insert(entry: FdbEntry, key: u64, port: u32, vtep: u32, now: u16): u32 {
  if (!fill(entry, key, port, vtep, now)) {
    add(COUNTER_FDB_REFUSED, 1);
    return REFUSED;
  }
  if (workers.areSeveral()) tell(entry, now);
  add(COUNTER_FDB_LEARNED, 1);
  return LEARNED;
}

/** Turns a free slot into a learned entry. Reports false if there is no room. */
@inline function fill(entry: FdbEntry, key: u64, port: u32, vtep: u32, now: u16): bool {
  const domain = domains.at(<u32>(key >> 48));
  if (used >= learnedMax || domain.learned >= domain.fdbLimit) return false;
  entry.key = key;
  entry.vtep = <u16>vtep;
  entry.flags = 0;
  entry.port = vtep != 0 ? 0 : <u16>port;
  entry.seen = now;
  used++;
  account(entry, 1);
  return true;
}

// ── between workers ──

/** Reports whether other workers may soon forget the entry. It is in use, and seconds are modulo 256 here. */
function isTellingDue(entry: FdbEntry, now: u16): bool {
  const ageS = domainOf(entry).fdbAgeS;
  const silentS = (<u32>now - (<u32>entry.flags >> 8)) & 0xff;
  return silentS >= (ageS == 0 ? TELL_SECONDS : min(TELL_SECONDS, max<u32>(1, ageS / 4)));
}

function noteTelling(entry: FdbEntry, flags: u32, now: u16): void {
  entry.flags = <u16>(flags | ((<u32>now & 0xff) << 8));
}

/** Writes the entry to the log. If the log is full, other workers flood until the next announcement. */
function tell(entry: FdbEntry, now: u16): void {
  const telling = news.next();
  if (telling == 0) return;
  noteTelling(entry, <u32>entry.flags & 0xff, now);
  v128.store(telling, v128.load(changetype<usize>(entry)));
}

/** Adopts an entry announced by another worker, unless its port or VTEP is gone. */
export function hear(telling: usize): void {
  const key = load<u64>(telling);
  const domain = <u32>(key >> 48);
  const vtep: u32 = load<u16>(telling, FDB_VTEP);
  const port: u32 = load<u16>(telling, FDB_PORT);
  if (!domains.isSet(domain)) return;
  if (vtep != 0 ? !members.has(domain, vtep) : !ports.isSet(port) || <u32>ports.at(port).domain != domain) return;
  const now = <u16>clock.seconds();
  const entry = search(key);
  if (entry.isFree) {
    if (!fill(entry, key, port, vtep, now)) return;
  } else {
    if (entry.flags & FDB_FLAG_STATIC) return;
    account(entry, -1);
    entry.vtep = <u16>vtep;
    entry.port = vtep != 0 ? 0 : <u16>port;
    entry.seen = now;
    account(entry, 1);
  }
  noteTelling(entry, FDB_FLAG_HEARD, now);
}

/** Updates the counts of learned and pinned entries: of the domain, for its limit, and of the port or VTEP. */
function account(entry: FdbEntry, n: i32): void {
  const domain = domainOf(entry);
  if (entry.flags & FDB_FLAG_STATIC) {
    domain.pinned += n;
    if (entry.vtep == 0) return;
    const ofDomain = pinsOfDomain(<u32>(entry.key >> 48));
    store<i32>(ofDomain, load<i32>(ofDomain) + n);
    store<i32>(pinsOfVtep(entry.vtep), load<i32>(pinsOfVtep(entry.vtep)) + n);
    return;
  }
  domain.learned += n;
  if (entry.vtep != 0) vteps.at(entry.vtep).learned += n;
  else ports.at(entry.port).learned += n;
}

if ((DOMAIN_MAX + VTEP_MAX) * 4 > REMOTE_PINS_LENGTH) ERROR("REMOTE_PINS outgrows its region");

function pinsOfDomain(domain: u32): usize {
  return <usize>REMOTE_PINS + <usize>(domain << 2);
}

function pinsOfVtep(vtep: u32): usize {
  return pinsOfDomain(<u32>DOMAIN_MAX + vtep);
}

/** Reports whether the control plane knows the domain's stations behind the VTEP: both belong to a cluster. */
export function knowsStations(domain: u32, vtep: u32): bool {
  return load<i32>(pinsOfDomain(domain)) != 0 && load<i32>(pinsOfVtep(vtep)) != 0;
}

/** Pins `key` to `port`, or to `vtep` if that isn't 0. Reports false if the table is full. */
export function pin(key: u64, port: u32, vtep: u32, isShared: bool): bool {
  const entry = search(key);
  if (entry.isFree) {
    if (used >= usedMax) return false;
    used++;
    entry.key = key;
  } else {
    account(entry, -1);
  }
  entry.vtep = <u16>vtep;
  entry.port = vtep != 0 ? 0 : <u16>port;
  entry.flags = <u16>(isShared ? FDB_FLAG_STATIC | FDB_FLAG_SHARED : FDB_FLAG_STATIC);
  entry.seen = 0;
  account(entry, 1);
  return true;
}

export function remove(key: u64): void {
  const entry = search(key);
  if (!entry.isFree) removeEntry(entry);
}

function removeEntry(entry: FdbEntry): void {
  account(entry, -1);
  used--;
  table.remove<FdbEntry>(FDB, slots, entry);
}

/** Removes aged entries from the next part of the table, in proportion to `elapsedS`, the seconds since the last call. */
export function sweep(elapsedS: u32): void {
  const now = clock.seconds();
  let left = min(elapsedS, SWEEP_SECONDS) * (slots / SWEEP_SECONDS);
  while (left != 0) {
    const entry = at(sweepSlot);
    if (entry.key != 0 && (entry.flags & FDB_FLAG_STATIC) == 0) {
      const ageS = domainOf(entry).fdbAgeS;
      if (ageS != 0 && ((now - <u32>entry.seen) & 0xffff) > ageS) {
        if ((entry.flags & FDB_FLAG_HEARD) == 0) add(COUNTER_FDB_AGED, 1);
        removeEntry(entry);
        continue; // another entry may have moved here
      }
    }
    sweepSlot = table.after(sweepSlot, slots);
    left--;
  }
}

/**
 * Marks learned entries as possible orphans after a port, VTEP, membership or domain was removed or moved. Searches and dumps skip orphans,
 * and `forgetSome` frees their slots. Pinned entries of a port or VTEP stay until the control plane removes them.
 */
export function forgetOrphans(): void {
  if (used != 0) orphansFrom = 0;
}

/** Reports whether there may be orphans. */
@inline export function hasOrphans(): bool {
  return orphansFrom < slots;
}

export function isOrphan(entry: FdbEntry): bool {
  const domain = <u32>(entry.key >> 48);
  if (!domains.isSet(domain)) return true;
  if (entry.flags & FDB_FLAG_STATIC) return false;
  if (entry.vtep != 0) return !members.has(domain, entry.vtep);
  const port = ports.at(entry.port);
  return !ports.isBridged(port.kind) || <u32>port.domain != domain || port.kind == PORT_NONE;
}

/** Frees the orphans among the next SLOTS_PER_CALL slots. */
export function forgetSome(): void {
  const end = min<u32>(slots, orphansFrom + SLOTS_PER_CALL);
  while (orphansFrom < end) {
    const entry = at(orphansFrom);
    if (entry.key != 0 && isOrphan(entry)) removeEntry(entry); // another entry may have moved here
    else orphansFrom++;
  }
}

/** Frees all orphans. The next owner of a number must not get the entries of the last one. */
export function forgetAll(): void {
  while (hasOrphans()) forgetSome();
}

export function dump(from: u32, target: usize, room: u32): u32 {
  return table.dump<FdbEntry>(FDB, slots, from, target, room);
}

export function entries(): u32 {
  return used;
}

/** Empties the table and sets its size: a power of two from 64 to FDB_SLOTS_MAX, or else the default. */
export function reset(wanted: u32): void {
  slots = popcnt(wanted) == 1 && wanted >= 64 && wanted <= <u32>FDB_SLOTS_MAX ? wanted : FDB_SLOTS_DEFAULT;
  shift = 64 - <u64>ctz(slots);
  used = 0;
  sweepSlot = 0;
  orphansFrom = slots;
  learnedMax = slots / 16 * 13;
  usedMax = slots / 8 * 7;
  clear(REMOTE_PINS, REMOTE_PINS_LENGTH);
  clear(FDB, <usize>slots * FDB_ENTRY_LENGTH);
}
