// Neighbours: the MAC of each IP address in a bridge domain. The control plane, which knows its endpoints, writes them, and neighbor-proxy
// answers ARP and neighbour discovery from them.
//
//   0                16                       24     32
//   ┌────────────────┬────────────────────────┬──────┐
//   │ address        │ domain:16 │ MAC:48     │      │   IPv4 as ::ffff:a.b.c.d; a free slot has 0 for domain and MAC
//   └────────────────┴────────────────────────┴──────┘
//
// @ts-nocheck: AssemblyScript's decorators
import { NEIGHBOR_ENTRY_LENGTH } from "../shared/abi";
import { NEIGHBOR_KEY, NEIGHBORS, NEIGHBORS_LENGTH } from "../shared/layout";
import { NEIGHBOR_SLOTS } from "../shared/limits";
import * as mapped from "../wire/mapped";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import * as domains from "./bridge-domain";

@unmanaged export class Neighbor {
  addressLow: u64; // bytes 0..8 as loaded
  addressHigh: u64; // 8..16
  key: u64; // domain << 48 | MAC
  pad: u64;

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline get domain(): u32 {
    return <u32>(this.key >> 48);
  }

  @inline holds(wanted: Neighbor): bool {
    return this.addressHigh == wanted.addressHigh && this.addressLow == wanted.addressLow && this.domain == wanted.domain;
  }

  @inline home(slots: u32): u32 {
    const x = (this.addressLow * 0x9e3779b97f4a7c15) ^ (this.addressHigh + (<u64>this.domain << 20));
    return <u32>(((x * 0xd6e8feb86659fd93) >> 32) * <u64>slots >> 32);
  }

  @inline moved(_from: u32, _to: u32): void {}

  @inline copyTo(target: usize): u32 {
    memory.copy(target, changetype<usize>(this), NEIGHBOR_ENTRY_LENGTH);
    return NEIGHBOR_ENTRY_LENGTH;
  }
}

const SLOTS: u32 = NEIGHBOR_SLOTS;
const USED_MAX: u32 = NEIGHBOR_SLOTS / 8 * 7;
const MAC_MASK: u64 = 0xffffffffffff;

if (offsetof<Neighbor>() != NEIGHBOR_ENTRY_LENGTH) ERROR("Neighbor must be 32 bytes");
if (NEIGHBOR_SLOTS * NEIGHBOR_ENTRY_LENGTH > NEIGHBORS_LENGTH) ERROR("NEIGHBORS outgrows its region");

let used: u32 = 0;

@inline function at(slot: u32): Neighbor {
  return table.at<Neighbor>(NEIGHBORS, slot);
}

/** The entry of the address, or the free slot where it belongs. */
function search(domain: u32, low: u64, high: u64): Neighbor {
  const wanted = changetype<Neighbor>(<usize>NEIGHBOR_KEY);
  wanted.addressLow = low;
  wanted.addressHigh = high;
  wanted.key = <u64>domain << 48;
  return table.search<Neighbor, Neighbor>(NEIGHBORS, SLOTS, wanted.home(SLOTS), wanted);
}

/** The MAC that has the address (16 bytes as loaded), or 0. */
export function find(domain: u32, low: u64, high: u64): u64 {
  return search(domain, low, high).key & MAC_MASK;
}

/** The MAC that has the IPv4 address (as loaded), or 0. */
export function findIpv4(domain: u32, address: u32): u64 {
  return find(domain, 0, mapped.upperHalf(address));
}

/** Reports false if the table is full. */
export function set(domain: u32, address: usize, mac: u64): bool {
  const low = load<u64>(address);
  const high = load<u64>(address, 8);
  const entry = search(domain, low, high);
  if (entry.key == 0) {
    if (used >= USED_MAX) return false;
    used++;
    domains.at(domain).neighbors++;
  }
  entry.addressLow = low;
  entry.addressHigh = high;
  entry.key = (<u64>domain << 48) | mac;
  return true;
}

export function remove(domain: u32, address: usize): void {
  const entry = search(domain, load<u64>(address), load<u64>(address, 8));
  if (!entry.isFree) removeEntry(entry);
}

function removeEntry(entry: Neighbor): void {
  domains.at(entry.domain).neighbors--;
  used--;
  table.remove<Neighbor>(NEIGHBORS, SLOTS, entry);
}

export function forgetDomain(domain: u32): void {
  const owner = domains.at(domain);
  for (let slot: u32 = 0; owner.neighbors != 0 && slot < <u32>NEIGHBOR_SLOTS; slot++) {
    while (!at(slot).isFree && at(slot).domain == domain) removeEntry(at(slot)); // another entry may have moved here
  }
}

export function dump(from: u32, target: usize, room: u32): u32 {
  return table.dump<Neighbor>(NEIGHBORS, SLOTS, from, target, room);
}

export function reset(): void {
  clear(NEIGHBORS, NEIGHBORS_LENGTH);
  used = 0;
}
