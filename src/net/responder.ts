// What a station answers without any program: ARP requests, neighbour solicitations and pings for its own addresses. It keeps no state.
// A program's stack and a portable host's interfaces both answer with it.
import { answerFrame, type NeighbourMessage } from "./neighbour-messages.ts";
import { addressAt, ICMP, IP_HEADER_BYTES, type Packet } from "./packets.ts";

export const ECHO_REQUEST = { 4: 8, 6: 128 } as const;
const ECHO_REPLY = { 4: 0, 6: 129 } as const;

export interface Station {
  readonly mac: Buffer;
  readonly isRouter: boolean;
  has(address: Buffer): boolean;
}

/** Returns the frame that answers a question for one of the station's addresses, and otherwise undefined. */
export const answerNeighbour = (message: NeighbourMessage, station: Station): Buffer | undefined =>
  message.isQuestion && station.has(message.target) ? answerFrame(message, station.mac, station.isRouter) : undefined;

/** Returns the ICMP message that answers a ping of the station, and otherwise undefined. Its checksum is still 0. */
export function answerPing(packet: Packet, station: Station): Buffer | undefined {
  const { family, protocol, payload, fragment } = packet;
  if (protocol !== ICMP[family] || fragment !== undefined || payload.length < 8 || payload[0] !== ECHO_REQUEST[family]) return undefined;
  // Fragments can add up to more than a packet may have.
  const isTooLong = family === 4 && IP_HEADER_BYTES[4] + payload.length > 0xffff;
  if (isTooLong || !station.has(addressAt(packet, "destination"))) return undefined;
  return Buffer.concat([Buffer.of(ECHO_REPLY[family], 0, 0, 0), payload.subarray(4)]);
}
