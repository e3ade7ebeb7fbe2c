// Rules: to which addresses and ports the sandboxes behind certain ports may send, and who may connect to them. The control plane writes
// them, and node firewall asks for the first packet of each connection (picture: shared/abi).
//
// A port's rules are in lists, and every list has to allow an address: one written by the sandbox's user, and one of its network. From
// RULE_LIST_CALLERS on, lists are about callers. Within a list one rule is enough. RULE_LIST_UNREACHABLE allows nothing: it
// names members of services whose open connections end (firewall/revise).
//
// Rules with RULE_FLAG_OUTSIDE stand for the internet. What isn't there, such as private addresses and the host's own, is said by rules of
// RULE_PORT_INSIDE, which all sandboxes share.
//
// A rule may name a group of addresses instead of a prefix. Its addresses are there once, however many sandboxes and lists allow them.
// A rule that names another port is a link from that port's sandbox (firewall/links).
//
// A search looks for the address with each length that any prefix has. There are few different ones, and this happens once for a
// connection.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  RULE_ADDRESS, RULE_ENTRY_LENGTH, RULE_FIRST, RULE_FLAG_OUTSIDE, RULE_FLAGS, RULE_LAST, RULE_LENGTH, RULE_LENGTH_GROUP, RULE_LENGTH_PORT,
  RULE_LIST, RULE_LIST_UNREACHABLE, RULE_PORT, RULE_PORT_GROUPS, RULE_PORT_INSIDE, RULE_PROTOCOL,
} from "../shared/abi";
import { RULE_COUNTS, RULE_COUNTS_LENGTH, RULES, RULES_LENGTH } from "../shared/layout";
import { GROUP_MAX, PORT_MAX, RULE_MAX } from "../shared/limits";
import * as mapped from "../wire/mapped";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import * as ports from "./port";

/** The longest prefix, and the shortest IPv4 prefix. */
const ADDRESS_BITS: u32 = 128;
const IPV4_MAPPED_BITS: u32 = 96;
/** Any protocol or port, for `names`. */
export const ANY: u32 = 0xffffffff;

@unmanaged export class Rule {
  addressLow: u64; // bytes 0..8 as loaded
  addressHigh: u64; // 8..16
  port: u16; // 0: free slot
  list: u8;
  length: u8;
  protocol: u8;
  flags: u8;
  first: u16;
  last: u16;
  pad: u16;
  pad2: u32;

  @inline get isFree(): bool {
    return this.port == 0;
  }

  @inline holds(wanted: Rule): bool {
    const a = changetype<usize>(this);
    const b = changetype<usize>(wanted);
    return !v128.any_true(v128.or(v128.xor(v128.load(a), v128.load(b)), v128.xor(v128.load(a, 16), v128.load(b, 16))));
  }

  @inline home(slots: u32): u32 {
    const port: u32 = isGroup(this.port) ? RULE_PORT_GROUPS : this.port;
    return homeOf(port, this.list, this.length, this.addressLow, this.addressHigh, slots);
  }

  @inline moved(_from: u32, _to: u32): void {}

  @inline copyTo(target: usize): u32 {
    memory.copy(target, changetype<usize>(this), RULE_ENTRY_LENGTH);
    return RULE_ENTRY_LENGTH;
  }
}

if (offsetof<Rule>() != RULE_ENTRY_LENGTH) ERROR("Rule must be 32 bytes");
if (offsetof<Rule>("addressLow") != RULE_ADDRESS) ERROR("addressLow is not at RULE_ADDRESS");
if (offsetof<Rule>("port") != RULE_PORT) ERROR("port is not at RULE_PORT");
if (offsetof<Rule>("list") != RULE_LIST) ERROR("list is not at RULE_LIST");
if (offsetof<Rule>("length") != RULE_LENGTH) ERROR("length is not at RULE_LENGTH");
if (offsetof<Rule>("protocol") != RULE_PROTOCOL) ERROR("protocol is not at RULE_PROTOCOL");
if (offsetof<Rule>("flags") != RULE_FLAGS) ERROR("flags is not at RULE_FLAGS");
if (offsetof<Rule>("first") != RULE_FIRST) ERROR("first is not at RULE_FIRST");
if (offsetof<Rule>("last") != RULE_LAST) ERROR("last is not at RULE_LAST");

