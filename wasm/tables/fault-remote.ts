// Sandboxes of other hosts and machines outside that faults hit: the same two words of bits as a port has (tables/fault), by an address.
//
//   0       8          16     20    24                  40
//   ┌───────┬──────────┬──────┬─────┬───────────────────┐   key: the bridge domain, and what the address is (FAULT_REMOTE_*);
//   │ sends │ receives │ name │ key │ address           │   0: a free slot. IPv4 is ::ffff:a.b.c.d
//   └───────┴──────────┴──────┴─────┴───────────────────┘
//
// Which address identifies the sandbox depends on where the packet comes from (faults/ends).
//
// @ts-nocheck: AssemblyScript's decorators
import {
  FAULT_REMOTE_ADDRESS, FAULT_REMOTE_BY_IP, FAULT_REMOTE_BY_MAC, FAULT_REMOTE_KEY, FAULT_REMOTE_LENGTH, FAULT_REMOTE_OUTSIDE,
} from "../shared/abi";
import { FAULT_REMOTES, FAULT_REMOTES_LENGTH } from "../shared/layout";
import { FAULT_REMOTE_MAX } from "../shared/limits";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import { Sides } from "./fault";

@unmanaged export class Remote extends Sides {
  key: u32;
  low: u64; // bytes 0..8 of the address as loaded
  high: u64; // 8..16

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline holds(_key: u32): bool {
    return this.key == wantedKey && this.low == wantedLow && this.high == wantedHigh;
  }

  @inline home(_slots: u32): u32 {
    return homeOf(this.key, this.low, this.high);
  }

  @inline moved(_from: u32, _to: u32): void {}

  @inline copyTo(target: usize): u32 {
    memory.copy(target, changetype<usize>(this), FAULT_REMOTE_LENGTH);
    return FAULT_REMOTE_LENGTH;
  }
}

const SLOTS: u32 = FAULT_REMOTES_LENGTH / FAULT_REMOTE_LENGTH;
if (offsetof<Remote>() != FAULT_REMOTE_LENGTH) ERROR("Remote must be 40 bytes");
if (offsetof<Remote>("key") != FAULT_REMOTE_KEY) ERROR("key is not at FAULT_REMOTE_KEY");
if (offsetof<Remote>("low") != FAULT_REMOTE_ADDRESS) ERROR("low is not at FAULT_REMOTE_ADDRESS");
if (FAULT_REMOTE_MAX * 2 > FAULT_REMOTES_LENGTH / FAULT_REMOTE_LENGTH) ERROR("FAULT_REMOTES would be more than half full");

let used: u32 = 0;

// The key of the current search.
let wantedKey: u32 = 0;
let wantedLow: u64 = 0;
let wantedHigh: u64 = 0;

@inline function homeOf(key: u32, low: u64, high: u64): u32 {
  return <u32>(((mix64(low ^ <u64>key, high) >> 32) * <u64>SLOTS) >> 32);
}

function search(key: u32, low: u64, high: u64): Remote {
  wantedKey = key;
  wantedLow = low;
  wantedHigh = high;
  return table.search<Remote, u32>(FAULT_REMOTES, SLOTS, homeOf(key, low, high), key);
}

// ── for the data path ──

/** Reports whether faults hit any sandbox on other hosts. */
@inline export function areAny(): bool {
  return used != 0;
}

/** The sandbox with this MAC. If it isn't in the table, returns an empty entry, which no fault hits. */
export function byMac(domain: u32, mac: u64): Sides {
  return search(domain | FAULT_REMOTE_BY_MAC, bswap<u64>(mac << 16), 0);
}

/** The same for the IP address of a packet's sender or receiver. */
export function byIp(domain: u32, hasSent: bool, low: u64, high: u64): Sides {
  return search(domain | (hasSent ? FAULT_REMOTE_BY_IP : FAULT_REMOTE_OUTSIDE), low, high);
}

// ── for the control plane ──

/** Reports false if the table is full. */
export function set(key: u32, low: u64, high: u64, sends: u64, receives: u64, name: u32): bool {
  const entry = search(key, low, high);
  if (entry.isFree) {
    if (used >= <u32>FAULT_REMOTE_MAX) return false;
    used++;
  }
  entry.key = key;
  entry.low = low;
  entry.high = high;
  entry.sends = sends;
  entry.receives = receives;
  entry.name = name;
  return true;
}

export function remove(key: u32, low: u64, high: u64): void {
  const entry = search(key, low, high);
  if (entry.isFree) return;
  used--;
  table.remove<Remote>(FAULT_REMOTES, SLOTS, entry);
}

/** Removes these sandboxes from a fault that is being removed. */
export function forgetFault(fault: u32): void {
  const others = ~(<u64>1 << <u64>fault);
  for (let slot: u32 = 0; used != 0 && slot < SLOTS; slot++) {
    const entry = table.at<Remote>(FAULT_REMOTES, slot);
    entry.sends &= others;
    entry.receives &= others;
  }
}

export function dump(from: u32, target: usize, room: u32): u32 {
  return table.dump<Remote>(FAULT_REMOTES, SLOTS, from, target, room);
}

export function reset(): void {
  clear(FAULT_REMOTES, FAULT_REMOTES_LENGTH);
  used = 0;
}
