// The graph: in which order nodes run. Where each sends its packets is a table in shared/names.ts, and a picture in docs/engine.md.
//
// The ciphers are not part of the graph: `prepare` says before the run what to decrypt, the run says what to encrypt before the flush,
// and the host has both done as a batch (shared/aead).
//
// A batch (the frames of one `poll` of native) is taken in chunks of at most RX_CHUNK packets. A chunk stays in the first-level cache while
// it crosses all nodes. Each node handles the whole chunk before the next node runs, so all of it is learned before any is forwarded.
//
//   run      ┌ chunk ┬ chunk ┬ ... until the batch is used up, or the transmit ring, header slots or scratch run low
//   flush    native sends what was filled
//   resume   └ chunk ┬ ... continues at the same byte
//
// Floods multiply packets. Those for several receivers leave the batch at flood-queue, and the host calls `flood` when it is their turn.
// One call may still need more room than all rings have. Then l2-flood sends as many copies as fit, the output nodes run, and l2-flood
// continues. If there is no room at all, the run ends in the middle of the chunk, and `resume` continues there. l2-flood runs after the
// output nodes of unicast, when the room that is left is known.
//
// Runs and GRO aggregates are closed at the end of each run or resume, so nothing refers to the arenas when they are reset.
//
import {
  IOVEC_LENGTH, PORT_ESP, TX_DESCRIPTOR_LENGTH, TX_DESTINATION, TX_DESTINATION_PORT, TX_IOVEC, TX_LENGTH, TX_PORT, TX_SEGMENT,
} from "./shared/abi";
import { AEAD_OPS } from "./shared/aead";
import { COUNTER_BATCHES } from "./shared/counters";
import { HEADERS_LENGTH, HEADER_SLOT_LENGTH, IOVECS, SCRATCH_LENGTH, TX_RING } from "./shared/layout";
import { FLOOD_COPIES, GRO_SLOTS, RUN_SLOTS, TX_RING_MAX } from "./shared/limits";
import {
  NODE_COUNT, NODE_ESP_DECRYPT, NODE_ESP_ENCRYPT, NODE_ESP_RELAY, NODE_ETHERNET_INPUT, NODE_FIREWALL, NODE_FLOOD_QUEUE, NODE_GRO,
  NODE_L2_FLOOD, NODE_L2_FORWARD, NODE_L2_LEARN, NODE_LB, NODE_MACHINE_SERVICE, NODE_NEIGHBOR_PROXY, NODE_PACKET_INPUT, NODE_PACKET_OUTPUT,
  NODE_PATH_MTU, NODE_POLICY, NODE_PORT_OUTPUT, NODE_UNDERLAY_INPUT, NODE_UNDERLAY_OUTPUT, NODE_VXLAN_DECAP, NODE_VXLAN_ENCAP,
} from "./shared/nodes";
import * as arena from "./core/arena";
import * as capture from "./core/capture";
import { add, sending } from "./core/counters";
import * as cursor from "./core/cursor";
import * as packets from "./core/packet";
import { closeRuns } from "./core/runs";
import * as trace from "./core/trace";
import * as transmit from "./core/transmit";
import { clear, room, send, waiting } from "./core/vector";
import * as watch from "./core/watch";
import * as seal from "./esp/seal";
import { ask as askSandboxes } from "./firewall/revise";
import { closeAggregates } from "./offload/aggregates";
import { releaseAll } from "./offload/rejoin";
import * as floods from "./state/flood";
import * as held from "./state/held";
import * as fastPath from "./state/fast-path";
import { look as noteConnections } from "./state/watched";
import * as ports from "./tables/port";
import { espDecrypt, forget as forgetOpened } from "./nodes/esp-decrypt";
import { espEncrypt, espProbe, espSendHandshake, espTell } from "./nodes/esp-encrypt";
import { espRelay } from "./nodes/esp-relay";
import { ethernetInput } from "./nodes/ethernet-input";
import { firewall } from "./nodes/firewall";
import { copiesOf, floodQueue } from "./nodes/flood-queue";
import { gro } from "./nodes/gro";
import { l2Flood, reset as resetFlood } from "./nodes/l2-flood";
import { l2Forward } from "./nodes/l2-forward";
import { l2Learn } from "./nodes/l2-learn";
import { lb, refuseHeld } from "./nodes/lb";
import { machineService } from "./nodes/machine-service";
import { neighborProxy } from "./nodes/neighbor-proxy";
import { packetInput } from "./nodes/packet-input";
import { packetOutput } from "./nodes/packet-output";
import { pathMtu } from "./nodes/path-mtu";
import { policy } from "./nodes/policy";
import { portOutput } from "./nodes/port-output";
import { tapInput } from "./nodes/tap-input";
import { underlayInput } from "./nodes/underlay-input";
import { underlayOutput } from "./nodes/underlay-output";
import { vxlanDecap } from "./nodes/vxlan-decap";
import { vxlanEncap } from "./nodes/vxlan-encap";

