// Multicast groups: which ports and VTEPs want each (RFC 4541). The engine hands IGMP and MLD to the daemon, which keeps the timers and
// writes this set (src/datapath/multicast). l2-flood asks it for each target.
//
//   to a link-local group, or with a VLAN tag    goes to all, like broadcast
//   to another group                             goes to its members and to routers, once the daemon has asked all stations
//   a report                                     goes to routers, and to all VTEPs unless it only names link-local groups. Members of
//                                                IGMPv2 would stay silent if they heard each other
//
// Uplinks and the host's own ports count as routers. So do sandboxes with an egress list, because their reports can't leave.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_FLOOD_GROUPS, HEARD_DATA, HEARD_DOMAIN, HEARD_FRAME_LENGTH, HEARD_IPV6, HEARD_KIND, HEARD_LENGTH, HEARD_MESSAGE,
  HEARD_NEWCOMER, HEARD_ROUTER, HEARD_SILENT, HEARD_STATION, PLACE_ALL, PLACE_DOMAIN_SHIFT, PLACE_IPV6, PLACE_ONE, PORT_FLAG_HOST,
  PORT_UPLINK, RULE_LIST_CALLERS, STATION_VTEP,
} from "../shared/abi";
import { GROUP_DOMAINS, GROUP_DOMAINS_LENGTH, GROUP_LOG, GROUP_LOG_LENGTH, GROUPS, GROUPS_LENGTH } from "../shared/layout";
import { DOMAIN_MAX, MEMBERSHIP_MAX, PORT_MAX, VTEP_MAX } from "../shared/limits";
import { ETHERTYPE_IPV6, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_IGMP, IP_PROTOCOL_PIM } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as membership from "../wire/membership";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import { FROM_UNDERLAY, ORIGINATED, Packet } from "../core/packet";
import * as domains from "../tables/bridge-domain";
import * as ports from "../tables/port";

@unmanaged class Entry {
  key: u64;

  @inline get isFree(): bool {
    return this.key == 0;
  }

  @inline holds(key: u64): bool {
    return this.key == key;
  }

  @inline home(_slots: u32): u32 {
    return homeOf(this.key);
  }

  @inline moved(_from: u32, _to: u32): void {}
}

const SLOTS: u32 = GROUPS_LENGTH / 8;
if (MEMBERSHIP_MAX > GROUPS_LENGTH / 8 / 8 * 7) ERROR("GROUPS would be too full");
if (PORT_MAX > STATION_VTEP || VTEP_MAX > STATION_VTEP || DOMAIN_MAX > GROUP_DOMAINS_LENGTH) ERROR("a key has no room for its place");

// Bits of GROUP_DOMAINS for IPv4. Those for IPv6 are one higher.
const TOLD: u32 = 1;
const SNOOPED: u32 = 4;
/** Frames leave the rest of the log to records without one. */
const FRAMES_END: u32 = GROUP_LOG_LENGTH / 4 * 3;

// Who gets the current flood.
const ALL = 0;
const MEMBERS = 1;
const ROUTERS = 2;
const ROUTERS_AND_VTEPS = 3;

let used: u32 = 0;
let logged: u32 = 0;
let receivers = ALL;
let group: u32 = 0;
/** The domain and the family, as in a key. */
let place: u32 = 0;

@inline function homeOf(key: u64): u32 {
  return <u32>((mix64(key, 0) >> 32) * <u64>SLOTS >> 32);
}

@inline function search(last: u32, where: u32): Entry {
  const key = (<u64>last << 32) | <u64>where;
  return table.search<Entry, u64>(GROUPS, SLOTS, homeOf(key), key);
}

/** Decides who gets a flood, and notes what the daemon has to know. */
export function start(packet: Packet): void {
  receivers = ALL;
  if (<u32>packet.l3 != ethernet.LENGTH || (packet.flags & ORIGINATED) != 0 || !ethernet.isMulticast(packet.offset)) return;
  const ip = <usize>packet.offset + ethernet.LENGTH;
  const isIpv6 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV6;
  const destination = isIpv6 ? ipv6.destination(ip) : ip + 16;
  if (!membership.isGroup(destination, isIpv6) || !snoops(packet)) return;
  place = (<u32>packet.domain << PLACE_DOMAIN_SHIFT) | (isIpv6 ? PLACE_IPV6 : 0);
  const kind = kindOf(packet, ip, isIpv6);
  if (kind == membership.ROUTER) note(packet, HEARD_ROUTER, isIpv6);
  else if (kind == membership.LOCAL_REPORT) receivers = ROUTERS;
  else if (kind != membership.NONE) {
    note(packet, HEARD_MESSAGE, isIpv6);
    if (kind == membership.REPORT) receivers = ROUTERS_AND_VTEPS;
  } else if (!membership.isLinkLocal(destination, isIpv6)) {
    const state = <usize>GROUP_DOMAINS + packet.domain;
    if ((<u32>load<u8>(state) & (TOLD << <u32>isIpv6)) == 0) note(packet, HEARD_DATA, isIpv6);
    store<u8>(state, load<u8>(state) | <u8>(TOLD << <u32>isIpv6));
    if ((<u32>load<u8>(state) & (SNOOPED << <u32>isIpv6)) != 0) receivers = MEMBERS;
    group = bswap<u32>(load<u32>(destination + (isIpv6 ? 12 : 0)));
  }
}

