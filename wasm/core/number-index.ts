// An index from a number to the number of an entry in another table: VNI to domain, SPI to security association.
//
//   0     4       8
//   ┌─────┬───────┐
//   │ key │ value │   key 0 = free
//   └─────┴───────┘
//
// @ts-nocheck: AssemblyScript's decorators
import * as table from "./hash-table";

@unmanaged class Pair {
  key: u32;
  value: u32;

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline holds(key: u32): bool {
    return this.key == key;
  }

  @inline home(slots: u32): u32 {
    return table.scaled(this.key, slots);
  }

  @inline moved(_from: u32, _to: u32): void {}
}

/** Bytes of a slot. */
export const PAIR_LENGTH = 8;
if (offsetof<Pair>() != PAIR_LENGTH) ERROR("a Pair must be 8 bytes");

@inline function search(index: usize, slots: u32, key: u32): Pair {
  return table.search<Pair, u32>(index, slots, table.scaled(key, slots), key);
}

/** The key's value, or -1. */
export function find(index: usize, slots: u32, key: u32): i32 {
  const pair = search(index, slots, key);
  return pair.isFree ? -1 : <i32>pair.value;
}

/** `key` is not 0. */
export function set(index: usize, slots: u32, key: u32, value: u32): void {
  const pair = search(index, slots, key);
  pair.key = key;
  pair.value = value;
}

export function remove(index: usize, slots: u32, key: u32): void {
  const pair = search(index, slots, key);
  if (!pair.isFree) table.remove<Pair>(index, slots, pair);
}
