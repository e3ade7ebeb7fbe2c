// Makes a frame again of the pieces that another Weft has sent (offload/whole).
//
//   datagrams, as the kernel has joined them   │ first mark, displaced bytes, headers, payload │ mark, payload │ ... │ mark, payload │
//                                                         └──── go back to where the marks are ──┴───────────────────┘
//   super-frame                                                                │ headers, payload ................................... │
//
// Mostly the kernel delivers all pieces at once, and the frame stays where it is. But it may deliver some of them, and some may be lost.
// Then consecutive ones are copied behind each other, until the frame is complete or the chunk ends. The bytes that have arrived then
// continue as a part of the frame with separate headers (offload/part). So nothing waits for datagrams that have not arrived, and a lost
// one costs only its own bytes, except for the first one, which costs the whole frame.
//
//   BEGINNINGS   1 KiB for each incomplete frame: its headers and the displaced bytes. Frames of one stream, which is what one worker of a
//                peer sends from one port, arrive one after the other. So each stream has one entry at most, in one of WAYS places
//
// in   a buffer with datagrams of one sender
// out  super-frames behind a VXLAN header, with unfinished checksums, at the node `to`
// not  here: whether the headers are right, which ethernet-input checks
//
// @ts-nocheck: AssemblyScript's decorators
import { RX_TOS, VNET_GSO_TCPV4, VNET_GSO_TCPV6 } from "../shared/abi";
import { DROP_BEGINNING_LOST, DROP_ENGINE_FULL } from "../shared/counters";
import { BEGINNINGS, BEGINNINGS_LENGTH } from "../shared/layout";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as piece from "../wire/piece";
import * as tcp from "../wire/tcp";
import * as vxlan from "../wire/vxlan";
import * as arena from "../core/arena";
import { drop } from "../core/counters";
import { clear } from "../core/memory";
import { MARKED, NEEDS_CHECKSUM, Packet } from "../core/packet";
import { send } from "../core/vector";
import { fit, isIpv4 } from "./part";
import { HEADERS_MAX, MESSAGE_MAX } from "./whole";

@unmanaged class Stream {
  mark: u64; // of the first piece of the incomplete frame, 0: the entry is free
  vtep: u16;
  port: u16; // the sender's
  datagram: u32; // bytes of each piece except the last
  packet: u32; // the part being collected, 0: none
  next: u32; // the index of the piece that comes next
  end: u32; // where its bytes go
  from: u32; // where the part begins in the frame's payload
  after: u32; // the next stream that collects a part

  @inline isOf(vtep: u32, port: u32): bool {
    return <u32>this.vtep == vtep && <u32>this.port == port;
  }

  /** Reports whether `n` pieces, the first of which has this mark, continue the frame. */
  expects(mark: u64, n: u32, size: u32, length: u32): bool {
    const index = piece.indexOf(mark);
    if (this.mark + <u64>index * piece.STEP != mark) return false;
    if (n != 1) return size == this.datagram;
    // It may be the only piece in its buffer, or the last and shortest there.
    return index + 1 == piece.piecesOf(mark) ? length <= this.datagram : length == this.datagram;
  }

  /** The first piece, up to the payload. */
  @inline get beginning(): usize {
    return changetype<usize>(this) + FIELDS;
  }
}

const FIELDS: usize = 48;
const STRIDE: usize = 1024;
const SLOTS: u32 = BEGINNINGS_LENGTH / 1024;
const WAYS: u32 = 8;
const KEPT_MAX: u32 = piece.DISPLACED + (piece.PIECES_MAX - 1) * piece.LENGTH + HEADERS_MAX;
if (FIELDS + KEPT_MAX > STRIDE) ERROR("a beginning outgrows its room");

/** The first stream that collects a part. */
let collecting: u32 = 0;
/** How many frames are incomplete. */
let incomplete: u32 = 0;

@inline function streamAt(at: u32): Stream {
  return changetype<Stream>(<usize>at);
}

@inline function workerOf(mark: u64): u32 {
  return <u32>(mark >> 21) & 7;
}

@inline function place(vtep: u32, port: u32, worker: u32, way: u32): Stream {
  const home = <u32>(((vtep << 19) | (port << 3) | worker) * 0x9e3779b1) >> 16;
  return changetype<Stream>(<usize>BEGINNINGS + <usize>((home + way) % SLOTS) * STRIDE);
}

