// Runs: datagrams of equal size, to one VTEP by one socket, are sent by one sendmsg, and the kernel separates them (UDP_SEGMENT). A system
// call costs twenty times as much as a packet costs in the graph, so this decides about the packet rate.
//
// in   datagrams of one or two pieces, in order
// out  one transmit descriptor for each run: at most RUN_SEGMENTS_MAX datagrams and RUN_LENGTH_MAX bytes. All datagrams have the same size,
//      except the last, which may be shorter and ends the run
//
//   RUNS  ┌ run 0 ┬ run 1 ┬ ... RUN_SLOTS of 1 KiB: the fields below, then its pieces as iovecs
//
// A run belongs to a VTEP and a socket, and all datagrams of a flow use the same socket, so they are always in the same run. Closing a run
// early therefore costs a system call but never changes the order. Pieces that are adjacent in memory become one iovec. Datagrams of at
// most COPY_MAX bytes are copied side by side for that, since an iovec costs native and the kernel more than the copy.
//
// A run takes room in the transmit ring when it closes. If the ring is full, its packets move from tx to the drops.
//
// @ts-nocheck: AssemblyScript's decorators
import { IOVEC_BYTES, IOVEC_LENGTH, IOVEC_OFFSET } from "../shared/abi";
import { RUNS, RUNS_LENGTH } from "../shared/layout";
import { RUN_LENGTH_MAX, RUN_SEGMENTS_MAX, RUN_SLOTS } from "../shared/limits";
import * as arena from "./arena";
import { copy16 } from "./bytes";
import * as capture from "./capture";
import * as transmit from "./transmit";

@unmanaged export class Run {
  key: u32; // VTEP << 16 | socket, with SEALED
  destination: u32; // where the VTEP's 16-byte address is
  udpPort: u16;
  port: u16; // underlay port
  segment: u32; // bytes of each datagram except the last
  length: u32; // bytes of all datagrams
  datagrams: u32; // 0: closed
  packets: u32; // packets of the graph: a super-frame counts in the run with its first segment
  iovecs: u32;
  end: u32; // where in memory the last piece ends
  buffer: u32; // where the next small datagram is copied to
  bufferEnd: u32; // end of that room
  tos: u32; // of the outer header
}

const SLOT: usize = RUNS_LENGTH / RUN_SLOTS;
const PIECES: usize = 64;
const PIECES_MAX: u32 = (RUNS_LENGTH / RUN_SLOTS - 64) / IOVEC_LENGTH;

const COPY_MAX: u32 = 192;
/** Datagrams for which a run reserves room at a time. */
const COPIES: u32 = 16;
/** The most bytes that `place` reserves at a time. Long datagrams to many peers must not use up the scratch. */
const AHEAD_MAX: u32 = 4096;

if (offsetof<Run>() > 64) ERROR("a run's fields outgrow their room");
if (RUN_SLOTS > 64) ERROR("the set of open runs is one u64");

let openRuns: u64 = 0; // bit i: run i is open

@inline function at(slot: u32): Run {
  return changetype<Run>(<usize>RUNS + <usize>slot * SLOT);
}

/** Part of `socket` for datagrams in ESP. They use an ESP port, so they need a different run from plaintext to the same VTEP. */
export const SEALED: u32 = 0x8000;
/** Part of the key for frames of a local port. Its number replaces the VTEP's. */
const LOCAL: u32 = 0x4000;

/** The run for a VTEP and a socket. All its datagrams have the same `tos`. Closes any other run in its slot. */
@inline export function select(vtep: u32, socket: u32, port: u32, destination: usize, udpPort: u32, tos: u32): Run {
  return take(vtep * 16 + socket, (vtep << 16) | socket, port, destination, udpPort, tos);
}

/** The run for frames to a local port that doesn't accept super-frames. */
export function ofPort(port: u32): Run {
  return take(port, (port << 16) | LOCAL, port, 0, 1, 0);
}

/** Sends the frames waiting for a local port that doesn't accept super-frames. */
export function closePort(port: u32): void {
  const run = ofPort(port);
  if (run.datagrams != 0) close(run);
}

@inline function take(slot: u32, key: u32, port: u32, destination: usize, udpPort: u32, tos: u32): Run {
  const run = at(slot & (RUN_SLOTS - 1));
  if (run.key != key || run.datagrams == 0 || run.tos != tos || <u32>run.udpPort != udpPort) {
    if (run.datagrams != 0) close(run);
    run.key = key;
    run.port = <u16>port;
    run.destination = <u32>destination;
    run.udpPort = <u16>udpPort;
    run.tos = tos;
  }
  return run;
}

@inline function piece(run: Run, offset: u32, length: u32): void {
  const next = changetype<usize>(run) + PIECES + <usize>run.iovecs * IOVEC_LENGTH;
  if (offset == run.end) {
    store<u32>(next - IOVEC_LENGTH, load<u32>(next - IOVEC_LENGTH, IOVEC_BYTES) + length, IOVEC_BYTES);
  } else {
    store<u32>(next, offset, IOVEC_OFFSET);
    store<u32>(next, length, IOVEC_BYTES);
    run.iovecs++;
  }
  run.end = offset + length;
}

