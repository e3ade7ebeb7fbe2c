// Whether a frame comes from the station that it names. Any sandbox can write any address, but not the port by which it sends, nor a MAC
// that is pinned elsewhere (l2-learn). Neighbours say which MAC has an address.
//
//   the address                  as a caller                             as the answer to a sandbox's own packet
//   belongs to a station         that station                            that station, or the one to which the packet was sent
//   belongs to nobody here       the host, an uplink, or a host whose    the host, an uplink, or the one to which the packet was sent
//                                sandboxes aren't known here
//
// So routers in sandboxes, and addresses that move as keepalived's do, can answer what they were sent, and nothing else.
//
// @ts-nocheck: AssemblyScript's decorators
import { DOMAIN_FLAG_OWN_SOURCES, FDB_FLAG_STATIC, PORT_FLAG_HOST, PORT_UPLINK } from "../shared/abi";
import { ETHERTYPE_ARP } from "../shared/protocol";
import * as arp from "../wire/arp";
import * as ethernet from "../wire/ethernet";
import * as icmpv6 from "../wire/icmpv6";
import * as mapped from "../wire/mapped";
import * as ndp from "../wire/ndp";
import { CROSSED, FROM_UNDERLAY, Packet, REFLECTED } from "../core/packet";
import { highOf, lowOf, SOURCE } from "../core/rewrite";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import * as ports from "../tables/port";
import * as vips from "../tables/vip";

/** Reports whether the sender may call from the address. */
export function isTrue(packet: Packet, low: u64, high: u64): bool {
  const owner = neighbors.find(domainOf(packet), low, high);
  if (owner != 0) return isOwner(packet, owner);
  if ((packet.flags & FROM_UNDERLAY) == 0) return isFromOutside(packet);
  // A MAC that is new here may be one that a known sandbox has made up. The routing mesh passes on clients with all addresses.
  if ((packet.flags & CROSSED) == 0 && fdb.knowsStations(packet.domain, packet.vtep)) return false;
  const place = fdb.find(fdb.keyOf(packet.domain, ethernet.source(packet.offset)));
  return place === null || (<u32>place.flags & FDB_FLAG_STATIC) == 0;
}

/** Reports whether the sender may answer for the address. `asked`: the MAC to which the question went; 0: the engine hasn't noted one. */
export function mayAnswer(packet: Packet, low: u64, high: u64, asked: u64): bool {
  if (isFrom(packet, asked)) return true;
  const owner = neighbors.find(domainOf(packet), low, high);
  return owner != 0 ? isOwner(packet, owner) : asked == 0 || isFromOutside(packet);
}

/** Reports whether the frame comes from the station with the MAC. Those behind an uplink aren't pinned, so a sandbox could use theirs. */
export function isFrom(packet: Packet, mac: u64): bool {
  if (ethernet.source(packet.offset) != mac) return false;
  if (domains.at(packet.domain).uplink == 0 || mac == vips.MAC || isFromOutside(packet)) return true;
  return fdb.find(fdb.keyOf(packet.domain, mac)) !== null;
}

/** Reports whether the frame comes from the host or an uplink, which pass on packets with all addresses. */
export function isFromOutside(packet: Packet): bool {
  const sender = ports.at(packet.port);
  return (packet.flags & (FROM_UNDERLAY | REFLECTED)) == 0 && (sender.kind == PORT_UPLINK || (sender.flags & PORT_FLAG_HOST) != 0);
}

/** Reports whether the source of the IP packet belongs to another station than its sender. */
export function hasBorrowedSource(packet: Packet): bool {
  const ip = <usize>packet.offset + packet.l3;
  return isBorrowed(packet, lowOf(ip, SOURCE), highOf(ip, SOURCE));
}

/** Reports whether ARP or neighbour discovery would lead its receiver's packets for another station to the sender. */
export function misleads(packet: Packet): bool {
  const frame: usize = packet.offset;
  if (<u32>packet.ethertype == <u32>ETHERTYPE_ARP) {
    return packet.payload != 0 && isBorrowed(packet, 0, mapped.upperHalf(arp.senderIp(frame + packet.payload)));
  }
  if (hasBorrowedSource(packet)) return true;
  if (icmpv6.type(frame + packet.l4) != ndp.ADVERTISEMENT || <u32>packet.l4 + ndp.LENGTH > packet.length) return false;
  const target = ndp.target(frame + packet.l4);
  return isBorrowed(packet, load<u64>(target), load<u64>(target, 8));
}

function isBorrowed(packet: Packet, low: u64, high: u64): bool {
  const owner = neighbors.find(domainOf(packet), low, high);
  return owner != 0 && !isOwner(packet, owner);
}

/** lb may have moved the packet to the domain of a service's member. */
@inline function domainOf(packet: Packet): u32 {
  return packet.flags & FROM_UNDERLAY ? packet.domain : ports.at(packet.port).domain;
}

/** Reports whether the frame comes from the station that has the MAC `owner`. */
@inline function isOwner(packet: Packet, owner: u64): bool {
  return owner == ethernet.source(packet.offset) || ((packet.flags & FROM_UNDERLAY) == 0 && speaksFor(packet, owner));
}

/** A sandbox may use further MACs. A host that forwards packets between sandboxes has accepted none with a forged source from here. */
function speaksFor(packet: Packet, owner: u64): bool {
  const sender = ports.at(packet.port);
  if ((sender.flags & PORT_FLAG_HOST) != 0 && (domains.at(packet.domain).flags & DOMAIN_FLAG_OWN_SOURCES) != 0) return true;
  const place = fdb.find(fdb.keyOf(sender.domain, owner));
  return place !== null && (<u32>place.flags & FDB_FLAG_STATIC) != 0 && place.vtep == 0 && place.port == packet.port;
}
