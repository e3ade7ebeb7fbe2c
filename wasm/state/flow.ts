// Flows to VIPs: which member has each. Both directions of a flow are one entry. It is found by what they have in common: the client's
// address and port, the VIP's port and the protocol.
//
//   0                16           18          20    22        24     28         29      30     32
//   ┌────────────────┬────────────┬───────────┬─────┬─────────┬──────┬──────────┬───────┬──────┐
//   │ client         │ client port│ VIP's port│ VIP │ backend │ seen │ protocol │ state │ host │   VIP 0 = free slot
//   └────────────────┴────────────┴───────────┴─────┴─────────┴──────┴──────────┴───────┴──────┘
//
//   client ─> VIP       destination: the VIP          found by its source
//   member ─> client    source: the backend           found by its destination
//
// host: if all hosts of a cluster have the VIP, the client's packets come by the gateway of one of them, and the answers have to leave
// there. A client may have flows with the same ports by several hosts, but not to the same member.
//
// The table is a cache of buckets with eight slots. A flow has its place in one bucket, so a search reads four cache lines at most, and
// nothing has to move. If a bucket is full, a flow that has expired or ended makes room, else one of the client that has most flows there,
// the one that was silent longest. So a client that opens many flows evicts its own. An evicted flow keeps working while the same members
// serve, because its hash leads to the same member.
//
// Each second a part of the table is searched for expired flows, so the members' counts of open flows are right.
//
// FLOW_LOG gets a record of each flow that begins, and of each that ends. The host saves these, and gives them back to the next engine: a
// packet from a member that the engine couldn't translate would end the connection.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  FLOW_RECORD_ENDED, FLOW_RECORD_HOST, FLOW_RECORD_LENGTH, FLOW_RECORD_MEMBER, FLOW_RECORD_PORTS, FLOW_RECORD_PROTOCOL, FLOW_RECORD_VIP,
} from "../shared/abi";
import { COUNTER_FLOW_BEGUN, COUNTER_FLOW_EVICTED } from "../shared/counters";
import { FLOWS, FLOWS_LENGTH, FLOW_LOG, FLOW_LOG_LENGTH } from "../shared/layout";
import { FLOW_DATAGRAM_S, FLOW_ENDED_S, FLOW_MAX, FLOW_SILENT_MS, FLOW_TCP_S, FLOW_UNANSWERED_S } from "../shared/limits";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as tcp from "../wire/tcp";
import * as clock from "../core/clock";
import { add } from "../core/counters";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import * as backends from "../tables/backend";
import * as vips from "../tables/vip";

@unmanaged export class Flow {
  clientLow: u64; // bytes 0..8 as loaded
  clientHigh: u64; // 8..16
  ports: u32; // as loaded from a packet of the client: its port first, then the VIP's
  vip: u16;
  backend: u16;
  seen: u32; // quarter of a second of the last packet, or of the client's first SYN if it wasn't answered
  protocol: u8;
  state: u8;
  host: u16; // the host through whose gateway the client's packets come, 0: none
}

const SIZE: u32 = 32;
if (offsetof<Flow>() != 32) ERROR("Flow must be 32 bytes");
if (FLOW_MAX * 32 > FLOWS_LENGTH) ERROR("FLOWS outgrows its region");

export const WAYS: u32 = 8;
const BUCKETS: u32 = FLOW_MAX / 8;
const SWEEP_SECONDS: u32 = 8;

const ANSWERED: u32 = 1;
const CLIENT_FINISHED: u32 = 2;
const MEMBER_FINISHED: u32 = 4;
const RESET: u32 = 8;
const FINISHED: u32 = CLIENT_FINISHED | MEMBER_FINISHED;
/** The client's last packet to the member didn't go through the VIP. */
const DIRECT: u32 = 16;
/** How many members have refused the client's SYN, from 0 to 3. */
const REFUSAL: u32 = 32;
const REFUSALS: u32 = 3 * 32;

let cleared = false;
let sweepBucket: u32 = 0;
let logged: u32 = 0;

// The key of the next search.
let low: u64 = 0;
let high: u64 = 0;
let ports: u32 = 0;
let protocol: u32 = 0;
let hash: u64 = 0;

/** Sets the key: the client's address (16 bytes as loaded), both ports as in the client's packets, and the protocol. */
@inline export function seek(clientLow: u64, clientHigh: u64, portsOfClient: u32, ipProtocol: u32): void {
  low = clientLow;
  high = clientHigh;
  ports = portsOfClient;
  protocol = ipProtocol;
  hash = mix64(clientLow ^ (<u64>portsOfClient << 8 | <u64>ipProtocol), clientHigh);
}

