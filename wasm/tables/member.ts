// Members: the VTEPs that a bridge domain floods to and accepts frames from. The control plane writes them, vxlan-decap searches them, and
// l2-flood walks a domain's list.
//
//   0                      4      8          12
//   ┌──────────────────────┬──────┬──────────┐
//   │ domain:16 │ vtep:16  │ next │ previous │   key 0 = free slot (VTEP 0 is never used); next, previous: slot + 1, 0: end
//   └──────────────────────┴──────┴──────────┘
//
// This is a hash table with a list for each domain threaded through it.
//
// @ts-nocheck: AssemblyScript's decorators
import { MEMBER_ENTRY_LENGTH } from "../shared/abi";
import { MEMBERS, MEMBERS_LENGTH } from "../shared/layout";
import { DOMAIN_MAX, MEMBER_MAX } from "../shared/limits";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import * as domains from "./bridge-domain";

@unmanaged export class Member {
  key: u32;
  next: u32;
  previous: u32;

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline holds(key: u32): bool {
    return this.key == key;
  }

  @inline home(slots: u32): u32 {
    return table.scaled(this.key, slots);
  }

  /** Adjacent entries in the list refer to its slot. */
  moved(_from: u32, to: u32): void {
    if (this.previous != 0) at(this.previous - 1).next = to + 1;
    else domains.at(this.key >> 16).firstMember = to + 1;
    if (this.next != 0) at(this.next - 1).previous = to + 1;
  }

  @inline copyTo(target: usize): u32 {
    store<u32>(target, this.key);
    return MEMBER_ENTRY_LENGTH;
  }
}

if (offsetof<Member>() != 12) ERROR("Member must be 12 bytes");

const SLOTS: u32 = MEMBERS_LENGTH / 12;
if (MEMBER_MAX >= MEMBERS_LENGTH / 12) ERROR("MEMBERS must keep a free slot");

let count: u32 = 0;

@inline function at(slot: u32): Member {
  return table.at<Member>(MEMBERS, slot);
}

@inline function keyOf(domain: u32, vtep: u32): u32 {
  return (domain << 16) | vtep;
}

@inline function search(key: u32): Member {
  return table.search<Member, u32>(MEMBERS, SLOTS, table.scaled(key, SLOTS), key);
}

export function has(domain: u32, vtep: u32): bool {
  return !search(keyOf(domain, vtep)).isFree;
}

/** The list of a domain: `for (let m = first(domain); m != 0; m = next(m)) vtepOf(m)`. */
@inline export function first(domain: u32): u32 {
  return domains.at(domain).firstMember;
}

@inline export function next(member: u32): u32 {
  return at(member - 1).next;
}

@inline export function vtepOf(member: u32): u32 {
  return at(member - 1).key & 0xffff;
}

/** Reports false if the table is full. */
export function add(domain: u32, vtep: u32): bool {
  const key = keyOf(domain, vtep);
  const entry = search(key);
  if (!entry.isFree) return true;
  if (count >= <u32>MEMBER_MAX) return false;
  const list = domains.at(domain);
  entry.key = key;
  entry.previous = 0;
  entry.next = list.firstMember;
  const slot = <u32>((changetype<usize>(entry) - MEMBERS) / offsetof<Member>());
  if (entry.next != 0) at(entry.next - 1).previous = slot + 1;
  list.firstMember = slot + 1;
  list.members++;
  count++;
  return true;
}

export function remove(domain: u32, vtep: u32): void {
  const entry = search(keyOf(domain, vtep));
  if (entry.isFree) return;
  const list = domains.at(domain);
  if (entry.previous != 0) at(entry.previous - 1).next = entry.next;
  else list.firstMember = entry.next;
  if (entry.next != 0) at(entry.next - 1).previous = entry.previous;
  list.members--;
  count--;
  table.remove<Member>(MEMBERS, SLOTS, entry);
}

export function removeDomain(domain: u32): void {
  while (domains.at(domain).firstMember != 0) remove(domain, vtepOf(domains.at(domain).firstMember));
}

export function removeVtep(vtep: u32): void {
  for (let domain: u32 = 0; domain < <u32>DOMAIN_MAX; domain++) if (domains.at(domain).members != 0) remove(domain, vtep);
}

export function dump(from: u32, target: usize, room: u32): u32 {
  return table.dump<Member>(MEMBERS, SLOTS, from, target, room);
}

export function reset(): void {
  clear(MEMBERS, MEMBERS_LENGTH);
  count = 0;
}