const HEADER_SLOTS: u32 = HEADERS_LENGTH / HEADER_SLOT_LENGTH;
// When less than a quarter of any resource is left, the run stops for a flush. A chunk without floods needs less than that, except for
// header slots and descriptors: a super-frame may need one for each segment (raw ESP has no UDP_SEGMENT). The cursor rations these.
const TRANSMIT_LOW: u32 = TX_RING_MAX / 4;
const HEADERS_LOW: u32 = HEADER_SLOTS / 4;
const SCRATCH_LOW: u32 = SCRATCH_LENGTH / 4;
const OPERATIONS_LOW: u32 = AEAD_OPS / 2;

/** Descriptors reserved for open runs and aggregates. The cursor must not use them. */
const DESCRIPTORS_KEPT: u32 = RUN_SLOTS + GRO_SLOTS;

const RELEASED: u32 = 64;

let suspended = false; // a flood waits for room

/** Processes a batch of `count` receive descriptors. Returns how many transmit descriptors it filled. */
export function run(count: u32): u32 {
  add(COUNTER_BATCHES, 1);
  fastPath.startBatch();
  cursor.start(count);
  return resume();
}

/** Receive descriptors left to process; at least 1 while a flood waits. */
export function pending(): u32 {
  const left = cursor.left();
  return left != 0 ? left : suspended ? 1 : 0;
}

/** Continues the batch after a flush. Returns how many transmit descriptors it filled. */
export function resume(): u32 {
  transmit.rewind();
  seal.rewind();
  arena.reset();
  let fresh = !suspended;
  if (suspended) finish();
  while (!suspended && cursor.left() != 0 && !low()) {
    cursor.startChunk(min(arena.headerSlotsLeft(), transmit.room() - DESCRIPTORS_KEPT), fresh);
    fresh = false;
    input();
    releaseAll(NODE_VXLAN_DECAP);
    if (packets.free() == packets.PACKET_MAX) break;
    cross();
    finish();
  }
  closeAggregates();
  closeRuns();
  if (pending() == 0) forgetOpened();
  if (seal.filled() == 0) sealed(); // relayed ESP needs no operation
  return sending(transmit.filled());
}

/**
 * Sends waiting floods outside of a batch, one at a time, until they have made FLOOD_COPIES copies. Returns how many transmit descriptors
 * it filled; `pending` and `resume` work as after `run`.
 */
export function flood(): u32 {
  transmit.rewind();
  seal.rewind();
  arena.reset();
  floods.release();
  for (let copies: u32 = 0; copies < <u32>FLOOD_COPIES && room(NODE_L2_FLOOD) != 0;) {
    const packet = floods.next();
    if (packet === null) break;
    copies += max<u32>(1, copiesOf(packet));
    send(NODE_L2_FLOOD, packet);
  }
  finish();
  closeAggregates();
  closeRuns();
  return sending(transmit.filled());
}

/**
 * Sends or refuses up to RELEASED packets that have waited for sleeping services, outside of a batch. Returns how many transmit descriptors
 * it filled.
 */
export function release(): u32 {
  beginAlone();
  fastPath.startBatch();
  trace.enter(NODE_LB);
  for (let left = RELEASED; left != 0; left--) {
    const packet = held.next();
    if (packet === null) break;
    if (held.refusal == 0) send(NODE_LB, packet);
    else refuseHeld(packet, held.refusal);
  }
  balance();
  finish();
  closeAggregates();
  closeRuns();
  if (seal.filled() == 0) sealed();
  return sending(transmit.filled());
}

/** Captures ESP. If there are operations in SEAL_OPS, the host calls this after they have run, when the bytes are as on the wire. */
export function sealed(): void {
  if (!capture.armed()) return;
  for (let i: u32 = 0; i < transmit.filled(); i++) {
    const descriptor = <usize>TX_RING + <usize>(i * TX_DESCRIPTOR_LENGTH);
    const port: u32 = load<u16>(descriptor, TX_PORT);
    if (ports.at(port).kind != PORT_ESP || !capture.wantsDatagrams(port)) continue;
    const length = load<u32>(descriptor, TX_LENGTH);
    const segment = load<u32>(descriptor, TX_SEGMENT);
    const pieces = <usize>IOVECS + <usize>(load<u32>(descriptor, TX_IOVEC) * IOVEC_LENGTH);
    capture.sent(
      port, 0, load<u32>(descriptor, TX_DESTINATION), load<u16>(descriptor, TX_DESTINATION_PORT), pieces,
      segment == 0 ? length : segment, length,
    );
  }
}

