// Finishes what the engine leaves to the kernel when it writes to a TAP: checksums, and splitting merged datagrams. Merged TCP segments
// stay one long segment, which a stack accepts as it is, unless they are to be forwarded.
import * as abi from "../../../wasm/shared/abi.ts";
import { datagramFrame } from "../../machines/frames.ts";
import { complement, sum } from "../../net/internet-checksum.ts";
import { addressAt, completeFrame, type End, type Header, type Packet, packetOf, TCP, UDP_BYTES } from "../../net/packets.ts";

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

const endsOf = (packet: Packet): Pick<Header, End> => ({
  source: addressAt(packet, "source"),
  destination: addressAt(packet, "destination"),
});

function segmentsOf(frame: Buffer, size: number): Buffer[] {
  const packet = packetOf(frame);
  if (packet === undefined || size === 0 || packet.payload.length < TCP_BYTES) return [];
  const { payload, hopLimit, bytes } = packet;
  const macs = { destinationMac: frame.subarray(0, 6), sourceMac: frame.subarray(6, 12) };
  const header = { ...macs, ...endsOf(packet), protocol: TCP, hopLimit, fragmentWord: bytes.readUInt32BE(4) };
  const headerBytes = Math.max((payload[12]! >> 4) * 4, TCP_BYTES);
  const frames: Buffer[] = [];
  for (let at = headerBytes; at < payload.length; at += size) {
    const segment = Buffer.concat([payload.subarray(0, headerBytes), payload.subarray(at, at + size)]);
    segment.writeUInt32BE((payload.readUInt32BE(4) + at - headerBytes) >>> 0, 4);
    if (at + size < payload.length) segment[13]! &= ~FLAGS_OF_LAST;
    frames.push(completeFrame(header, segment.fill(0, 16, 18)));
  }
  return frames;
}

function datagramsOf(frame: Buffer, size: number): Buffer[] {
  const packet = packetOf(frame);
  if (packet === undefined || packet.fragment !== undefined || size === 0 || packet.payload.length < UDP_BYTES) return [];
  const { payload } = packet;
  const addressing = { ...endsOf(packet), mac: frame.subarray(0, 6), sourceMac: frame.subarray(6, 12) };
  const frames: Buffer[] = [];
  for (let at = UDP_BYTES; at < payload.length; at += size)
    frames.push(datagramFrame(addressing, payload.readUInt16BE(0), payload.readUInt16BE(2), payload.subarray(at, at + size)));
  return frames;
}
