// Decides whether a refused caller on another host gets an error, so that it doesn't wait for its own timeout.
//
// Only sandboxes that the control plane has placed on that host get one. Clients from outside, which other hosts route or balance, learn
// nothing of what is here, and a forged source makes no error go to somebody else.
//
// The error comes once a connection has been refused for a while. This host learns a new sandbox's address before its labels and its
// service, so the rules may admit it in a moment. Nothing says when that is so.
//
// These errors have their own limit, because all other hosts share the underlay's port, whose errors lb needs.
//
// @ts-nocheck: AssemblyScript's decorators
import { FDB_FLAG_STATIC } from "../shared/abi";
import { ICMP_ERRORS_PER_SECOND, REMOTE_REFUSAL_MS } from "../shared/limits";
import * as ethernet from "../wire/ethernet";
import * as clock from "../core/clock";
import { mix64 } from "../core/mix";
import { CROSSED, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "../core/rewrite";
import * as transport from "../core/transport";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import { portsOf } from "./protocols";

/** Each has the hash of a connection, and the time of its first refusal. A connection that loses its slot starts to wait again. */
const SLOT_COUNT: u32 = 1024;
const SLOT_LENGTH: u32 = 8;
const SLOT_SINCE_MS: usize = 4;
const SLOTS: usize = memory.data(SLOT_COUNT * SLOT_LENGTH, 8);
/** After this time, the same ports belong to another connection. */
const FORGOTTEN_MS: u32 = 30_000;

let second: u32 = 0;
let errors: u32 = 0;

/** Notes the refusal of an IP packet from the underlay. Reports whether its sender gets an error now, and counts the error if so. */
export function isErrorDue(packet: Packet): bool {
  return isFromKnownSandbox(packet) && hasWaited(packet) && takeAllowance();
}

function isFromKnownSandbox(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  const mac = ethernet.source(packet.offset);
  if ((packet.flags & CROSSED) != 0 || neighbors.find(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE)) != mac) return false;
  const place = fdb.find(fdb.keyOf(packet.domain, mac));
  return place !== null && (<u32>place.flags & FDB_FLAG_STATIC) != 0 && place.vtep != 0 && place.vtep == packet.vtep;
}

function hasWaited(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length)) return false;
  const ends = mix64(fdb.keyOf(packet.domain, ethernet.source(packet.offset)), highOf(ip, DESTINATION));
  const hash = mix64(ends, (<u64>transport.protocol() << 32) | <u64>portsOf(ip, length));
  const slot = SLOTS + <usize>((<u32>hash % SLOT_COUNT) * SLOT_LENGTH);
  const check = <u32>(hash >> 32);
  const nowMs = <u32>clock.milliseconds();
  const waitedMs = nowMs - load<u32>(slot, SLOT_SINCE_MS);
  if (load<u32>(slot) == check && waitedMs < FORGOTTEN_MS) return waitedMs >= <u32>REMOTE_REFUSAL_MS;
  store<u32>(slot, check);
  store<u32>(slot, nowMs, SLOT_SINCE_MS);
  return false;
}

function takeAllowance(): bool {
  if (second != clock.seconds()) {
    second = clock.seconds();
    errors = 0;
  }
  if (errors >= <u32>ICMP_ERRORS_PER_SECOND) return false;
  errors++;
  return true;
}
