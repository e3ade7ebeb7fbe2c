// Which of the host's workers this engine belongs to. Each worker has an engine with all tables. tables/fdb tells the others what it has
// learned, and state/handover passes on what only the first one can handle.
//
// @ts-nocheck: AssemblyScript's decorators
let number: u32 = 0;
let count: u32 = 1;

/** `own` starts at 0. */
export function set(own: u32, all: u32): void {
  number = own;
  count = all;
}

/** This engine's number, starting at 0. */
@inline export function own(): u32 {
  return number;
}

@inline export function isFirst(): bool {
  return number == 0;
}

@inline export function areSeveral(): bool {
  return count > 1;
}
