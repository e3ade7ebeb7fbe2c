// Links: what two isolated ports may send to each other. Where inter-container communication is off, a linked client reaches certain ports
// of the server, and gets answers from them. l2-forward and l2-flood ask only where both ports are isolated, so other frames pay nothing.
//
// Each link is a rule of the server's port that names the client's port (tables/rule). Unlike the rules of limits, it needs no table of
// connections, and works in both directions, as Docker's two rules for a link do:
//
//   client ─> server   its destination port is one of the rule's
//   server ─> client   its source port is one of them
//
// Three kinds of packets that such flows need pass too: ARP and neighbour discovery between the two; later fragments of the same protocol,
// which are useless without the first one, and that one is judged by its ports; and ICMP errors that quote a packet of the flow.
// A port stands for its sandbox with all its addresses. A sandbox can't forge the port that it sends by.
//
// @ts-nocheck: AssemblyScript's decorators
import { RULE_LENGTH_PORT, RULE_LIST_CALLERS } from "../shared/abi";
import * as icmp from "../wire/icmp";
import { isNeighborDiscovery } from "../core/classify";
import { Packet } from "../core/packet";
import * as transport from "../core/transport";
import * as ports from "../tables/port";
import { ANY, names } from "../tables/rule";
import { isError, isIcmp } from "./protocols";

/** Reports whether a frame from one isolated port may leave through another, `to`. */
export function mayPass(packet: Packet, to: u32): bool {
  const from: u32 = packet.port;
  if (ports.at(from).rules == 0) return false;
  if (isNeighborDiscovery(packet)) return areLinked(from, to);
  if (packet.l3 == 0) return false;
  const ip = <usize>packet.offset + packet.l3;
  const length = packet.length - packet.l3;
  if (!transport.read(ip, length)) return false;
  return transport.hasPorts(transport.protocol()) ? allows(from, to) : isErrorAboutFlow(ip, length, from, to);
}

/** Reports whether there is any link between the two ports. */
export function areLinked(a: u32, b: u32): bool {
  return isLinked(a, b, ANY, ANY) || isLinked(b, a, ANY, ANY);
}

@inline function isLinked(client: u32, server: u32, protocol: u32, destination: u32): bool {
  return names(server, RULE_LIST_CALLERS, RULE_LENGTH_PORT, client, protocol, destination);
}

/** Reports whether the packet that `transport` has read may pass. */
function allows(from: u32, to: u32): bool {
  const protocol = transport.protocol();
  const isLater = transport.isLaterFragment();
  return isLinked(from, to, protocol, isLater ? ANY : transport.destination()) ||
    isLinked(to, from, protocol, isLater ? ANY : transport.source());
}

/** Reports whether the packet is an ICMP error about a packet that may pass in the other direction. */
function isErrorAboutFlow(ip: usize, length: u32, from: u32, to: u32): bool {
  const quoted = transport.offset() + icmp.LENGTH;
  const protocol = transport.protocol();
  if (transport.isLaterFragment() || quoted > length || !isIcmp(protocol) || !isError(protocol, ip + transport.offset())) return false;
  return transport.read(ip + quoted, length - quoted) && transport.hasPorts(transport.protocol()) && allows(to, from);
}
