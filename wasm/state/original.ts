// How a packet came, for a record of its flow (state/fast-path). Node lb may have translated it: to a member of a service, or from one.
//
//   client ─> VIP      │ TO_MEMBER     the VIP was the destination, by the MAC of all VIPs
//   member ─> client   │ FROM_MEMBER   the member was the source
//   others             │ AS_IT_IS
//
// In the routing mesh, a member may be another host, which leaves the addresses as they are, or a sandbox in another domain.
//
// Nothing has to be remembered in the packet, because the flow's entry (state/flow) has both addresses. So a record says what node lb would
// do with the next packet, and not only what it has done. Only the MAC to which a packet was sent before it changed its domain is lost, so
// lb leaves it in RECEIVERS.
//
// What lb does with a packet depends on the flows of services. `read` reports false if that may change without `takeBack` (balance/taken),
// or with the very packets that the engine wouldn't see:
//
//   - datagrams that a client and a member exchange directly beside a flow to the VIP by the same ports: each of them decides whether the
//     member's next answer is translated
//   - packets whose sender isn't known to have the address: `takeBack` finds flows by it. TCP from outside is found by its gateway
//   - a member's flows to its own service, and everything in the routing mesh but TCP
//
// @ts-nocheck: AssemblyScript's decorators
import { FAST_AS_IT_IS, FAST_FROM_MEMBER, FAST_TO_MEMBER, PORT_FLAG_HOST } from "../shared/abi";
import { RECEIVERS, RECEIVERS_LENGTH } from "../shared/layout";
import { IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import { BALANCED, CROSSED, FROM_UNDERLAY, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as neighbors from "../tables/neighbor";
import * as portTable from "../tables/port";
import * as vips from "../tables/vip";
import * as flows from "./flow";

// What `read` has found.
/** FAST_* */
export let change: u32 = FAST_AS_IT_IS;
/** The address that was replaced. */
export let addressLow: u64 = 0;
export let addressHigh: u64 = 0;
/** The frame's MACs. */
export let receiver: u64 = 0;
export let sender: u64 = 0;
/** The MAC by which the FDB knows the sender. Answers of the routing mesh have that of all VIPs in the frame. */
export let station: u64 = 0;
/** The domain in which the packet came, and those of its member and its VIP. */
export let firstDomain: u32 = 0;
export let memberDomain: u32 = 0;
export let vipDomain: u32 = 0;
/** The member that the packet goes to or comes from, or 0. */
export let backend: u32 = 0;

// The current packet, as it is.
let domain: u32 = 0;
let protocol: u32 = 0;
let ports: u32 = 0;
let sourceLow: u64 = 0;
let sourceHigh: u64 = 0;
let targetLow: u64 = 0;
let targetHigh: u64 = 0;

@unmanaged class Receiver {
  mac: u64;
  flow: u64; // its hash
}

@inline function receiverOf(packet: Packet): Receiver {
  return changetype<Receiver>(<usize>RECEIVERS + <usize>((packet.flow >> 8 & (RECEIVERS_LENGTH / 16 - 1)) << 4));
}

/** Call this before a packet that may change its domain gets another destination MAC. */
@inline export function keepReceiver(packet: Packet): void {
  const kept = receiverOf(packet);
  kept.mac = ethernet.destination(packet.offset);
  kept.flow = packet.flow;
}

/** Reports false if another flow has taken the slot. */
function readReceiver(packet: Packet): bool {
  const kept = receiverOf(packet);
  receiver = kept.mac;
  return kept.flow == <u64>packet.flow;
}

/** Reads plain TCP or UDP, or a ping. Reports false if the engine has to get the flow's next packets, too. */
export function read(packet: Packet): bool {
  const frame: usize = packet.offset;
  change = FAST_AS_IT_IS;
  backend = 0;
  receiver = ethernet.destination(frame);
  station = sender = ethernet.source(frame);
  firstDomain = memberDomain = vipDomain = domain = packet.domain;
  const isChanged = (packet.flags & (BALANCED | CROSSED)) != 0;
  if (domains.at(domain).hadVips == 0) return !isChanged;
  const ip = frame + packet.l3;
  protocol = packet.protocol;
  ports = load<u32>(frame + packet.l4);
  sourceLow = lowOf(ip, SOURCE);
  sourceHigh = highOf(ip, SOURCE);
  targetLow = lowOf(ip, DESTINATION);
  targetHigh = highOf(ip, DESTINATION);
  const isTcp = protocol == <u32>IP_PROTOCOL_TCP;
  if (vips.isGateway(sender) || vips.isGateway(receiver)) {
    return isTcp && (sender == vips.MAC ? readMeshAnswer(packet) : (packet.flags & CROSSED) != 0 && readMeshCall(packet));
  }
  if (!isTcp && protocol != <u32>IP_PROTOCOL_UDP) return !isChanged && sender != vips.MAC;
  if (isChanged) return (packet.flags & (CROSSED | FROM_UNDERLAY)) == 0 && sender != vips.MAC && readCall();
  return sender == vips.MAC ? readAnswer() : readDirect();
}

function readCall(): bool {
  flows.seek(sourceLow, sourceHigh, ports, protocol);
  const flow = flows.ofMember(domain, targetLow, targetHigh);
  if (flow === null || flow.host != 0) return false;
  return (isOwn(sourceLow, sourceHigh, sender) || comesFromOutside(vips.at(flow.vip))) && isCall(flow);
}

/** Reports whether the packet is TCP through a gateway that `takeBack` knows from now on. */
function comesFromOutside(vip: vips.Vip): bool {
  if (protocol != <u32>IP_PROTOCOL_TCP || !isHost(sender) || (vip.entrance != sender && isHost(vip.entrance))) return false;
  vip.entrance = sender;
  return true;
}

/** Reports whether the MAC is this host's, in the domain in which the packet came. */
function isHost(mac: u64): bool {
  const place = fdb.find(fdb.keyOf(firstDomain, mac));
  return place !== null && place.vtep == 0 && (portTable.at(place.port).flags & PORT_FLAG_HOST) != 0;
}

/** Describes a client's packet of the flow. Reports whether all of them are treated alike. */
function isCall(flow: flows.Flow): bool {
  // The answer to a member that calls its own service looks like a call.
  if (!isSteady(flow) || backends.find(flow.vip, sourceLow, sourceHigh) != 0) return false;
  const vip = vips.at(flow.vip);
  change = FAST_TO_MEMBER;
  backend = flow.backend;
  addressLow = vip.addressLow;
  addressHigh = vip.addressHigh;
  receiver = vips.MAC;
  firstDomain = vipDomain = vip.domain;
  return vipDomain == domain || flow.host != 0;
}

/** From a gateway to a member here, or to another host. */
function readMeshCall(packet: Packet): bool {
  const host = vips.hostOf(sender);
  const toMac = receiver;
  flows.seek(sourceLow, sourceHigh, ports, protocol);
  const isHere = (packet.flags & BALANCED) != 0;
  const flow = isHere ? flows.ofMember(domain, targetLow, targetHigh) : flows.ofClient(vips.find(domain, targetLow, targetHigh), host);
  if (host == 0 || flow === null || <u32>flow.host != host || backends.at(flow.backend).mac != toMac || !isCall(flow)) return false;
  return (packet.flags & FROM_UNDERLAY) == 0 || (readReceiver(packet) && vips.isGateway(receiver) && isHost(receiver));
}

/** To a gateway: from a member here, or from another host. */
function readMeshAnswer(packet: Packet): bool {
  const host = vips.hostOf(receiver);
  const flow = answered(host);
  if (host == 0 || flow === null) return false;
  const member = backends.at(flow.backend);
  const came = packet.flags & (BALANCED | CROSSED | FROM_UNDERLAY);
  if (!backends.isHost(member)) return came == CROSSED && readReceiver(packet) && isAnswer(flow);
  change = FAST_FROM_MEMBER;
  backend = flow.backend;
  addressLow = sourceLow;
  addressHigh = sourceHigh;
  station = member.mac;
  return came == FROM_UNDERLAY;
}

function readAnswer(): bool {
  const flow = answered(0);
  return flow !== null && backends.domainOf(backends.at(flow.backend)) == domain && isAnswer(flow);
}

/** The flow that a packet from a VIP belongs to, if all of its packets are treated alike. */
function answered(host: u32): flows.Flow | null {
  const vip = vips.find(domain, sourceLow, sourceHigh);
  flows.seek(targetLow, targetHigh, swapped(ports), protocol);
  const flow = flows.ofClient(vip, host);
  if (flow === null || !isSteady(flow)) return null;
  return flow;
}

/** Describes the packet as the flow's member has sent it. Reports whether its next ones belong to this flow, too. */
function isAnswer(flow: flows.Flow): bool {
  const member = backends.at(flow.backend);
  firstDomain = memberDomain = backends.domainOf(member);
  // A client may call the same member by two services.
  if (flows.ofMember(memberDomain, member.addressLow, member.addressHigh) !== flow) return false;
  if (!isOwn(member.addressLow, member.addressHigh, member.mac)) return false;
  if (protocol != <u32>IP_PROTOCOL_TCP && hasService(member.addressLow, member.addressHigh)) return false;
  change = FAST_FROM_MEMBER;
  backend = flow.backend;
  addressLow = member.addressLow;
  addressHigh = member.addressHigh;
  station = sender = member.mac;
  return true;
}

function readDirect(): bool {
  const isTcp = protocol == <u32>IP_PROTOCOL_TCP;
  if (backends.mayServe(sourceLow, sourceHigh)) {
    flows.seek(targetLow, targetHigh, swapped(ports), protocol);
    if (flows.ofMember(domain, sourceLow, sourceHigh) !== null || !isOwn(sourceLow, sourceHigh, sender)) return false;
  }
  if (isTcp || !backends.mayServe(targetLow, targetHigh)) return true;
  return !hasService(sourceLow, sourceHigh) && isOwn(sourceLow, sourceHigh, sender);
}

/** Reports whether the sender with this address also has a flow to the receiver by a service, over the same ports. */
function hasService(low: u64, high: u64): bool {
  flows.seek(low, high, ports, protocol);
  return flows.ofMember(domain, targetLow, targetHigh) !== null;
}

/** Reports whether all packets of the flow are treated alike. */
function isSteady(flow: flows.Flow): bool {
  return !flows.isDirect(flow) && !flows.hasEnded(flow);
}

@inline function isOwn(low: u64, high: u64, owner: u64): bool {
  return neighbors.find(firstDomain, low, high) == owner;
}
