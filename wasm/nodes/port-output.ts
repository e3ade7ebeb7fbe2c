// port-output: sends frames by a local port.
//
// in   copies from l2-flood (SHARED), and what other nodes composed (ORIGINATED): toPort is set and up
// out  a transmit descriptor for each (offload/deliver), in order; frames of virtual machines in runs (offload/plain)
// not  here: unicast, which gro sends
//
// @ts-nocheck: AssemblyScript's decorators
import { DIRECTION_TX, PORT_MACHINE } from "../shared/abi";
import { DROP_MTU_EXCEEDED } from "../shared/counters";
import { NODE_PORT_OUTPUT } from "../shared/nodes";
import * as capture from "../core/capture";
import { drop } from "../core/counters";
import { exceeds } from "../core/icmp-error";
import { ORIGINATED, Packet } from "../core/packet";
import { clear, packetAt, waiting } from "../core/vector";
import { deliver } from "../offload/deliver";
import { deliverPlain } from "../offload/plain";
import { deliverLater } from "../offload/later";
import * as faults from "../tables/fault";
import * as ports from "../tables/port";
import * as suffer from "../faults/suffer";

export function portOutput(): void {
  const n = waiting(NODE_PORT_OUTPUT);
  const capturing = capture.armed();
  const failing = faults.armed();
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_PORT_OUTPUT, i);
    if (!failing || (packet.flags & ORIGINATED) != 0 || !suffer.areBetween(packet)) {
      output(packet, capturing, 0);
      continue;
    }
    // A lost copy doesn't cause an error message.
    for (let left = suffer.start(packet, 0); left; left = suffer.next(packet)) output(packet, capturing, suffer.delayMs());
  }
  clear(NODE_PORT_OUTPUT);
}

@inline function output(packet: Packet, capturing: bool, delayMs: u32): void {
  if (capturing && ports.captured(packet.toPort, packet.domain)) capture.copy(packet, packet.toPort, DIRECTION_TX);
  const port = ports.at(packet.toPort);
  const isPlain = port.kind == PORT_MACHINE;
  if (isPlain && exceeds(packet, port.mtuBytes)) drop(packet, DROP_MTU_EXCEEDED);
  else if (delayMs != 0) deliverLater(packet, delayMs, isPlain);
  else if (isPlain) deliverPlain(packet);
  else deliver(packet);
}