/** A number that distinguishes the flow of the last `seek` from most others. */
@inline export function print(): u32 {
  return <u32>hash;
}

@inline function bucket(): usize {
  return <usize>FLOWS + <usize>((<u32>(hash >> 32) & (BUCKETS - 1)) * WAYS * SIZE);
}

@inline function holds(flow: Flow): bool {
  return flow.ports == ports && flow.clientHigh == high && flow.clientLow == low && <u32>flow.protocol == protocol && flow.vip != 0;
}

/** The client's flow to the VIP through the host's gateway, or null. */
export function ofClient(vip: u32, host: u32): Flow | null {
  const first = bucket();
  for (let way: u32 = 0; way < WAYS; way++) {
    const flow = changetype<Flow>(first + <usize>(way * SIZE));
    if (holds(flow) && <u32>flow.vip == vip && <u32>flow.host == host) return isExpired(flow) ? null : flow;
  }
  return null;
}

/** The client's flow to the member with this address in the domain, or null. */
export function ofMember(domain: u32, memberLow: u64, memberHigh: u64): Flow | null {
  const first = bucket();
  for (let way: u32 = 0; way < WAYS; way++) {
    const flow = changetype<Flow>(first + <usize>(way * SIZE));
    if (!holds(flow)) continue;
    const member = backends.at(flow.backend);
    if (member.addressHigh != memberHigh || member.addressLow != memberLow || backends.domainOf(member) != domain) continue;
    if (!isExpired(flow)) return flow;
  }
  return null;
}

@inline export function hasEnded(flow: Flow): bool {
  return (<u32>flow.state & RESET) != 0 || (<u32>flow.state & FINISHED) == FINISHED;
}

/** Reports whether the member has sent a packet. */
@inline export function isAnswered(flow: Flow): bool {
  return (<u32>flow.state & ANSWERED) != 0;
}

function isExpired(flow: Flow): bool {
  const silent = (clock.quarters() - flow.seen) / 4;
  if (silent <= <u32>FLOW_ENDED_S) return false;
  if (hasEnded(flow)) return true;
  if ((<u32>flow.state & ANSWERED) == 0) return silent > <u32>FLOW_UNANSWERED_S;
  if (<u32>flow.protocol == <u32>IP_PROTOCOL_TCP) return silent > <u32>FLOW_TCP_S;
  // A member that gets no new flows is done with a client that has been silent for a while.
  return backends.at(flow.backend).weight == 0 || silent > <u32>FLOW_DATAGRAM_S;
}

/**
 * The client connects to the member directly, from the port of this flow. The member can't tell the two apart. Reports false if a TCP
 * connection is open, which rules this out. Otherwise the member's next answers aren't translated.
 */
export function giveWay(flow: Flow): bool {
  if (<u32>flow.protocol != <u32>IP_PROTOCOL_TCP) {
    flow.state |= <u8>DIRECT;
    return true;
  }
  if (!hasEnded(flow)) return false;
  free(flow);
  return true;
}

/** Reports whether the member's packets answer the client's direct packets. */
@inline export function isDirect(flow: Flow): bool {
  return (<u32>flow.state & DIRECT) != 0;
}

/**
 * Reports whether the client's packet may go to another member, because it opens a new connection or because the member is silent. With
 * UDP, silence means nothing: syslog has no answers.
 */
export function mayMove(flow: Flow, tcpFlags: u32): bool {
  const isTcp = <u32>flow.protocol == <u32>IP_PROTOCOL_TCP;
  if (isTcp && (tcpFlags & (tcp.SYN | tcp.ACK)) != tcp.SYN) return false;
  if (hasEnded(flow)) return true;
  if (<u32>flow.state & ANSWERED) return false;
  if (!isTcp) return backends.at(flow.backend).weight == 0;
  return !backends.takesConnections(flow.backend) || clock.quarters() - flow.seen >= <u32>FLOW_SILENT_MS / 250;
}

/** The client's flow to the backend through another host's gateway, or null. */
export function rival(backend: u32, host: u32): Flow | null {
  const first = bucket();
  for (let way: u32 = 0; way < WAYS; way++) {
    const flow = changetype<Flow>(first + <usize>(way * SIZE));
    if (holds(flow) && <u32>flow.backend == backend && <u32>flow.host != host) return flow;
  }
  return null;
}

/** Reports whether the flow is an open TCP connection that had packets in the last minute. */
export function isInUse(flow: Flow): bool {
  return <u32>flow.protocol == <u32>IP_PROTOCOL_TCP && !hasEnded(flow) && clock.quarters() - flow.seen <= 4 * <u32>FLOW_UNANSWERED_S;
}

