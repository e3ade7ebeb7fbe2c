// Reads the frames of a stack, and composes what a router or a firewall would answer.
import { complement, sum } from "../../../src/net/internet-checksum.ts";
import { addressAt, composeFrame, fillChecksum, ICMP, packetOf, replyHeader, TCP, UDP } from "../../../src/net/packets.ts";

export { packetOf };

/** Returns the frame's TCP segment, if it has one. */
export function segmentOf(frame: Buffer): Buffer | undefined {
  const packet = packetOf(frame);
  return packet?.protocol === TCP ? packet.payload : undefined;
}

/** Returns the ICMP error for a frame. `word`: the four bytes after the checksum. */
export function icmpError(frame: Buffer, type: number, code: number, word = 0): Buffer {
  const packet = packetOf(frame)!;
  const header = replyHeader(packet, ICMP[packet.family]);
  const message = Buffer.concat([Buffer.from([type, code, 0, 0, 0, 0, 0, 0]), frame.subarray(14, packet.family === 4 ? 42 : 128)]);
  message.writeUInt32BE(word, 4);
  fillChecksum(header, message);
  const error = composeFrame(header, message);
  frame.copy(error, 0, 6, 12);
  frame.copy(error, 6, 0, 6);
  frame.copy(error, 12, 12, 14);
  return error;
}

export const tooBig = (frame: Buffer, mtuBytes: number): Buffer =>
  packetOf(frame)!.family === 4 ? icmpError(frame, 3, 4, mtuBytes) : icmpError(frame, 2, 0, mtuBytes);

/** Corrects the checksums of a frame that a test has changed. */
export function repairChecksums(frame: Buffer): void {
  if (frame.length >= 34 && frame[14] === 0x45) frame.fill(0, 24, 26).writeUInt16BE(complement(sum(frame, 14, 20)), 24);
  const packet = packetOf(frame);
  if (packet === undefined || packet.payload.length < (packet.protocol === TCP ? 20 : 8)) return;
  const { protocol, payload } = packet;
  payload.writeUInt16BE(0, { [TCP]: 16, [UDP]: 6 }[protocol] ?? 2);
  fillChecksum({ source: addressAt(packet, "source"), destination: addressAt(packet, "destination"), protocol }, payload);
}
