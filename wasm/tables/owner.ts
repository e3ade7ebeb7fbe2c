// Whether a frame from another host claims an address that a station of this host has. Its sender forges that address then: the control
// plane gives each one to a single station, and withdraws it before another host may have it.
//
// No sandbox can forge the tunnel by which its frames come. Neighbours and pinned MACs say which addresses are here. Those that nobody
// has declared, such as keepalived's, may be anywhere.
//
// A frame claims its IP source, or what it says by ARP or neighbour discovery. Tagged frames are not of the network whose addresses are
// known.
//
// @ts-nocheck: AssemblyScript's decorators
import { FDB_FLAG_STATIC } from "../shared/abi";
import { ETHERTYPE_ARP, ETHERTYPE_IPV4, ETHERTYPE_IPV6, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as arp from "../wire/arp";
import * as ethernet from "../wire/ethernet";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as mapped from "../wire/mapped";
import * as ndp from "../wire/ndp";
import { Packet } from "../core/packet";
import * as fdb from "./fdb";
import * as neighbors from "./neighbor";
import * as vips from "./vip";

const NO_DOMAIN: u32 = 0xffffffff;

// The last address looked up, because frames often arrive in bursts from one sender.
let lastDomain: u32 = NO_DOMAIN;
let lastLow: u64 = 0;
let lastHigh: u64 = 0;
let lastIsHere = false;

/** Starts a vector. Tables change between batches. */
export function start(): void {
  lastDomain = NO_DOMAIN;
}

/** The caller has checked that the frame came from another host. */
export function isForged(packet: Packet): bool {
  const behind = <usize>packet.offset + ethernet.LENGTH;
  const type: u32 = packet.ethertype;
  if (type == <u32>ETHERTYPE_ARP) {
    return <u32>packet.payload == ethernet.LENGTH && isHere(packet.domain, 0, mapped.upperHalf(arp.senderIp(behind)));
  }
  if (<u32>packet.l3 != ethernet.LENGTH) return false;
  if (type == <u32>ETHERTYPE_IPV4) return isHere(packet.domain, 0, mapped.upperHalf(ipv4.source(behind)));
  return type == <u32>ETHERTYPE_IPV6 && (isHere6(packet.domain, ipv6.source(behind)) || advertisesOwn(packet));
}

/** An advertisement names the address separately from its source. */
function advertisesOwn(packet: Packet): bool {
  if (packet.protocol != IP_PROTOCOL_ICMPV6 || packet.l4 == 0) return false;
  const message = <usize>packet.offset + packet.l4;
  if (icmpv6.type(message) != ndp.ADVERTISEMENT || <u32>packet.l4 + ndp.LENGTH > packet.length) return false;
  return isHere6(packet.domain, ndp.target(message));
}

@inline function isHere6(domain: u32, address: usize): bool {
  return isHere(domain, load<u64>(address), load<u64>(address, 8));
}

/** Reports whether a station of this host has the address. */
function isHere(domain: u32, low: u64, high: u64): bool {
  if (domain != lastDomain || high != lastHigh || low != lastLow) {
    lastDomain = domain;
    lastLow = low;
    lastHigh = high;
    lastIsHere = isStation(domain, neighbors.find(domain, low, high));
  }
  return lastIsHere;
}

/** Reports whether a station of this host has the MAC. The gateways of all hosts share one address, but each has its own MAC. */
function isStation(domain: u32, mac: u64): bool {
  if (mac == 0 || vips.isGateway(mac)) return false;
  const entry = fdb.find(fdb.keyOf(domain, mac));
  return entry !== null && entry.vtep == 0 && (entry.flags & FDB_FLAG_STATIC) != 0;
}
