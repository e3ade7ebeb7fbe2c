// Reads the frames of a stack, and composes what a router or a firewall would answer.
import { composeFrame, fillChecksum, ICMP, packetOf, replyHeader, TCP } from "../../../src/net/packets.ts";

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