/**
 * Adds a datagram: `headLength` bytes at `head`, then `tailLength` (or 0) at `tail`. `packets` is 1, or 0 for the second and later
 * segments of a super-frame.
 */
export function add(run: Run, packets: u32, head: u32, headLength: u32, tail: u32, tailLength: u32): void {
  const size = headLength + tailLength;
  if (run.datagrams != 0) {
    if (size > run.segment || run.length + size > <u32>RUN_LENGTH_MAX || run.iovecs + 2 > PIECES_MAX) close(run);
  }
  if (run.datagrams == 0) {
    run.buffer = 0;
    run.bufferEnd = 0;
    run.segment = size;
    run.length = 0;
    run.packets = 0;
    run.iovecs = 0;
    run.end = 0;
    openRuns |= <u64>1 << ((changetype<usize>(run) - RUNS) / SLOT);
  }
  piece(run, head, headLength);
  if (tailLength != 0) piece(run, tail, tailLength);
  run.length += size;
  run.packets += packets;
  const datagrams = run.datagrams + 1;
  run.datagrams = datagrams;
  // A protocol without ports (udpPort 0) uses a raw socket, which doesn't support UDP_SEGMENT.
  if (size < run.segment || datagrams == <u32>RUN_SEGMENTS_MAX || run.udpPort == 0) close(run);
}

/**
 * Appends `datagrams` datagrams of `size` bytes to the run; the last may be shorter. Their bytes are at `head` and continue at `tail`,
 * possibly from the middle of a datagram.
 */
export function addMessage(
  run: Run, packets: u32, size: u32, datagrams: u32, head: u32, headLength: u32, tail: u32, tailLength: u32,
): void {
  if (run.datagrams != 0) close(run);
  run.segment = size;
  run.length = headLength + tailLength;
  run.packets = packets;
  run.iovecs = 0;
  run.end = 0;
  piece(run, head, headLength);
  piece(run, tail, tailLength);
  run.datagrams = datagrams;
  close(run);
}

/**
 * Room for a datagram of `length` bytes that will be added next, directly after the run's last datagram if possible; 0 if there is none.
 */
export function place(run: Run, length: u32): usize {
  if (run.datagrams == 0 || length > run.segment) return arena.scratch(length); // it may remain alone, or `add` starts a new run
  if (run.buffer + length > run.bufferEnd) {
    const ahead = length * max<u32>(1, min<u32>(COPIES, AHEAD_MAX / length));
    run.buffer = <u32>arena.scratch(ahead);
    run.bufferEnd = run.buffer == 0 ? 0 : run.buffer + ahead;
    if (run.buffer == 0) return 0;
  }
  const p = run.buffer;
  run.buffer = p + length;
  return p;
}

/** Adds a datagram that is one piece. Copies a small one to the end of the last datagram. */
export function addWhole(run: Run, offset: u32, length: u32): void {
  // The first datagram may remain the only one, and a shorter one ends the run. Neither is worth copying.
  if (length <= COPY_MAX && run.datagrams != 0 && length == run.segment) {
    if (run.buffer == run.bufferEnd) {
      run.buffer = <u32>arena.scratch(length * COPIES);
      run.bufferEnd = run.buffer == 0 ? 0 : run.buffer + length * COPIES;
    }
    if (run.buffer != 0) {
      copy16(run.buffer, offset, length);
      offset = run.buffer;
      run.buffer += length;
    }
  }
  add(run, 1, offset, length, 0, 0);
}

function close(run: Run): void {
  const datagrams = run.datagrams;
  run.datagrams = 0;
  openRuns &= ~(<u64>1 << ((changetype<usize>(run) - RUNS) / SLOT));
  if (!transmit.fits(run.iovecs)) {
    transmit.unsend(run.port, run.packets);
    return;
  }
  const sealed = (run.key & SEALED) != 0;
  const isLocal = !sealed && (run.key & LOCAL) != 0;
  const socket = isLocal ? 0 : run.key & (SEALED - 1);
  const pieces = changetype<usize>(run) + PIECES;
  const descriptor = transmit.begin(run.port, datagrams == 1 ? 0 : run.segment, run.packets);
  transmit.addressTo(descriptor, socket, run.destination, run.udpPort, run.tos);
  transmit.pieces(descriptor, pieces, run.iovecs, run.length);
  // The bytes of a run in ESP are still plaintext here. They are captured after encryption (graph, `sealed`).
  if (capture.armed() && !sealed && !isLocal && capture.wantsDatagrams(run.port)) {
    capture.sent(run.port, socket, run.destination, run.udpPort, pieces, run.segment, run.length);
  }
}

/** Sends all open runs at the end of the batch. */
export function closeRuns(): void {
  while (openRuns != 0) close(at(<u32>ctz(openRuns)));
}

/** Part of the engine's reset. */
export function reset(): void {
  memory.fill(RUNS, 0, RUNS_LENGTH);
  openRuns = 0;
}
