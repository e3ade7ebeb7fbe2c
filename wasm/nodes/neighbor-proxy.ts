// neighbor-proxy: answers ARP requests and neighbour solicitations from the control plane's table, so they need not be flooded.
//
// in   ARP and ICMPv6 of local ports, in domains that answer for neighbours or have VIPs
// out  port-output (answers to the sender), l2-forward, lb or firewall (all other frames)
// not  here: requests from a tunnel, which the sender's own host answers
//
// It answers broadcast and multicast requests for an address in the neighbour table. It forwards:
// - unicast requests, which ask whether the owner is alive (RFC 4861 section 7.3, RFC 1122 section 2.3.2.1): only the owner knows
// - gratuitous ARP, and requests for an address that the table assigns to the sender itself
// - probes for duplicates, from 0.0.0.0 or :: (RFC 5227, RFC 4862 section 5.4.3). RFC 4861 section 7.2.8 allows a proxy to answer them. But
//   then an entry that the control plane has not removed yet would take the address from a new endpoint for good. The owner gets the probe
//   and defends its address
// - requests in a VLAN that sandboxes use among themselves: the table is for the untagged network
// - solicitations that are invalid by section 7.1.1: hop limit, code, length, options, checksum
//
// VIPs have no owner but the engine, so it answers unicast requests for them too, and probes for duplicates. In a domain that doesn't
// answer for neighbours, it answers for VIPs only.
//
// The answer has the target's MAC as its source, as if the target had sent it. So bridges on the way learn the right port.
//
// @ts-nocheck: AssemblyScript's decorators
import { DOMAIN_FLAG_PROXY_NEIGHBORS, EVENT_ANSWERED } from "../shared/abi";
import { COUNTER_PROXIED, DROP_PROXY_CONSUMED } from "../shared/counters";
import { NODE_FIREWALL, NODE_L2_FORWARD, NODE_LB, NODE_NEIGHBOR_PROXY, NODE_PORT_OUTPUT } from "../shared/nodes";
import { ETHERTYPE_ARP, ETHERTYPE_IPV6, IP_PROTOCOL_ICMPV6 } from "../shared/protocol";
import * as arp from "../wire/arp";
import * as ethernet from "../wire/ethernet";
import * as icmpv6 from "../wire/icmpv6";
import * as ipv6 from "../wire/ipv6";
import * as ndp from "../wire/ndp";
import * as arena from "../core/arena";
import * as checksum from "../core/checksum";
import { add, drop } from "../core/counters";
import { sendAnswer } from "../core/originate";
import { NEEDS_CHECKSUM, Packet } from "../core/packet";
import * as trace from "../core/trace";
import { clear, forward, packetAt, waiting } from "../core/vector";
import * as domains from "../tables/bridge-domain";
import * as neighbors from "../tables/neighbor";
import * as vips from "../tables/vip";

export function neighborProxy(): void {
  const n = waiting(NODE_NEIGHBOR_PROXY);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_NEIGHBOR_PROXY, i);
    if (answered(packet)) {
      add(COUNTER_PROXIED, 1);
      drop(packet, DROP_PROXY_CONSUMED);
    } else {
      const domain = domains.at(packet.domain);
      forward(domain.limited != 0 ? NODE_FIREWALL : domain.hadVips != 0 ? NODE_LB : NODE_L2_FORWARD, packet);
    }
  }
  clear(NODE_NEIGHBOR_PROXY);
}

@inline function answered(packet: Packet): bool {
  if (!ethernet.isMulticast(packet.offset) && ethernet.destination(packet.offset) != vips.MAC) return false;
  return <u32>packet.ethertype == <u32>ETHERTYPE_ARP ? answeredArp(packet) : answeredSolicitation(packet);
}

