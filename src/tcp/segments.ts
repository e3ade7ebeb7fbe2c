// What the stack reads from TCP's header before smoltcp gets a segment: its flow and its flags.
import { type Address, addressBytes } from "../net/address.ts";
import { destinationOf, type Packet, sourceOf } from "../net/packets.ts";

export const TCP_FLAG = { fin: 1, syn: 2, rst: 4, ack: 16 } as const;

/** The two ends of a connection. */
export interface Flow {
  readonly local: Address;
  readonly localPort: number;
  readonly remote: Address;
  readonly remotePort: number;
}

/** The flow of a received TCP or UDP packet. */
export function flowOf(packet: Packet): Flow {
  const { payload } = packet;
  return {
    local: destinationOf(packet),
    localPort: payload.readUInt16BE(2),
    remote: sourceOf(packet),
    remotePort: payload.readUInt16BE(0),
  };
}

/** Identifies the flow of a received TCP packet without parsing its addresses. */
export const keyOfPacket = ({ addresses, payload }: Packet): string => addresses.toString("latin1") + payload.toString("latin1", 0, 4);

/** Returns what `keyOfPacket` returns for the flow's packets. */
export function keyOfFlow({ local, localPort, remote, remotePort }: Flow): string {
  const ports = [remotePort >> 8, remotePort & 255, localPort >> 8, localPort & 255];
  return String.fromCharCode(...addressBytes(remote), ...addressBytes(local), ...ports);
}

/** Returns the reset that answers a segment without a connection (RFC 9293 section 3.10.7.1). */
export function resetFor(segment: Buffer): Buffer {
  const flags = segment[13]!;
  const reset = Buffer.alloc(20);
  segment.copy(reset, 0, 2, 4);
  segment.copy(reset, 2, 0, 2);
  reset[12] = 0x50;
  if (flags & TCP_FLAG.ack) {
    segment.copy(reset, 4, 8, 12);
    reset[13] = TCP_FLAG.rst;
  } else {
    const length = segment.length - (segment[12]! >> 4) * 4 + (flags & TCP_FLAG.syn ? 1 : 0) + (flags & TCP_FLAG.fin);
    reset.writeUInt32BE((segment.readUInt32BE(4) + length) >>> 0, 8);
    reset[13] = TCP_FLAG.rst | TCP_FLAG.ack;
  }
  return reset;
}
