// underlay-input: turns datagrams from other hosts into packets.
//
// in   receive descriptors of underlay ports, each with one or more datagrams of one sender
// out  vxlan-decap: a packet for each datagram, with `offset` at its first byte. `vtep` is the sender, 0 if it is unknown; it is searched
//      once for all datagrams of a descriptor. The pieces of a whole frame (offload/rejoin) are one packet, a super-frame
//      answers to hosts that ask whether they may send whole frames (tables/agreement) or use the second port (tables/second-port)
//      captures of the port copy all datagrams here, even those that will be dropped
//      a descriptor for the first worker, with datagrams that only that can handle (state/handover)
// not  here: whether the VTEP may send to the network that the datagram names (vxlan-decap)
//
import {
  PORT_UNDERLAY, RX_FLAGS, RX_FLAG_INJECTED, RX_LENGTH, RX_OFFSET, RX_PORT, RX_SENDER_ADDRESS, RX_SENDER_PORT,
} from "../shared/abi";
import { DROP_AGREEMENT, DROP_TRUNCATED } from "../shared/counters";
import { NODE_UNDERLAY_INPUT, NODE_VXLAN_DECAP } from "../shared/nodes";
import * as piece from "../wire/piece";
import * as capture from "../core/capture";
import { drop, rxMore, txUnderlay } from "../core/counters";
import * as cursor from "../core/cursor";
import * as datagrams from "../core/datagrams";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { send } from "../core/vector";
import * as rejoin from "../offload/rejoin";
import * as agreement from "../tables/agreement";
import * as handover from "../state/handover";
import * as ports from "../tables/port";
import * as secondPort from "../tables/second-port";
import * as vteps from "../tables/vtep";

/** Longer than the datagrams of a network with an ordinary MTU. */
const LONG_BYTES: u32 = 1500;

export function underlayInput(): void {
  const tracing = trace.armed();
  const handing = handover.isDue();
  while (cursor.more() && ports.nextInput() == NODE_UNDERLAY_INPUT) {
    const descriptor = cursor.descriptor();
    const port: u32 = load<u16>(descriptor, RX_PORT);
    const buffer = load<u32>(descriptor, RX_OFFSET);
    const length = load<u32>(descriptor, RX_LENGTH);
    const injected = (load<u16>(descriptor, RX_FLAGS) & RX_FLAG_INJECTED) != 0;
    const truncated = datagrams.truncated(descriptor);
    const segment = datagrams.segment(descriptor);
    const vtep = vteps.find(<usize>buffer + RX_SENDER_ADDRESS);
    const captured = capture.armed() && capture.wantsDatagrams(port);
    let left = length - cursor.taken();
    do {
      if (!cursor.fits(1)) return;
      const handed = handing && !truncated ? handover.pass(port, buffer, buffer + cursor.taken(), segment, left) : 0;
      if (handed != 0) {
        left -= handed;
        cursor.spend(1);
        cursor.advance(handed);
        continue;
      }
      if (vtep != 0 && !truncated && piece.isOne(buffer + cursor.taken(), min(segment, left))) {
        const taken = takeMarked(port, buffer, segment, left, vtep);
        if (taken == 0) return;
        left -= taken;
        continue;
      }
      // A long datagram may be a super-frame, which some ports get in segments.
      const more = min(segment, left) > LONG_BYTES ? min(segment, left) / piece.SEGMENT_MIN : 0;
      if (!cursor.fits(1 + more)) return;
      if (rejoin.isCollecting()) rejoin.releaseOf(vtep, load<u16>(<usize>buffer + RX_SENDER_PORT), NODE_VXLAN_DECAP);
      const packet = datagrams.takeNext(port, buffer, segment, left);
      cursor.reserve(more);
      left -= packet.length;
      packet.vtep = <u16>vtep;
      if (captured) capture.received(port, buffer, packet.offset, packet.length);
      if (injected) trace.begin(packet);
      else if (tracing) trace.considerPort(packet);
      if (truncated) drop(packet, DROP_TRUNCATED);
      else send(NODE_VXLAN_DECAP, packet);
    } while (left != 0 && cursor.more());
    if (left == 0) cursor.next();
  }
}

/**
 * Takes the next pieces of a whole frame together, or a datagram that only looks like a piece. Returns their total length, 0 if the chunk
 * has no room.
 */
function takeMarked(port: u32, buffer: u32, segment: u32, left: u32, vtep: u32): u32 {
  const at = <usize>buffer + cursor.taken();
  const sender: u32 = load<u16>(<usize>buffer + RX_SENDER_PORT);
  const isAskedSecond = piece.isAskedSecond(at, min(segment, left));
  const pieces = isAskedSecond ? 0 : rejoin.count(at, segment, left);
  const length = min(max<u32>(pieces, 1) * segment, left);
  const slots = 1 + length / piece.SEGMENT_MIN;
  if (pieces != 0 && !cursor.fits(slots)) return 0;
  const captured = capture.armed() && capture.wantsDatagrams(port);
  if (captured) for (let i: u32 = 0; i < length; i += segment) capture.received(port, buffer, <u32>at + i, min(segment, length - i));
  if (pieces != 0 && rejoin.add(at, pieces, segment, length, buffer, vtep, sender, NODE_VXLAN_DECAP)) {
    rxMore(port, length);
    cursor.reserve(slots);
    cursor.advance(length);
    return length;
  }
  const packet = datagrams.takeNext(port, buffer, length, left);
  packet.vtep = <u16>vtep;
  if (trace.armed()) trace.considerPort(packet);
  if (pieces != 0) {
    cursor.reserve(slots - 1);
    rejoin.begin(packet, at, pieces, segment, length, sender, NODE_VXLAN_DECAP);
  } else if (isAskedSecond || piece.is(at, length, piece.ASKS)) {
    if (!captured) answer(vtep, at, isAskedSecond);
    drop(packet, DROP_AGREEMENT);
  } else if (piece.is(at, length, piece.ANSWERS)) {
    agreement.hear(vtep, piece.questionOf(at));
    drop(packet, DROP_AGREEMENT);
  } else {
    send(NODE_VXLAN_DECAP, packet);
  }
  return length;
}

function answer(vtep: u32, question: usize, isAskedSecond: bool): void {
  const entry = vteps.at(vtep);
  const port: u32 = entry.port;
  if (!ports.isSet(port) || ports.at(port).kind != PORT_UNDERLAY) return;
  const run = runs.select(vtep, 0, port, changetype<usize>(entry), entry.udpPort, 0);
  if (isAskedSecond ? secondPort.answer(run, question) : agreement.answer(run, piece.questionOf(question))) txUnderlay(port);
}