const SLOTS: u32 = RULES_LENGTH / RULE_ENTRY_LENGTH;
if (RULE_COUNTS_LENGTH < 4 * (RULE_LENGTH_PORT + 1)) ERROR("RULE_COUNTS is too short");
if (RULE_MAX * 4 > RULES_LENGTH / RULE_ENTRY_LENGTH * 3) ERROR("RULES would be more than three quarters full");

let used: u32 = 0;

@inline function at(slot: u32): Rule {
  return table.at<Rule>(RULES, slot);
}

/**
 * Rules with the same port, list and prefix are adjacent, whatever their protocols and ports. So are rules of all groups with the same
 * prefix.
 */
@inline function homeOf(port: u32, list: u32, length: u32, low: u64, high: u64, slots: u32): u32 {
  const place = (<u64>port << 16) | (<u64>list << 8) | <u64>length;
  return <u32>((mix64(low ^ place, high) >> 32) * <u64>slots >> 32);
}

/** The first `bits` bits of eight bytes, as loaded. */
@inline function mask(bits: u32): u64 {
  return bits == 0 ? 0 : bits >= 64 ? u64.MAX_VALUE : bswap<u64>(u64.MAX_VALUE << (64 - <u64>bits));
}

@inline function countOf(length: u32): usize {
  return <usize>RULE_COUNTS + <usize>(4 * length);
}

// ── for the data path ──

/**
 * Reports whether a rule of the list allows packets to the address, or from it (16 bytes as loaded). `destination`: a port, 0 for other
 * protocols.
 */
export function allows(port: u32, list: u32, low: u64, high: u64, protocol: u32, destination: u32): bool {
  // Short IPv6 prefixes would cover all of IPv4, because its addresses are mapped.
  for (let length: u32 = mapped.isIpv4(low, high) ? IPV4_MAPPED_BITS : 0; length <= ADDRESS_BITS; length++) {
    if (load<u32>(countOf(length)) == 0) continue;
    const maskedLow = low & mask(min<u32>(length, 64));
    const maskedHigh = high & mask(length <= 64 ? 0 : length - 64);
    let slot = homeOf(port, list, length, maskedLow, maskedHigh, SLOTS);
    for (let rule = at(slot); !rule.isFree; rule = at(slot)) {
      slot = table.after(slot, SLOTS);
      if (<u32>rule.port != port || <u32>rule.list != list || <u32>rule.length != length) continue;
      if (rule.addressLow != maskedLow || rule.addressHigh != maskedHigh || !covers(rule, protocol, destination)) continue;
      if ((rule.flags & RULE_FLAG_OUTSIDE) == 0 || isOutside(low, high)) return true;
    }
  }
  return load<u32>(countOf(RULE_LENGTH_GROUP)) != 0 && allowsGroup(port, list, low, high, protocol, destination);
}

/** Reports whether the address is on the internet. An address that a NAT64 translates counts as its IPv4 address. */
function isOutside(low: u64, high: u64): bool {
  if (mapped.isTranslated(low, high)) return !allows(RULE_PORT_INSIDE, 0, 0, mapped.upperHalf(<u32>(high >> 32)), 0, 0);
  return !allows(RULE_PORT_INSIDE, 0, low, high, 0, 0);
}

/**
 * Reports whether a group with the address is in the list. An address is in few groups, while a list may have a thousand, so the search
 * starts with the address.
 */
function allowsGroup(port: u32, list: u32, low: u64, high: u64, protocol: u32, destination: u32): bool {
  for (let length: u32 = mapped.isIpv4(low, high) ? IPV4_MAPPED_BITS : 0; length <= ADDRESS_BITS; length++) {
    if (load<u32>(countOf(length)) == 0) continue;
    const maskedLow = low & mask(min<u32>(length, 64));
    const maskedHigh = high & mask(length <= 64 ? 0 : length - 64);
    let slot = homeOf(RULE_PORT_GROUPS, 0, length, maskedLow, maskedHigh, SLOTS);
    for (let rule = at(slot); !rule.isFree; rule = at(slot)) {
      slot = table.after(slot, SLOTS);
      if (!isGroup(rule.port) || <u32>rule.length != length || rule.addressLow != maskedLow || rule.addressHigh != maskedHigh) continue;
      if (names(port, list, RULE_LENGTH_GROUP, rule.port, protocol, destination)) return true;
    }
  }
  return false;
}