function low(): bool {
  return transmit.room() < TRANSMIT_LOW || arena.headerSlotsLeft() < HEADERS_LOW || arena.scratchLeft() < SCRATCH_LOW ||
    seal.room() < OPERATIONS_LOW;
}

/** Fills the chunk. Each input node takes descriptors until the next one belongs to another node. */
function input(): void {
  while (cursor.more()) {
    const left = cursor.left();
    const taken = cursor.taken();
    const node = ports.nextInput();
    trace.enter(node);
    if (node == NODE_UNDERLAY_INPUT) underlayInput();
    else if (node == NODE_ESP_DECRYPT) espDecrypt();
    else if (node == NODE_PATH_MTU) pathMtu();
    else if (node == NODE_PACKET_INPUT) packetInput();
    else tapInput();
    if (cursor.left() == left && cursor.taken() == taken) return; // no room for the next packet
  }
}

/** Takes the chunk from the inputs to all outputs except those of floods. */
function cross(): void {
  if (waiting(NODE_ESP_RELAY) != 0) {
    trace.enter(NODE_ESP_RELAY);
    espRelay();
  }
  trace.enter(NODE_VXLAN_DECAP);
  vxlanDecap();
  trace.enter(NODE_ETHERNET_INPUT);
  ethernetInput();
  if (waiting(NODE_MACHINE_SERVICE) != 0) {
    trace.enter(NODE_MACHINE_SERVICE);
    machineService();
  }
  trace.enter(NODE_POLICY);
  policy();
  trace.enter(NODE_L2_LEARN);
  l2Learn();
  trace.enter(NODE_NEIGHBOR_PROXY);
  neighborProxy();
  if (waiting(NODE_FIREWALL) != 0) {
    trace.enter(NODE_FIREWALL);
    firewall();
  }
  balance();
}

function balance(): void {
  trace.enter(NODE_LB);
  lb();
  trace.enter(NODE_L2_FORWARD);
  l2Forward();
  if (watch.armed()) noteConnections();
  trace.enter(NODE_FLOOD_QUEUE);
  floodQueue();
  output();
}

function output(): void {
  trace.enter(NODE_GRO);
  gro();
  trace.enter(NODE_VXLAN_ENCAP);
  vxlanEncap();
  trace.enter(NODE_ESP_ENCRYPT);
  espEncrypt();
  trace.enter(NODE_UNDERLAY_OUTPUT);
  underlayOutput();
  trace.enter(NODE_PACKET_OUTPUT);
  packetOutput();
  trace.enter(NODE_PORT_OUTPUT);
  portOutput();
}

/** Sends a dummy packet or a keepalive to a VTEP outside of a batch. Returns how many transmit descriptors it filled. */
export function probe(vtep: u32, kind: u32): u32 {
  beginAlone();
  espProbe(vtep, kind);
  return endAlone();
}

/** Sends a note to a VTEP outside of a batch, see espTell. Returns how many transmit descriptors it filled. */
export function tell(vtep: u32, text: usize, length: u32, port: u32, place: usize, udpPort: u32): u32 {
  beginAlone();
  espTell(vtep, text, length, port, place, udpPort);
  return endAlone();
}

/** Sends a message of a handshake outside of a batch, see espSendHandshake. Returns how many transmit descriptors it filled. */
export function sendHandshake(datagram: usize, length: u32, port: u32, place: usize, udpPort: u32): u32 {
  beginAlone();
  espSendHandshake(datagram, length, port, place, udpPort);
  return endAlone();
}

function beginAlone(): void {
  transmit.rewind();
  seal.rewind();
  arena.reset();
  packets.reset();
}

function endAlone(): u32 {
  packets.reset();
  closeRuns();
  if (seal.filled() == 0) sealed();
  return sending(transmit.filled());
}

/** Asks sandboxes about connections that have become forbidden, outside of a batch. Returns how many transmit descriptors it filled. */
export function ask(): u32 {
  beginAlone();
  askSandboxes(NODE_PORT_OUTPUT);
  trace.enter(NODE_PORT_OUTPUT);
  portOutput();
  return endAlone();
}

/** Floods waiting packets until none is left or there is no room. If there is no room, the chunk stays suspended. */
function finish(): void {
  suspended = false;
  const mark = packets.mark();
  while (waiting(NODE_L2_FLOOD) != 0) {
    trace.enter(NODE_L2_FLOOD);
    const some = l2Flood();
    output();
    packets.rewind(mark); // the output nodes have sent the clones
    if (!some) {
      suspended = true;
      return;
    }
  }
  packets.reset();
}

export function reset(): void {
  suspended = false;
  floods.reset();
  held.reset();
  resetFlood();
  seal.reset();
  forgetOpened();
  cursor.start(0);
  packets.reset();
  for (let node: u32 = 0; node < <u32>NODE_COUNT; node++) clear(node);
}
