// Which packet of which connection this is, for faults that lose some. The same seed loses the same ones again, since neither number
// depends on time, addresses or the ports that clients choose.
//
//   connection   its number among the connections of its sender that the fault has seen
//   packet       its number within the connection
//
//   FAULT_COUNTS ─> ┌ set 0: 8 entries ┬ set 1 ┬ ...     an entry is in the set of its hash
//
// An entry has the connections of one sender, or the packets of one connection. A full set forgets a connection, whose next packet then
// begins another one.
//
// @ts-nocheck: AssemblyScript's decorators
import { FAULT_COUNTS, FAULT_COUNTS_LENGTH } from "../shared/layout";
import { mix64 } from "../core/mix";

@unmanaged class Count {
  owner: u32; // the fault, with the sender's name << 8; 0: free
  flow: u32;
  connection: u32; // 0: `seen` counts the sender's connections
  seen: u32;
}

const SET: u32 = 8;
const SETS: u32 = FAULT_COUNTS_LENGTH / 16 / 8;
if (offsetof<Count>() != 16) ERROR("Count must be 16 bytes");

@inline function at(index: u32): Count {
  return changetype<Count>(<usize>FAULT_COUNTS + <usize>index * offsetof<Count>());
}

function find(owner: u32, flow: u32, isSender: bool): Count {
  const hash = mix64(owner, (<u64>flow << 1) | <u64>isSender);
  const first = (<u32>hash & (SETS - 1)) * SET;
  let free: Count | null = null;
  for (let i = first; i < first + SET; i++) {
    const entry = at(i);
    if (entry.owner == owner && entry.flow == flow && (entry.connection == 0) == isSender) return entry;
    if (entry.owner == 0) free = entry;
  }
  if (free !== null) return free;
  let victim = first + (<u32>(hash >> 32) & (SET - 1));
  for (let i: u32 = 1; i < SET && at(victim).connection == 0; i++) victim = first + ((victim + 1) & (SET - 1));
  at(victim).owner = 0;
  return at(victim);
}

/**
 * Counts a packet of the flow, or a segment of it. `name`: the number for its sender's name. Returns the connection's number << 32, and the
 * packet's. Both start at 1.
 */
export function next(fault: u32, name: u32, flow: u32): u64 {
  const owner = fault | (name << 8);
  const entry = find(owner, flow, false);
  if (entry.owner == 0) {
    const sender = find(owner, 0, true);
    if (sender.owner == 0) {
      sender.owner = owner;
      sender.flow = 0;
      sender.connection = 0;
      sender.seen = 0;
    }
    const connection = ++sender.seen;
    const free = find(owner, flow, false); // the sender may have taken the slot
    free.owner = owner;
    free.flow = flow;
    free.connection = connection;
    free.seen = 1;
    return (<u64>connection << 32) | 1;
  }
  return (<u64>entry.connection << 32) | <u64>++entry.seen;
}

/** Forgets what a fault has counted. */
export function forget(fault: u32): void {
  for (let i: u32 = 0; i < SETS * SET; i++) if ((at(i).owner & 0xff) == fault) at(i).owner = 0;
}

export function reset(): void {
  memory.fill(FAULT_COUNTS, 0, FAULT_COUNTS_LENGTH);
}
