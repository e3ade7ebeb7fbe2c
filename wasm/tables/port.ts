// Ports: where frames enter and leave the engine. The control plane writes them, core/counters counts in them, and nearly all nodes read
// them.
//
//   0      1       2        4          8      10         12        14        16        20       22    24
//   ┌──────┬───────┬────────┬──────────┬──────┬──────────┬─────────┬─────────┬─────────┬────────┬─────┬───────────────────────┐
//   │ kind │ flags │ domain │ errors   │ next │ previous │ udpPort │ sockets │ learned │ parent │ vid │ rx, tx; drops; rules  │ 128
//   └──────┴───────┴────────┴──────────┴──────┴──────────┴─────────┴─────────┴─────────┴────────┴─────┴───────────────────────┘
//
// A virtual machine's port and its service interface name each other in `serves`.
//
// `lists` has a bit for each list of addresses that the sandbox or its callers have to keep to (tables/rule), and `owner` tells the sandbox
// from others that had the port's number before.
//
// The ports of a bridge domain form a list: `next` and `previous` are port + 1, 0 at both ends, and the domain's entry has the first. Ports
// of the underlay (for VXLAN, ESP and ICMP errors), packet ports and the one between workers are in no domain.
//
// `errors` and `second` limit ICMP errors. Each port has its own limit, so that one sandbox can't use up the errors by which its neighbours
// learn their path MTU.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_CAPTURE, PORT_DOMAIN, PORT_DROPS, PORT_ESP, PORT_FLAG_CAPTURE, PORT_FLAGS, PORT_HANDOVER, PORT_KIND, PORT_LENGTH, PORT_LISTS,
  PORT_MTU, PORT_NONE, PORT_OWNER, PORT_PACKET, PORT_PARENT, PORT_PATH_MTU, PORT_RX_BYTES, PORT_RX_PACKETS, PORT_SERVES, PORT_SERVICE,
  PORT_AUDITED, PORT_SHARED_MAC, PORT_SILENT, PORT_SOCKETS,
  PORT_TX_BYTES, PORT_TX_PACKETS, PORT_UDP_PORT, PORT_UNDERLAY, PORT_VID, RX_PORT,
} from "../shared/abi";
import { PORTS, PORTS_LENGTH } from "../shared/layout";
import { ICMP_ERRORS_PER_SECOND, PORT_MAX } from "../shared/limits";
import { NODE_ESP_DECRYPT, NODE_PACKET_INPUT, NODE_PATH_MTU, NODE_TAP_INPUT, NODE_UNDERLAY_INPUT } from "../shared/nodes";
import * as capture from "../core/capture";
import * as clock from "../core/clock";
import * as cursor from "../core/cursor";
import { clear } from "../core/memory";
import * as domains from "./bridge-domain";

@unmanaged export class Port {
  kind: u8; // PORT_*
  flags: u8; // PORT_FLAG_*
  domain: u16;
  errors: u32; // ICMP errors about its frames in `second`
  next: u16;
  previous: u16;
  udpPort: u16; // underlay: port on which VXLAN listens, even inside ESP
  sockets: u16; // underlay: transmit sockets, one source port each
  learned: u32; // FDB entries learned on it
  parent: u16; // uplink: its packet port
  vid: u16; // uplink: its VLAN, 0 for untagged frames
  rxPackets: u64;
  rxBytes: u64;
  txPackets: u64;
  txBytes: u64;
  drops: u64;
  rules: u32; // entries in RULES that are for it or name it
  second: u32; // second in which `errors` were sent
  serves: u16; // machine: its service interface + 1; service interface: its machine + 1; 0: none
  mtuBytes: u16; // machine
  lists: u16; // 0: it may send to anyone, and anyone to it
  silent: u16; // 1: its sandbox may be admitted in a moment, so senders aren't told of refusals, and try again
  owner: u64;
  callers: u32; // refused callers recorded in `callersSecond`
  callersSecond: u32;
  narrowed: u32; // the revision in which its connections are due, because its rules may have become stricter
  answersUntil: u32; // the second until which it may answer datagrams from before its first limits
  sharedMac: u64; // uplink: the MAC that its stations have outside (tables/shared-mac); 0: their own
  audited: u16; // like `lists`, for those that only record what they would refuse (firewall/audit)
}

