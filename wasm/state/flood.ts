// Floods that wait for their turn. One broadcast causes as many sends as its network has members. So a frame for several receivers leaves
// its batch and waits here, and the host has some frames sent at a time (graph.flood). Unicast does not wait behind them.
//
//   FLOOD_DOMAINS   ┌ domain ┬ domain ┬ ...     domains take turns, one frame at a time
//                       │ first, last
//   FLOOD_SOURCES   ┌───▼────┬ source ┬ ...     so do the sources of a domain: its ports and its VTEPs
//                       │ head, tail
//   FLOOD_FRAMES    ┌───▼────────────────────────────────────────────────────────────────┐
//                   │ Packet 48 │ next │ ... 128 │ headroom │ frame           │ tailroom  │   2 KiB, or 64 KiB for super-frames
//                   └────────────────────────────────────────────────────────────────────┘
//
// So no sandbox, and no thousand of them, can delay another's ARP request by broadcasting. A source may have FLOODS_PER_SOURCE waiting
// frames, and an eighth of the free slots. That leaves room for sources that have none yet.
//
// A frame counts as received when its turn comes, so the law of packets holds after every batch.
//
// VTEPs find their source by a hash, but not in a core/hash-table: where eight slots are taken, two VTEPs share a queue instead.
//
// @ts-nocheck: AssemblyScript's decorators
import { COUNTER_RX, DROP_PORT_DOWN } from "../shared/counters";
import {
  FLOOD_DOMAINS, FLOOD_DOMAINS_LENGTH, FLOOD_FRAMES, FLOOD_FRAMES_LENGTH, FLOOD_SOURCES, FLOOD_SOURCES_LENGTH,
} from "../shared/layout";
import { DOMAIN_MAX, FLOODS_PER_SOURCE, FRAME_LENGTH_MAX, HEADROOM, PORT_MAX, TAILROOM } from "../shared/limits";
import { add, drop } from "../core/counters";
import { FROM_UNDERLAY, Packet } from "../core/packet";

@unmanaged class Source {
  head: u32; // first of its waiting frames, 0: none
  tail: u32;
  key: u32; // of a VTEP: domain << 16 | VTEP
  next: u16; // source + 1: the next source of its domain
  small: u16; // waiting small frames, and large ones
  large: u16;
  linked: u16; // 1 while it is in a domain's list
}

@unmanaged class DomainQueue {
  first: u16; // source + 1
  last: u16;
  next: u16; // domain + 1
  linked: u16;
}

const SOURCE_LENGTH: usize = 32;
const SOURCES: u32 = FLOOD_SOURCES_LENGTH / 32;
/** Sources below this number are ports. The rest are VTEPs, found by the hash of their key. */
const VTEP_SOURCES: u32 = PORT_MAX;
const VTEP_SOURCE_MASK: u32 = SOURCES - VTEP_SOURCES - 1;
if (offsetof<Source>() > 32) ERROR("Source outgrows its room");
if (FLOOD_SOURCES_LENGTH / 32 != 2 * PORT_MAX) ERROR("half of the sources must be for VTEPs");
if ((PORT_MAX & (PORT_MAX - 1)) != 0) ERROR("the number of sources for VTEPs must be a power of two");
if (offsetof<DomainQueue>() != 8 || DOMAIN_MAX * 8 > FLOOD_DOMAINS_LENGTH) ERROR("FLOOD_DOMAINS outgrows its region");

const NEXT: usize = 48; // after the Packet
const FRAME: usize = 128 + HEADROOM;
const SMALL: usize = 2048;
const SMALL_COUNT: u32 = 4096;
const SMALL_FRAME_MAX: u32 = 2048 - 128 - HEADROOM - TAILROOM;
const LARGE: usize = 128 + HEADROOM + ((FRAME_LENGTH_MAX + TAILROOM + 63) & ~63);
const LARGE_FRAMES: usize = FLOOD_FRAMES + 2048 * 4096;
const LARGE_COUNT: u32 = (FLOOD_FRAMES_LENGTH - 2048 * 4096) / (128 + HEADROOM + ((FRAME_LENGTH_MAX + TAILROOM + 63) & ~63));

// Slots that were never used, and lists of freed ones. Memory that no flood needs is never touched.
let freshSmall: u32 = 0;
let freshLarge: u32 = 0;
let freedSmall: u32 = 0;
let freedLarge: u32 = 0;
let usedSmall: u32 = 0;
let usedLarge: u32 = 0;

let first: u32 = 0; // domain + 1
let last: u32 = 0;
let count: u32 = 0;
let leaving: u32 = 0; // frames that `next` returned since `release`
let refused: u32 = 0; // port + 1 of the last refused frame

@inline function sourceAt(source: u32): Source {
  return changetype<Source>(<usize>FLOOD_SOURCES + <usize>source * SOURCE_LENGTH);
}

@inline function queueAt(domain: u32): DomainQueue {
  return changetype<DomainQueue>(<usize>FLOOD_DOMAINS + (<usize>domain << 3));
}

/** Number of waiting frames. */
export function waiting(): u32 {
  return count;
}

/** The port (+ 1) of the last frame refused since the previous call, or 0. */
export function takeRefused(): u32 {
  const port = refused;
  refused = 0;
  return port;
}

function sourceOf(packet: Packet): u32 {
  if ((packet.flags & FROM_UNDERLAY) == 0) return packet.port;
  const key = (<u32>packet.domain << 16) | <u32>packet.vtep;
  let slot = (key * 0x9e3779b1) >> 16;
  for (let i: u32 = 0; i < 8; i++, slot++) {
    const source = sourceAt(VTEP_SOURCES + (slot & VTEP_SOURCE_MASK));
    if (source.key == key) break;
    if (source.linked == 0) {
      source.key = key;
      break;
    }
  }
  return VTEP_SOURCES + (slot & VTEP_SOURCE_MASK); // after eight slots, two VTEPs share a queue
}

