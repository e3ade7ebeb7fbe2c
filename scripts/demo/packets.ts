// Writes and reads the frames of guest.ts: ARP, IPv4, ICMP, UDP and DHCP. Addresses are text.

export const ICMP = 1;
export const UDP = 17;
const ARP_TYPE = 0x0806;
const IPV4_TYPE = 0x0800;
/** Where the options of a DHCP message start, after its cookie (RFC 2131). */
const OPTIONS = 240;
const COOKIE = 0x63825363;
const DISCOVER = 1;
const OFFER = 2;
const REQUEST = 3;

export interface Sender {
  mac: string;
  address: string;
}

export interface Arp {
  isRequest: boolean;
  senderMac: string;
  sender: string;
  target: string;
}

export interface Packet {
  sourceMac: string;
  source: string;
  destination: string;
  protocol: number;
  content: Buffer;
}

export interface Lease {
  address: string;
  mask: string;
  router: string;
  resolver: string;
  server: string;
  isOffer: boolean;
}

const u16 = (value: number) => Buffer.of(value >> 8, value);
const macBytes = (mac: string) => Buffer.from(mac.replaceAll(":", ""), "hex");
const macText = (bytes: Buffer) => bytes.toString("hex").replace(/..(?!$)/g, "$&:");
const addressBytes = (address: string) => Buffer.from(address.split(".").map(Number));

function checksum(bytes: Buffer) {
  let sum = 0;
  for (let at = 0; at < bytes.length; at += 2) sum += ((bytes[at] ?? 0) << 8) + (bytes[at + 1] ?? 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

export const isSameSubnet = (one: string, other: string, mask: string): boolean =>
  ((addressBytes(one).readInt32BE() ^ addressBytes(other).readInt32BE()) & addressBytes(mask).readInt32BE()) === 0;

/** Returns the frame as a stream socket carries it. */
export const withLength = (frame: Buffer): Buffer => Buffer.concat([u16(frame.length >> 16), u16(frame.length), frame]);

export const arp = ({ mac, address }: Sender, isRequest: boolean, toMac: string, to: string): Buffer =>
  Buffer.concat([
    ...[macBytes(toMac), macBytes(mac), u16(ARP_TYPE)],
    ...[u16(1), u16(IPV4_TYPE), Buffer.of(6, 4), u16(isRequest ? 1 : 2)],
    ...[macBytes(mac), addressBytes(address), isRequest ? Buffer.alloc(6) : macBytes(toMac), addressBytes(to)],
  ]);

export function readArp(frame: Buffer): Arp | null {
  if (frame.readUInt16BE(12) !== ARP_TYPE) return null;
  const senderMac = macText(frame.subarray(22, 28));
  return { isRequest: frame[21] === 1, senderMac, sender: frame.subarray(28, 32).join("."), target: frame.subarray(38, 42).join(".") };
}

export function ipv4({ mac, address }: Sender, toMac: string, to: string, protocol: number, content: Buffer): Buffer {
  const header = Buffer.concat([
    u16(0x4500),
    u16(20 + content.length),
    Buffer.of(0, 0, 0x40, 0, 64, protocol, 0, 0),
    addressBytes(address),
    addressBytes(to),
  ]);
  header.writeUInt16BE(checksum(header), 10);
  return Buffer.concat([macBytes(toMac), macBytes(mac), u16(IPV4_TYPE), header, content]);
}

/** Null also for a header with a wrong checksum. */
export function readIpv4(frame: Buffer): Packet | null {
  if (frame.readUInt16BE(12) !== IPV4_TYPE || frame[14] !== 0x45 || checksum(frame.subarray(14, 34)) !== 0) return null;
  return {
    sourceMac: macText(frame.subarray(6, 12)),
    source: frame.subarray(26, 30).join("."),
    destination: frame.subarray(30, 34).join("."),
    protocol: frame.readUInt8(23),
    content: frame.subarray(34, 14 + frame.readUInt16BE(16)),
  };
}

/** @param rest what follows the checksum */
export function icmp(type: number, rest: Buffer): Buffer {
  const message = Buffer.concat([Buffer.of(type, 0, 0, 0), rest]);
  message.writeUInt16BE(checksum(message), 2);
  return message;
}

/** Without a checksum, which IPv4 allows. */
export const udp = (from: number, to: number, data: Buffer): Buffer =>
  Buffer.concat([u16(from), u16(to), u16(8 + data.length), u16(0), data]);

export const readUdp = ({ protocol, content }: Packet): { from: number; to: number; data: Buffer } | null =>
  protocol === UDP ? { from: content.readUInt16BE(0), to: content.readUInt16BE(2), data: content.subarray(8) } : null;

/** Returns a DHCPDISCOVER, or the DHCPREQUEST for an offer. */
export function dhcpRequest(mac: string, id: number, offer: Lease | null): Buffer {
  const message = Buffer.alloc(OPTIONS);
  message.set([1, 1, 6]);
  message.writeUInt32BE(id, 4);
  macBytes(mac).copy(message, 28);
  message.writeUInt32BE(COOKIE, OPTIONS - 4);
  const chosen = offer === null ? [] : [50, 4, ...addressBytes(offer.address), 54, 4, ...addressBytes(offer.server)];
  return Buffer.concat([message, Buffer.of(53, 1, offer === null ? DISCOVER : REQUEST, 55, 3, 1, 3, 6, ...chosen, 255)]);
}

/** Null: the frame doesn't answer the request with this id. */
export function readLease(frame: Buffer, id: number): Lease | null {
  const packet = readIpv4(frame);
  const datagram = packet && readUdp(packet);
  if (datagram?.to !== 68 || datagram.data.readUInt32BE(4) !== id) return null;
  const { data } = datagram;
  const options = new Map<number, Buffer>();
  for (let at = OPTIONS; data.readUInt8(at) !== 255; at += 2 + data.readUInt8(at + 1))
    options.set(data.readUInt8(at), data.subarray(at + 2, at + 2 + data.readUInt8(at + 1)));
  const addressIn = (code: number) => options.get(code)?.subarray(0, 4).join(".") ?? "";
  return {
    address: data.subarray(16, 20).join("."),
    mask: addressIn(1),
    router: addressIn(3),
    resolver: addressIn(6),
    server: addressIn(54),
    isOffer: options.get(53)?.[0] === OFFER,
  };
}
