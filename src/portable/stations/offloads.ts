// Finishes what the engine leaves to the kernel when it writes to a TAP: checksums, and splitting merged datagrams. Merged TCP segments
// stay one long segment, which a stack accepts as it is, unless they are to be forwarded.
import * as abi from "../../../wasm/shared/abi.ts";
import { datagramFrame, readIp } from "../../machines/frames.ts";
import { complement, sum } from "../../net/internet-checksum.ts";
import {
  composeFrame,
  destinationOf,
  ETHER_TYPE,
  ETHERNET_BYTES,
  fillChecksum,
  type Packet,
  parsePacket,
  sourceOf,
  TCP,
} from "../../tcp/packets.ts";

const UDP_BYTES = 8;
const TCP_BYTES = 20;
/** FIN and PSH. */
const FLAGS_OF_LAST = 0x09;

/** `bytes`: a virtio-net header and its frame, which is changed in place. */
export function plainFrames(bytes: Buffer, splitsTcp = false): Buffer[] {
  const frame = bytes.subarray(abi.VNET_HEADER_LENGTH);
  const isTcp = [abi.VNET_GSO_TCPV4, abi.VNET_GSO_TCPV6].includes(bytes[abi.VNET_GSO_TYPE]! & ~abi.VNET_GSO_ECN);
  if (isTcp && splitsTcp) return segmentsOf(frame, bytes.readUInt16LE(abi.VNET_GSO_SIZE));
  if (bytes[abi.VNET_GSO_TYPE] === abi.VNET_GSO_UDP_L4) return datagramsOf(frame, bytes.readUInt16LE(abi.VNET_GSO_SIZE));
  if ((bytes[abi.VNET_FLAGS]! & abi.VNET_FLAG_NEEDS_CHECKSUM) === 0) return [frame];
  const start = bytes.readUInt16LE(abi.VNET_CHECKSUM_START);
  const field = start + bytes.readUInt16LE(abi.VNET_CHECKSUM_OFFSET);
  if (field + 2 > frame.length) return [];
  // The field contains the sum of the pseudo-header.
  frame.writeUInt16BE(complement(sum(frame, start)) || 0xffff, field);
  return [frame];
}

/** Returns the IP packet of a frame, as a view of its bytes. Undefined: it has none, or a malformed one. */
export function packetOf(frame: Buffer): Packet | undefined {
  const type = frame.length < ETHERNET_BYTES ? 0 : frame.readUInt16BE(12);
  if (type !== ETHER_TYPE[4] && type !== ETHER_TYPE[6]) return undefined;
  return parsePacket(type === ETHER_TYPE[4] ? 4 : 6, frame.subarray(ETHERNET_BYTES));
}

function segmentsOf(frame: Buffer, size: number): Buffer[] {
  const packet = packetOf(frame);
  if (packet === undefined || size === 0 || packet.payload.length < TCP_BYTES) return [];
  const { family, payload, hopLimit } = packet;
  const header = { source: sourceOf(packet), destination: destinationOf(packet), protocol: TCP, hopLimit };
  const headerBytes = Math.max((payload[12]! >> 4) * 4, TCP_BYTES);
  const frames: Buffer[] = [];
  for (let at = headerBytes; at < payload.length; at += size) {
    const segment = Buffer.concat([payload.subarray(0, headerBytes), payload.subarray(at, at + size)]);
    segment.writeUInt32BE((payload.readUInt32BE(4) + at - headerBytes) >>> 0, 4);
    if (at + size < payload.length) segment[13]! &= ~FLAGS_OF_LAST;
    fillChecksum(header, segment.fill(0, 16, 18));
    const next = composeFrame(header, segment, family === 4 ? packet.bytes.readUInt32BE(4) : 0);
    frame.copy(next, 0, 0, ETHERNET_BYTES);
    frames.push(next);
  }
  return frames;
}

function datagramsOf(frame: Buffer, size: number): Buffer[] {
  const packet = readIp(frame);
  if (packet === null || size === 0 || packet.content.length < UDP_BYTES) return [];
  const { source, destination, content } = packet;
  const addressing = { mac: frame.subarray(0, 6), sourceMac: frame.subarray(6, 12), source, destination };
  const frames: Buffer[] = [];
  for (let at = UDP_BYTES; at < content.length; at += size)
    frames.push(datagramFrame(addressing, content.readUInt16BE(0), content.readUInt16BE(2), content.subarray(at, at + size)));
  return frames;
}