/** Copies the packet and its frame, which leaves the batch. Reports false if too many frames from its source are waiting. */
export function push(packet: Packet): bool {
  const number = sourceOf(packet);
  const source = sourceAt(number);
  const large = packet.length > SMALL_FRAME_MAX;
  const held: u32 = large ? source.large : source.small;
  const free = large ? LARGE_COUNT - usedLarge : SMALL_COUNT - usedSmall;
  if (held >= <u32>FLOODS_PER_SOURCE || held >= (free + 7) >> 3) {
    if ((packet.flags & FROM_UNDERLAY) == 0) refused = <u32>packet.port + 1;
    return false;
  }
  const slot = large ? takeLarge() : takeSmall();
  memory.copy(slot, changetype<usize>(packet), 48);
  memory.copy(slot + FRAME, packet.offset, packet.length);
  changetype<Packet>(slot).offset = <u32>(slot + FRAME);
  store<u32>(slot, 0, NEXT);
  if (source.head == 0) source.head = <u32>slot;
  else store<u32>(source.tail, <u32>slot, NEXT);
  source.tail = <u32>slot;
  if (large) source.large++;
  else source.small++;
  count++;
  add(COUNTER_RX, -1);
  if (source.linked == 0) link(number, packet.domain);
  return true;
}

/** Appends the source to its domain's list, and the domain to the list of domains. */
function link(number: u32, domain: u32): void {
  const source = sourceAt(number);
  source.linked = 1;
  source.next = 0;
  const turn = queueAt(domain);
  if (turn.first == 0) turn.first = <u16>(number + 1);
  else sourceAt(<u32>turn.last - 1).next = <u16>(number + 1);
  turn.last = <u16>(number + 1);
  if (turn.linked == 0) queue(domain);
}

function queue(domain: u32): void {
  const turn = queueAt(domain);
  turn.linked = 1;
  turn.next = 0;
  if (first == 0) first = domain + 1;
  else queueAt(last - 1).next = <u16>(domain + 1);
  last = domain + 1;
}

/** The next frame to send, or null. It stays in its slot until `release`. */
export function next(): Packet | null {
  while (first != 0) {
    const domain = first - 1;
    const turn = queueAt(domain);
    first = turn.next;
    turn.linked = 0;
    const number = <u32>turn.first - 1;
    const source = sourceAt(number);
    turn.first = source.next;
    source.linked = 0;
    const slot = takeHead(source);
    if (source.head != 0) link(number, domain);
    else if (turn.first != 0) queue(domain);
    if (slot == 0) continue; // its frames have been dropped
    store<u32>(slot, leaving, NEXT);
    leaving = <u32>slot;
    return changetype<Packet>(slot);
  }
  return null;
}

function takeHead(source: Source): usize {
  const slot: usize = source.head;
  if (slot == 0) return 0;
  source.head = load<u32>(slot, NEXT);
  if (slot >= LARGE_FRAMES) source.large--;
  else source.small--;
  count--;
  add(COUNTER_RX, 1);
  return slot;
}

/** Frees the slots of sent frames that `next` had returned. */
export function release(): void {
  while (leaving != 0) {
    const slot: usize = leaving;
    leaving = load<u32>(slot, NEXT);
    freeSlot(slot);
  }
}

/** Drops the waiting frames of a port that is removed or moves to another domain. */
export function forgetPort(port: u32): void {
  forget(sourceAt(port));
}

/** Drops the waiting frames of a removed domain. The next domain with this number must not get them. */
export function forgetDomain(domain: u32): void {
  for (let number: u32 = queueAt(domain).first; number != 0; number = sourceAt(number - 1).next) forget(sourceAt(number - 1));
}

function forget(source: Source): void {
  for (let slot = takeHead(source); slot != 0; slot = takeHead(source)) {
    drop(changetype<Packet>(slot), DROP_PORT_DOWN);
    freeSlot(slot);
  }
}

function takeSmall(): usize {
  usedSmall++;
  const slot: usize = freedSmall;
  if (slot == 0) return <usize>FLOOD_FRAMES + SMALL * <usize>(freshSmall++);
  freedSmall = load<u32>(slot, NEXT);
  return slot;
}

function takeLarge(): usize {
  usedLarge++;
  const slot: usize = freedLarge;
  if (slot == 0) return LARGE_FRAMES + LARGE * <usize>(freshLarge++);
  freedLarge = load<u32>(slot, NEXT);
  return slot;
}

function freeSlot(slot: usize): void {
  if (slot >= LARGE_FRAMES) {
    store<u32>(slot, freedLarge, NEXT);
    freedLarge = <u32>slot;
    usedLarge--;
  } else {
    store<u32>(slot, freedSmall, NEXT);
    freedSmall = <u32>slot;
    usedSmall--;
  }
}

export function reset(): void {
  memory.fill(FLOOD_SOURCES, 0, FLOOD_SOURCES_LENGTH);
  memory.fill(FLOOD_DOMAINS, 0, FLOOD_DOMAINS_LENGTH);
  freshSmall = 0;
  freshLarge = 0;
  freedSmall = 0;
  freedLarge = 0;
  usedSmall = 0;
  usedLarge = 0;
  first = 0;
  last = 0;
  count = 0;
  leaving = 0;
  refused = 0;
}
