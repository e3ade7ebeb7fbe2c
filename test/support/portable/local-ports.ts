// Servers and clients on the machine's loopback, and two programs between them. All are closed after the test.
import { once } from "node:events";
import net from "node:net";
import type { Duplex } from "node:stream";
import { onTestFinished } from "vitest";
import type { Program } from "../../../src/portable/library/program.ts";
import type { Host } from "../../../src/portable/library.ts";
import { host } from "./hosts.ts";

export const echo = (socket: Duplex): void => void socket.on("error", () => {}).pipe(socket);

export interface LocalServer {
  readonly server: net.Server;
  readonly port: number;
}

export async function localServer(accept: (socket: net.Socket) => void = echo, port = 0, address = "127.0.0.1"): Promise<LocalServer> {
  const server = net.createServer({ allowHalfOpen: true }, accept).listen(port, address);
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return { server, port: (server.address() as net.AddressInfo).port };
}

export function localClient(port: number, address = "127.0.0.1"): net.Socket {
  const socket = net.connect({ port, host: address, allowHalfOpen: true });
  onTestFinished(() => void socket.destroy());
  return socket;
}

/** Sends the text and a FIN. Returns the answer, or the code of the error. */
export const answerOf = (socket: Duplex, text = "hello"): Promise<string> =>
  socket
    .end(text)
    .toArray()
    .then(
      (chunks) => chunks.join(""),
      (error: NodeJS.ErrnoException) => error.code!,
    );

/** Resolves to the code of the socket's error, or to "FIN". */
export const endOf = (socket: Duplex): Promise<string> =>
  new Promise((resolve) => {
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code!));
    socket.on("end", () => resolve("FIN")).resume();
  });

/** Waits for an echo, so the whole path is open and idle afterwards. */
export async function idle<Socket extends Duplex>(socket: Socket): Promise<Socket> {
  socket.write("x");
  await once(socket, "data");
  return socket;
}

/** A host with the programs app and db on the network lab. */
export async function twoPrograms(): Promise<{ api: Host; app: Program; db: Program }> {
  const api = await host();
  await api.network.create({ name: "lab", internal: true, enableIpv6: true });
  const app = await api.createProgram({ name: "app", network: "lab" });
  const db = await api.createProgram({ name: "db", network: "lab" });
  return { api, app, db };
}
