// Reads and composes the messages that map addresses to MACs: ARP (RFC 826), and IPv6's solicitations and advertisements (RFC 4861).
import { completeFrame, ETHERNET_BYTES, familyOf, ICMP, type Packet, u16 } from "./packets.ts";

/** The EtherType, and then Ethernet, IPv4 and the lengths of their addresses. */
const ARP_START = Buffer.of(8, 6, 0, 1, 8, 0, 6, 4);
const ARP = { request: 1, reply: 2 } as const;
const SOLICITATION = 135;
const ADVERTISEMENT = 136;
const MAC_OPTION = { source: 1, target: 2 } as const;
const FLAG = { router: 0x80, solicited: 0x40, override: 0x20 } as const;
/** Proves that no router has forwarded the packet. */
const HOP_LIMIT = 255;
const BROADCAST = Buffer.alloc(6, 0xff);
const ALL_NODES = Buffer.from("ff020000000000000000000000000001", "hex");
const SOLICITED_NODES = Buffer.from("ff0200000000000000000001ff", "hex");

export interface NeighbourMessage {
  readonly isQuestion: boolean;
  /** The address that has `senderMac`. A question without one tests whether the target is free. */
  readonly sender: Buffer;
  readonly senderMac: Buffer;
  /** What a question asks for. */
  readonly target: Buffer;
}

export const isUnspecified = (address: Uint8Array): boolean => address.every((byte) => byte === 0);

function macOption(message: Buffer, type: number): Buffer | undefined {
  for (let at = 24; at + 8 <= message.length && message[at + 1] !== 0; at += message[at + 1]! * 8) {
    if (message[at] === type) return message.subarray(at + 2, at + 8);
  }
  return undefined;
}

/** `packet`: the frame's IP packet, if it has one. Returns undefined for all other frames. */
export function readNeighbourMessage(frame: Buffer, packet: Packet | undefined): NeighbourMessage | undefined {
  if (packet === undefined) {
    if (frame.length < ETHERNET_BYTES + 28 || !ARP_START.equals(frame.subarray(12, 20))) return undefined;
    const isQuestion = frame.readUInt16BE(20) === ARP.request;
    return { isQuestion, sender: frame.subarray(28, 32), senderMac: frame.subarray(22, 28), target: frame.subarray(38, 42) };
  }
  const { family, protocol, hopLimit, addresses, payload, fragment } = packet;
  if (family !== 6 || protocol !== ICMP[6] || hopLimit !== HOP_LIMIT || fragment !== undefined || payload.length < 24) return undefined;
  const isQuestion = payload[0] === SOLICITATION;
  if ((!isQuestion && payload[0] !== ADVERTISEMENT) || payload[1] !== 0) return undefined;
  const target = payload.subarray(8, 24);
  const senderMac = macOption(payload, isQuestion ? MAC_OPTION.source : MAC_OPTION.target) ?? frame.subarray(6, 12);
  return { isQuestion, sender: isQuestion ? addresses.subarray(0, 16) : target, senderMac, target };
}

/** A group's MAC follows from its address. */
function discoveryFrame(sourceMac: Buffer, source: Uint8Array, destination: Uint8Array, message: Buffer, mac?: Buffer): Buffer {
  const destinationMac = mac ?? Buffer.of(0x33, 0x33, ...destination.subarray(12));
  return completeFrame({ sourceMac, destinationMac, source, destination, protocol: ICMP[6], hopLimit: HOP_LIMIT }, message);
}

/** Returns the frame that asks who has `target`. */
export function questionFrame(senderMac: Buffer, sender: Uint8Array, target: Uint8Array): Buffer {
  if (familyOf(target) === 4) {
    return Buffer.concat([BROADCAST, senderMac, ARP_START, u16(ARP.request), senderMac, sender, Buffer.alloc(6), target]);
  }
  const option = isUnspecified(sender) ? [] : [MAC_OPTION.source, 1, ...senderMac];
  const message = Buffer.of(SOLICITATION, 0, 0, 0, 0, 0, 0, 0, ...target, ...option);
  return discoveryFrame(senderMac, sender, Buffer.concat([SOLICITED_NODES, target.subarray(13)]), message);
}

/** Returns the frame that says that `mac` has the question's target. Without `isRouter`, a machine drops its routes through there. */
export function answerFrame({ sender, senderMac, target }: NeighbourMessage, mac: Buffer, isRouter: boolean): Buffer {
  if (familyOf(target) === 4) return Buffer.concat([senderMac, mac, ARP_START, u16(ARP.reply), mac, target, senderMac, sender]);
  const isForAll = isUnspecified(sender);
  const flags = FLAG.override | (isRouter ? FLAG.router : 0) | (isForAll ? 0 : FLAG.solicited);
  const message = Buffer.of(ADVERTISEMENT, 0, 0, 0, flags, 0, 0, 0, ...target, MAC_OPTION.target, 1, ...mac);
  return isForAll ? discoveryFrame(mac, target, ALL_NODES, message) : discoveryFrame(mac, target, sender, message, senderMac);
}