function answeredArp(packet: Packet): bool {
  if (<u32>packet.payload != ethernet.LENGTH) return false; // 0: malformed ARP; more: tags
  const question = <usize>packet.offset + ethernet.LENGTH;
  if (!arp.fits(question, packet.length - ethernet.LENGTH) || arp.operation(question) != arp.REQUEST) return false;
  const target = arp.targetIp(question);
  const sender = arp.senderIp(question);
  const mac = neighbors.findIpv4(packet.domain, target);
  if (!answersFor(packet, mac)) return false;
  if ((sender == 0 || sender == target) && mac != vips.MAC) return false;
  const asker = arp.senderMac(question);
  if (mac == asker || mac == ethernet.source(packet.offset)) return false;

  const frame = beginAnswer(packet, arp.LENGTH, mac);
  if (frame == 0) return false;
  arp.write(frame + ethernet.LENGTH, arp.REPLY, mac, target, asker, sender);
  answer(packet, frame, ethernet.LENGTH + arp.LENGTH, mac);
  return true;
}

/** Reports whether requests for an address with this MAC are answered in the packet's domain. */
@inline function answersFor(packet: Packet, mac: u64): bool {
  return mac == vips.MAC || (mac != 0 && (domains.at(packet.domain).flags & DOMAIN_FLAG_PROXY_NEIGHBORS) != 0);
}

function answeredSolicitation(packet: Packet): bool {
  const l3: u32 = packet.l3;
  if (<u32>packet.ethertype != <u32>ETHERTYPE_IPV6 || l3 != ethernet.LENGTH || <u32>packet.l4 != l3 + ipv6.LENGTH) return false;
  const ip = <usize>packet.offset + l3;
  const question = <usize>packet.offset + packet.l4;
  const length = ipv6.payloadLength(ip);
  if (icmpv6.type(question) != ndp.SOLICITATION || icmpv6.code(question) != 0 || length < ndp.LENGTH) return false;
  if (!ndp.optionsFit(question, length)) return false;
  if (ipv6.hopLimit(ip) != ndp.HOP_LIMIT || ipv6.isUnspecified(ipv6.source(ip))) return false;
  const target = ndp.target(question);
  if (ipv6.isMulticast(target)) return false;
  const mac = neighbors.find(packet.domain, load<u64>(target), load<u64>(target, 8));
  if (!answersFor(packet, mac) || mac == ethernet.source(packet.offset)) return false;
  const partial = (packet.flags & NEEDS_CHECKSUM) != 0;
  if (!partial && !checksum.verifies(checksum.pseudoIpv6(ip, IP_PROTOCOL_ICMPV6), question, length, IP_PROTOCOL_ICMPV6)) return false;

  const bytes = ipv6.LENGTH + ndp.ADVERTISEMENT_LENGTH;
  const frame = beginAnswer(packet, bytes, mac);
  if (frame == 0) return false;
  const reply = frame + l3;
  ipv6.write(reply, ndp.ADVERTISEMENT_LENGTH, IP_PROTOCOL_ICMPV6, ndp.HOP_LIMIT);
  v128.store(ipv6.source(reply), v128.load(target));
  v128.store(ipv6.destination(reply), v128.load(ipv6.source(ip)));
  const advertisement = reply + ipv6.LENGTH;
  ndp.writeAdvertisement(advertisement, target, mac);
  const pseudo = checksum.pseudoIpv6(reply, IP_PROTOCOL_ICMPV6) + checksum.swap16(ndp.ADVERTISEMENT_LENGTH);
  ndp.setChecksumRaw(advertisement, checksum.complement(pseudo + checksum.sum(advertisement, ndp.ADVERTISEMENT_LENGTH)));
  answer(packet, frame, l3 + bytes, mac);
  return true;
}

/** Scratch for an answer of `bytes` with its Ethernet header, from `mac` to the sender. The header is written. 0 if there is no room. */
function beginAnswer(packet: Packet, bytes: u32, mac: u64): usize {
  const frame = arena.scratch(ethernet.LENGTH + bytes);
  if (frame == 0) return 0;
  memory.copy(frame, packet.offset, ethernet.LENGTH);
  ethernet.setDestination(frame, ethernet.source(packet.offset));
  ethernet.setSource(frame, mac);
  return frame;
}

function answer(packet: Packet, frame: usize, length: u32, mac: u64): void {
  trace.mark(packet, EVENT_ANSWERED, 0, 0, mac);
  sendAnswer(NODE_PORT_OUTPUT, packet, frame + <usize>packet.l3, length - packet.l3);
}
