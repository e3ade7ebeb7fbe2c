// Backends: the members that serve behind VIPs. The control plane writes them, node lb chooses among them and counts.
//
//   0                16    24    26       28     30         32     36      38       40        44     48
//   ┌────────────────┬─────┬─────┬────────┬──────┬──────────┬──────┬───────┬────────┬─────────┬──────┐
//   │ address        │ MAC │ vip │ weight │ next │ previous │ used │ place │ silent │ entries │ open │
//   └────────────────┴─────┴─────┴────────┴──────┴──────────┴──────┴───────┴────────┴─────────┴──────┘
//   48                                      88         92        93
//   ┌───────────────────────────────────────┬──────────┬─────────┐
//   │ flows; packets, bytes to and from it  │ silentAt │ isSpare │ 128
//   └───────────────────────────────────────┴──────────┴─────────┘
//
// Choice: rendezvous hashing. Each member draws a number from the flow's hash and its own address, and the highest one gets the flow. So a
// member that leaves loses its own flows only, and one that comes takes its share from all others. The result depends on nothing else, so
// it is the same after a restart. It costs some nanoseconds for each member, once for each flow (state/flow remembers the result). A
// Maglev table would also move a few flows of other members, and would have to be built, sent and audited.
//
// With weights, the draw u of a member with weight w counts as ln(u) / w, which gives each member its exact share.
//
// A member with weight 0 keeps its flows and gets no new ones: it is leaving, or unhealthy. Or it is a spare, which serves but isn't
// preferred. Spares get equal shares of the TCP connections that all others refuse: the control plane learns of a program's end later.
//
// A member that hasn't answered several TCP clients in a row is left out for some seconds, if there are others. Its host may have died or
// be cut off, which the control plane finds out later.
//
// If all hosts of a cluster have the VIP, its members are in other bridge domains of this host, and other backends stand for hosts with
// members. Such a host has the weight of all its members, and chooses among them itself. So other hosts only need to know how many it has,
// and the overlay needs no address for each member. A change of members is known first on their own host.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  BACKEND_ADDRESS, BACKEND_FLOWS, BACKEND_FROM_BYTES, BACKEND_IN_VIP_DOMAIN, BACKEND_IS_SPARE, BACKEND_LENGTH, BACKEND_MAC, BACKEND_ON_HOST,
  BACKEND_OPEN, BACKEND_PLACE, BACKEND_VIP, BACKEND_WEIGHT, WEIGHT_OF_SPARE,
} from "../shared/abi";
import { BACKENDS, BACKENDS_LENGTH, SERVING, SERVING_LENGTH } from "../shared/layout";
import { BACKEND_MAX, MEMBER_SILENT_FLOWS, MEMBER_SILENT_S } from "../shared/limits";
import * as clock from "../core/clock";
import { clear } from "../core/memory";
import { mix64 } from "../core/mix";
import * as vips from "./vip";

@unmanaged export class Backend {
  addressLow: u64; // bytes 0..8 as loaded
  addressHigh: u64; // 8..16
  mac: u64;
  vip: u16;
  weight: u16;
  next: u16; // in the list of its VIP, 0: none
  previous: u16;
  used: u32;
  place: u16; // its bridge domain, or BACKEND_*
  silent: u16; // TCP clients without an answer since its last packet
  entries: u32; // flows in the table, including closed ones
  open: u32; // open flows
  flows: u64;
  toPackets: u64;
  toBytes: u64;
  fromPackets: u64;
  fromBytes: u64;
  silentAt: u32; // quarter of a second in which the last of them gave up
  isSpare: u8;
}

if (offsetof<Backend>() != 93) ERROR("Backend's fields must end at 93 bytes");
if (offsetof<Backend>("addressLow") != BACKEND_ADDRESS) ERROR("addressLow is not at BACKEND_ADDRESS");
if (offsetof<Backend>("mac") != BACKEND_MAC) ERROR("mac is not at BACKEND_MAC");
if (offsetof<Backend>("vip") != BACKEND_VIP) ERROR("vip is not at BACKEND_VIP");
if (offsetof<Backend>("weight") != BACKEND_WEIGHT) ERROR("weight is not at BACKEND_WEIGHT");
if (offsetof<Backend>("place") != BACKEND_PLACE) ERROR("place is not at BACKEND_PLACE");
if (offsetof<Backend>("open") != BACKEND_OPEN) ERROR("open is not at BACKEND_OPEN");
if (offsetof<Backend>("flows") != BACKEND_FLOWS) ERROR("flows is not at BACKEND_FLOWS");
if (offsetof<Backend>("fromBytes") != BACKEND_FROM_BYTES) ERROR("fromBytes is not at BACKEND_FROM_BYTES");
if (offsetof<Backend>("isSpare") != BACKEND_IS_SPARE) ERROR("isSpare is not at BACKEND_IS_SPARE");
if (BACKEND_MAX * BACKEND_LENGTH > BACKENDS_LENGTH) ERROR("BACKENDS outgrows its region");