/** The hash that chooses a member for the client's flow. `affinity`: all flows of the client have the same hash. */
@inline export function choiceHash(affinity: bool): u64 {
  return affinity ? mix64(low, high) : hash;
}

/** Gives the client's flow to a backend. `before`: its current flow to the VIP, which moves, or null. */
export function begin(vip: u32, backend: u32, host: u32, before: Flow | null): Flow {
  const flow = before === null ? place() : before;
  if (flow.vip != 0) free(flow);
  flow.clientLow = low;
  flow.clientHigh = high;
  flow.ports = ports;
  flow.vip = <u16>vip;
  flow.backend = <u16>backend;
  flow.protocol = <u8>protocol;
  flow.state = 0;
  flow.host = <u16>host;
  flow.seen = clock.quarters();
  const member = backends.at(backend);
  member.entries++;
  member.open++;
  return flow;
}

/** Reports whether the member's packet refuses a connection that may be given to another member. Up to three others are tried. */
export function isRefusal(flow: Flow, tcpFlags: u32): bool {
  if ((tcpFlags & tcp.RST) == 0 || <u32>flow.protocol != <u32>IP_PROTOCOL_TCP) return false;
  return (<u32>flow.state & (ANSWERED | RESET)) == 0 && (<u32>flow.state & REFUSALS) != REFUSALS;
}

/** How many members refused the flow before its current one. */
@inline export function refusals(flow: Flow): u32 {
  return (<u32>flow.state & REFUSALS) / REFUSAL;
}

/** Gives the flow to another backend after its current one refused it. */
export function redirect(flow: Flow, backend: u32): void {
  const count = refusals(flow) + 1;
  begin(flow.vip, backend, flow.host, flow);
  flow.state = <u8>(count * REFUSAL);
  note(flow);
}

/** Counts a new flow, and writes it to the log. */
export function note(flow: Flow): void {
  add(COUNTER_FLOW_BEGUN, 1);
  backends.at(flow.backend).flows++;
  log(flow);
}

function log(flow: Flow): void {
  if (logged == FLOW_LOG_LENGTH / FLOW_RECORD_LENGTH) return;
  write(<usize>FLOW_LOG + <usize>(logged * FLOW_RECORD_LENGTH), flow);
  logged++;
}

function write(record: usize, flow: Flow): void {
  v128.store(record, v128.load(changetype<usize>(flow)));
  v128.store(record, v128.load(changetype<usize>(vips.at(flow.vip))), FLOW_RECORD_VIP);
  v128.store(record, v128.load(changetype<usize>(backends.at(flow.backend))), FLOW_RECORD_MEMBER);
  store<u64>(record, flow.ports, FLOW_RECORD_PORTS);
  store<u64>(record, 0, FLOW_RECORD_PORTS + 8);
  store<u8>(record, flow.protocol, FLOW_RECORD_PROTOCOL);
  store<u8>(record, hasEnded(flow) ? 1 : 0, FLOW_RECORD_ENDED);
  store<u16>(record, flow.host, FLOW_RECORD_HOST);
}

/** Makes room in the bucket. */
function place(): Flow {
  const first = bucket();
  let victim = changetype<Flow>(first);
  let most: u32 = 0;
  for (let way: u32 = 0; way < WAYS; way++) {
    const flow = changetype<Flow>(first + <usize>(way * SIZE));
    if (flow.vip == 0 || isExpired(flow)) return flow;
    // The kernel may still know a flow that has ended, so free slots come first.
    const others = hasEnded(flow) ? WAYS + 1 : siblings(first, flow);
    if (others > most || (others == most && flow.seen < victim.seen)) {
      most = others;
      victim = flow;
    }
  }
  if (!hasEnded(victim)) add(COUNTER_FLOW_EVICTED, 1);
  return victim;
}

/** How many flows of the bucket have the same client. */
function siblings(first: usize, flow: Flow): u32 {
  let count: u32 = 0;
  for (let way: u32 = 0; way < WAYS; way++) {
    const other = changetype<Flow>(first + <usize>(way * SIZE));
    if (other.clientHigh == flow.clientHigh && other.clientLow == flow.clientLow) count++;
  }
  return count;
}

/** Empties the flow's slot. */
export function free(flow: Flow): void {
  const member = backends.at(flow.backend);
  member.entries--;
  if (!hasEnded(flow)) member.open--;
  flow.vip = 0;
}

