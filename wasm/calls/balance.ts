// Calls for load balancing: they write VIPs and their members, save and restore flows, and report who waits for a member.
//
import {
  BACKEND_IN_VIP_DOMAIN, BACKEND_ON_HOST, DONE, FLOW_RECORD_LENGTH, REFUSED_RANGE, REFUSED_TAKEN, REFUSED_UNKNOWN, WEIGHT_OF_SPARE,
} from "../shared/abi";
import { ARGUMENTS, ARGUMENTS_LENGTH } from "../shared/layout";
import { BACKEND_MAX, SLOTS_PER_CALL, VIP_MAX } from "../shared/limits";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as flows from "../state/flow";
import * as held from "../state/held";
import * as syns from "../state/syn";
import * as vips from "../tables/vip";

const RECORDS: u32 = ARGUMENTS_LENGTH / FLOW_RECORD_LENGTH;

let nextBucket: u32 = 0;

export function vipSet(vip: u32, domain: u32, flags: u32): u32 {
  if (vip == 0 || vip >= <u32>VIP_MAX || flags > 0xffff) return REFUSED_RANGE;
  if (!domains.isSet(domain)) return REFUSED_UNKNOWN;
  const low = load<u64>(ARGUMENTS);
  const high = load<u64>(ARGUMENTS, 8);
  const other = vips.find(domain, low, high);
  if (other != 0 && other != vip) return REFUSED_TAKEN;
  flows.prepare();
  syns.prepare();
  if (other == 0) held.forgetVip(vip);
  vips.set(vip, domain, low, high, flags);
  return DONE;
}

/** Also deletes its members. */
export function vipDelete(vip: u32): void {
  if (!vips.isSet(vip)) return;
  while (vips.at(vip).firstMember != 0) backendDelete(vips.at(vip).firstMember);
  held.forgetVip(vip);
  vips.remove(vip);
}

/** Deletes the VIPs of a deleted domain, and members in it that belong to VIPs of other domains. */
export function forgetVips(domain: u32): void {
  for (let backend: u32 = 1; domains.at(domain).hadVips != 0 && backend < <u32>BACKEND_MAX; backend++) {
    if (backends.isSet(backend) && <u32>backends.at(backend).place == domain) backendDelete(backend);
  }
  for (let vip: u32 = 1; domains.at(domain).vips != 0 && vip < <u32>VIP_MAX; vip++) {
    if (vips.isSet(vip) && <u32>vips.at(vip).domain == domain) vipDelete(vip);
  }
}

/** `weight`: up to 65535, or WEIGHT_OF_SPARE. `place`: the member's bridge domain, or BACKEND_*. */
export function backendSet(backend: u32, vip: u32, macHigh: u32, macLow: u32, weight: u32, place: u32): u32 {
  if (backend == 0 || backend >= <u32>BACKEND_MAX || weight > <u32>WEIGHT_OF_SPARE || macHigh > 0xffff) return REFUSED_RANGE;
  if (!vips.isSet(vip)) return REFUSED_UNKNOWN;
  const crosses = place != <u32>BACKEND_IN_VIP_DOMAIN && place != <u32>BACKEND_ON_HOST;
  if (crosses && !domains.isSet(place)) return REFUSED_UNKNOWN;
  const low = load<u64>(ARGUMENTS);
  const high = load<u64>(ARGUMENTS, 8);
  const other = backends.find(vip, low, high);
  if (other != 0 && other != backend) return REFUSED_TAKEN;
  const entry = backends.at(backend);
  const isOther = <u32>entry.vip != vip || entry.addressLow != low || entry.addressHigh != high || <u32>entry.place != place;
  const moves = entry.used != 0 && isOther;
  if (moves) flows.forgetBackend(backend);
  backends.set(backend, vip, low, high, (<u64>macHigh << 32) | <u64>macLow, weight, place);
  // The member's answers must pass through node lb.
  if (crosses) domains.at(place).hadVips = 1;
  return DONE;
}

/** Also forgets its flows. Their next packets go to other members. */
export function backendDelete(backend: u32): void {
  if (!backends.isSet(backend)) return;
  flows.forgetBackend(backend);
  backends.remove(backend);
}

export function flowsLogged(): u32 {
  return flows.logLength();
}

export function flowsSaved(): void {
  flows.clearLog();
}

export function flowDump(bucket: u32): u32 {
  nextBucket = flows.dump(bucket, ARGUMENTS, RECORDS, SLOTS_PER_CALL / 8);
  return flows.dumped();
}

export function flowCursor(): u32 {
  return nextBucket;
}

export function flowRestore(count: u32): void {
  flows.prepare();
  for (let i: u32 = 0; i < min(count, RECORDS); i++) flows.restore(<usize>ARGUMENTS + <usize>(i * FLOW_RECORD_LENGTH));
}

export function callCount(): u32 {
  return held.callCount();
}

export function callsTold(): void {
  held.clearCalls();
}

/** The VIP's address is at ARGUMENTS, and the client's follows it. */
export function callDismiss(domain: u32): void {
  const vip = vips.find(domain, load<u64>(ARGUMENTS), load<u64>(ARGUMENTS, 8));
  held.dismiss(vip, load<u64>(ARGUMENTS, 16), load<u64>(ARGUMENTS, 24));
}

export function heldReview(): u32 {
  return <u32>held.review();
}

export function heldReviewed(): u32 {
  return <u32>held.isReviewed();
}

export function heldChanges(): u32 {
  return held.changeCount();
}

export function heldChange(from: u32): u32 {
  return held.nextChange(from);
}
