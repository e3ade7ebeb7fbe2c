// Writes and reads the frames of guest.mjs: ARP, IPv4, ICMP, UDP and DHCP. Addresses are text.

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

/** @typedef {{ mac: string, address: string }} Sender */
/** @typedef {{ sourceMac: string, source: string, destination: string, protocol: number, content: Buffer }} Packet */
/** @typedef {{ address: string, mask: string, router: string, resolver: string, server: string, isOffer: boolean }} Lease */

const u16 = (/** @type {number} */ value) => Buffer.of(value >> 8, value);
const macBytes = (/** @type {string} */ mac) => Buffer.from(mac.replaceAll(":", ""), "hex");
const macText = (/** @type {Buffer} */ bytes) => bytes.toString("hex").replace(/..(?!$)/g, "$&:");
const addressBytes = (/** @type {string} */ address) => Buffer.from(address.split(".").map(Number));

/** @param {Buffer} bytes */
function checksum(bytes) {
  let sum = 0;
  for (let at = 0; at < bytes.length; at += 2) sum += ((bytes[at] ?? 0) << 8) + (bytes[at + 1] ?? 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

/** @param {string} one @param {string} other @param {string} mask */
export const isSameSubnet = (one, other, mask) =>
  ((addressBytes(one).readInt32BE() ^ addressBytes(other).readInt32BE()) & addressBytes(mask).readInt32BE()) === 0;

/** Returns the frame as a stream socket carries it. @param {Buffer} frame */
export const withLength = (frame) => Buffer.concat([u16(frame.length >> 16), u16(frame.length), frame]);

/** @param {Sender} from @param {boolean} isRequest @param {string} toMac @param {string} to */
export const arp = ({ mac, address }, isRequest, toMac, to) =>
  Buffer.concat([
    ...[macBytes(toMac), macBytes(mac), u16(ARP_TYPE)],
    ...[u16(1), u16(IPV4_TYPE), Buffer.of(6, 4), u16(isRequest ? 1 : 2)],
    ...[macBytes(mac), addressBytes(address), isRequest ? Buffer.alloc(6) : macBytes(toMac), addressBytes(to)],
  ]);

/** @param {Buffer} frame */
export function readArp(frame) {
  if (frame.readUInt16BE(12) !== ARP_TYPE) return null;
  const senderMac = macText(frame.subarray(22, 28));
  return { isRequest: frame[21] === 1, senderMac, sender: frame.subarray(28, 32).join("."), target: frame.subarray(38, 42).join(".") };
}

/** @param {Sender} from @param {string} toMac @param {string} to @param {number} protocol @param {Buffer} content */
export function ipv4({ mac, address }, toMac, to, protocol, content) {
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

/** Null also for a header with a wrong checksum. @param {Buffer} frame @returns {Packet | null} */
export function readIpv4(frame) {
  if (frame.readUInt16BE(12) !== IPV4_TYPE || frame[14] !== 0x45 || checksum(frame.subarray(14, 34)) !== 0) return null;
  return {
    sourceMac: macText(frame.subarray(6, 12)),
    source: frame.subarray(26, 30).join("."),
    destination: frame.subarray(30, 34).join("."),
    protocol: frame.readUInt8(23),
    content: frame.subarray(34, 14 + frame.readUInt16BE(16)),
  };
}

/** @param {number} type @param {Buffer} rest what follows the checksum */
export function icmp(type, rest) {
  const message = Buffer.concat([Buffer.of(type, 0, 0, 0), rest]);
  message.writeUInt16BE(checksum(message), 2);
  return message;
}

/** Without a checksum, which IPv4 allows. @param {number} from @param {number} to @param {Buffer} data */
export const udp = (from, to, data) => Buffer.concat([u16(from), u16(to), u16(8 + data.length), u16(0), data]);

/** @param {Packet} packet */
export const readUdp = ({ protocol, content }) =>
  protocol === UDP ? { from: content.readUInt16BE(0), to: content.readUInt16BE(2), data: content.subarray(8) } : null;

/** Returns a DHCPDISCOVER, or the DHCPREQUEST for an offer. @param {string} mac @param {number} id @param {Lease | null} offer */
export function dhcpRequest(mac, id, offer) {
  const message = Buffer.alloc(OPTIONS);
  message.set([1, 1, 6]);
  message.writeUInt32BE(id, 4);
  macBytes(mac).copy(message, 28);
  message.writeUInt32BE(COOKIE, OPTIONS - 4);
  const chosen = offer === null ? [] : [50, 4, ...addressBytes(offer.address), 54, 4, ...addressBytes(offer.server)];
  return Buffer.concat([message, Buffer.of(53, 1, offer === null ? DISCOVER : REQUEST, 55, 3, 1, 3, 6, ...chosen, 255)]);
}

/** Null: the frame doesn't answer the request with this id. @param {Buffer} frame @param {number} id @returns {Lease | null} */
export function readLease(frame, id) {
  const packet = readIpv4(frame);
  const datagram = packet && readUdp(packet);
  if (datagram?.to !== 68 || datagram.data.readUInt32BE(4) !== id) return null;
  const { data } = datagram;
  /** @type {Map<number, Buffer>} */
  const options = new Map();
  for (let at = OPTIONS; data.readUInt8(at) !== 255; at += 2 + data.readUInt8(at + 1))
    options.set(data.readUInt8(at), data.subarray(at + 2, at + 2 + data.readUInt8(at + 1)));
  const addressIn = (/** @type {number} */ code) => options.get(code)?.subarray(0, 4).join(".") ?? "";
  return {
    address: data.subarray(16, 20).join("."),
    mask: addressIn(1),
    router: addressIn(3),
    resolver: addressIn(6),
    server: addressIn(54),
    isOffer: options.get(53)?.[0] === OFFER,
  };
}
