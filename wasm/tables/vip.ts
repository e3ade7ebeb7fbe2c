// VIPs: addresses in a bridge domain behind which several members serve. The control plane writes them, and node lb translates packets to
// them.
//
//   0                16       18      20           22         24     28      32     40         48
//   ┌────────────────┬────────┬───────┬────────────┬──────────┬──────┬───────┬──────┬──────────┐
//   │ address        │ domain │ flags │ firstMember│ weighted │ used │ loops │ held │ entrance │ 64
//   └────────────────┴────────┴───────┴────────────┴──────────┴──────┴───────┴──────┴──────────┘
//
// An IPv4 address is stored as ::ffff:a.b.c.d. The members form a list (tables/backend). VIP_INDEX leads from an address to its VIP. Its
// hash leaves out the domain, so a search may find the VIP of any domain.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  GATEWAY_MAC_HIGH, GATEWAY_MAC_LOW, VIP_ADDRESS, VIP_DOMAIN, VIP_FLAGS, VIP_HOLD_SHIFT, VIP_LENGTH, VIP_MAC_HIGH, VIP_MAC_LOW,
  VIP_USED,
} from "../shared/abi";
import { VIPS, VIPS_LENGTH, VIP_INDEX, VIP_INDEX_LENGTH, VIP_KEY } from "../shared/layout";
import { VIP_MAX } from "../shared/limits";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import * as domains from "./bridge-domain";

export const MAC: u64 = (<u64>VIP_MAC_HIGH << 32) | <u64>VIP_MAC_LOW;
/** The MAC of a host's gateway, without the host's number. */
const GATEWAY: u64 = (<u64>GATEWAY_MAC_HIGH << 32) | <u64>GATEWAY_MAC_LOW;
/** Matches all bridge domains in a search. */
export const ANY_DOMAIN: u32 = 0xffffffff;

@unmanaged export class Vip {
  addressLow: u64; // bytes 0..8 as loaded
  addressHigh: u64; // 8..16
  domain: u16;
  flags: u16; // VIP_FLAG_*
  firstMember: u16; // backend, 0: none
  weighted: u16; // whether its members have different weights
  used: u32;
  loops: u32; // whether a member has connected to it and got itself
  held: u32; // packets that wait for a member (state/held)
  entrance: u64; // MAC of the host's port by which the kernel knows flows of clients from outside (state/original), 0: none
}

if (offsetof<Vip>() != 48) ERROR("Vip's fields must end at 48 bytes");
if (offsetof<Vip>("addressLow") != VIP_ADDRESS) ERROR("addressLow is not at VIP_ADDRESS");
if (offsetof<Vip>("domain") != VIP_DOMAIN) ERROR("domain is not at VIP_DOMAIN");
if (offsetof<Vip>("flags") != VIP_FLAGS) ERROR("flags is not at VIP_FLAGS");
if (offsetof<Vip>("used") != VIP_USED) ERROR("used is not at VIP_USED");
if (VIP_MAX * VIP_LENGTH > VIPS_LENGTH) ERROR("VIPS outgrows its region");

/** The key of a search, in VIP_KEY. */
@unmanaged class Wanted {
  low: u64;
  high: u64;
  domain: u32; // or ANY_DOMAIN
}

@unmanaged class IndexEntry {
  vip: u16; // 0: free

  @inline get isFree(): bool {
    return this.vip == 0;
  }

  @inline holds(one: Wanted): bool {
    const entry = at(this.vip);
    if (entry.addressHigh != one.high || entry.addressLow != one.low) return false;
    return one.domain == ANY_DOMAIN || <u32>entry.domain == one.domain;
  }

  @inline home(slots: u32): u32 {
    return homeOf(at(this.vip).addressLow, at(this.vip).addressHigh, slots);
  }

  @inline moved(_from: u32, _to: u32): void {}
}

const SLOTS: u32 = VIP_INDEX_LENGTH / 2;
if (VIP_MAX * 2 > VIP_INDEX_LENGTH / 2) ERROR("VIP_INDEX would be more than half full");

@inline export function gatewayOf(host: u32): u64 {
  return GATEWAY | <u64>host;
}

@inline export function isGateway(mac: u64): bool {
  return mac >> 16 == GATEWAY >> 16;
}

/** The number of the host whose gateway has the MAC, or 0. */
@inline export function hostOf(mac: u64): u32 {
  return isGateway(mac) ? <u32>mac & 0xffff : 0;
}

/** The entry of an index below VIP_MAX. It may be unset. */
@inline export function at(vip: u32): Vip {
  return changetype<Vip>(<usize>VIPS + <usize>vip * VIP_LENGTH);
}

@inline export function isSet(vip: u32): bool {
  return vip != 0 && vip < <u32>VIP_MAX && at(vip).used != 0;
}

/** The seconds for which new connections wait while no member serves. 0: they are refused. */
@inline export function holdS(vip: u32): u32 {
  return <u32>at(vip).flags >> VIP_HOLD_SHIFT;
}

@inline function homeOf(low: u64, high: u64, slots: u32): u32 {
  return <u32>((mix64(low, high) >> 32) * <u64>slots >> 32);
}

function search(domain: u32, low: u64, high: u64): IndexEntry {
  const one = changetype<Wanted>(<usize>VIP_KEY);
  one.low = low;
  one.high = high;
  one.domain = domain;
  return table.search<IndexEntry, Wanted>(VIP_INDEX, SLOTS, homeOf(low, high, SLOTS), one);
}

/** The VIP of the domain, or of ANY_DOMAIN, that has the address (16 bytes as loaded), or 0. */
export function find(domain: u32, low: u64, high: u64): u32 {
  return search(domain, low, high).vip;
}

/** Sets the entry. Its members stay. The caller has checked ranges, and that no other VIP of the domain has the address. */
export function set(vip: u32, domain: u32, low: u64, high: u64, flags: u32): void {
  const entry = at(vip);
  if (entry.used != 0) unindex(entry);
  entry.addressLow = low;
  entry.addressHigh = high;
  entry.domain = <u16>domain;
  entry.flags = <u16>flags;
  entry.used = 1;
  search(domain, low, high).vip = <u16>vip;
  domains.at(domain).vips++;
  domains.at(domain).hadVips = 1;
}

function unindex(entry: Vip): void {
  table.remove<IndexEntry>(VIP_INDEX, SLOTS, search(entry.domain, entry.addressLow, entry.addressHigh));
  domains.at(entry.domain).vips--;
}

/** Removes the entry. The caller has removed its members. */
export function remove(vip: u32): void {
  const entry = at(vip);
  if (entry.used == 0) return;
  unindex(entry);
  memory.fill(changetype<usize>(entry), 0, VIP_LENGTH);
}

export function reset(): void {
  clear(VIPS, VIPS_LENGTH);
  memory.fill(VIP_INDEX, 0, VIP_INDEX_LENGTH);
}