/** Reports whether the list has a rule for the group or port with this number. `length`: RULE_LENGTH_GROUP or RULE_LENGTH_PORT. */
export function names(port: u32, list: u32, length: u32, number: u32, protocol: u32, destination: u32): bool {
  const low: u64 = bswap<u32>(number);
  let slot = homeOf(port, list, length, low, 0, SLOTS);
  for (let rule = at(slot); !rule.isFree; rule = at(slot)) {
    slot = table.after(slot, SLOTS);
    if (<u32>rule.port != port || <u32>rule.list != list || <u32>rule.length != length || rule.addressLow != low) continue;
    if (protocol == ANY || covers(rule, protocol, destination == ANY ? rule.first : destination)) return true;
  }
  return false;
}

/** Reports whether the rule applies to this protocol and port. A rule without ports applies to all protocols. */
@inline function covers(rule: Rule, protocol: u32, destination: u32): bool {
  if (rule.protocol != 0 && <u32>rule.protocol != protocol) return false;
  return <u32>rule.first <= destination && destination <= <u32>rule.last;
}

// ── for the control plane ──

/** Reports whether a rule can belong to this port. */
export function isOwner(port: u32): bool {
  return port == <u32>RULE_PORT_INSIDE || isGroup(port) || (port != 0 && port < <u32>PORT_MAX && ports.isSet(port));
}

/** Reports whether the number represents a group of addresses. */
export function isGroup(port: u32): bool {
  return port >= <u32>RULE_PORT_GROUPS && port < <u32>(RULE_PORT_GROUPS + GROUP_MAX);
}

/** The group or port that a rule names in place of an address. */
@inline export function numberIn(low: u64): u32 {
  return bswap<u32>(<u32>low);
}

/** The entry equal to this rule, or the free slot where it belongs. Clears the address bits after the prefix. */
function search(wanted: Rule): Rule {
  wanted.addressLow &= mask(min<u32>(wanted.length, 64));
  wanted.addressHigh &= mask(wanted.length <= 64 ? 0 : <u32>wanted.length - 64);
  return table.search<Rule, Rule>(RULES, SLOTS, wanted.home(SLOTS), wanted);
}

/** Adds a rule that the caller has built. Reports false if the table is full. */
export function add(wanted: Rule): bool {
  const entry = search(wanted);
  if (!entry.isFree) return true;
  if (used >= <u32>RULE_MAX) return false;
  memory.copy(changetype<usize>(entry), changetype<usize>(wanted), RULE_ENTRY_LENGTH);
  account(entry, 1);
  if (entry.port == RULE_PORT_INSIDE) ports.narrow(RULE_PORT_INSIDE); // "outside" allows less
  else if (entry.list == RULE_LIST_UNREACHABLE) ports.narrow(entry.port);
  return true;
}

export function remove(wanted: Rule): void {
  const entry = search(wanted);
  if (entry.isFree) return;
  if (entry.port != RULE_PORT_INSIDE) ports.narrow(entry.port);
  removeEntry(entry);
}

function account(rule: Rule, by: i32): void {
  const count = countOf(rule.length);
  store<u32>(count, load<u32>(count) + by);
  if (<u32>rule.port < <u32>PORT_MAX) ports.at(rule.port).rules += by;
  if (rule.length == RULE_LENGTH_PORT) ports.at(numberIn(rule.addressLow)).rules += by;
  used += by;
}

function removeEntry(rule: Rule): void {
  account(rule, -1);
  table.remove<Rule>(RULES, SLOTS, rule);
}

/** Removes all rules of a removed port, and those that name it. */
export function forgetPort(port: u32): void {
  const owner = ports.at(port);
  for (let slot: u32 = 0; owner.rules != 0 && slot < SLOTS; slot++) {
    while (isAbout(at(slot), port)) removeEntry(at(slot)); // another entry may have moved here
  }
}

function isAbout(rule: Rule, port: u32): bool {
  return !rule.isFree && (<u32>rule.port == port || (rule.length == RULE_LENGTH_PORT && numberIn(rule.addressLow) == port));
}

export function dump(from: u32, target: usize, room: u32): u32 {
  return table.dump<Rule>(RULES, SLOTS, from, target, room);
}

export function reset(): void {
  clear(RULES, RULES_LENGTH);
  memory.fill(RULE_COUNTS, 0, RULE_COUNTS_LENGTH);
  used = 0;
}
