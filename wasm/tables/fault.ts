// Faults: what goes wrong between sandboxes because a test has asked for it. The control plane writes them.
//
//   FAULTS        ┌ fault 1 ┬ fault 2 ┬ ...        what happens, to which ports of the server, and until when
//   FAULT_SIDES   ┌ port 1  ┬ port 2  ┬ ...        two words of bits: which faults hit what its sandbox sends, and what it receives
//
// A frame is judged where it leaves for its receiver's port. So its sender is known by the port that it came from and its receiver by the
// one that it goes to, whatever addresses it has, and a copy of a broadcast may be lost while others arrive. Senders on other hosts are
// known by their addresses (fault-remote), so packets carry nothing extra. The conjunction of two words names the faults. While there are
// none, gro and port-output ask once for each of their vectors.
//
// A fault ends at its time by this engine's clock, whatever the control plane does. What it does to a packet is in faults/suffer.
//
// not here: later fragments have no ports, so a fault for some ports hits only the first fragment, which is enough to lose the packet
//
// @ts-nocheck: AssemblyScript's decorators
import {
  FAULT_DELAY_MS, FAULT_ENDS_AT_MS, FAULT_FLAG_BOTH, FAULT_FLAG_SET, FAULT_KIND, FAULT_LENGTH, FAULT_LOSS, FAULT_NAME, FAULT_RANGE,
  FAULT_RECEIVES, FAULT_SEED, FAULT_SENDS, FAULT_SIDES_LENGTH as SIDES_LENGTH, FAULT_SIDE_RECEIVES, FAULT_SIDE_SENDS,
} from "../shared/abi";
import { FAULT_SIDES, FAULT_SIDES_LENGTH, FAULTS, FAULTS_LENGTH } from "../shared/layout";
import { FAULT_MAX, PORT_MAX } from "../shared/limits";
import * as clock from "../core/clock";
import { Packet } from "../core/packet";
import * as transport from "../core/transport";

@unmanaged export class Fault {
  kind: u32;
  range: u32;
  endsAtMs: u32;
  loss: u32;
  delayMs: u32;
  seed: u32;
}

@unmanaged export class Sides {
  sends: u64;
  receives: u64;
  name: u32;
}

if (offsetof<Fault>("kind") != FAULT_KIND) ERROR("kind is not at FAULT_KIND");
if (offsetof<Fault>("range") != FAULT_RANGE) ERROR("range is not at FAULT_RANGE");
if (offsetof<Fault>("endsAtMs") != FAULT_ENDS_AT_MS) ERROR("endsAtMs is not at FAULT_ENDS_AT_MS");
if (offsetof<Fault>("loss") != FAULT_LOSS) ERROR("loss is not at FAULT_LOSS");
if (offsetof<Fault>("delayMs") != FAULT_DELAY_MS) ERROR("delayMs is not at FAULT_DELAY_MS");
if (offsetof<Fault>("seed") != FAULT_SEED) ERROR("seed is not at FAULT_SEED");
if (offsetof<Sides>("name") != FAULT_NAME) ERROR("name is not at FAULT_NAME");
if (offsetof<Sides>("sends") != FAULT_SENDS) ERROR("sends is not at FAULT_SENDS");
if (offsetof<Sides>("receives") != FAULT_RECEIVES) ERROR("receives is not at FAULT_RECEIVES");
if (FAULT_MAX * FAULT_LENGTH > FAULTS_LENGTH) ERROR("FAULTS outgrows its region");
if (PORT_MAX * SIDES_LENGTH > FAULT_SIDES_LENGTH) ERROR("FAULT_SIDES outgrows its region");
if (FAULT_MAX > 64) ERROR("a word has a bit for each fault");

const ALL_PORTS: u32 = 0xffff;

/** One bit for each fault, and one for each that hits both directions. */
let set: u64 = 0;
let both: u64 = 0;

@inline export function at(fault: u32): Fault {
  return changetype<Fault>(<usize>FAULTS + <usize>(fault * FAULT_LENGTH));
}

@inline export function sidesOf(port: u32): Sides {
  return changetype<Sides>(<usize>FAULT_SIDES + <usize>(port * SIDES_LENGTH));
}

// ── for the data path ──

