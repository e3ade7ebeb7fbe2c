// How a packet came, for a record of its flow (state/known). Node lb may have translated it: to a member of a service, or from one.
//
//   client ─> VIP      │ TO_MEMBER     the VIP was the destination, by the MAC of all VIPs
//   member ─> client   │ FROM_MEMBER   the member was the source
//   others             │ AS_IT_IS
//
// Nothing has to be remembered in the packet, because the flow's entry (state/flow) has both addresses. So a record says what node lb would
// do with the next packet, and not only what it has done.
//
// What lb does with a packet depends on the flows of services. `read` reports false if that may change without `takeBack` (balance/taken),
// or with the very packets that the engine wouldn't see:
//
//   - datagrams that a client and a member exchange directly beside a flow to the VIP by the same ports: each of them decides whether the
//     member's next answer is translated
//   - packets whose sender isn't known to have the address: `takeBack` finds flows by it
//   - a member's flows to its own service, and those of the routing mesh
//
// @ts-nocheck: AssemblyScript's decorators
import { KNOWN_AS_IT_IS, KNOWN_FROM_MEMBER, KNOWN_TO_MEMBER } from "../shared/abi";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import { BALANCED, Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE, swapped } from "../core/rewrite";
import * as backends from "../tables/backend";
import * as domains from "../tables/bridge-domain";
import * as neighbors from "../tables/neighbor";
import * as vips from "../tables/vip";
import * as flows from "./flow";

// What `read` has found.
/** KNOWN_* */
export let change: u32 = KNOWN_AS_IT_IS;
/** The address and MAC that were replaced. */
export let addressLow: u64 = 0;
export let addressHigh: u64 = 0;
export let mac: u64 = 0;
/** The sender's MAC. */
export let sender: u64 = 0;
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

/** Reads a plain TCP or UDP packet. Reports false if the engine has to get the flow's next packets, too. */
export function read(packet: Packet): bool {
  const frame: usize = packet.offset;
  change = KNOWN_AS_IT_IS;
  backend = 0;
  sender = ethernet.source(frame);
  domain = packet.domain;
  if (domains.at(domain).hadVips == 0) return true;
  // Between hosts, gateways exchange packets of the routing mesh.
  if (vips.isGateway(sender) || vips.isGateway(ethernet.destination(frame))) return false;
  const ip = frame + packet.l3;
  protocol = packet.protocol;
  ports = load<u32>(frame + packet.l4);
  sourceLow = lowOf(ip, SOURCE);
  sourceHigh = highOf(ip, SOURCE);
  targetLow = lowOf(ip, DESTINATION);
  targetHigh = highOf(ip, DESTINATION);
  if (packet.flags & BALANCED) return sender != vips.MAC && readCall();
  return sender == vips.MAC ? readAnswer() : readDirect();
}

function readCall(): bool {
  flows.seek(sourceLow, sourceHigh, ports, protocol);
  const flow = flows.ofMember(domain, targetLow, targetHigh);
  if (flow === null || !isSteady(flow) || !isOwn(sourceLow, sourceHigh, sender)) return false;
  // The answer to a member that calls its own service looks like a call.
  if (backends.find(flow.vip, sourceLow, sourceHigh) != 0) return false;
  const vip = vips.at(flow.vip);
  change = KNOWN_TO_MEMBER;
  backend = flow.backend;
  addressLow = vip.addressLow;
  addressHigh = vip.addressHigh;
  mac = vips.MAC;
  return true;
}

function readAnswer(): bool {
  const vip = vips.find(domain, sourceLow, sourceHigh);
  if (vip == 0) return false;
  flows.seek(targetLow, targetHigh, swapped(ports), protocol);
  const flow = flows.ofClient(vip, 0);
  if (flow === null || !isSteady(flow)) return false;
  const member = backends.at(flow.backend);
  // A client may call the same member by two services.
  if (flows.ofMember(domain, member.addressLow, member.addressHigh) !== flow) return false;
  if (!isOwn(member.addressLow, member.addressHigh, member.mac)) return false;
  if (protocol != <u32>IP_PROTOCOL_TCP && hasService(member.addressLow, member.addressHigh)) return false;
  change = KNOWN_FROM_MEMBER;
  backend = flow.backend;
  addressLow = member.addressLow;
  addressHigh = member.addressHigh;
  mac = member.mac;
  sender = mac;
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
  return flow.host == 0 && !flows.isDirect(flow) && !flows.hasEnded(flow);
}

@inline function isOwn(low: u64, high: u64, owner: u64): bool {
  return neighbors.find(domain, low, high) == owner;
}
