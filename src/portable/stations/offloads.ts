// Finishes what the engine leaves to the kernel when it writes to a TAP: checksums, and splitting merged datagrams. Merged TCP segments
// stay one long segment, which their receiver accepts as it is.
import * as abi from "../../../wasm/shared/abi.ts";
import { datagramFrame, readIp } from "../../machines/frames.ts";
import { complement, sum } from "../../net/internet-checksum.ts";

const UDP_BYTES = 8;

/** `bytes`: a virtio-net header and its frame, which is changed in place. */
export function plainFrames(bytes: Buffer): Buffer[] {
  const frame = bytes.subarray(abi.VNET_HEADER_LENGTH);
  if (bytes[abi.VNET_GSO_TYPE] === abi.VNET_GSO_UDP_L4) return datagramsOf(frame, bytes.readUInt16LE(abi.VNET_GSO_SIZE));
  if ((bytes[abi.VNET_FLAGS]! & abi.VNET_FLAG_NEEDS_CHECKSUM) === 0) return [frame];
  const start = bytes.readUInt16LE(abi.VNET_CHECKSUM_START);
  const field = start + bytes.readUInt16LE(abi.VNET_CHECKSUM_OFFSET);
  if (field + 2 > frame.length) return [];
  // The field contains the sum of the pseudo-header.
  frame.writeUInt16BE(complement(sum(frame, start)) || 0xffff, field);
  return [frame];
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