/** The stream of a piece with this mark, if it has an incomplete frame. */
function find(mark: u64, vtep: u32, port: u32): Stream | null {
  if (incomplete == 0) return null;
  const worker = workerOf(mark);
  for (let way: u32 = 0; way < WAYS; way++) {
    const stream = place(vtep, port, worker, way);
    if (stream.mark != 0 && stream.isOf(vtep, port) && workerOf(stream.mark) == worker) return stream;
  }
  return null;
}

/** A free entry for a stream without one. If none is free, another stream loses its frame. */
function claim(mark: u64, vtep: u32, port: u32, to: u32): Stream {
  const worker = workerOf(mark);
  for (let way: u32 = 0; way < WAYS; way++) {
    const stream = place(vtep, port, worker, way);
    if (stream.mark == 0) return stream;
  }
  const stream = place(vtep, port, worker, 0);
  forget(stream, to);
  return stream;
}

/** Frees the entry. Sends what was collected. */
function forget(stream: Stream, to: u32): void {
  if (stream.packet != 0) release(stream, to);
  if (stream.mark != 0) incomplete--;
  stream.mark = 0;
}

/** Start of the frame in its first piece. */
@inline function frameIn(first: usize, mark: u64): usize {
  return first + piece.DISPLACED + (piece.piecesOf(mark) - 1) * piece.LENGTH;
}

/**
 * How many consecutive pieces of one frame are at `at`. `left` bytes remain there, with `size` in each datagram. 0: the first piece is
 * malformed.
 */
export function count(at: usize, size: u32, left: u32): u32 {
  const first = load<u64>(at);
  const index = piece.indexOf(first);
  const pieces = piece.piecesOf(first);
  if (index >= pieces || pieces > piece.PIECES_MAX) return 0;
  if (index == 0 && !isBeginning(at, first, min(size, left))) return 0;
  let mark = first;
  let n: u32 = 1;
  for (let next = size; next + piece.LENGTH < left && index + n < pieces; next += size) {
    mark += piece.STEP;
    if (load<u64>(at + next) != mark) break;
    n++;
  }
  return n;
}

/** Reports whether the first piece, of `length` bytes, is complete. */
function isBeginning(at: usize, mark: u64, length: u32): bool {
  if (length < piece.DISPLACED) return false;
  const headers = piece.headers(at);
  const l3: u32 = headers.l3;
  const l4: u32 = headers.l4;
  const payload: u32 = headers.payload;
  return (
    <u32>headers.segment >= piece.SEGMENT_MIN && l3 >= ethernet.LENGTH && l4 >= l3 + ipv4.LENGTH && payload >= l4 + tcp.LENGTH &&
    payload <= HEADERS_MAX && <u32>(frameIn(at, mark) - at) + payload <= length &&
    (piece.piecesOf(mark) - 1) * length <= MESSAGE_MAX
  );
}

/**
 * Adds `n` pieces at `at` to the part that they continue. Their total length is `length`; each has `size` bytes except for the last.
 * `buffer` is as in core/datagrams. Reports false if there is no such part.
 */
export function add(at: usize, n: u32, size: u32, length: u32, buffer: u32, vtep: u32, port: u32, to: u32): bool {
  if (collecting == 0) return false;
  const mark = load<u64>(at);
  const stream = find(mark, vtep, port);
  if (stream === null || stream.packet == 0 || stream.next != piece.indexOf(mark) || !stream.expects(mark, n, size, length)) return false;
  // A congestion mark applies to a whole packet.
  if (load<u8>(<usize>buffer + RX_TOS) != load<u8>(<usize>changetype<Packet>(<usize>stream.packet).flow + RX_TOS)) return false;
  append(stream, at, n, size, length, to);
  return true;
}

