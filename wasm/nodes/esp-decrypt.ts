// esp-decrypt: turns ESP datagrams into VXLAN datagrams, if they are authentic and new.
//
//   espPrepare   runs before the batch. Each ESP datagram gets an operation in OPEN_OPS, which says how to decrypt it, or why it is dropped
//                because of its header. The host runs all operations as one batch, in place
//   espDecrypt   runs in the graph. It takes the datagrams in the same order, each with the result of its operation
//
// in   receive descriptors of ESP ports: datagrams as UDP port 4500 or a raw socket delivers them
// out  vxlan-decap: `offset` at the VXLAN header, `vtep` the association's peer, OPENED
//      esp-relay: what other hosts exchange by this one, as it was received
//      events: an unknown SPI, the first use of an association, the address of a peer, a note (the text in a dummy packet)
//      the list of handshake messages, which the host checks
// not  here: fragments of the outer packet, which the kernel has reassembled
//
// The association identifies the sender, and not the outer address, which may be that of a NAT. Captures of the port copy datagrams in
// espPrepare, while they are still encrypted.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  ESP_EVENT_FIRST_USE, ESP_EVENT_MOVED, ESP_EVENT_TOLD, EVENT_OPENED, PORT_ESP, PORT_FLAG_IPV4_HEADER,
  RX_DESCRIPTOR_LENGTH, RX_LENGTH, RX_OFFSET, RX_PORT, RX_SENDER_ADDRESS, RX_SENDER_PORT, SA_FLAG_ESN, SA_FLAG_MARKS, SA_FLAG_NOTIFY,
} from "../shared/abi";
import {
  AEAD_BYTES, AEAD_DONE, AEAD_KEY, AEAD_KIND, AEAD_NONE, AEAD_OFFSET, AEAD_OPEN, AEAD_OPS, AEAD_OP_LENGTH, AEAD_OWN, AEAD_STATUS,
} from "../shared/aead";
import {
  DROP_ENGINE_FULL, DROP_ESP_DUMMY, DROP_ESP_FORGED, DROP_ESP_KEEPALIVE, DROP_ESP_LATE, DROP_ESP_MALFORMED, DROP_ESP_NOT_ESP,
  DROP_COUNT, DROP_ESP_HANDSHAKE, DROP_ESP_REPLAYED, DROP_ESP_SELECTOR, DROP_ESP_SHORT, DROP_ESP_UNKNOWN_SPI, DROP_TRUNCATED,
} from "../shared/counters";
import { OPEN_OPS, OPEN_OPS_LENGTH, RX_RING } from "../shared/layout";
import { NOTE_BYTES_MAX } from "../shared/limits";
import { NODE_ESP_DECRYPT, NODE_ESP_RELAY, NODE_VXLAN_DECAP } from "../shared/nodes";
import { IP_PROTOCOL_NONE, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as esp from "../wire/esp";
import * as ipv4 from "../wire/ipv4";
import * as udp from "../wire/udp";
import * as vxlan from "../wire/vxlan";
import * as capture from "../core/capture";
import { drop } from "../core/counters";
import * as cursor from "../core/cursor";
import * as datagrams from "../core/datagrams";
import { MARKED, NEEDS_CHECKSUM, OPENED, Packet } from "../core/packet";
import * as trace from "../core/trace";
import { send } from "../core/vector";
import * as espEvent from "../esp/event";
import * as handshake from "../esp/handshake";
import { saysUnderstands, saysUnfinished } from "../esp/marks";
import * as replay from "../esp/replay";
import { SecurityAssociation } from "../esp/sa";
import { describe } from "../esp/seal";
import * as ports from "../tables/port";
import * as relays from "../tables/relay";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";

if (AEAD_OPS * AEAD_OP_LENGTH > OPEN_OPS_LENGTH) ERROR("OPEN_OPS outgrows its region");

const FRONT: u32 = esp.LENGTH + esp.IV_LENGTH;
/** Added to the reason in the status of a skipped operation. Its datagram will be dropped. */
const VERDICT: u32 = 0x100;
/** Used instead of a reason for a datagram between other hosts. */
const TO_RELAY: u32 = 0xff;
if (DROP_COUNT > 0xff) ERROR("a drop reason has the number of TO_RELAY");

let prepared: u32 = 0; // operations of this batch
let next: u32 = 0; // the operation of the next datagram

@inline function operation(i: u32): usize {
  return <usize>OPEN_OPS + <usize>(i * AEAD_OP_LENGTH);
}

// ── before the run ──

/** Writes the operations for `count` receive descriptors. Returns their number, 0 if no ESP port has received anything. */
export function espPrepare(count: u32): u32 {
  prepared = 0;
  next = 0;
  handshake.clear();
  for (let i: u32 = 0; i < count; i++) {
    const descriptor = <usize>RX_RING + <usize>(i * RX_DESCRIPTOR_LENGTH);
    const port: u32 = load<u16>(descriptor, RX_PORT);
    if (!ports.isSet(port) || ports.at(port).kind != PORT_ESP) continue;
    const buffer = load<u32>(descriptor, RX_OFFSET);
    const length = load<u32>(descriptor, RX_LENGTH);
    const truncated = datagrams.truncated(descriptor);
    const segment = datagrams.segment(descriptor);
    const captured = capture.armed() && capture.wantsDatagrams(port);
    let taken: u32 = 0;
    do {
      if (prepared == AEAD_OPS) return prepared; // the other datagrams will be dropped as engine-full
      const size = min(segment, length - taken);
      const op = operation(prepared++);
      if (captured) capture.received(port, buffer, buffer + taken, size);
      const verdict = truncated ? <u32>DROP_TRUNCATED : prepare(op, port, buffer, buffer + taken, size);
      if (verdict != 0) {
        store<u8>(op, AEAD_NONE, AEAD_KIND);
        store<u32>(op, VERDICT + verdict, AEAD_STATUS);
      }
      taken += size;
    } while (taken < length);
  }
  return prepared;
}

/** Fills in the operation. Returns 0, TO_RELAY, or the reason to drop the datagram without decryption. No such reason is 0. */
@inline function prepare(op: usize, port: u32, buffer: u32, offset: u32, length: u32): u32 {
  store<u16>(op, 0, AEAD_KEY);
  if (ports.at(port).flags & PORT_FLAG_IPV4_HEADER) {
    if (length < ipv4.LENGTH) return DROP_ESP_SHORT;
    const header = ipv4.headerLength(offset);
    if (header < ipv4.LENGTH || header >= length) return DROP_ESP_SHORT;
    offset += header;
    length -= header;
  }
  if (esp.isKeepalive(offset, length)) return DROP_ESP_KEEPALIVE;
  if (length < esp.LENGTH) return DROP_ESP_SHORT;
  const spi = esp.spi(offset);
  if (spi == 0) return DROP_ESP_NOT_ESP;
  const index = sad.bySpi(spi);
  if (index == 0) {
    if (relays.bySpi(spi) != 0) {
      store<u32>(op, offset, AEAD_OFFSET);
      store<u32>(op, length, AEAD_BYTES);
      return TO_RELAY;
    }
    return withoutKey(spi, buffer, offset, length);
  }
  store<u16>(op, <u16>index, AEAD_KEY);
  const sa = sad.at(index);
  if (!esp.fits(length, sa.icvBytes)) return DROP_ESP_SHORT;
  const low = esp.sequence(offset);
  const sequence = sa.flags & SA_FLAG_ESN ? replay.extend(sa.sequence, low) : <u64>low;
  const verdict = replay.check(index, sa.sequence, sequence);
  if (verdict != replay.FRESH) return refused(sa, verdict);
  describe(op, index, sa, offset, sequence);
  store<u8>(op, <u8>AEAD_OPEN, AEAD_KIND);
  store<u32>(op, length - FRONT - sa.icvBytes, AEAD_BYTES);
  store<u64>(op, sequence, AEAD_OWN);
  return 0;
}

/** Leaves a datagram to the host, because no association has its SPI. Returns the reason to drop it. */
function withoutKey(spi: u32, buffer: u32, offset: u32, length: u32): u32 {
  if (handshake.isMessage(offset, length)) {
    handshake.add(buffer, offset);
    return DROP_ESP_HANDSHAKE;
  }
  espEvent.addUnknownSpi(spi, buffer, offset, length);
  return DROP_ESP_UNKNOWN_SPI;
}

function refused(sa: SecurityAssociation, verdict: u32): u32 {
  if (verdict == replay.LATE) {
    sa.late++;
    return DROP_ESP_LATE;
  }
  sa.replayed++;
  return DROP_ESP_REPLAYED;
}

// ── in the run ──

/** Takes descriptors of ESP ports until another port's is next, or the chunk is full. */
export function espDecrypt(): void {
  const tracing = trace.armed();
  while (cursor.more() && ports.nextInput() == NODE_ESP_DECRYPT) {
    const descriptor = cursor.descriptor();
    const port: u32 = load<u16>(descriptor, RX_PORT);
    const buffer = load<u32>(descriptor, RX_OFFSET);
    const length = load<u32>(descriptor, RX_LENGTH);
    const segment = datagrams.segment(descriptor);
    let left = length - cursor.taken();
    do {
      if (!cursor.fits(1)) return;
      const packet = datagrams.takeNext(port, buffer, segment, left);
      left -= packet.length;
      if (tracing) trace.considerPort(packet);
      const reason = next < prepared ? accept(packet, operation(next++), buffer) : <u32>DROP_ENGINE_FULL;
      if (reason == 0) send(NODE_VXLAN_DECAP, packet);
      else if (reason == TO_RELAY) send(NODE_ESP_RELAY, packet);
      else drop(packet, reason);
    } while (left != 0 && cursor.more());
    if (left == 0) cursor.next();
  }
}

/** Turns the packet into the VXLAN datagram that was encrypted. Returns 0, TO_RELAY, or the reason to drop it. */
@inline function accept(packet: Packet, op: usize, buffer: u32): u32 {
  const status = load<u32>(op, AEAD_STATUS);
  if (load<u8>(op, AEAD_KIND) == AEAD_NONE) {
    if (status != VERDICT + TO_RELAY) return status - VERDICT;
    packet.offset = load<u32>(op, AEAD_OFFSET);
    packet.length = load<u32>(op, AEAD_BYTES);
    return TO_RELAY;
  }
  const index: u32 = load<u16>(op, AEAD_KEY);
  const sa = sad.at(index);
  if (status != AEAD_DONE) {
    sa.forged++;
    return DROP_ESP_FORGED;
  }
  const sequence = load<u64>(op, AEAD_OWN);
  const verdict = replay.check(index, sa.sequence, sequence);
  if (verdict != replay.FRESH) return refused(sa, verdict);
  const newest = sequence > sa.sequence;
  sa.sequence = replay.accept(index, sa.sequence, sequence);
  sa.packets++;
  reportPeer(index, sa, buffer, newest);

  const plaintext = <usize>load<u32>(op, AEAD_OFFSET);
  const length = load<u32>(op, AEAD_BYTES);
  const payload = esp.payloadLength(plaintext, length);
  if (payload < 0) return malformed(sa);
  const nextHeader = esp.nextHeader(plaintext, length);
  if (nextHeader == IP_PROTOCOL_NONE) {
    // Whatever follows the longest text is padding.
    if (payload != 0) espEvent.add(ESP_EVENT_TOLD, index, sa.spi, buffer, plaintext, min(payload, NOTE_BYTES_MAX));
    return DROP_ESP_DUMMY;
  }
  if (nextHeader != IP_PROTOCOL_UDP) {
    sa.malformed++;
    return DROP_ESP_SELECTOR;
  }
  if (!udp.fits(plaintext, payload)) return malformed(sa);
  if (udp.destinationPort(plaintext) != <u32>ports.at(packet.port).udpPort) {
    sa.malformed++;
    return DROP_ESP_SELECTOR;
  }
  packet.offset = <u32>plaintext + udp.LENGTH;
  packet.length = udp.datagramLength(plaintext) - udp.LENGTH; // TFC padding may follow
  packet.flags |= OPENED;
  packet.vtep = sa.vtep;
  if ((sa.flags & SA_FLAG_MARKS) != 0 && vxlan.fits(packet.length)) readMarks(packet);
  sa.bytes += packet.length;
  trace.mark(packet, EVENT_OPENED, index, sa.vtep, sequence);
  return 0;
}

/** Records whether the frame's checksum is unfinished, and whether the peer accepts unfinished ones. */
@inline function readMarks(packet: Packet): void {
  const marks = vxlan.lastByte(packet.offset);
  const understands = <u8>saysUnderstands(marks);
  if (understands) packet.flags |= saysUnfinished(marks) ? MARKED | NEEDS_CHECKSUM : MARKED;
  const outbound = sad.at(spd.outbound(packet.vtep));
  if (outbound.understands != understands && (outbound.flags & SA_FLAG_MARKS) != 0) outbound.understands = understands;
}

@inline function malformed(sa: SecurityAssociation): u32 {
  sa.malformed++;
  return DROP_ESP_MALFORMED;
}

/**
 * Reports the association's first authentic datagram to the host, if it asked for that, and any new address of the peer. Only the newest
 * datagram shows where the peer is: older ones may have been delayed.
 */
function reportPeer(index: u32, sa: SecurityAssociation, buffer: u32, newest: bool): void {
  const first: u32 = 1 << ESP_EVENT_FIRST_USE;
  if ((sa.flags & SA_FLAG_NOTIFY) != 0 && (<u32>sa.reported & first) == 0) {
    if (espEvent.add(ESP_EVENT_FIRST_USE, index, sa.spi, buffer, 0, 0)) sa.reported |= <u8>first;
  }
  if (!newest || sa.udpPort == 0) return;
  const port = load<u16>(<usize>buffer + RX_SENDER_PORT);
  const low = load<u64>(<usize>buffer + RX_SENDER_ADDRESS);
  const high = load<u64>(<usize>buffer + RX_SENDER_ADDRESS, 8);
  if (port == sa.seenPort && low == sa.remoteLow && high == sa.remoteHigh) return;
  if (!espEvent.add(ESP_EVENT_MOVED, index, sa.spi, buffer, 0, 0)) return;
  sa.seenPort = port;
  sa.remoteLow = low;
  sa.remoteHigh = high;
}

/** Removes all operations at the end of the batch. */
export function forget(): void {
  prepared = 0;
  next = 0;
}