if (offsetof<Port>() != 114) ERROR("Port's fields must end at 114 bytes");
if (offsetof<Port>("audited") != PORT_AUDITED) ERROR("audited is not at PORT_AUDITED");
if (offsetof<Port>("sharedMac") != PORT_SHARED_MAC) ERROR("sharedMac is not at PORT_SHARED_MAC");
if (offsetof<Port>("lists") != PORT_LISTS) ERROR("lists is not at PORT_LISTS");
if (offsetof<Port>("silent") != PORT_SILENT) ERROR("silent is not at PORT_SILENT");
if (offsetof<Port>("owner") != PORT_OWNER) ERROR("owner is not at PORT_OWNER");
if (offsetof<Port>("serves") != PORT_SERVES) ERROR("serves is not at PORT_SERVES");
if (offsetof<Port>("mtuBytes") != PORT_MTU) ERROR("mtuBytes is not at PORT_MTU");
if (offsetof<Port>("kind") != PORT_KIND) ERROR("kind is not at PORT_KIND");
if (offsetof<Port>("flags") != PORT_FLAGS) ERROR("flags is not at PORT_FLAGS");
if (offsetof<Port>("domain") != PORT_DOMAIN) ERROR("domain is not at PORT_DOMAIN");
if (offsetof<Port>("udpPort") != PORT_UDP_PORT) ERROR("udpPort is not at PORT_UDP_PORT");
if (offsetof<Port>("sockets") != PORT_SOCKETS) ERROR("sockets is not at PORT_SOCKETS");
if (offsetof<Port>("parent") != PORT_PARENT) ERROR("parent is not at PORT_PARENT");
if (offsetof<Port>("vid") != PORT_VID) ERROR("vid is not at PORT_VID");
if (offsetof<Port>("rxPackets") != PORT_RX_PACKETS) ERROR("rxPackets is not at PORT_RX_PACKETS");
if (offsetof<Port>("rxBytes") != PORT_RX_BYTES) ERROR("rxBytes is not at PORT_RX_BYTES");
if (offsetof<Port>("txPackets") != PORT_TX_PACKETS) ERROR("txPackets is not at PORT_TX_PACKETS");
if (offsetof<Port>("txBytes") != PORT_TX_BYTES) ERROR("txBytes is not at PORT_TX_BYTES");
if (offsetof<Port>("drops") != PORT_DROPS) ERROR("drops is not at PORT_DROPS");
if (PORT_MAX * PORT_LENGTH > PORTS_LENGTH) ERROR("PORTS outgrows its region");

/** The port of kind PORT_HANDOVER, or 0. */
export let handover: u32 = 0;

/** How long a busy server may take to answer. */
const ANSWERS_S: u32 = 30;

/** The next revision of open connections, and which ports need it. */
let revision: u32 = 1;
let isForSome: bool = false;
let isNew: bool = false;
let isForAll: bool = false;

/** The entry of an index below PORT_MAX. It is unset if its kind is PORT_NONE. */
@inline export function at(port: u32): Port {
  return changetype<Port>(<usize>PORTS + <usize>port * PORT_LENGTH);
}

@inline export function isSet(port: u32): bool {
  return port < <u32>PORT_MAX && at(port).kind != PORT_NONE;
}

/** Reports whether ports of this kind carry other hosts' tunnels, and so are in no domain. */
@inline export function isUnderlay(kind: u32): bool {
  return kind == PORT_UNDERLAY || kind == PORT_ESP || kind == PORT_PATH_MTU || kind == PORT_HANDOVER;
}

/** Reports whether the port exists and sends ESP. */
@inline export function isEsp(port: u32): bool {
  return isSet(port) && at(port).kind == PORT_ESP;
}

/** Reports whether ports of this kind are in the list of their bridge domain. */
@inline export function isBridged(kind: u32): bool {
  return !isUnderlay(kind) && kind != PORT_PACKET && kind != PORT_SERVICE;
}

/** The input node for ports of this kind. tap-input also drops anything received by unknown ports. */
@inline function inputOf(kind: u32): u32 {
  if (kind == PORT_UNDERLAY) return NODE_UNDERLAY_INPUT;
  if (kind == PORT_ESP) return NODE_ESP_DECRYPT;
  if (kind == PORT_PATH_MTU) return NODE_PATH_MTU;
  return kind == PORT_PACKET ? NODE_PACKET_INPUT : NODE_TAP_INPUT;
}

/** The input node for the next receive descriptor. */
@inline export function nextInput(): u32 {
  const port: u32 = load<u16>(cursor.descriptor(), RX_PORT);
  return inputOf(isSet(port) ? at(port).kind : PORT_NONE);
}

/**
 * Reports whether frames of `port` in `domain` are captured. The caller has checked that a capture is active. Capturing an underlay port
 * yields its datagrams (core/capture); capturing a domain yields the frames in them.
 */
export function captured(port: u32, domain: u32): bool {
  if ((domains.at(domain).flags & DOMAIN_FLAG_CAPTURE) != 0) return true;
  const entry = at(port);
  return !isUnderlay(entry.kind) && (capture.all() || (entry.flags & PORT_FLAG_CAPTURE) != 0);
}