/** The entry of an index below BACKEND_MAX. It may be unset. */
@inline export function at(backend: u32): Backend {
  return changetype<Backend>(<usize>BACKENDS + <usize>backend * BACKEND_LENGTH);
}

@inline export function isSet(backend: u32): bool {
  return backend != 0 && backend < <u32>BACKEND_MAX && at(backend).used != 0;
}

/** Which members may get a flow: those with weight, those with weight on this host, those without weight on this host, or spares. */
export const ANYWHERE: u32 = 0;
export const HERE: u32 = 1;
export const LEAVING: u32 = 2;
const SPARE: u32 = 3;

/**
 * The member that gets the flow with this hash, or 0 if there is none. `passed`: a member to skip, or 0. The flow then goes to the member
 * with the next lower draw, so every member gets its turn.
 */
export function choose(vip: u32, hash: u64, among: u32, passed: u32): u32 {
  const answering = search(vip, hash, among, passed, true);
  return answering != 0 ? answering : search(vip, hash, among, passed, false);
}

function search(vip: u32, hash: u64, among: u32, passed: u32, answering: bool): u32 {
  const entry = vips.at(vip);
  const weighted = entry.weighted != 0;
  const limit: f64 = passed == 0 ? Infinity : draw(at(passed), hash, weighted);
  let chosen: u32 = 0;
  let most: f64 = 0;
  let isNext = false;
  for (let backend: u32 = entry.firstMember; backend != 0; backend = at(backend).next) {
    const member = at(backend);
    if (backend == passed || !isAmong(member, among)) continue;
    if (answering && isSilent(member)) continue;
    const drawn = draw(member, hash, weighted);
    const follows = drawn < limit;
    if (chosen != 0 && (follows == isNext ? drawn <= most : isNext)) continue;
    chosen = backend;
    most = drawn;
    isNext = follows;
  }
  return chosen;
}

/** The member that gets the flow after `refusing` refused it, as `refusals` members did earlier. 0: every member has had its turn. */
export function chooseNext(vip: u32, hash: u64, among: u32, refusing: u32, refusals: u32): u32 {
  let others: u32 = 0;
  let spares: u32 = 0;
  for (let backend: u32 = vips.at(vip).firstMember; backend != 0 && others <= refusals; backend = at(backend).next) {
    if (backend == refusing) continue;
    if (isAmong(at(backend), among)) others++;
    else if (among == ANYWHERE && isAmong(at(backend), SPARE)) spares++;
  }
  if (others > refusals) return choose(vip, hash, among, refusing);
  return others + spares > refusals ? choose(vip, hash, SPARE, refusing) : 0;
}

@inline function isAmong(member: Backend, among: u32): bool {
  if (among == SPARE) return member.isSpare != 0;
  return (member.weight == 0) == (among == LEAVING) && (among == ANYWHERE || !isHost(member));
}

@inline function draw(backend: Backend, hash: u64, weighted: bool): f64 {
  const drawn = (<f64>(mix64(hash ^ backend.addressLow, backend.addressHigh) >> 11) + 0.5) * (1.0 / 9007199254740992.0);
  return weighted && backend.weight != 0 ? Math.log(drawn) / <f64>backend.weight : drawn;
}

/** Reports whether the member may get new TCP connections, if only as a spare. */
@inline export function takesConnections(backend: u32): bool {
  return at(backend).weight != 0 || at(backend).isSpare != 0;
}

function isSilent(member: Backend): bool {
  return <u32>member.silent >= <u32>MEMBER_SILENT_FLOWS && clock.quarters() - member.silentAt < 4 * <u32>MEMBER_SILENT_S;
}

