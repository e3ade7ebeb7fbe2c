// Keeps track of a program's sockets, so that a fault can reset them (src/faults/resets.ts). That includes the sockets below `fetch`,
// agents and TLS.
import type { IsMeant } from "../../faults/resets.ts";
import { socketError } from "../../tcp/errors.ts";
import { Multihomed } from "../../tcp/multihomed.ts";
import type { Server } from "../../tcp/server.ts";
import type { Socket } from "../../tcp/socket.ts";
import { reset } from "../relay/splice.ts";

export class ResettableSockets extends Multihomed {
  readonly #open = new Set<Socket>();

  override socket(...given: Parameters<Multihomed["socket"]>): Socket {
    const socket = super.socket(...given);
    return socket.on("connect", () => this.#track(socket));
  }

  override listen(...given: Parameters<Multihomed["listen"]>): Server {
    return super.listen(...given).on("connection", (socket) => this.#track(socket));
  }

  /** Both ends of each connection that is meant get ECONNRESET. */
  reset(isMeant: IsMeant, reason: string): void {
    for (const socket of [...this.#open]) {
      // Its owner may have removed the listener for "close".
      if (socket.destroyed) {
        this.#open.delete(socket);
        continue;
      }
      const { localAddress, localPort, remoteAddress, remotePort } = socket;
      if (!isMeant({ localAddress: localAddress!, localPort: localPort!, remoteAddress: remoteAddress!, remotePort: remotePort! }))
        continue;
      socket.inContext(() => {
        // A socket that sends a reset gets no error by itself. This one comes before "close".
        process.nextTick(() => socket.emit("error", socketError("read", "ECONNRESET", undefined, reason)));
        reset(socket);
      });
    }
  }

  #track(socket: Socket): void {
    this.#open.add(socket);
    socket.once("close", () => this.#open.delete(socket));
  }
}