/** Reports whether the port may receive another ICMP error in this second, and counts the error if so. */
export function takeErrorAllowance(port: u32): bool {
  const entry = at(port);
  const now = clock.seconds();
  if (entry.second != now) {
    entry.second = now;
    entry.errors = 0;
  }
  if (entry.errors >= <u32>ICMP_ERRORS_PER_SECOND) return false;
  entry.errors++;
  return true;
}

/** Reports whether the port has had fewer than `most` records of callers and audits in this second, and counts another if so. */
export function takeCallerAllowance(port: u32, most: u32): bool {
  const entry = at(port);
  const now = clock.seconds();
  if (entry.callersSecond != now) {
    entry.callersSecond = now;
    entry.callers = 0;
  }
  if (entry.callers >= most) return false;
  entry.callers++;
  return true;
}

/** Sets the entry and adds it to its domain's list. The caller has checked ranges. */
export function set(port: u32, kind: u32, domain: u32, flags: u32): void {
  const entry = at(port);
  if (entry.kind != PORT_NONE) unlink(port);
  else memory.fill(changetype<usize>(entry), 0, PORT_LENGTH);
  entry.kind = <u8>kind;
  entry.flags = <u8>flags;
  entry.domain = <u16>domain;
  if (kind == PORT_HANDOVER) handover = port;
  if (isBridged(kind)) {
    const list = domains.at(domain);
    entry.next = list.firstPort;
    entry.previous = 0;
    if (list.firstPort != 0) at(<u32>list.firstPort - 1).previous = <u16>(port + 1);
    list.firstPort = <u16>(port + 1);
    list.ports++;
    if (isJudged(entry)) list.limited++;
  }
}

@inline export function isJudged(entry: Port): bool {
  return (entry.lists | entry.audited) != 0;
}

/** Sets which lists apply to the port's sandbox; 0: none. */
export function limit(port: u32, lists: u32, owner: u64, isSilent: bool = false, audited: u32 = 0): void {
  const entry = at(port);
  const list = domains.at(entry.domain);
  if (isBridged(entry.kind) && isJudged(entry) != ((lists | audited) != 0)) {
    if (isJudged(entry)) list.limited--;
    else list.limited++;
  }
  // A sandbox created with limits hasn't sent anything yet.
  if (entry.lists == 0 && lists != 0 && entry.rxPackets != 0) entry.answersUntil = clock.seconds() + ANSWERS_S;
  entry.lists = <u16>lists;
  entry.audited = <u16>audited;
  entry.silent = <u16>isSilent;
  entry.owner = owner;
  if (lists != 0) narrow(port);
}

/** Reports whether its sandbox only recently got its first limits, and may have received datagrams earlier. */
export function mayAnswerOld(port: u32): bool {
  return clock.seconds() < at(port).answersUntil;
}

/** Records that the port's rules may have become stricter. Numbers that represent addresses in other ports' rules mean all ports. */
export function narrow(port: u32): void {
  isForSome = true;
  isNew = true;
  if (port >= <u32>PORT_MAX) isForAll = true;
  else at(port).narrowed = revision;
}

/** Reports whether the open connections of any port must be judged again. */
@inline export function needsRevision(): bool {
  return isForSome;
}

@inline export function isNarrowed(port: u32): bool {
  return isForAll || at(port).narrowed == revision;
}

/** Reports whether any port's rules may have become stricter since the last call. */
export function takeNarrowed(): bool {
  const was = isNew;
  isNew = false;
  return was;
}

@inline export function hasNarrowed(): bool {
  return isNew;
}

/** All open connections have been judged. */
export function revised(): void {
  revision++;
  isForSome = false;
  isNew = false;
  isForAll = false;
}

export function remove(port: u32): void {
  const entry = at(port);
  if (entry.kind == PORT_NONE) return;
  limit(port, 0, 0);
  unlink(port);
  entry.kind = <u8>PORT_NONE;
  if (handover == port) handover = 0;
  part(port);
}

/** Connects a machine with its service interface. */
export function join(machine: u32, service: u32): void {
  part(machine);
  part(service);
  at(machine).serves = <u16>(service + 1);
  at(service).serves = <u16>(machine + 1);
}

function part(port: u32): void {
  const entry = at(port);
  if (entry.serves != 0) at(<u32>entry.serves - 1).serves = 0;
  entry.serves = 0;
}

function unlink(port: u32): void {
  const entry = at(port);
  if (!isBridged(entry.kind)) return;
  const list = domains.at(entry.domain);
  if (entry.previous != 0) at(<u32>entry.previous - 1).next = entry.next;
  else list.firstPort = entry.next;
  if (entry.next != 0) at(<u32>entry.next - 1).previous = entry.previous;
  entry.next = 0;
  entry.previous = 0;
  list.ports--;
  if (isJudged(entry)) list.limited--;
}

export function reset(): void {
  clear(PORTS, PORTS_LENGTH);
  handover = 0;
  revised();
}
