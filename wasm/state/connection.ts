// Connections of sandboxes with limits. Each was allowed once, by a rule or because the other end opened it, and then passes in both
// directions. Otherwise answers would need rules of their own.
//
//   0       16       32      36     38         39      40     44      48
//   ┌───────┬────────┬───────┬──────┬──────────┬───────┬──────┬───────┐
//   │ local │ remote │ ports │ port │ protocol │ state │ seen │ begun │   port 0 = free slot. ports: the sandbox's own first, as loaded
//   └───────┴────────┴───────┴──────┴──────────┴───────┴──────┴───────┘
//
// `begun` says which end opened it, and so which rules judge it again when they change (firewall/revise). A connection that they forbid
// stays here, so its next packet doesn't count as a new connection.
//
// ASKED_MACS has a MAC for each slot: where the sandbox last sent a packet of a connection that it opened (firewall/sender).
//
// The port is a part of the key: a sandbox that writes a neighbour's address doesn't get that one's connections.
//
// The table is a cache of buckets with eight slots. If a bucket is full, a connection that has expired or ended makes room, else one of the
// port that has most there, the one that was silent longest. So a sandbox that opens many connections evicts its own.
//
// CONNECTION_LOG gets a record of each connection that begins, or whose MAC changes. The host saves these, and gives them back to the
// next engine.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  CONNECTION_ASKED, CONNECTION_BEGUN, CONNECTION_LOCAL, CONNECTION_OWNER, CONNECTION_PORTS, CONNECTION_PROTOCOL, CONNECTION_RECORD_LENGTH,
  CONNECTION_REMOTE,
} from "../shared/abi";
import { ASKED_MACS, ASKED_MACS_LENGTH, CONNECTION_LOG, CONNECTION_LOG_LENGTH, CONNECTIONS, CONNECTIONS_LENGTH } from "../shared/layout";
import { CONNECTION_DATAGRAM_S, CONNECTION_ENDED_S, CONNECTION_MAX, CONNECTION_TCP_S, PORT_MAX } from "../shared/limits";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as tcp from "../wire/tcp";
import * as clock from "../core/clock";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import * as portTable from "../tables/port";

@unmanaged export class Connection {
  localLow: u64; // bytes 0..8 as loaded
  localHigh: u64; // 8..16
  remoteLow: u64;
  remoteHigh: u64;
  ports: u32;
  port: u16;
  protocol: u8;
  state: u8;
  seen: u32; // second of the last packet
  begun: u32; // BY_*
}

const SIZE: u32 = 48;
if (offsetof<Connection>() != 48) ERROR("Connection must be 48 bytes");
if (CONNECTION_MAX * 48 > CONNECTIONS_LENGTH) ERROR("CONNECTIONS outgrows its region");
if (CONNECTION_MAX * 8 > ASKED_MACS_LENGTH) ERROR("ASKED_MACS outgrows its region");

const WAYS: u32 = 8;
const BUCKETS: u32 = CONNECTION_MAX / 8;

const LOCAL_FINISHED: u32 = 1;
const REMOTE_FINISHED: u32 = 2;
const FINISHED: u32 = LOCAL_FINISHED | REMOTE_FINISHED;
const RESET: u32 = 4;
const FORBIDDEN: u32 = 8;
const ASKED: u32 = 16;

/** Who opened a connection. */
export const BY_SANDBOX: u32 = 0;
export const BY_CALLER: u32 = 1;
/** The sandbox connected to itself, which is always allowed. */
export const BY_ITSELF: u32 = 2;

let cleared = false;
let logged: u32 = 0;
let written: u32 = 0;

// The key of the next search.
let port: u32 = 0;
let localLow: u64 = 0;
let localHigh: u64 = 0;
let remoteLow: u64 = 0;
let remoteHigh: u64 = 0;
let ports: u32 = 0;
let protocol: u32 = 0;

/** Sets both ends for subsequent calls. */
export function setEnds(onPort: u32, ownLow: u64, ownHigh: u64, otherLow: u64, otherHigh: u64): void {
  port = onPort;
  localLow = ownLow;
  localHigh = ownHigh;
  remoteLow = otherLow;
  remoteHigh = otherHigh;
}

@inline function bucketOf(): usize {
  const hash = mix64(remoteLow ^ (<u64>ports << 24 | <u64>port << 8 | <u64>protocol), remoteHigh ^ localHigh);
  return <usize>CONNECTIONS + <usize>((<u32>(hash >> 32) & (BUCKETS - 1)) * WAYS * SIZE);
}

