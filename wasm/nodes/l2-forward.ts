// l2-forward: sends known unicast to the port or VTEP that the FDB has. Other frames are flooded, or go to the uplink if there is one: all
// local stations of a macvlan are pinned, so an unknown one is outside.
//
// in   all frames of the chunk, after l2-learn has seen them
// out  gro (local ports), vxlan-encap (VTEPs), packet-output (the uplink), flood-queue
// not  here: learning, and the MTU, which policy checks
//
// Of frames from other hosts, those with an address of this host's own sandboxes are dropped if they would mislead their receiver
// (tables/owner). Sandboxes get packets with such addresses, because their sender may route or balance: then the address is that of the
// client.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  EVENT_FDB_HIT, EVENT_FDB_MISS, EVENT_TO_PORT, EVENT_TO_VTEP, PORT_FLAG_HOST, PORT_FLAG_ISOLATED, PORT_FLAG_PRIVATE, PORT_FLAG_VEPA,
  PORT_NONE, PORT_TAP, PORT_UPLINK,
} from "../shared/abi";
import {
  DROP_HAIRPIN, DROP_ISOLATED, DROP_MACVLAN_MODE, DROP_PORT_DOWN, DROP_SOURCE_FORGED, DROP_SPLIT_HORIZON, DROP_VTEP_UNKNOWN,
} from "../shared/counters";
import { NODE_FLOOD_QUEUE, NODE_GRO, NODE_L2_FORWARD, NODE_PACKET_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import { ETHERTYPE_ARP, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import { isNeighborDiscovery } from "../core/classify";
import { drop } from "../core/counters";
import { BALANCED, CROSSED, FROM_UNDERLAY, Packet, REFLECTED, TRACED } from "../core/packet";
import * as trace from "../core/trace";
import { follower } from "../core/train";
import { clear, packetAt, send, waiting } from "../core/vector";
import * as watch from "../core/watch";
import * as links from "../firewall/links";
import * as domains from "../tables/bridge-domain";
import * as faults from "../tables/fault";
import * as fdb from "../tables/fdb";
import * as owners from "../tables/owner";
import * as ports from "../tables/port";
import * as vteps from "../tables/vtep";

const MODES: u32 = PORT_FLAG_VEPA | PORT_FLAG_PRIVATE;

export function l2Forward(): void {
  const n = waiting(NODE_L2_FORWARD);
  // Frames often arrive in bursts for one receiver, so its entry is kept.
  let lastKey: u64 = 0;
  let entry: fdb.FdbEntry | null = null;
  owners.start();
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_L2_FORWARD, i);
    const frame: usize = packet.offset;
    if (ethernet.isMulticast(frame)) {
      if ((packet.flags & FROM_UNDERLAY) != 0 && owners.isForged(packet)) drop(packet, DROP_SOURCE_FORGED);
      else sendAll(NODE_FLOOD_QUEUE, packet);
      continue;
    }
    const key = fdb.keyOf(packet.domain, ethernet.destination(frame));
    if (key != lastKey) {
      entry = fdb.find(key);
      if (entry !== null && fdb.hasOrphans() && fdb.isOrphan(entry)) entry = null;
      lastKey = key;
    }
    if (entry === null) {
      trace.mark(packet, EVENT_FDB_MISS, 0, 0, key & ethernet.BROADCAST);
      if (packet.flags & CROSSED) {
        drop(packet, DROP_PORT_DOWN);
        continue;
      }
      const uplink = domains.at(packet.domain).uplink;
      if (uplink != 0 && uplink - 1 != <u32>packet.port) toUplink(packet, uplink - 1);
      else sendAll(NODE_FLOOD_QUEUE, packet);
      continue;
    }
    if (packet.flags & TRACED) trace.mark(packet, EVENT_FDB_HIT, entry.port, entry.vtep, key & ethernet.BROADCAST);
    if (entry.vtep != 0) toVtep(packet, entry.vtep);
    else toPort(packet, entry.port);
  }
  clear(NODE_L2_FORWARD);
}

/** Sends the packet and its followers to `node`. From there, each travels separately. */
@inline function sendAll(node: u32, packet: Packet): void {
  const followers: u32 = packet.followers;
  packet.followers = 0;
  send(node, packet);
  for (let n: u32 = 1; n <= followers; n++) send(node, follower(packet, n));
}

@inline function toVtep(packet: Packet, vtep: u32): void {
  if (packet.flags & FROM_UNDERLAY) {
    drop(packet, DROP_SPLIT_HORIZON);
  } else if (vteps.at(vtep).used == 0) {
    drop(packet, DROP_VTEP_UNKNOWN);
  } else {
    packet.toVtep = <u16>vtep;
    trace.mark(packet, EVENT_TO_VTEP, vtep, domains.at(packet.domain).vni, 0);
    sendAll(NODE_VXLAN_ENCAP, packet);
  }
}

@inline function toPort(packet: Packet, port: u32): void {
  const target = ports.at(port);
  if (packet.port == <u16>port && (packet.flags & BALANCED) == 0) {
    drop(packet, DROP_HAIRPIN);
  } else if (target.kind == PORT_NONE || target.domain != packet.domain) {
    // The port of a pinned entry may be gone, or belong to another network. The frame must not get there.
    drop(packet, DROP_PORT_DOWN);
  } else if ((packet.flags & FROM_UNDERLAY) != 0 && isBelieved(packet, target) && owners.isForged(packet)) {
    drop(packet, DROP_SOURCE_FORGED);
  } else if ((target.flags & ports.at(packet.port).flags & PORT_FLAG_ISOLATED) != 0 && !links.mayPass(packet, port)) {
    drop(packet, DROP_ISOLATED);
  } else if (((target.flags | ports.at(packet.port).flags) & MODES) != 0 && ports.at(packet.port).kind != PORT_UPLINK) {
    const uplink = domains.at(packet.domain).uplink;
    if (uplink != 0) toUplink(packet, uplink - 1);
    else drop(packet, DROP_MACVLAN_MODE);
  } else if ((packet.flags & REFLECTED) != 0 && !mayReturn(packet, port)) {
    drop(packet, DROP_MACVLAN_MODE);
  } else {
    packet.toPort = <u16>port;
    trace.mark(packet, EVENT_TO_PORT, port, 0, 0);
    // Faults and watches look at each packet.
    if (target.kind == PORT_TAP && !faults.armed() && !watch.armed()) send(NODE_GRO, packet);
    else sendAll(NODE_GRO, packet);
  }
}

@inline function toUplink(packet: Packet, uplink: u32): void {
  packet.toPort = <u16>uplink;
  trace.mark(packet, EVENT_TO_PORT, uplink, 0, 0);
  sendAll(NODE_PACKET_OUTPUT, packet);
}

/** Reports whether the receiver relies on the sender's address. The host does, and so do stations that learn addresses from frames. */
@inline function isBelieved(packet: Packet, target: ports.Port): bool {
  if ((target.flags & PORT_FLAG_HOST) != 0 || <u32>packet.ethertype == <u32>ETHERTYPE_ARP) return true;
  return <u32>packet.protocol == <u32>IP_PROTOCOL_ICMPV6 && isNeighborDiscovery(packet);
}

/** Reports whether `port` may receive a local station's frame that came back from outside. */
function mayReturn(packet: Packet, port: u32): bool {
  const source = fdb.find(fdb.keyOf(packet.domain, ethernet.source(packet.offset)));
  if (source === null || <u32>source.port == port) return false;
  return ((ports.at(source.port).flags | ports.at(port).flags) & PORT_FLAG_PRIVATE) == 0;
}
