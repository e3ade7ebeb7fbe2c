// Lets a sandbox with limits reset a connection that it has forgotten, as after its host's reboot. Otherwise its client would wait for
// TCP's timeout of a quarter of an hour.
//
// A stray is a segment that reaches the sandbox, belongs to no known connection, and doesn't begin one. A host answers it with a bare reset
// whose sequence number is the stray's acknowledgement (RFC 9293, section 3.10.7.1). Exactly that may leave, once for each stray, so the
// sandbox can't open anything by it.
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERTYPE_IPV4 } from "../shared/protocol";
import * as tcp from "../wire/tcp";
import { mix64 } from "../core/mix";
import { FRAGMENT, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import { lengthOf } from "../core/tcp-reset";
import { tcpFlagsOf } from "./protocols";

/** Each has the hash of an expected reset. If one loses its slot, the client's retransmission gets it another. */
const SLOT_COUNT: u32 = 256;
const SLOT_LENGTH: u32 = 8;
const SLOTS: usize = memory.data(SLOT_COUNT * SLOT_LENGTH, 8);

/** `own`: which of the packet's addresses is the sandbox's. `ports`: the sandbox's own first. */
function hashOf(packet: Packet, port: u32, own: bool, ports: u32, sequence: u32): u64 {
  const ip = <usize>packet.offset + packet.l3;
  const ends = mix64(mix64(lowOf(ip, own), highOf(ip, own)), mix64(highOf(ip, !own), lowOf(ip, !own)));
  return mix64(mix64(ends, port), (<u64>ports << 32) | <u64>sequence);
}

@inline function slotOf(hash: u64): usize {
  return SLOTS + <usize>((<u32>hash % SLOT_COUNT) * SLOT_LENGTH);
}

/** Call this for a stray that passes to the sandbox behind `receiver`. */
export function noteStray(packet: Packet, receiver: u32): void {
  if ((tcpFlagsOf(packet) & (tcp.ACK | tcp.RST)) != tcp.ACK) return;
  const segment = <usize>packet.offset + packet.l4;
  const hash = hashOf(packet, receiver, DESTINATION, swapped(tcp.ports(segment)), tcp.acknowledgement(segment));
  store<u64>(slotOf(hash), hash);
}

/** Reports whether the sandbox's packet is the reset for a stray, and forgets that stray if so. */
export function resetsStray(packet: Packet): bool {
  const isBare = <u32>(packet.length - packet.l3) == lengthOf(<u32>packet.ethertype == <u32>ETHERTYPE_IPV4);
  if (!isBare || tcpFlagsOf(packet) != tcp.RST || (packet.flags & FRAGMENT) != 0) return false;
  const segment = <usize>packet.offset + packet.l4;
  const hash = hashOf(packet, packet.port, SOURCE, tcp.ports(segment), tcp.sequence(segment));
  if (load<u64>(slotOf(hash)) != hash) return false;
  store<u64>(slotOf(hash), 0);
  return true;
}