/** Call this for a flood that the firewall drops. */
export function noteDropped(packet: Packet): void {
  if (<u32>packet.l3 != ethernet.LENGTH || !snoops(packet)) return;
  const isIpv6 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV6;
  if (kindOf(packet, <usize>packet.offset + ethernet.LENGTH, isIpv6) == membership.REPORT) note(packet, HEARD_SILENT, isIpv6);
}

@inline function snoops(packet: Packet): bool {
  return (domains.at(packet.domain).flags & DOMAIN_FLAG_FLOOD_GROUPS) == 0;
}

function kindOf(packet: Packet, ip: usize, isIpv6: bool): u32 {
  const protocol: u32 = packet.protocol;
  if (protocol == <u32>IP_PROTOCOL_PIM) return membership.ROUTER;
  if (!isIpv6) {
    const length = ipv4.totalLength(ip) - ipv4.headerLength(ip);
    return protocol == <u32>IP_PROTOCOL_IGMP ? membership.ofIgmp(ip + ipv4.headerLength(ip), length) : membership.NONE;
  }
  if (protocol != <u32>IP_PROTOCOL_ICMPV6 || packet.l4 == 0) return membership.NONE;
  return membership.ofMld(<usize>packet.offset + packet.l4, ethernet.LENGTH + ipv6.LENGTH + ipv6.payloadLength(ip) - <u32>packet.l4);
}

/** Reports whether the current flood is for the port. */
@inline export function isForPort(port: u32): bool {
  return receivers == ALL || wantsAll(ports.at(port)) || wants(port);
}

/** The same for a VTEP. */
@inline export function isForVtep(vtep: u32): bool {
  return receivers == ALL || receivers == ROUTERS_AND_VTEPS || wants(STATION_VTEP | vtep) || wants(STATION_VTEP);
}

function wantsAll(port: ports.Port): bool {
  if (port.kind == PORT_UPLINK || (port.flags & PORT_FLAG_HOST) != 0) return true;
  return receivers == MEMBERS && (<u32>port.lists & ((1 << RULE_LIST_CALLERS) - 1)) != 0;
}

function wants(station: u32): bool {
  if (used == 0) return false;
  return (receivers == MEMBERS && !search(group, PLACE_ONE | place | station).isFree) || !search(0, PLACE_ALL | place | station).isFree;
}

function note(packet: Packet, kind: u32, isIpv6: bool): void {
  const station: u32 = packet.flags & FROM_UNDERLAY ? STATION_VTEP | <u32>packet.vtep : <u32>packet.port;
  const hasRoom = logged + HEARD_LENGTH + packet.length <= FRAMES_END;
  const length = kind == HEARD_MESSAGE && hasRoom ? packet.length : 0;
  const frame = append(packet.domain, station, kind == HEARD_MESSAGE && !hasRoom ? HEARD_ROUTER : kind, isIpv6, length);
  if (frame != 0) memory.copy(frame, packet.offset, length);
}

/** Returns where the frame goes, or 0 if the log is full. */
function append(domain: u32, station: u32, kind: u32, isIpv6: bool, length: u32): usize {
  if (logged + HEARD_LENGTH > <u32>GROUP_LOG_LENGTH) return 0;
  const record = <usize>GROUP_LOG + logged;
  store<u16>(record, <u16>domain, HEARD_DOMAIN);
  store<u16>(record, <u16>station, HEARD_STATION);
  store<u8>(record, <u8>kind, HEARD_KIND);
  store<u8>(record, <u8>isIpv6, HEARD_IPV6);
  store<u32>(record, length, HEARD_FRAME_LENGTH);
  logged += HEARD_LENGTH + ((length + 3) & ~3);
  return record + HEARD_LENGTH;
}

/** Reports from the new VTEP were dropped until now, so its stations have to be asked. */
export function noteNewcomer(domain: u32): void {
  if (load<u8>(<usize>GROUP_DOMAINS + domain) != 0) append(domain, 0, HEARD_NEWCOMER, false, 0);
}

/** How many bytes GROUP_LOG has. It is empty afterwards. */
export function takeLog(): u32 {
  const length = logged;
  logged = 0;
  return length;
}

/** The daemon keeps to MEMBERSHIP_MAX. */
export function set(last: u32, where: u32, isWanted: bool): void {
  const entry = search(last, where);
  if (isWanted && entry.isFree && where != 0 && used < SLOTS / 8 * 7) {
    entry.key = (<u64>last << 32) | <u64>where;
    used++;
  } else if (!isWanted && !entry.isFree) {
    table.remove<Entry>(GROUPS, SLOTS, entry);
    used--;
  }
}

/** From now on, the domain's groups of this family only go where they are wanted. */
export function snoop(domain: u32, isIpv6: bool): void {
  const state = <usize>GROUP_DOMAINS + domain;
  store<u8>(state, load<u8>(state) | <u8>(SNOOPED << <u32>isIpv6));
}

/** The daemon removes its keys. */
export function forgetDomain(domain: u32): void {
  store<u8>(<usize>GROUP_DOMAINS + domain, 0);
}

export function reset(): void {
  clear(GROUPS, GROUPS_LENGTH);
  clear(GROUP_DOMAINS, GROUP_DOMAINS_LENGTH);
  used = 0;
  logged = 0;
  receivers = ALL;
}
