// Binds Node's UDP sockets for traffic between hosts, and finds free ports.
import { randomInt } from "node:crypto";
import { createSocket, type Socket, type SocketOptions } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import { exhausted, orNull } from "../../base/errors.ts";
import { isIpv6 } from "../../net/text.ts";
import { wouldSharePort } from "../../system/busy-ports.ts";

/** The system may allow less: Linux lowers it silently, and macOS refuses. */
const BUFFER_BYTES = [4 << 20, 1 << 20];
/** Below the ports that Linux and macOS give to outgoing connections, so none of these takes one that was found free. */
const FREE_PORT_MIN = 20_000;
const FREE_PORT_MAX = 32_767;
const ATTEMPTS = 200;

/** Rejects with Node's error. Later errors are ignored: a datagram that can't be sent is lost, like others in the network. */
export async function bindUdp(address: string, port: number): Promise<Socket> {
  const family = isIpv6(address) ? 6 : 4;
  // Destinations are addresses. The default lookup would delay each datagram by a turn of the event loop.
  const lookup: SocketOptions["lookup"] = (destination, _, done) => done(null, destination, family);
  const socket = createSocket({ type: `udp${family}`, ipv6Only: family === 6, lookup });
  try {
    const listening = once(socket, "listening");
    socket.bind({ address, port, exclusive: true });
    await listening;
  } catch (error) {
    socket.close();
    throw error;
  }
  socket.on("error", () => {});
  BUFFER_BYTES.some((bytes) => orNull(() => socket.setRecvBufferSize(bytes)) !== null);
  BUFFER_BYTES.some((bytes) => orNull(() => socket.setSendBufferSize(bytes)) !== null);
  return socket;
}

/** Returns how many bytes wait to be sent. Deno lacks the method, and so never reports any. */
export const unsentBytesOf = (socket: Partial<Pick<Socket, "getSendQueueSize">>): number => socket.getSendQueueSize?.() ?? 0;

export const closeUdp = (socket: Socket): Promise<void> => new Promise((done) => void socket.close(done));

async function isFreeForTcp(address: string, port: number): Promise<boolean> {
  if (await wouldSharePort([address], port)) return false;
  return await new Promise((resolve) => {
    const server = createServer().once("error", () => resolve(false));
    server.listen({ host: address, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** Binds the UDP port if it is free for TCP too. Null: it isn't. */
export async function bindIfFree(address: string, port: number): Promise<Socket | null> {
  const socket = await bindUdp(address, port).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EADDRINUSE") throw error;
    return null;
  });
  if (socket === null || (await isFreeForTcp(address, port))) return socket;
  await closeUdp(socket);
  return null;
}

/** Binds a UDP port whose number is free for TCP too. */
export async function bindFreePort(address: string): Promise<Socket> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const socket = await bindIfFree(address, randomInt(FREE_PORT_MIN, FREE_PORT_MAX + 1));
    if (socket !== null) return socket;
  }
  throw exhausted(
    `found no free port from ${FREE_PORT_MIN} to ${FREE_PORT_MAX} on ${address}: close other hosts or programs that use them`,
  );
}
