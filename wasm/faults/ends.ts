// Whom a packet comes from and goes to, as faults see it.
//
//   by a port                    its sandbox, whatever addresses the packet has
//   from another host            the sandbox with the frame's MAC. Answers of a service's member have the service's MAC by now (node lb),
//                                and the flow says which member that is
//   by the host                  the host, and who has the packet's IP address behind it: a machine outside, or a sender on another
//                                host of a routed network. The faults of both add up
//
// not here: ICMP errors and later fragments of such members belong to no flow, so faults don't hit them
//
// @ts-nocheck: AssemblyScript's decorators
import { FAULT_SIDES_LENGTH as SIDES_LENGTH, PORT_FLAG_HOST } from "../shared/abi";
import { FAULT_ENDS, FAULT_ENDS_LENGTH } from "../shared/layout";
import * as ethernet from "../wire/ethernet";
import { FROM_UNDERLAY, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, ports as both, readTransport, SOURCE, swapped } from "../core/rewrite";
import * as flows from "../state/flow";
import * as backends from "../tables/backend";
import { Sides, sidesOf } from "../tables/fault";
import * as remotes from "../tables/fault-remote";
import * as ports from "../tables/port";
import * as vips from "../tables/vip";

if (2 * SIDES_LENGTH > FAULT_ENDS_LENGTH) ERROR("FAULT_ENDS is too short");

/** Represents senders that no fault can hit. No sandbox has port 0. */
export const NOBODY: u32 = 0;

/** Which faults hit traffic to and from the packet's sender. The result is only valid for this packet, here and below. */
export function senderOf(packet: Packet): Sides {
  if ((packet.flags & FROM_UNDERLAY) != 0) return remotes.areAny() ? onOverlay(packet) : sidesOf(NOBODY);
  return isByHost(packet, packet.port) ? withAddress(packet, packet.port, SOURCE, FAULT_ENDS) : sidesOf(packet.port);
}

/** The same for the sandbox behind `packet.toPort`. */
@inline export function receiverOf(packet: Packet): Sides {
  const port: u32 = packet.toPort;
  return isByHost(packet, port) ? withAddress(packet, port, DESTINATION, FAULT_ENDS + SIDES_LENGTH) : sidesOf(port);
}

@inline function isByHost(packet: Packet, port: u32): bool {
  return remotes.areAny() && packet.l3 != 0 && (ports.at(port).flags & PORT_FLAG_HOST) != 0;
}

/** Combines the faults of the address's sandbox with those of the host, at `target`. */
function withAddress(packet: Packet, port: u32, isSource: bool, target: usize): Sides {
  const host = sidesOf(port);
  const ip = <usize>packet.offset + packet.l3;
  const behind = remotes.byIp(packet.domain, isSource, lowOf(ip, isSource), highOf(ip, isSource));
  if ((behind.sends | behind.receives) == 0) return host;
  const all = changetype<Sides>(target);
  all.sends = host.sends | behind.sends;
  all.receives = host.receives | behind.receives;
  all.name = behind.name;
  return all;
}

function onOverlay(packet: Packet): Sides {
  const mac = ethernet.source(packet.offset);
  if (mac != vips.MAC) return remotes.byMac(packet.domain, mac);
  const ip = <usize>packet.offset + packet.l3;
  if (packet.l3 == 0 || !readTransport(packet, ip)) return sidesOf(NOBODY);
  const vip = vips.find(packet.domain, lowOf(ip, SOURCE), highOf(ip, SOURCE));
  if (vip == 0) return sidesOf(NOBODY);
  flows.seek(lowOf(ip, DESTINATION), highOf(ip, DESTINATION), swapped(both), packet.protocol);
  const flow = flows.ofClient(vip, vips.hostOf(ethernet.destination(packet.offset)));
  if (flow === null) return sidesOf(NOBODY);
  const member = backends.at(flow.backend);
  return remotes.byMac(backends.domainOf(member), member.mac);
}
