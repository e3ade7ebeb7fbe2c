// DNS for the clients of benchmarks. A library would take more time than the server that is measured.
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";

/** Returns a UDP socket that is connected to a name server. */
export async function connectResolver(address: string): Promise<Socket> {
  const socket = createSocket("udp4");
  socket.connect(53, address);
  await once(socket, "connect");
  return socket;
}

/** Returns a recursive query for a name's IPv4 addresses, without EDNS. */
export function queryFor(name: string, id = 0x1234): Buffer {
  const header = Buffer.of(id >> 8, id & 255, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0);
  const labels = name.split(".").flatMap((label) => [Buffer.of(label.length), Buffer.from(label)]);
  return Buffer.concat([header, ...labels, Buffer.of(0, 0, 1, 0, 1)]);
}

/** Reports whether a response has NOERROR and at least one answer. */
export const hasAnswer = (response: Buffer): boolean => (response.readUInt8(3) & 15) === 0 && response.readUInt16BE(6) > 0;