/** Makes `packet` a frame of `n` pieces at `at`, as for `add`, or a part of a frame. */
export function begin(packet: Packet, at: usize, n: u32, size: u32, length: u32, port: u32, to: u32): void {
  const mark = load<u64>(at);
  let stream = find(mark, packet.vtep, port);
  if (stream !== null && stream.packet != 0) release(stream, to);
  if (n == piece.piecesOf(mark)) {
    if (stream !== null) forget(stream, to);
    restore(at + size, at, 1, n - 1, size);
    const frame = frameIn(at, mark);
    describe(packet, mark, frame, piece.headers(at), <u32>(at + length - frame));
    send(to, packet);
    return;
  }
  const index = piece.indexOf(mark);
  if (index == 0) {
    if (stream === null) stream = claim(mark, packet.vtep, port, to);
    keep(stream, at, mark, packet.vtep, port, min(size, length));
  }
  if (stream === null || !stream.expects(mark, n, size, length)) return drop(packet, DROP_BEGINNING_LOST);
  const first = stream.beginning;
  const headers: u32 = piece.headers(first).payload;
  const kept = frameIn(first, stream.mark);
  const frame = arena.scratch(headers + (piece.piecesOf(mark) - index) * stream.datagram);
  if (frame == 0) return drop(packet, DROP_ENGINE_FULL);
  memory.copy(frame, kept, headers);
  packet.offset = <u32>frame;
  stream.packet = <u32>changetype<usize>(packet);
  stream.next = index;
  stream.end = <u32>frame + headers;
  stream.after = collecting;
  collecting = <u32>changetype<usize>(stream);
  const begun = <u32>(kept - first) + headers; // bytes before the payload
  if (index != 0) {
    stream.from = index * stream.datagram - begun;
    append(stream, at, n, size, length, to);
    return;
  }
  stream.from = 0;
  memory.copy(stream.end, at + begun, length - begun);
  restore(stream.end + size - begun, first, 1, n - 1, size);
  stream.end += length - begun;
  stream.next = n;
}

function append(stream: Stream, at: usize, n: u32, size: u32, length: u32, to: u32): void {
  memory.copy(stream.end, at, length);
  restore(stream.end, stream.beginning, stream.next, n, size);
  stream.end += length;
  stream.next += n;
  if (stream.next == piece.piecesOf(stream.mark)) forget(stream, to);
}

/** Sends the part that the stream has collected. */
function release(stream: Stream, to: u32): void {
  if (collecting == <u32>changetype<usize>(stream)) {
    collecting = stream.after;
  } else {
    let before = streamAt(collecting);
    while (before.after != <u32>changetype<usize>(stream)) before = streamAt(before.after);
    before.after = stream.after;
  }
  const packet = changetype<Packet>(<usize>stream.packet);
  const frame: usize = packet.offset;
  const headers = piece.headers(stream.beginning);
  const length = stream.end - <u32>frame;
  fit(frame, headers, stream.from, length - headers.payload, stream.next == piece.piecesOf(stream.mark));
  describe(packet, stream.mark, frame, headers, length);
  stream.packet = 0;
  send(to, packet);
}

/** Sends the parts whose datagrams came from this port of the VTEP, because another datagram of their flow may follow. */
export function releaseOf(vtep: u32, port: u32, to: u32): void {
  for (let at = collecting; at != 0; ) {
    const stream = streamAt(at);
    at = stream.after;
    if (stream.isOf(vtep, port)) release(stream, to);
  }
}

/** Reports whether any part is being collected. */
@inline export function isCollecting(): bool {
  return collecting != 0;
}

/** Sends all parts at the end of the chunk. */
export function releaseAll(to: u32): void {
  while (collecting != 0) release(streamAt(collecting), to);
}

function keep(stream: Stream, at: usize, mark: u64, vtep: u32, port: u32, datagram: u32): void {
  if (stream.mark == 0) incomplete++;
  stream.mark = mark;
  stream.vtep = <u16>vtep;
  stream.port = <u16>port;
  stream.datagram = datagram;
  memory.copy(stream.beginning, at, frameIn(at, mark) - at + piece.headers(at).payload);
}

/**
 * Restores the displaced bytes in `n` pieces at `at`, starting with piece `index`. `first` is the first piece, or the part of it that was
 * kept.
 */
@inline function restore(at: usize, first: usize, index: u32, n: u32, size: u32): void {
  let displaced = first + piece.DISPLACED + (index - 1) * piece.LENGTH;
  for (let i: u32 = 0; i < n; i++) {
    store<u64>(at, load<u64>(displaced));
    displaced += piece.LENGTH;
    at += size;
  }
}

/** The VXLAN header is written last, because it may overlap `headers`. */
@inline function describe(packet: Packet, mark: u64, frame: usize, headers: piece.Headers, length: u32): void {
  packet.gso = <u8>(isIpv4(frame + headers.l3) ? VNET_GSO_TCPV4 : VNET_GSO_TCPV6);
  packet.segment = headers.segment;
  packet.flags |= MARKED | NEEDS_CHECKSUM;
  packet.offset = <u32>frame - vxlan.LENGTH;
  packet.length = length + vxlan.LENGTH;
  vxlan.write(packet.offset, vxlan.headerOf(mark));
}

/** Part of the engine's reset. */
export function reset(): void {
  collecting = 0;
  incomplete = 0;
  clear(BEGINNINGS, BEGINNINGS_LENGTH);
}
