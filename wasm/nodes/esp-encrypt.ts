// esp-encrypt: puts what an encrypted network sends to other hosts into ESP, or drops it.
//
// in   vxlan-encap: toVtep is set and its domain is encrypted. A plain frame has its VXLAN header, a super-frame is as it was received
// out  runs to the peer's ESP port, and operations that will encrypt them (esp/seal). The segments of a super-frame are adjacent, so that
//      they are encrypted as one batch and sent by one UDP_SEGMENT call
//      an event when the key of an association is nearly used up, or has less left than a packet needs
// not  here: which association a VTEP has, which the control plane decides; the cipher
//
// @ts-nocheck: AssemblyScript's decorators
import { ESP_EVENT_NEARLY_EXHAUSTED, EVENT_SENT, PROBE_KEEPALIVE } from "../shared/abi";
import { COUNTER_ORIGINATED, DROP_ENGINE_FULL, DROP_ESP_EXHAUSTED, DROP_ESP_NO_SA, DROP_NO_UNDERLAY } from "../shared/counters";
import { NODE_ESP_ENCRYPT } from "../shared/nodes";
import * as esp from "../wire/esp";
import * as vxlan from "../wire/vxlan";
import * as arena from "../core/arena";
import { copy16 } from "../core/bytes";
import { add, drop, txUnderlay } from "../core/counters";
import { NEEDS_CHECKSUM, Packet } from "../core/packet";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { clear, packetAt, waiting } from "../core/vector";
import * as espEvent from "../esp/event";
import { marksFor } from "../esp/marks";
import { allows, nearlyExhausted, remoteOf, SecurityAssociation } from "../esp/sa";
import * as seal from "../esp/seal";
import { segmentSealed } from "../offload/segment";
import * as domains from "../tables/bridge-domain";
import * as ports from "../tables/port";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";
import * as vteps from "../tables/vtep";

/** Above this length memory.copy is faster than a loop of 16-byte moves. */
const COPY_LOOP_MAX: u32 = 512;

export function espEncrypt(): void {
  const n = waiting(NODE_ESP_ENCRYPT);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_ESP_ENCRYPT, i);
    const index = spd.outbound(packet.toVtep);
    if (!sad.isSet(index)) {
      drop(packet, DROP_ESP_NO_SA);
      continue;
    }
    const sa = sad.at(index);
    const port: u32 = sa.port;
    if (!ports.isEsp(port)) {
      drop(packet, DROP_NO_UNDERLAY);
      continue;
    }
    const payload = packet.length - <u32>packet.payload;
    const count: u32 = packet.gso == 0 || packet.segment == 0 ? 1 : (payload + packet.segment - 1) / packet.segment;
    if (!allows(sa, count, packet.length)) {
      reportUsage(index, sa); // a super-frame may need more than is left
      drop(packet, DROP_ESP_EXHAUSTED);
      continue;
    }
    if (seal.room() < count) {
      drop(packet, DROP_ENGINE_FULL);
      continue;
    }
    const vtep = vteps.at(packet.toVtep);
    const run = runs.select(packet.toVtep, runs.SEALED, port, remoteOf(sa), sa.udpPort, packet.ecn);
    if (packet.gso == 0) {
      if (!whole(packet, index, sa, run, vtep.udpPort)) continue;
    } else if (!segmentSealed(packet, run, headerOf(packet, sa), index, sa, vtep.udpPort)) {
      continue;
    }
    seal.account(packet, index, sa, count);
    txUnderlay(port);
    trace.mark(packet, EVENT_SENT, port, count, 0);
    if (nearlyExhausted(sa)) reportUsage(index, sa);
  }
  clear(NODE_ESP_ENCRYPT);
}

/** The VXLAN header of a super-frame's segments. Their checksums stay unfinished if the peer accepts that. */
@inline function headerOf(packet: Packet, sa: SecurityAssociation): u64 {
  return vxlan.withLastByte(vxlan.header(domains.at(packet.domain).vni), marksFor(sa, sa.understands != 0));
}

