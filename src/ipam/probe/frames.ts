// The frames that ask a LAN whether an address is in use, and their answers: ARP probes (RFC 5227 section 2.1.1) and duplicate address
// detection (RFC 4862 section 5.4). Neither has a source address, so they change no station's neighbour cache.
import { type Address, addressBytes, formatAddress } from "../../net/address.ts";
import { complement, sum } from "../../net/internet-checksum.ts";
import { macFromNumber } from "../../net/mac.ts";

const [ARP, IPV6, VLAN] = [0x0806, 0x86dd, 0x8100];
const [ICMPV6, SOLICITATION, ADVERTISEMENT, TARGET_MAC_OPTION] = [58, 135, 136, 2];
/** Ethernet, IPv4, and the lengths of their addresses. */
const ARP_START = Buffer.of(0, 1, 8, 0, 6, 4);
const ARP_REQUEST = 1;
const SOLICITED_NODES = Buffer.from("ff0200000000000000000001ff", "hex");
/** Shows that no router has passed the packet on. */
const HOP_LIMIT = 255;

const u16 = (value: number): Buffer => Buffer.of(value >>> 8, value);

/** `from`: the MAC that gets the answer. `vid` 0: untagged. */
export function probeFrame(address: Address, from: string, vid: number): Buffer {
  const [source, target] = [Buffer.from(from.replaceAll(":", ""), "hex"), addressBytes(address)];
  const frame = (to: Uint8Array, type: number, ...rest: Uint8Array[]): Buffer =>
    Buffer.concat([to, source, ...(vid === 0 ? [] : [u16(VLAN), u16(vid)]), u16(type), ...rest]);
  if (address.family === 4) return frame(Buffer.alloc(6, 0xff), ARP, ARP_START, u16(ARP_REQUEST), source, Buffer.alloc(4 + 6), target);
  const group = Buffer.concat([SOLICITED_NODES, target.subarray(13)]);
  const message = Buffer.concat([Buffer.of(SOLICITATION), Buffer.alloc(7), target]);
  message.writeUInt16BE(complement(sum(group) + message.length + ICMPV6 + sum(message)), 2);
  const header = Buffer.concat([Buffer.of(0x60, 0, 0, 0), u16(message.length), Buffer.of(ICMPV6, HOP_LIMIT), Buffer.alloc(16), group]);
  return frame(Buffer.of(0x33, 0x33, ...group.subarray(12)), IPV6, header, message);
}

export interface Claim {
  readonly address: string;
  readonly mac: string;
  /** Whether the station doesn't have the address yet, but probes for it too. */
  readonly isProbe: boolean;
}

/** `frame`: without a VLAN tag. Null: it claims no address. */
export function readClaim(frame: Buffer): Claim | null {
  const macAt = (at: number): string => macFromNumber(frame.readUIntBE(at, 6));
  if (frame.length >= 42 && frame.readUInt16BE(12) === ARP && frame.subarray(14, 20).equals(ARP_START)) {
    const isProbe = frame.readUInt32BE(28) === 0;
    if (isProbe && frame.readUInt16BE(20) !== ARP_REQUEST) return null;
    return { address: formatAddress({ family: 4, value: BigInt(frame.readUInt32BE(isProbe ? 38 : 28)) }), mac: macAt(22), isProbe };
  }
  if (frame.length < 78 || frame.readUInt16BE(12) !== IPV6) return null;
  if (frame[20] !== ICMPV6 || frame[21] !== HOP_LIMIT || frame[54] !== ADVERTISEMENT) return null;
  const address = formatAddress({ family: 6, value: BigInt(`0x${frame.toString("hex", 62, 78)}`) });
  return { address, mac: macAt(frame.length >= 86 && frame[78] === TARGET_MAC_OPTION ? 80 : 6), isProbe: false };
}
