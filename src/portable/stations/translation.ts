// Replaces an address in an IP packet, as a NAT does, and corrects the checksums (RFC 1624). The packet that an ICMP error quotes gets
// the same change at its other end.
import { complement, sum } from "../../net/internet-checksum.ts";
import { addressAt, type End, ICMP, type Packet, parsePacket, TCP, UDP } from "../../net/packets.ts";

const ICMP_BYTES = 8;
/** Unreachable, time exceeded and parameter problem; in IPv6 also "packet too big". */
const ERRORS = { 4: [3, 11, 12], 6: [1, 2, 3, 4] } as const;
/** Where the protocols have their checksums, if these include the addresses. */
const CHECKSUM_AT: Readonly<Record<number, number>> = { [TCP]: 16, [UDP]: 6, [ICMP[6]]: 2 };

/** `change`: the sum of the new bytes, less that of the old ones. */
function correct(bytes: Buffer, at: number, change: number): void {
  bytes.writeUInt16BE(complement((~bytes.readUInt16BE(at) & 0xffff) + change) || 0xffff, at);
}

function replace(packet: Packet, end: End, address: Buffer): void {
  const { family, protocol, bytes, payload, fragment } = packet;
  const change = complement(sum(addressAt(packet, end))) + sum(address);
  address.copy(addressAt(packet, end));
  if (family === 4) correct(bytes, 10, change);
  const at = CHECKSUM_AT[protocol];
  if (at === undefined || (fragment?.offset ?? 0) !== 0 || at + 2 > payload.length) return;
  // A datagram may have no checksum.
  if (protocol !== UDP || payload.readUInt16BE(at) !== 0) correct(payload, at, change);
}

/** Changes the packet in place. */
export function translate(packet: Packet, end: End, address: Buffer): void {
  const { family, protocol, payload, fragment } = packet;
  replace(packet, end, address);
  if (protocol !== ICMP[family] || fragment !== undefined || !ERRORS[family].some((type) => type === payload[0])) return;
  const quote = payload.subarray(ICMP_BYTES);
  const quoted = parsePacket(family, quote, true);
  if (quoted === undefined) return;
  const before = complement(sum(quote));
  replace(quoted, end === "source" ? "destination" : "source", address);
  correct(payload, 2, before + sum(quote));
}