/** Records a packet of the flow. `tcpFlags` are 0 for other protocols. */
export function touch(flow: Flow, byMember: bool, tcpFlags: u32): void {
  const now = clock.quarters();
  // Until the member answers, `seen` tells how long it has been silent. The client's segments only count if they end the connection: the
  // fast path may forward the others.
  const isWaiting = !byMember && <u32>flow.protocol == <u32>IP_PROTOCOL_TCP && (<u32>flow.state & ANSWERED) == 0;
  if (flow.seen != now && (!isWaiting || (tcpFlags & (tcp.FIN | tcp.RST)) != 0)) flow.seen = now;
  let state: u32 = flow.state;
  if (byMember) state |= ANSWERED;
  else state &= ~DIRECT;
  if (tcpFlags & tcp.FIN) state |= byMember ? MEMBER_FINISHED : CLIENT_FINISHED;
  if (tcpFlags & tcp.RST) state |= RESET;
  if (state != <u32>flow.state) change(flow, state);
}

function change(flow: Flow, state: u32): void {
  const was = hasEnded(flow);
  flow.state = <u8>state;
  if (was || !hasEnded(flow)) return;
  backends.at(flow.backend).open--;
  log(flow);
}

/** The member has no program for the flow. With UDP and SCTP, the client's next packet may go to another member. */
export function refused(flow: Flow): void {
  if (<u32>flow.protocol != <u32>IP_PROTOCOL_TCP) change(flow, <u32>flow.state | RESET);
}

// ── for the control plane ──

/** Frees the flows of a removed backend. */
export function forgetBackend(backend: u32): void {
  const member = backends.at(backend);
  for (let slot: u32 = 0; member.entries != 0 && slot < <u32>FLOW_MAX; slot++) {
    const flow = changetype<Flow>(<usize>FLOWS + <usize>(slot * SIZE));
    if (flow.vip != 0 && <u32>flow.backend == backend) free(flow);
  }
}

/** Frees expired flows in the next part of the table, in proportion to `elapsedS`, the seconds since the last call. */
export function sweep(elapsedS: u32): void {
  if (!cleared) return;
  for (let left = min(elapsedS, SWEEP_SECONDS) * (BUCKETS / SWEEP_SECONDS); left != 0; left--) {
    const first = <usize>FLOWS + <usize>(sweepBucket * WAYS * SIZE);
    for (let way: u32 = 0; way < WAYS; way++) {
      const flow = changetype<Flow>(first + <usize>(way * SIZE));
      if (flow.vip != 0 && isExpired(flow)) free(flow);
    }
    sweepBucket = sweepBucket + 1 == BUCKETS ? 0 : sweepBucket + 1;
  }
}

/** How many records FLOW_LOG has. */
export function logLength(): u32 {
  return logged;
}

export function clearLog(): void {
  logged = 0;
}

/** Restores a flow saved by the host, if its VIP and its member exist. */
export function restore(record: usize): void {
  const vip = vips.find(vips.ANY_DOMAIN, load<u64>(record, FLOW_RECORD_VIP), load<u64>(record, FLOW_RECORD_VIP + 8));
  if (vip == 0) return;
  const backend = backends.find(vip, load<u64>(record, FLOW_RECORD_MEMBER), load<u64>(record, FLOW_RECORD_MEMBER + 8));
  if (backend == 0) return;
  seek(load<u64>(record), load<u64>(record, 8), load<u32>(record, FLOW_RECORD_PORTS), load<u8>(record, FLOW_RECORD_PROTOCOL));
  const host: u32 = load<u16>(record, FLOW_RECORD_HOST);
  const before = ofClient(vip, host);
  if (load<u8>(record, FLOW_RECORD_ENDED) != 0) {
    if (before !== null) free(before);
    return;
  }
  const flow = begin(vip, backend, host, before);
  flow.state = <u8>ANSWERED;
}

/** Writes records of the open flows to `target`, starting at bucket `from`. Returns the bucket to continue at, 0 at the end. */
export function dump(from: u32, target: usize, room: u32, most: u32): u32 {
  let current = from;
  written = 0;
  const end = min<u32>(BUCKETS, from + most);
  for (; current < end && written + WAYS <= room; current++) {
    for (let way: u32 = 0; way < WAYS; way++) {
      const flow = changetype<Flow>(<usize>FLOWS + <usize>((current * WAYS + way) * SIZE));
      if (flow.vip == 0 || hasEnded(flow) || isExpired(flow)) continue;
      write(target + <usize>(written * FLOW_RECORD_LENGTH), flow);
      written++;
    }
  }
  return current < BUCKETS ? current : 0;
}

let written: u32 = 0;

/** Records that the last `dump` wrote. */
export function dumped(): u32 {
  return written;
}

/** Empties the table before its first use. An engine without VIPs never touches its memory. */
export function prepare(): void {
  if (cleared) return;
  clear(FLOWS, FLOWS_LENGTH);
  cleared = true;
}

export function reset(): void {
  cleared = false;
  sweepBucket = 0;
  logged = 0;
}
