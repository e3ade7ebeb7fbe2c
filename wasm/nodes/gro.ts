// gro: merges unicast for a local port into super-frames where possible, and sends it. A virtual machine gets single frames instead.
//
// in   l2-forward, machine-service: toPort is set and up. Packets for a TAP may have followers (core/train)
// out  transmit descriptors, by offload/aggregates and offload/deliver. An aggregate may close at any moment, and a flow keeps its order
//      only if all its packets leave here. port-output sends floods and frames that the engine composed, which belong to no flow.
//      port-output also sends ICMP errors to senders of packets that are too long for a virtual machine
// not  here: merging towards VTEPs, which core/runs does with whole datagrams
//
// @ts-nocheck: AssemblyScript's decorators
import { DIRECTION_TX, PORT_FLAG_NO_UDP_GSO, PORT_MACHINE } from "../shared/abi";
import { DROP_MTU_EXCEEDED } from "../shared/counters";
import { NODE_GRO, NODE_PORT_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import * as capture from "../core/capture";
import { drop } from "../core/counters";
import { deservesError, exceeds, sendTooBig } from "../core/icmp-error";
import { BALANCED, CROSSED, FROM_UNDERLAY, Packet } from "../core/packet";
import { clear, packetAt, room, waiting } from "../core/vector";
import { offer } from "../offload/aggregates";
import { deliverPlain } from "../offload/plain";
import { deliverLater } from "../offload/later";
import { offerTrain } from "../offload/merge-train";
import * as faults from "../tables/fault";
import * as ports from "../tables/port";
import { restore } from "../balance/translate";
import * as suffer from "../faults/suffer";
import * as fastPath from "../state/fast-path";

export function gro(): void {
  const n = waiting(NODE_GRO);
  const capturing = capture.armed();
  if (fastPath.areWanted()) handOver(n);
  if (faults.armed()) {
    outputWithFaults(n, capturing);
  } else {
    for (let i: u32 = 0; i < n; i++) output(packetAt(NODE_GRO, i), capturing, 0);
  }
  clear(NODE_GRO);
}

/** The kernel may forward some of these flows from then on. */
function handOver(n: u32): void {
  const failing = faults.armed();
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_GRO, i);
    if (!fastPath.isNew(packet) || (failing && suffer.areBetween(packet))) continue;
    if (fastPath.mayLeave(packet)) fastPath.note(packet, 0, packet.toPort, 0);
    else if (fastPath.mayEnter(packet)) fastPath.note(packet, packet.vtep, packet.toPort, ports.at(packet.port).udpPort);
  }
}

/** A separate loop, so it costs nothing while there are no faults. */
function outputWithFaults(n: u32, capturing: bool): void {
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_GRO, i);
    if (!suffer.areBetween(packet)) {
      output(packet, capturing, 0);
      continue;
    }
    // A super-frame may leave more than one packet.
    const errors = (packet.flags & FROM_UNDERLAY) != 0 ? NODE_VXLAN_ENCAP : NODE_PORT_OUTPUT;
    for (let left = suffer.start(packet, errors); left; left = suffer.next(packet)) output(packet, capturing, suffer.delayMs());
  }
}

@inline function output(packet: Packet, capturing: bool, delayMs: u32): void {
  // Frames are captured as their sender made them, before merging.
  if (capturing && ports.captured(packet.toPort, packet.domain)) capture.copy(packet, packet.toPort, DIRECTION_TX);
  const port = ports.at(packet.toPort);
  const isPlain = port.kind == PORT_MACHINE;
  const takesUdp = (port.flags & PORT_FLAG_NO_UDP_GSO) == 0;
  if (isPlain && exceeds(packet, port.mtuBytes)) refuse(packet, port.mtuBytes);
  else if (delayMs != 0) deliverLater(packet, delayMs, isPlain);
  else if (isPlain) deliverPlain(packet);
  else if (packet.followers != 0) offerTrain(packet, takesUdp);
  else offer(packet, takesUdp);
}

function refuse(packet: Packet, mtuBytes: u32): void {
  const answers = (packet.flags & FROM_UNDERLAY) == 0 && deservesError(packet, mtuBytes) && room(NODE_PORT_OUTPUT) != 0;
  if (answers && ports.takeErrorAllowance(packet.port)) {
    // The error must quote the packet as its sender wrote it.
    if (packet.flags & (BALANCED | CROSSED)) restore(packet);
    sendTooBig(NODE_PORT_OUTPUT, packet, mtuBytes);
  }
  drop(packet, DROP_MTU_EXCEEDED);
}