/** Copies a frame with its VXLAN header to the place where it will be encrypted. Reports false if it was dropped. */
function whole(packet: Packet, index: u32, sa: SecurityAssociation, run: runs.Run, udpPort: u32): bool {
  const length = packet.length;
  const start = runs.place(run, seal.sealedLength(sa, length));
  if (start == 0) {
    drop(packet, DROP_ENGINE_FULL);
    return false;
  }
  const content = seal.contentOf(start);
  // Trailer and ICV are written later, over the extra bytes from copy16.
  if (length <= COPY_LOOP_MAX) copy16(content, packet.offset, length);
  else memory.copy(content, packet.offset, length);
  vxlan.setLastByte(content, marksFor(sa, (packet.flags & NEEDS_CHECKSUM) != 0));
  seal.datagram(index, sa, run, 1, start, length, packet.flow, udpPort);
  return true;
}

/**
 * Sends a dummy packet or a keepalive to a VTEP. A dummy packet shows the peer a new key before there is traffic; a keepalive keeps a NAT's
 * mapping open. Sends nothing without an association, or with a used-up one.
 */
export function espProbe(to: u32, kind: u32): void {
  const index = spd.outbound(to);
  if (!sad.isSet(index)) return;
  const sa = sad.at(index);
  if (kind != PROBE_KEEPALIVE) {
    sendDummy(to, index, 0, 0, sa.port, remoteOf(sa), sa.udpPort);
    return;
  }
  const start = ports.isEsp(sa.port) && sa.udpPort != 0 ? arena.scratch(1) : 0;
  if (start == 0) return;
  esp.writeKeepalive(start);
  sendAlone(to, start, 1, sa.port, remoteOf(sa), sa.udpPort);
}

/**
 * Sends a note to a VTEP: a dummy packet with the `length` bytes at `text`. It leaves through `port` for the address at `place` and
 * `udpPort`, or goes where the VTEP's other ESP goes if `port` is 0.
 */
export function espTell(to: u32, text: usize, length: u32, port: u32, place: usize, udpPort: u32): void {
  const index = spd.outbound(to);
  if (!sad.isSet(index)) return;
  const sa = sad.at(index);
  if (port == 0) {
    sendDummy(to, index, text, length, sa.port, remoteOf(sa), sa.udpPort);
    return;
  }
  const address = arena.scratch(16); // the transmit descriptor refers to it
  if (address == 0) return;
  memory.copy(address, place, 16);
  sendDummy(to, index, text, length, port, address, udpPort);
}

/** Sends the `length` bytes at `datagram` unencrypted through `port`, to the address at `place` and `udpPort`. It needs no VTEP. */
export function espSendHandshake(datagram: usize, length: u32, port: u32, place: usize, udpPort: u32): void {
  const address = ports.isEsp(port) ? arena.scratch(16 + length) : 0; // the transmit descriptor refers to both
  if (address == 0) return;
  memory.copy(address, place, 16);
  memory.copy(address + 16, datagram, length);
  sendAlone(0, address + 16, length, port, address, udpPort);
}

function sendDummy(to: u32, index: u32, text: usize, length: u32, port: u32, address: usize, udpPort: u32): void {
  const sa = sad.at(index);
  if (!ports.isEsp(port) || !allows(sa, 1, length)) return;
  const start = arena.scratch(seal.DUMMY_ROOM + length);
  if (start == 0) return;
  sendAlone(to, start, seal.dummy(index, sa, start, text, length), port, address, udpPort);
}

/** Sends a datagram outside of a batch, when no run is open. This way it can't join datagrams for another destination. */
function sendAlone(to: u32, start: usize, length: u32, port: u32, address: usize, udpPort: u32): void {
  runs.add(runs.select(to, runs.SEALED, port, address, udpPort, 0), 1, <u32>start, length, 0, 0);
  add(COUNTER_ORIGINATED, 1);
  txUnderlay(port);
}

function reportUsage(index: u32, sa: SecurityAssociation): void {
  const bit: u32 = 1 << ESP_EVENT_NEARLY_EXHAUSTED;
  if (<u32>sa.reported & bit) return;
  if (espEvent.add(ESP_EVENT_NEARLY_EXHAUSTED, index, sa.spi, 0, 0, 0)) sa.reported |= <u8>bit;
}