/** The connection with these ports, or null. */
export function find(bothPorts: u32, ipProtocol: u32): Connection | null {
  ports = bothPorts;
  protocol = ipProtocol;
  const first = bucketOf();
  for (let way: u32 = 0; way < WAYS; way++) {
    const one = changetype<Connection>(first + <usize>(way * SIZE));
    if (one.ports != ports || <u32>one.port != port || <u32>one.protocol != protocol) continue;
    if (one.remoteHigh != remoteHigh || one.remoteLow != remoteLow || one.localHigh != localHigh || one.localLow != localLow) continue;
    if (!isExpired(one)) return one;
  }
  return null;
}

@inline export function hasEnded(one: Connection): bool {
  return (<u32>one.state & RESET) != 0 || (<u32>one.state & FINISHED) == FINISHED;
}

function isExpired(one: Connection): bool {
  const silent = clock.seconds() - one.seen;
  if (silent <= <u32>CONNECTION_ENDED_S) return false;
  if (hasEnded(one)) return true;
  return silent > (<u32>one.protocol == <u32>IP_PROTOCOL_TCP ? <u32>CONNECTION_TCP_S : <u32>CONNECTION_DATAGRAM_S);
}

/** Adds the connection that the last `find` didn't find. `by`: BY_*. `asked`: as for `setAsked`. */
export function begin(by: u32, asked: u64 = 0): Connection {
  const one = place();
  one.localLow = localLow;
  one.localHigh = localHigh;
  one.remoteLow = remoteLow;
  one.remoteHigh = remoteHigh;
  one.ports = ports;
  one.port = <u16>port;
  one.protocol = <u8>protocol;
  one.state = 0;
  one.seen = clock.seconds();
  one.begun = by;
  store<u64>(askedAt(one), asked);
  log(one);
  return one;
}

function log(one: Connection): void {
  if (logged == CONNECTION_LOG_LENGTH / CONNECTION_RECORD_LENGTH) return;
  write(<usize>CONNECTION_LOG + <usize>(logged * CONNECTION_RECORD_LENGTH), one);
  logged++;
}

@inline function askedAt(one: Connection): usize {
  return <usize>ASKED_MACS + <usize>(slotOf(one) << 3);
}

@inline export function askedOf(one: Connection): u64 {
  return load<u64>(askedAt(one));
}

/** Records the MAC to which the sandbox sends a packet. It changes if the other end's address moves to another station. */
@inline export function setAsked(one: Connection, mac: u64): void {
  if (askedOf(one) == mac) return;
  store<u64>(askedAt(one), mac);
  log(one);
}

/** Makes room in the bucket of the last search. */
function place(): Connection {
  const first = bucketOf();
  let victim = changetype<Connection>(first);
  let most: u32 = 0;
  for (let way: u32 = 0; way < WAYS; way++) {
    const one = changetype<Connection>(first + <usize>(way * SIZE));
    if (one.port == 0 || hasEnded(one) || isExpired(one)) return one;
    const others = siblings(first, one);
    if (others > most || (others == most && one.seen < victim.seen)) {
      most = others;
      victim = one;
    }
  }
  return victim;
}

/** How many connections of the bucket have the same port. */
function siblings(first: usize, one: Connection): u32 {
  let count: u32 = 0;
  for (let way: u32 = 0; way < WAYS; way++) {
    if (changetype<Connection>(first + <usize>(way * SIZE)).port == one.port) count++;
  }
  return count;
}

/** Records a packet of the connection. `tcpFlags` are 0 for other protocols. */
export function touch(one: Connection, isLocal: bool, tcpFlags: u32): void {
  const now = clock.seconds();
  if (one.seen != now) one.seen = now;
  if ((tcpFlags & (tcp.FIN | tcp.RST | tcp.SYN)) == 0) return;
  // The same ports may be reused immediately.
  if (tcpFlags & tcp.SYN) one.state = 0;
  if (tcpFlags & tcp.FIN) one.state |= <u8>(isLocal ? LOCAL_FINISHED : REMOTE_FINISHED);
  if (tcpFlags & tcp.RST) one.state |= <u8>RESET;
}

// ── connections that the rules have come to forbid ──

@inline export function isForbidden(one: Connection): bool {
  return (<u32>one.state & FORBIDDEN) != 0;
}

export function forbid(one: Connection): void {
  one.state |= <u8>FORBIDDEN;
}

export function readmit(one: Connection): void {
  one.state &= <u8>~(FORBIDDEN | ASKED);
}

/** Reports whether the slot has an open connection. */
export function isOpen(one: Connection): bool {
  return one.port != 0 && !hasEnded(one) && !isExpired(one);
}

