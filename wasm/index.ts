// The engine's calls, as the host sees them: functions over numbers only. src/datapath/engine.ts describes each, shared/abi.ts what lies
// in memory. This file has the calls of a batch, calls/ those that write and read tables.
//
import { ABI_VERSION, RX_DESCRIPTOR_LENGTH } from "./shared/abi";
import { ARGUMENTS, RX_RING_LENGTH } from "./shared/layout";
import { PADDED_NOTE_BYTES_MAX } from "./shared/limits";
import { HANDSHAKE_HYBRID_LENGTH } from "./shared/protocol";
import * as arena from "./core/arena";
import * as capture from "./core/capture";
import * as checksum from "./core/checksum";
import * as clock from "./core/clock";
import * as counters from "./core/counters";
import * as news from "./core/news";
import * as runs from "./core/runs";
import * as trace from "./core/trace";
import * as transmit from "./core/transmit";
import * as watch from "./core/watch";
import * as workers from "./core/workers";
import * as espEvent from "./esp/event";
import * as seal from "./esp/seal";
import * as revise from "./firewall/revise";
import * as aggregates from "./offload/aggregates";
import * as rejoin from "./offload/rejoin";
import * as agreement from "./tables/agreement";
import * as backends from "./tables/backend";
import * as domains from "./tables/bridge-domain";
import * as faults from "./tables/fault";
import * as faultRemotes from "./tables/fault-remote";
import * as fdb from "./tables/fdb";
import * as connections from "./state/connection";
import * as faultCounts from "./state/fault-count";
import * as floods from "./state/flood";
import * as flows from "./state/flow";
import * as fragments from "./state/fragment";
import * as fastPath from "./state/fast-path";
import * as members from "./tables/member";
import * as neighbors from "./tables/neighbor";
import * as path from "./tables/path";
import * as ports from "./tables/port";
import * as relays from "./tables/relay";
import * as relayShare from "./state/relay-share";
import * as refusals from "./state/refusal";
import * as rules from "./tables/rule";
import * as sad from "./tables/sad";
import * as spd from "./tables/spd";
import * as syns from "./state/syn";
import * as uplinks from "./tables/uplink";
import * as vips from "./tables/vip";
import * as vteps from "./tables/vtep";
import * as watched from "./state/watched";
import * as aead from "./crypto/aead";
import { espPrepare as prepare } from "./nodes/esp-decrypt";
import * as groups from "./state/group";
import * as graph from "./graph";

export * from "./calls/balance";
export * from "./calls/encryption";
export * from "./calls/faults";
export * from "./calls/firewall";
export * from "./calls/multicast";
export * from "./calls/observe";
export * from "./calls/tables";
export * from "./calls/watch";
export * from "./calls/workers";
export { ivMaskSet } from "./esp/seal";

export function abiVersion(): u32 {
  return ABI_VERSION;
}

export function reset(fdbSlots: u32): void {
  aead.reset();
  clock.reset();
  counters.reset();
  trace.reset();
  capture.reset();
  arena.reset();
  transmit.rewind();
  runs.reset();
  aggregates.reset();
  rejoin.reset();
  agreement.reset();
  checksum.initialise();
  ports.reset();
  uplinks.reset();
  domains.reset();
  vteps.reset();
  sad.reset();
  spd.reset();
  path.changed();
  relays.reset();
  relayShare.reset();
  espEvent.clear();
  members.reset();
  neighbors.reset();
  rules.reset();
  faults.reset();
  faultRemotes.reset();
  faultCounts.reset();
  connections.reset();
  revise.reset();
  refusals.clear();
  watch.reset();
  watched.reset();
  vips.reset();
  backends.reset();
  flows.reset();
  fragments.reset();
  groups.reset();
  fastPath.reset();
  syns.reset();
  fdb.reset(fdbSlots);
  news.clear();
  workers.set(0, 1);
  graph.reset();
}

// ── the batch ────────────────────────────────────────────────────────────────────────────────────────────────────────

export function run(count: u32): u32 {
  return graph.run(min<u32>(count, RX_RING_LENGTH / RX_DESCRIPTOR_LENGTH));
}

export function espPrepare(count: u32): u32 {
  return prepare(min<u32>(count, RX_RING_LENGTH / RX_DESCRIPTOR_LENGTH));
}

export function sealCount(): u32 {
  return seal.filled();
}

export function sealed(): void {
  graph.sealed();
}

export function espProbe(vtep: u32, kind: u32): u32 {
  return vteps.isSet(vtep) ? graph.probe(vtep, kind) : 0;
}

export function espTell(vtep: u32, length: u32, port: u32, udpPort: u32): u32 {
  if (!vteps.isSet(vtep) || length > <u32>PADDED_NOTE_BYTES_MAX) return 0;
  return graph.tell(vtep, ARGUMENTS + 16, length, port, ARGUMENTS, udpPort);
}

export function espSendHandshake(length: u32, port: u32, udpPort: u32): u32 {
  if (length == 0 || length > <u32>HANDSHAKE_HYBRID_LENGTH) return 0;
  return graph.sendHandshake(ARGUMENTS + 16, length, port, ARGUMENTS, udpPort);
}

export function connectionsAsk(): u32 {
  return graph.ask();
}

export function pending(): u32 {
  return graph.pending();
}

export function resume(): u32 {
  return graph.resume();
}

export function flood(): u32 {
  return graph.flood();
}

export function release(): u32 {
  return graph.release();
}

export function floodsWaiting(): u32 {
  return floods.waiting();
}

export function floodRefused(): u32 {
  return floods.takeRefused();
}

export function settle(count: u32): void {
  counters.settle(min(count, transmit.filled()));
}

export function tick(nowMs: u32): void {
  const elapsedS = clock.advance(nowMs);
  if (elapsedS == 0) return;
  fdb.sweep(elapsedS);
  vteps.sweep(clock.seconds());
  flows.sweep(elapsedS);
  watch.expire();
}

/** Traps, to test how the host reacts. */
export function trap(): void {
  unreachable();
}