/** Reports whether there are any faults. */
@inline export function armed(): bool {
  return set != 0;
}

/** Reports whether there are faults on the path between the two. */
@inline export function areBetween(sender: Sides, receiver: Sides): bool {
  return ((sender.sends & receiver.receives) | (sender.receives & receiver.sends & both)) != 0;
}

/** The faults that hit the packet on that path, one bit each. */
export function thatHit(sender: Sides, receiver: Sides, packet: Packet): u64 {
  const forward = sender.sends & receiver.receives;
  const backward = sender.receives & receiver.sends & both;
  let hits: u64 = 0;
  for (let left = forward | backward; left != 0; left &= left - 1) {
    const bit = left & (0 - left);
    const fault = at(<u32>ctz(left));
    if (!clock.hasCome(fault.endsAtMs) && covers(fault, packet, (forward & bit) != 0, (backward & bit) != 0)) hits |= bit;
  }
  return hits;
}

/** The number for the name of the port's sandbox. */
@inline export function nameOf(port: u32): u32 {
  return sidesOf(port).name;
}

/** Reports whether the fault applies to the packet's protocol and ports. The ports are the server's; its answers may be hit too. */
function covers(fault: Fault, packet: Packet, toServer: bool, fromServer: bool): bool {
  const protocol = (fault.kind >> 8) & 0xff;
  if (protocol == 0 && fault.range == ALL_PORTS) return true;
  if (packet.l3 == 0 || !transport.read(<usize>packet.offset + packet.l3, packet.length - packet.l3)) return false;
  if (transport.isLaterFragment() || !transport.hasPorts(transport.protocol())) return false;
  if (protocol != 0 && transport.protocol() != protocol) return false;
  return (toServer && isIn(fault.range, transport.destination())) || (fromServer && isIn(fault.range, transport.source()));
}

@inline function isIn(range: u32, port: u32): bool {
  return range >> 16 <= port && port <= (range & 0xffff);
}

// ── for the control plane ──

export function isSet(fault: u32): bool {
  return fault < <u32>FAULT_MAX && at(fault).kind != 0;
}

/** Sets the fault, but not which sandboxes it hits. The caller has checked the number. */
export function put(fault: u32, kind: u32, range: u32, endsAtMs: u32, loss: u32, delayMs: u32, seed: u32): void {
  const entry = at(fault);
  entry.kind = kind | FAULT_FLAG_SET;
  entry.range = range;
  entry.endsAtMs = endsAtMs;
  entry.loss = loss;
  entry.delayMs = delayMs;
  entry.seed = seed;
  const bit: u64 = 1 << <u64>fault;
  set |= bit;
  both = kind & FAULT_FLAG_BOTH ? both | bit : both & ~bit;
}

/** Removes the fault from all sandboxes. */
export function remove(fault: u32): void {
  const bit: u64 = 1 << <u64>fault;
  for (let port: u32 = 0; port < <u32>PORT_MAX; port++) setSides(port, fault, 0, nameOf(port));
  memory.fill(changetype<usize>(at(fault)), 0, FAULT_LENGTH);
  set &= ~bit;
  both &= ~bit;
}

/**
 * Sets whether the fault hits what the port's sandbox sends, and what it receives: FAULT_SIDE_*. `name`: the number for the sandbox's name.
 */
export function setSides(port: u32, fault: u32, which: u32, name: u32): void {
  const bit: u64 = 1 << <u64>fault;
  const sides = sidesOf(port);
  sides.sends = which & FAULT_SIDE_SENDS ? sides.sends | bit : sides.sends & ~bit;
  sides.receives = which & FAULT_SIDE_RECEIVES ? sides.receives | bit : sides.receives & ~bit;
  sides.name = (sides.sends | sides.receives) == 0 ? 0 : name;
}

/** Forgets the faults of a removed port. */
export function forgetPort(port: u32): void {
  const sides = sidesOf(port);
  sides.sends = 0;
  sides.receives = 0;
  sides.name = 0;
}

export function reset(): void {
  memory.fill(FAULTS, 0, FAULTS_LENGTH);
  memory.fill(FAULT_SIDES, 0, FAULT_SIDES_LENGTH);
  set = 0;
  both = 0;
}