/** Reports true once for each forbidden TCP connection that neither end has closed yet. */
export function mayAsk(one: Connection): bool {
  if ((<u32>one.state & (FORBIDDEN | ASKED)) != FORBIDDEN || <u32>one.protocol != <u32>IP_PROTOCOL_TCP || !isOpen(one)) return false;
  one.state |= <u8>ASKED;
  return true;
}

/** Slots of the table, all of them free before its first use. */
@inline export function slots(): u32 {
  return cleared ? CONNECTION_MAX : 0;
}

@inline export function at(slot: u32): Connection {
  return changetype<Connection>(<usize>CONNECTIONS + <usize>(slot * SIZE));
}

/** The number of a connection's slot. */
@inline export function slotOf(one: Connection): u32 {
  return <u32>(changetype<usize>(one) - CONNECTIONS) / SIZE;
}

// ── for the host ──

function write(record: usize, one: Connection): void {
  v128.store(record, v128.load(changetype<usize>(one)), CONNECTION_LOCAL);
  v128.store(record, v128.load(changetype<usize>(one), 16), CONNECTION_REMOTE);
  v128.store(record, i64x2.splat(0), CONNECTION_OWNER);
  v128.store(record, i64x2.splat(0), CONNECTION_OWNER + 16);
  store<u64>(record, portTable.at(one.port).owner, CONNECTION_OWNER);
  store<u32>(record, one.ports, CONNECTION_PORTS);
  store<u8>(record, one.protocol, CONNECTION_PROTOCOL);
  store<u8>(record, <u8>one.begun, CONNECTION_BEGUN);
  store<u64>(record, askedOf(one), CONNECTION_ASKED);
}

/** How many records CONNECTION_LOG has. */
export function logLength(): u32 {
  return logged;
}

export function clearLog(): void {
  logged = 0;
}

/** The last port found by `restore`. Records of one sandbox usually come together. */
let restored: u32 = 0;

/** Restores a connection saved by the host, if its sandbox exists. */
export function restore(record: usize): void {
  const owner = load<u64>(record, CONNECTION_OWNER);
  let found: u32 = portTable.at(restored).owner == owner ? restored : 0;
  for (let one: u32 = 1; owner != 0 && found == 0 && one < <u32>PORT_MAX; one++) if (portTable.at(one).owner == owner) found = one;
  if (found == 0) return;
  restored = found;
  setEnds(found, load<u64>(record), load<u64>(record, 8), load<u64>(record, CONNECTION_REMOTE), load<u64>(record, CONNECTION_REMOTE + 8));
  const known = find(load<u32>(record, CONNECTION_PORTS), load<u8>(record, CONNECTION_PROTOCOL));
  if (known !== null) {
    known.begun = load<u8>(record, CONNECTION_BEGUN);
    store<u64>(askedAt(known), load<u64>(record, CONNECTION_ASKED));
    return;
  }
  const before = logged;
  begin(load<u8>(record, CONNECTION_BEGUN), load<u64>(record, CONNECTION_ASKED));
  logged = before; // the host already has it
}

/** Writes records of the open connections to `target`, starting at bucket `from`. Returns the bucket to continue at, 0 at the end. */
export function dump(from: u32, target: usize, room: u32, most: u32): u32 {
  let current = from;
  written = 0;
  const end = min<u32>(BUCKETS, from + most);
  for (; cleared && current < end && written + WAYS <= room; current++) {
    for (let way: u32 = 0; way < WAYS; way++) {
      const one = changetype<Connection>(<usize>CONNECTIONS + <usize>((current * WAYS + way) * SIZE));
      if (one.port == 0 || hasEnded(one) || isExpired(one)) continue;
      write(target + <usize>(written * CONNECTION_RECORD_LENGTH), one);
      written++;
    }
  }
  return cleared && current < BUCKETS ? current : 0;
}

/** Records that the last `dump` wrote. */
export function dumped(): u32 {
  return written;
}

/** Frees the connections of a removed port. */
export function forgetPort(gone: u32): void {
  for (let slot: u32 = 0; cleared && slot < <u32>CONNECTION_MAX; slot++) {
    const one = changetype<Connection>(<usize>CONNECTIONS + <usize>(slot * SIZE));
    if (<u32>one.port == gone) one.port = 0;
  }
}

/** Empties the table before its first use. An engine without limited ports never touches its memory. */
export function prepare(): void {
  if (cleared) return;
  clear(CONNECTIONS, CONNECTIONS_LENGTH);
  cleared = true;
}

export function reset(): void {
  cleared = false;
  logged = 0;
}
