// Memory for bytes that the engine makes: header slots for what goes in front of received bytes, and scratch for whole frames. Both are
// bump allocators. Native has sent everything in them before the next run or resume, which then calls `reset`, so nothing is freed singly.
//
// @ts-nocheck: AssemblyScript's decorators
import { HEADERS, HEADERS_LENGTH, HEADER_SLOT_LENGTH, SCRATCH, SCRATCH_LENGTH } from "../shared/layout";
import { HEADROOM, TAILROOM } from "../shared/limits";

const HEADERS_END: usize = HEADERS + HEADERS_LENGTH;
const SCRATCH_END: usize = SCRATCH + SCRATCH_LENGTH;

let nextHeader: usize = HEADERS;
let nextScratch: usize = SCRATCH;

/** A slot of HEADER_SLOT_LENGTH bytes, not cleared, or 0 when none is left. */
@inline export function headerSlot(): usize {
  const slot = nextHeader;
  if (slot == HEADERS_END) return 0;
  nextHeader = slot + HEADER_SLOT_LENGTH;
  return slot;
}

@inline export function headerSlotsLeft(): u32 {
  return <u32>(HEADERS_END - nextHeader) / HEADER_SLOT_LENGTH;
}

/** `length` bytes, not cleared, with HEADROOM before them and TAILROOM after them. 0 if there is no room. */
export function scratch(length: u32): usize {
  const p = nextScratch + HEADROOM;
  const end = (p + <usize>length + TAILROOM + 15) & ~15;
  if (end > SCRATCH_END) return 0;
  nextScratch = end;
  return p;
}

@inline export function scratchLeft(): u32 {
  return <u32>(SCRATCH_END - nextScratch);
}

/** Reports whether nothing has been allocated since `reset`. */
@inline export function untouched(): bool {
  return nextHeader == <usize>HEADERS && nextScratch == <usize>SCRATCH;
}

export function reset(): void {
  nextHeader = HEADERS;
  nextScratch = SCRATCH;
}
