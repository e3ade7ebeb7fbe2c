// Joins a connection of the host with one of a sandbox. Each direction ends separately and goes as fast as its reader. If one connection
// fails, the other is reset, so that a truncated stream never looks complete.
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import type { TcpSocket } from "../../tcp/types.ts";

/** A machine that is switched off ends no connection, which would keep its socket for ever. */
const KEEP_ALIVE_MS = 300_000;

/** Closes the socket with a reset, in any state. */
export function reset(socket: Socket | TcpSocket): void {
  // Node would wait for the handshake. And libuv refuses a reset while it sends the FIN, after which the socket would stay open.
  const isFinishing = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0;
  if (socket.connecting || socket.destroyed || isFinishing) socket.destroy();
  else socket.resetAndDestroy();
}

function pass(from: Socket | TcpSocket, to: Socket | TcpSocket, sent: Readable = from): void {
  const closed = (): void => {
    if (!from.readableEnded || !from.writableFinished) reset(to);
  };
  from.on("error", () => {}); // "close" follows
  from.setNoDelay(true);
  from.setKeepAlive(true, KEEP_ALIVE_MS);
  sent.pipe(to);
  if (from.destroyed) closed();
  else from.once("close", closed);
}

/** Both must allow half-open connections. `sent`: the outside's data, if that is already being read. */
export function splice(outside: Socket, inside: TcpSocket, sent?: Readable): void {
  pass(outside, inside, sent);
  pass(inside, outside);
}
