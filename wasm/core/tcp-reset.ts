// Ends TCP connections. An ICMP error would not do that, because an established connection survives those (RFC 5461).
//
//   sendReset     answers a segment as a host would that doesn't know the connection (RFC 9293, section 3.10.7.1). The caller drops it
//   composeReset  the same, or a reset that continues to the segment's receiver, as if its sender had ended the connection
//
// in   a SYN, or a segment with an acknowledgement
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as checksum from "./checksum";
import { answerTo, sendAnswer, TTL } from "./originate";
import { Packet } from "./packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "./rewrite";

/** `segment`: the TCP header of the packet. Sends nothing if there is no room: the sender's next segment causes another reset. */
export function sendReset(node: u32, packet: Packet, segment: usize): void {
  const ip = composeReset(packet, segment, true);
  if (ip != 0) sendAnswer(node, packet, ip, lengthOf((<u32>packet.ethertype == <u32>ETHERTYPE_IPV4)));
}

/**
 * Builds the frame for `sendAnswer`. `isAnswer`: it goes to the segment's sender. Returns the position of its IP header, or 0 if there is
 * no room.
 */
export function composeReset(packet: Packet, segment: usize, isAnswer: bool): usize {
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  const length = lengthOf(isIpv4);
  const ip = answerTo(packet, length);
  if (ip == 0) return 0;
  const reset = ip + <usize>(length - tcp.LENGTH);
  if (isAnswer) {
    tcp.writeReset(reset, segment);
  } else {
    const frame = ip - <usize>packet.l3;
    ethernet.setDestination(frame, ethernet.destination(packet.offset));
    ethernet.setSource(frame, ethernet.source(packet.offset));
    tcp.writeEnd(reset, segment);
  }
  const offender = <usize>packet.offset + packet.l3;
  const from = isAnswer ? DESTINATION : SOURCE;
  complete(ip, isIpv4, lowOf(offender, from), highOf(offender, from), lowOf(offender, !from), highOf(offender, !from));
  return ip;
}

/** Length of a segment without options and data, including its IP header. */
@inline export function lengthOf(isIpv4: bool): u32 {
  return (isIpv4 ? ipv4.LENGTH : ipv6.LENGTH) + tcp.LENGTH;
}

/** Writes the IP header of such a segment, and its TCP checksum. Each address is 16 bytes, as loaded. */
export function complete(ip: usize, isIpv4: bool, fromLow: u64, fromHigh: u64, toLow: u64, toHigh: u64): void {
  const length = lengthOf(isIpv4);
  let pseudo: u64;
  if (isIpv4) {
    ipv4.write(ip, length, IP_PROTOCOL_TCP, TTL);
    ipv4.setSource(ip, <u32>(fromHigh >> 32));
    ipv4.setDestination(ip, <u32>(toHigh >> 32));
    ipv4.setChecksumRaw(ip, checksum.complement(checksum.sum(ip, ipv4.LENGTH)));
    pseudo = checksum.pseudoIpv4(ip, IP_PROTOCOL_TCP);
  } else {
    ipv6.write(ip, tcp.LENGTH, IP_PROTOCOL_TCP, TTL);
    store<u64>(ipv6.source(ip), fromLow);
    store<u64>(ipv6.source(ip), fromHigh, 8);
    store<u64>(ipv6.destination(ip), toLow);
    store<u64>(ipv6.destination(ip), toHigh, 8);
    pseudo = checksum.pseudoIpv6(ip, IP_PROTOCOL_TCP);
  }
  const segment = ip + <usize>(length - tcp.LENGTH);
  tcp.setChecksumRaw(segment, checksum.complement(pseudo + checksum.swap16(tcp.LENGTH) + checksum.sum(segment, tcp.LENGTH)));
}
