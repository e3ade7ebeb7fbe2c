// Copies of a few dozen to a few hundred bytes. For these a loop of 16-byte moves is faster than memory.copy, which calls into V8.
//
// @ts-nocheck: AssemblyScript's decorators
/** Copies `length` bytes, 16 at a time. May read and write up to 15 bytes past the end, so the caller must have room for them. */
@inline export function copy16(to: usize, from: usize, length: u32): void {
  for (let i: usize = 0; i < <usize>length; i += 16) v128.store(to + i, v128.load(from + i));
}

/** The same with at most 7 extra bytes, for headers that nearly fill their slot. */
@inline export function copy8(to: usize, from: usize, length: u32): void {
  let i: usize = 0;
  while (i + 16 <= <usize>length) {
    v128.store(to + i, v128.load(from + i));
    i += 16;
  }
  while (i < <usize>length) {
    store<u64>(to + i, load<u64>(from + i));
    i += 8;
  }
}
