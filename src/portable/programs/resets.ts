// Keeps track of a program's sockets, so that a fault can reset them (src/faults/resets.ts). That includes the sockets below `fetch`,
// agents and TLS. It also refuses the new connections whose clients such a fault would leave waiting.
import type { Handshake, IsMeant } from "../../faults/resets.ts";
import { formatAddress } from "../../net/address.ts";
import { Connection } from "../../tcp/connection.ts";
import type { Refusal } from "../../tcp/connections.ts";
import { socketError } from "../../tcp/errors.ts";
import { Multihomed } from "../../tcp/multihomed.ts";
import type { Flow } from "../../tcp/segments.ts";
import type { Server } from "../../tcp/server.ts";
import type { Socket } from "../../tcp/socket.ts";
import { reset } from "../relay/splice.ts";

/** Returns the id of the fault that refuses the handshake, if there is one. */
export type Refusing = (handshake: Handshake) => string | undefined;

function handshakeOf({ local, localPort, remote, remotePort }: Flow, isClient: boolean): Handshake {
  return { localAddress: formatAddress(local), localPort, remoteAddress: formatAddress(remote), remotePort, isClient };
}

export class ResettableSockets extends Multihomed {
  readonly #open = new Set<Socket>();
  readonly #refusing: Refusing;

  constructor(refusing: Refusing) {
    super();
    this.#refusing = refusing;
  }

  override connect(...given: Parameters<Multihomed["connect"]>): Connection | Refusal {
    // This chooses the local address. It sends nothing before the next turn.
    const connection = super.connect(...given);
    if (!(connection instanceof Connection)) return connection;
    const fault = this.#refusing(handshakeOf(connection.flow, true));
    if (fault === undefined) return connection;
    connection.remove();
    return { code: "EHOSTUNREACH", reason: `fault ${fault} cuts off the server's answers` };
  }

  override socket(...given: Parameters<Multihomed["socket"]>): Socket {
    const socket = super.socket(...given);
    return socket.on("connect", () => this.#track(socket));
  }

  override listen(...given: Parameters<Multihomed["listen"]>): Server {
    const server = super.listen(...given);
    server.refuses = (flow) => this.#refusing(handshakeOf(flow, false)) !== undefined;
    return server.on("connection", (socket) => this.#track(socket));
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
