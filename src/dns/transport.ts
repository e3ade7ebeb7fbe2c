// Sends queries to upstream servers. Each query has a new socket, so the kernel chooses its source port at random and an answer is hard to
// forge. The socket is connected, so only the server's datagrams arrive and a closed port is reported.
//
// Sockets in other namespaces come from the addon as descriptors. So do all of the host's if the daemon is in namespaces of its own.
import { createSocket } from "node:dgram";
import { connect, isIPv6, Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { onAbort } from "../base/waiting.ts";
import type { Native } from "../ports/native.ts";
import { LengthReader, lengthFramed } from "./message.ts";
import type { Exchange } from "./upstream.ts";

const DNS_PORT = 53;

export type SocketSource = Pick<Native, "openUdp" | "connectTcp" | "closeFd">;
/** Returns a socket that connects over TCP, or can connect over UDP. */
export type Connect = (protocol: "tcp" | "udp", address: string, port: number) => Promise<number>;

/** Asks from the daemon's own namespace, with Node's sockets. */
export const hostExchange: Exchange = ({ address, port }, bytes, overTcp, ...rest) =>
  (overTcp ? exchangeTcp : exchangeUdp)(withNamedZone(address), null, bytes, ...rest, port);

/** `fromHost` connects from the host's namespace, if the daemon has a different one. */
export function socketExchange(sockets: SocketSource, fromHost: Connect | null = null): Exchange {
  return async ({ address, namespacePath }, bytes, overTcp, timeoutMs, accept, over) => {
    const exchange = overTcp ? exchangeTcp : exchangeUdp;
    if (namespacePath !== null) {
      const opened = overTcp
        ? await sockets.connectTcp(namespacePath, address, DNS_PORT, timeoutMs)
        : await openInside(sockets, namespacePath, isIPv6(address) ? "::" : "0.0.0.0");
      return await exchange(address, opened, bytes, timeoutMs, accept, over);
    }
    if (fromHost === null) return await hostExchange({ address, namespacePath }, bytes, overTcp, timeoutMs, accept, over);
    const connected = await fromHost(overTcp ? "tcp" : "udp", address, DNS_PORT);
    // The socket is bound to the zone's interface, which this namespace doesn't have.
    return await exchange(address.replace(/%.*$/, ""), connected, bytes, timeoutMs, accept, over);
  };
}

/** Converts "fe80::1%2" to "fe80::1%eth0": resolv.conf may contain either, but Node accepts only the name. */
function withNamedZone(address: string): string {
  const [, plain, zone] = /^(.+)%(\d+)$/.exec(address) ?? [];
  if (plain === undefined) return address;
  const found = Object.entries(networkInterfaces()).find(([, all]) => all?.some((one) => "scopeid" in one && one.scopeid === Number(zone)));
  return found === undefined ? address : `${plain}%${found[0]}`;
}

/** Calls `failed` after the timeout, or when another server has answered. */
function limit(address: string, timeoutMs: number, over: AbortSignal, failed: (error: Error) => void): NodeJS.Timeout {
  const stop = (): void => failed(new Error("another server has answered"));
  void onAbort(over, stop);
  return setTimeout(() => failed(new Error(`${address} did not answer within ${timeoutMs} ms`)), timeoutMs);
}

/** `fd`: the socket to use; null: one is opened in the daemon's own namespace. */
async function exchangeUdp(
  address: string,
  fd: number | null,
  bytes: Uint8Array,
  timeoutMs: number,
  accept: (answer: Uint8Array) => boolean,
  over: AbortSignal,
  port: number = DNS_PORT,
): Promise<Uint8Array> {
  const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((answered, failed) => {
      timer = limit(address, timeoutMs, over, failed);
      socket.on("error", failed);
      // Other messages on this port are late or forged answers.
      socket.on("message", (answer) => accept(answer) && answered(answer));
      const send = (): void => {
        socket.connect(port, address, (error?: Error) => (error === undefined ? socket.send(bytes) : failed(error)));
      };
      if (fd === null) send();
      else socket.bind({ fd }, send);
    });
  } finally {
    clearTimeout(timer);
    socket.close();
  }
}

export const openInside = (sockets: SocketSource, namespace: string, address: string): Promise<number> =>
  sockets.openUdp({
    namespace,
    address,
    port: 0,
    gro: false,
    packetInfo: false,
    reusePort: false,
    receiveBufferBytes: 0,
    sendBufferBytes: 0,
  });

export async function exchangeTcp(
  address: string,
  fd: number | null,
  bytes: Uint8Array,
  timeoutMs: number,
  accept: (answer: Uint8Array) => boolean,
  over: AbortSignal,
  port: number = DNS_PORT,
): Promise<Uint8Array> {
  const socket = fd === null ? connect(port, address) : new Socket({ fd });
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((answered, failed) => {
      timer = limit(address, timeoutMs, over, failed);
      socket.on("error", failed);
      socket.on("close", () => failed(new Error(`${address} closed the connection`)));
      const reader = new LengthReader();
      socket.on("data", (chunk: Buffer) => {
        for (const answer of reader.push(chunk)) if (accept(answer)) answered(answer);
      });
      socket.write(lengthFramed(bytes));
    });
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}
