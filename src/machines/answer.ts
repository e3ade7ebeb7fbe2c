// Answers a virtual machine's frames: bytes in, bytes out. It finds out which of the three services a frame is for.

import { ICMP, packetOf, readDatagram } from "../net/packets.ts";
import { advertisements, SOLICITATION } from "./advertisement.ts";
import { answerDhcpv4, SERVER_PORT as DHCPV4_PORT } from "./dhcpv4.ts";
import { answerDhcpv6, SERVER_PORT as DHCPV6_PORT } from "./dhcpv6.ts";
import { type Lease, type Notice, SERVICE } from "./lease.ts";

/** Returns no frame for anything that isn't answered, whatever the bytes are. */
export function answersTo(frame: Buffer, lease: Lease, notice: Notice): Buffer[] {
  const packet = packetOf(frame);
  if (packet === undefined || packet.fragment !== undefined || !lease.mac.equals(frame.subarray(6, 12))) return [];
  const isForGroup = (frame[0]! & 1) !== 0;
  if (!isForGroup && !SERVICE.mac.equals(frame.subarray(0, 6))) return [];
  const { family, protocol, hopLimit, payload } = packet;
  if (protocol === ICMP[6] && family === 6) {
    const isSolicitation = payload.length >= 8 && payload[0] === SOLICITATION && payload[1] === 0 && hopLimit === 255;
    return isSolicitation ? advertisements(lease) : [];
  }
  const isIpv4 = family === 4;
  const message = readDatagram(packet, isIpv4 ? DHCPV4_PORT : DHCPV6_PORT);
  if (message === undefined) return [];
  const answer = isIpv4 ? answerDhcpv4(message, lease, notice) : answerDhcpv6(message, packet, lease, notice);
  return answer === null ? [] : [answer];
}
