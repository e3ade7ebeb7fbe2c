// Joins sockets and channels. A connection that broke must not look like one that ended.
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import { Channel } from "./wire.ts";

/** Ends a connection so that its other end gets an error. */
export function reset(socket: Socket): void {
  if (socket.destroyed) return;
  // The data of this direction is complete, and must not be cut short by a close that looks orderly.
  if (socket.writableEnded) socket.destroySoon();
  else if (socket.connecting) socket.destroy();
  else socket.resetAndDestroy();
}

/** Joins two connections that both allow half-closes. `sent`: what to send instead of the socket's own data. */
export function splice(socket: Socket, other: Channel | Socket, sent: Readable = socket): void {
  const breakOther = (): unknown => (other instanceof Channel ? other.destroy() : reset(other));
  if (socket.destroyed) return void breakOther();
  socket.on("error", () => {}).once("close", (failed) => (socket.readableEnded && socket.writableEnded && !failed) || breakOther());
  if (other.destroyed) return void reset(socket);
  other.on("error", () => {}).once("close", () => (other.readableEnded && !other.errored && other.writableEnded) || reset(socket));
  sent.pipe(other).pipe(socket);
}
