// l2-learn: learns from each frame where its sender is.
//
// in   frames from policy, of ports and VTEPs
// out  neighbor-proxy (ARP and ICMPv6 in domains that answer for neighbours), firewall (all else in domains with limited ports), lb (in
//      domains with VIPs), l2-forward
// not  here: ageing, which tables/fdb does by the clock
//
// The whole chunk is learned before any of it is forwarded. So if it has the first frame of a conversation and the answer, the answer is
// already forwarded and not flooded.
//
// A local frame whose source is pinned elsewhere is dropped: it is spoofed, or its endpoint moved without the control plane. From a VTEP it
// passes and is not learned, because during a migration the other host knows first. From an uplink it is a local frame that a switch
// returned. It is marked, and the modes of macvlan decide who gets it (l2-forward, l2-flood).
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_HOST_LISTENS, DOMAIN_FLAG_LEARNING, DOMAIN_FLAG_OWN_SOURCES, DOMAIN_FLAG_PROXY_NEIGHBORS, EVENT_LEARNED, PORT_FLAG_NO_FLOOD,
  PORT_UPLINK,
} from "../shared/abi";
import { DROP_STATIC_MOVED } from "../shared/counters";
import { NODE_FIREWALL, NODE_L2_FORWARD, NODE_L2_LEARN, NODE_LB, NODE_NEIGHBOR_PROXY } from "../shared/nodes";
import { ETHERTYPE_ARP, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import { drop } from "../core/counters";
import { FROM_UNDERLAY, Packet, REFLECTED } from "../core/packet";
import * as trace from "../core/trace";
import { clear, forward, packetAt, waiting } from "../core/vector";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as ports from "../tables/port";

export function l2Learn(): void {
  const n = waiting(NODE_L2_LEARN);
  if (fdb.isLarge() && n > 1) prefetch(n);
  // Frames often arrive in bursts from one sender. Nothing has changed then since the last frame.
  let lastKey: u64 = 0;
  let lastPlace: u32 = 0;
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_L2_LEARN, i);
    const key = fdb.keyOf(packet.domain, ethernet.source(packet.offset));
    const place = (<u32>packet.vtep << 16) | <u32>packet.port;
    if (key != lastKey || place != lastPlace) {
      const result = learn(packet, key);
      if (result == fdb.PINNED && (packet.flags & FROM_UNDERLAY) == 0) {
        if (ports.at(packet.port).kind != PORT_UPLINK) {
          drop(packet, DROP_STATIC_MOVED);
          continue;
        }
        packet.flags |= REFLECTED;
      }
      if (result == fdb.LEARNED) trace.mark(packet, EVENT_LEARNED, packet.port, packet.vtep, key & ethernet.BROADCAST);
      // A refused MAC is retried for each frame, to make the counter count frames.
      lastKey = result == fdb.KNOWN || result == fdb.LEARNED ? key : 0;
      lastPlace = place;
    }
    const domain = domains.at(packet.domain);
    const judged = domain.limited | (domain.flags & (DOMAIN_FLAG_OWN_SOURCES | DOMAIN_FLAG_HOST_LISTENS));
    const next = (domain.hadVips | judged) == 0 ? NODE_L2_FORWARD : judged != 0 ? NODE_FIREWALL : NODE_LB;
    forward(asks(packet, domain) ? NODE_NEIGHBOR_PROXY : next, packet);
  }
  clear(NODE_L2_LEARN);
}

/** A large FDB doesn't fit into the caches, so all entries that the chunk needs are loaded together. */
function prefetch(n: u32): void {
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_L2_LEARN, i);
    fdb.prefetch(fdb.keyOf(packet.domain, ethernet.source(packet.offset)));
    fdb.prefetch(fdb.keyOf(packet.domain, ethernet.destination(packet.offset)));
  }
}

@inline function learn(packet: Packet, key: u64): u32 {
  const learning = (domains.at(packet.domain).flags & DOMAIN_FLAG_LEARNING) != 0;
  const pinnedOnly = packet.vtep == 0 && (ports.at(packet.port).flags & PORT_FLAG_NO_FLOOD) != 0;
  return fdb.learn(key, packet.port, packet.vtep, learning && !pinnedOnly);
}

/** Reports whether the frame may be a request for neighbor-proxy, which only answers local sandboxes. */
@inline function asks(packet: Packet, domain: domains.BridgeDomain): bool {
  if (<u32>packet.ethertype != <u32>ETHERTYPE_ARP && <u32>packet.protocol != <u32>IP_PROTOCOL_ICMPV6) return false;
  return (packet.flags & FROM_UNDERLAY) == 0 && ((domain.flags & DOMAIN_FLAG_PROXY_NEIGHBORS) != 0 || domain.vips != 0);
}
