// The virtio-net header in front of a TAP's frames. This file finishes what the engine leaves to the kernel with it: checksums, and
// splitting merged datagrams. Merged TCP segments stay one long segment, which a stack accepts as it is, unless they are to be forwarded.
import * as abi from "../../../wasm/shared/abi.ts";
import { datagramFrame } from "../../machines/frames.ts";
import { complement, sum } from "../../net/internet-checksum.ts";
import {
  addressAt,
  completeFrame,
  type End,
  ETHERNET_BYTES,
  type Header,
  type Packet,
  packetOf,
  TCP,
  UDP_BYTES,
} from "../../net/packets.ts";
import type { Frame } from "../../tcp/frame.ts";

const TCP_BYTES = 20;
/** FIN and PSH. */
const FLAGS_OF_LAST = 0x09;

const TCP_CHECKSUM_AT = 16;

function isLargeTcp(header: Buffer): boolean {
  const type = header[abi.VNET_GSO_TYPE]! & ~abi.VNET_GSO_ECN;
  return type === abi.VNET_GSO_TCPV4 || type === abi.VNET_GSO_TCPV6;
}

/** Writes the header for a frame of a stack, whose IP headers have no options. */
export function writeVnetHeader(memory: Buffer, at: number, frame: Uint8Array & Pick<Frame, "segmentBytes">): void {
  for (let index = 0; index < abi.VNET_HEADER_LENGTH; index++) memory[at + index] = 0;
  if (frame.segmentBytes === undefined) return;
  const isIpv4 = frame[ETHERNET_BYTES]! >> 4 === 4;
  memory[at + abi.VNET_FLAGS] = abi.VNET_FLAG_NEEDS_CHECKSUM;
  memory[at + abi.VNET_GSO_TYPE] = isIpv4 ? abi.VNET_GSO_TCPV4 : abi.VNET_GSO_TCPV6;
  memory.writeUInt16LE(frame.segmentBytes, at + abi.VNET_GSO_SIZE);
  memory.writeUInt16LE(ETHERNET_BYTES + (isIpv4 ? 20 : 40), at + abi.VNET_CHECKSUM_START);
  memory.writeUInt16LE(TCP_CHECKSUM_AT, at + abi.VNET_CHECKSUM_OFFSET);
}

/** Like `plainFrames`, but a large TCP segment is marked as such, and gets no checksum. */
export function largeFrames(bytes: Buffer): Frame[] {
  if (!isLargeTcp(bytes)) return plainFrames(bytes);
  const frame: Frame = bytes.subarray(abi.VNET_HEADER_LENGTH);
  frame.segmentBytes = bytes.readUInt16LE(abi.VNET_GSO_SIZE);
  return [frame];
}

/** `bytes`: a virtio-net header and its frame, which is changed in place. */
export function plainFrames(bytes: Buffer, splitsTcp = false): Buffer[] {
  const frame = bytes.subarray(abi.VNET_HEADER_LENGTH);
  if (isLargeTcp(bytes) && splitsTcp) return segmentsOf(frame, bytes.readUInt16LE(abi.VNET_GSO_SIZE));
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
