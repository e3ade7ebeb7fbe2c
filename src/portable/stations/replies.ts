// What an interface answers without any program: ARP requests, neighbour solicitations and pings for its own addresses.
import { ICMP, ICMPV6, icmpFrame, icmpv6Frame, type Packet, readIp } from "../../machines/frames.ts";

export interface Identity {
  readonly mac: Buffer;
  readonly addresses: readonly Buffer[];
}

/** The EtherType, and the header of a request for an IPv4 address on Ethernet (RFC 826). */
const ARP_REQUEST = Buffer.from("08060001080006040001", "hex");
const ARP_REPLY = Buffer.from("08060001080006040002", "hex");
const ARP_FRAME_BYTES = 42;
const ECHO_REQUEST = 8;
const ECHO_REPLY = 0;
const ECHO_REQUEST_V6 = 128;
const ECHO_REPLY_V6 = 129;
const SOLICITATION = 135;
const SOLICITATION_BYTES = 24;
/** The type, and the flags router, solicited and override (RFC 4861 section 4.4). Without the first, a machine drops its routes. */
const ADVERTISEMENT = Buffer.of(136, 0, 0, 0, 0xe0, 0, 0, 0);
/** The same with only the flag override. */
const UNSOLICITED = Buffer.of(136, 0, 0, 0, 0x20, 0, 0, 0);
const TARGET_MAC_OPTION = Buffer.of(2, 1);
const BROADCAST = Buffer.alloc(6, 0xff);
const ALL_NODES = Buffer.from("ff020000000000000000000000000001", "hex");

/** Reports whether the address is one of the interface's. */
export const owns = ({ addresses }: Identity, address: Buffer): boolean => addresses.some((own) => own.equals(address));

/** Returns null for all other frames, whatever their bytes are. */
export function replyTo(frame: Buffer, identity: Identity): Buffer | null {
  if (frame.length >= ARP_FRAME_BYTES && ARP_REQUEST.equals(frame.subarray(12, 22))) return arpReply(frame, identity);
  const packet = readIp(frame);
  if (packet === null || packet.content.length < 8) return null;
  const { protocol, content, source, destination } = packet;
  if (protocol !== (source.length === 4 ? ICMP : ICMPV6)) return null;
  const back = { mac: frame.subarray(6, 12), sourceMac: identity.mac, source: destination, destination: source };
  if (protocol === ICMPV6 && content[0] === SOLICITATION) {
    const target = solicited(packet);
    if (target === null || !owns(identity, target)) return null;
    return icmpv6Frame({ ...back, source: target }, Buffer.concat([ADVERTISEMENT, target, TARGET_MAC_OPTION, identity.mac]));
  }
  if (content[0] !== (protocol === ICMP ? ECHO_REQUEST : ECHO_REQUEST_V6) || !owns(identity, destination)) return null;
  const echo = Buffer.concat([Buffer.of(protocol === ICMP ? ECHO_REPLY : ECHO_REPLY_V6, 0, 0, 0), content.subarray(4)]);
  return protocol === ICMP ? icmpFrame(back, echo) : icmpv6Frame(back, echo);
}

/** Returns an unsolicited answer of ARP or neighbour discovery, to all stations. */
export function announcement(address: Buffer, mac: Buffer): Buffer {
  if (address.length === 4) return Buffer.concat([BROADCAST, mac, ARP_REPLY, mac, address, BROADCAST, address]);
  const addressing = { mac: BROADCAST, sourceMac: mac, source: address, destination: ALL_NODES };
  return icmpv6Frame(addressing, Buffer.concat([UNSOLICITED, address, TARGET_MAC_OPTION, mac]));
}

/** Null: it is malformed, or tests for a duplicate address, which no guest chooses itself. */
function solicited({ content, hopLimit, source }: Packet): Buffer | null {
  const isQuestion = content.length >= SOLICITATION_BYTES && hopLimit === 255 && source.some((byte) => byte !== 0);
  return isQuestion ? content.subarray(8, SOLICITATION_BYTES) : null;
}

function arpReply(frame: Buffer, identity: Identity): Buffer | null {
  const asker = frame.subarray(22, 32);
  const target = frame.subarray(38, 42);
  return owns(identity, target) ? Buffer.concat([asker.subarray(0, 6), identity.mac, ARP_REPLY, identity.mac, target, asker]) : null;
}
