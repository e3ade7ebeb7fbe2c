// Audit mode: records the connections that a sandbox's audited lists would refuse. It uses the same rules as `judge`, and drops nothing.
//
// TCP's SYN shows which end opens a connection. Other flows are remembered, so that replies don't count. If the sandbox also has lists
// that are enforced, only `judge` may remember a flow, because that lets its packets pass. So this runs first.
//
// @ts-nocheck: AssemblyScript's decorators
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as icmp from "../wire/icmp";
import * as tcp from "../wire/tcp";
import { Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import * as transport from "../core/transport";
import * as connections from "../state/connection";
import * as refusals from "../state/refusal";
import * as ports from "../tables/port";
import { isError, isIcmp, portsOf, tcpFlagsOf } from "./protocols";
import { allow, OF_SENDER } from "./revise";

/** Call this for a unicast packet from the sandbox behind `port`, or with `isCaller` for one to it. */
@inline export function audit(packet: Packet, port: u32, isCaller: bool): void {
  if (ports.at(port).audited != 0 && packet.l3 != 0) examine(packet, port, isCaller);
}

function examine(packet: Packet, port: u32, isCaller: bool): void {
  const ip = <usize>packet.offset + packet.l3;
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length) || transport.isLaterFragment() || !opens(packet, port, isCaller, ip, length)) return;
  const entry = ports.at(port);
  const lists = isCaller ? ~OF_SENDER : OF_SENDER;
  const low = lowOf(ip, isCaller ? SOURCE : DESTINATION);
  const high = highOf(ip, isCaller ? SOURCE : DESTINATION);
  const protocol = transport.protocol();
  const destination = transport.hasPorts(protocol) ? transport.destination() : 0;
  if ((isCaller && <u32>packet.port == port) || allow(port, entry.audited & lists, low, high, protocol, destination)) return;
  if (!allow(port, entry.lists & lists, low, high, protocol, destination)) return;
  refusals.noteAudited(packet, port, isCaller, protocol, destination);
}

/** Reports whether the packet that `transport` has read is the first of its connection. */
function opens(packet: Packet, port: u32, isCaller: bool, ip: usize, length: u32): bool {
  const protocol = transport.protocol();
  if (protocol == <u32>IP_PROTOCOL_TCP) return (tcpFlagsOf(packet) & (tcp.SYN | tcp.ACK)) == tcp.SYN;
  if (isIcmp(protocol) && (transport.offset() + icmp.LENGTH > length || isError(protocol, ip + transport.offset()))) return false;
  const own = isCaller ? DESTINATION : SOURCE;
  connections.setEnds(port, lowOf(ip, own), highOf(ip, own), lowOf(ip, !own), highOf(ip, !own));
  const known = connections.find(isCaller ? swapped(portsOf(ip, length)) : portsOf(ip, length), protocol);
  if (ports.at(port).lists == 0) {
    if (known === null) connections.begin(isCaller ? connections.BY_CALLER : connections.BY_SANDBOX);
    else connections.touch(known, !isCaller, 0);
  }
  return known === null;
}