/** Records that a TCP client gave up on the member because it got no answer. */
export function missed(backend: u32): void {
  if (at(backend).silent != 0xffff) at(backend).silent++;
  at(backend).silentAt = clock.quarters();
}

/** Counts packets that come from the member. */
export function answered(member: Backend, packets: u64, bytes: u64): void {
  member.fromPackets += packets;
  member.fromBytes += bytes;
  if (member.silent != 0) member.silent = 0;
}

/** Reports whether one of these members takes new flows. `among`: ANYWHERE or HERE. */
export function serves(vip: u32, among: u32): bool {
  let backend: u32 = vips.at(vip).firstMember;
  while (backend != 0 && !isAmong(at(backend), among)) backend = at(backend).next;
  return backend != 0;
}

/** The member of the VIP that has the address, or 0. */
export function find(vip: u32, low: u64, high: u64): u32 {
  let backend: u32 = vips.at(vip).firstMember;
  while (backend != 0 && (at(backend).addressHigh != high || at(backend).addressLow != low)) backend = at(backend).next;
  return backend;
}

/** Reports whether the address may be a member's. If not, it is none of any VIP. */
export function mayServe(low: u64, high: u64): bool {
  return load<u16>(countOf(low, high)) != 0;
}

/** Where the members are counted whose address has the same hash. */
@inline function countOf(low: u64, high: u64): usize {
  return <usize>SERVING + (<usize>(mix64(low, high) >> 32) & (<usize>SERVING_LENGTH / 2 - 1)) * 2;
}

function account(entry: Backend, by: i32): void {
  const count = countOf(entry.addressLow, entry.addressHigh);
  store<u16>(count, <u16>(<i32>load<u16>(count) + by));
}

/** The member's bridge domain. */
@inline export function domainOf(backend: Backend): u32 {
  return <u32>backend.place == <u32>BACKEND_IN_VIP_DOMAIN ? vips.at(backend.vip).domain : backend.place;
}

/** Reports whether the backend represents another host with members. */
@inline export function isHost(backend: Backend): bool {
  return <u32>backend.place == <u32>BACKEND_ON_HOST;
}

/** Sets the entry. The caller has checked ranges, and that the VIP and the domain are set. */
export function set(backend: u32, vip: u32, low: u64, high: u64, mac: u64, weight: u32, place: u32): void {
  const entry = at(backend);
  if (entry.used == 0 || <u32>entry.vip != vip) {
    if (entry.used != 0) unlink(entry);
    const first: u32 = vips.at(vip).firstMember;
    entry.next = <u16>first;
    entry.previous = 0;
    if (first != 0) at(first).previous = <u16>backend;
    vips.at(vip).firstMember = <u16>backend;
  }
  if (entry.used != 0) account(entry, -1);
  entry.addressLow = low;
  entry.addressHigh = high;
  account(entry, 1);
  entry.mac = mac;
  entry.vip = <u16>vip;
  entry.isSpare = <u8>(weight == <u32>WEIGHT_OF_SPARE);
  entry.weight = entry.isSpare != 0 ? 0 : <u16>weight;
  entry.place = <u16>place;
  entry.used = 1;
  compareWeights(vips.at(vip));
}

function unlink(entry: Backend): void {
  if (entry.previous != 0) at(entry.previous).next = entry.next;
  else vips.at(entry.vip).firstMember = entry.next;
  if (entry.next != 0) at(entry.next).previous = entry.previous;
}

/** Records whether the members that accept new flows have different weights. */
function compareWeights(vip: vips.Vip): void {
  let weight: u32 = 0;
  vip.weighted = 0;
  for (let backend: u32 = vip.firstMember; backend != 0; backend = at(backend).next) {
    const own: u32 = at(backend).weight;
    if (own != 0 && weight != 0 && own != weight) vip.weighted = 1;
    if (own != 0) weight = own;
  }
}

/** Removes the entry. The caller has removed its flows. */
export function remove(backend: u32): void {
  const entry = at(backend);
  if (entry.used == 0) return;
  const vip = vips.at(entry.vip);
  unlink(entry);
  account(entry, -1);
  memory.fill(changetype<usize>(entry), 0, BACKEND_LENGTH);
  compareWeights(vip);
}

export function reset(): void {
  clear(BACKENDS, BACKENDS_LENGTH);
  memory.fill(SERVING, 0, SERVING_LENGTH);
}
