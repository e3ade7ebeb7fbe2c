// A hash table in a region of the engine's memory: open addressing with linear probing. Deleting an entry moves later ones up into the
// gap, so there are no tombstones, and a search ends at the first free slot.
//
//   home ─> │ entry │ entry │ entry │ free │      the entry that a search is for is in one of these slots, or nowhere
//
// AssemblyScript compiles a copy of these functions for each class of entries, which says what differs:
//
//   isFree            reports whether the slot has no entry
//   home(slots)       the slot at which a search for the entry starts
//   holds(key)        reports whether it is the entry of the key
//   moved(from, to)   is called when the entry has moved to another slot
//   copyTo(target)    writes the entry as the host reads it, and returns its length; 0: the host must not see it
//
// A table must always have a free slot: its owner counts the entries.
//
// @ts-nocheck: AssemblyScript's decorators
import { SLOTS_PER_CALL } from "../shared/limits";

@inline export function at<E>(table: usize, slot: u32): E {
  return changetype<E>(table + <usize>slot * offsetof<E>());
}

/** The entry of the key, or the free slot where it belongs. */
@inline export function search<E, K>(table: usize, slots: u32, home: u32, key: K): E {
  let p = table + <usize>home * offsetof<E>();
  while (!changetype<E>(p).holds(key) && !changetype<E>(p).isFree) {
    p += offsetof<E>();
    if (p == table + <usize>slots * offsetof<E>()) p = table;
  }
  return changetype<E>(p);
}

@inline export function after(slot: u32, slots: u32): u32 {
  return slot + 1 == slots ? 0 : slot + 1;
}

@inline function distance(from: u32, to: u32, slots: u32): u32 {
  return to >= from ? to - from : to + slots - from;
}

/** Removes the entry in slot `gap`. Moves up each later entry that a search would no longer find. */
export function removeAt<E>(table: usize, slots: u32, gap: u32): void {
  let hole = gap;
  let slot = after(gap, slots);
  for (let entry = at<E>(table, slot); !entry.isFree; entry = at<E>(table, slot)) {
    if (distance(entry.home(slots), slot, slots) >= distance(hole, slot, slots)) {
      memory.copy(changetype<usize>(at<E>(table, hole)), changetype<usize>(entry), offsetof<E>());
      at<E>(table, hole).moved(slot, hole);
      hole = slot;
    }
    slot = after(slot, slots);
  }
  memory.fill(changetype<usize>(at<E>(table, hole)), 0, offsetof<E>());
}

/** Removes an entry found by a search. */
@inline export function remove<E>(table: usize, slots: u32, entry: E): void {
  removeAt<E>(table, slots, <u32>((changetype<usize>(entry) - table) / offsetof<E>()));
}

let dumped: u32 = 0;

/**
 * Copies at most `room` entries to `target`, starting at slot `from`. Looks at no more than SLOTS_PER_CALL slots, because frames wait
 * during the call. Returns the slot to continue at, 0 at the end; `copied` returns the number of entries.
 */
export function dump<E>(table: usize, slots: u32, from: u32, target: usize, room: u32): u32 {
  const end = min<u32>(slots, from + SLOTS_PER_CALL);
  let slot = from;
  dumped = 0;
  for (; slot < end && dumped < room; slot++) {
    const entry = at<E>(table, slot);
    if (entry.isFree) continue;
    const length = entry.copyTo(target);
    if (length == 0) continue;
    target += length;
    dumped++;
  }
  return slot < slots ? slot : 0;
}

/** Entries that the last `dump` copied. */
export function copied(): u32 {
  return dumped;
}

/** A hash of the key, scaled to a table of any length. */
@inline export function scaled(key: u32, slots: u32): u32 {
  return <u32>((<u64>(key * 0x9e3779b1) * <u64>slots) >> 32);
}
