// A TCP/IP stack with one Ethernet interface, in the calling thread: frames in, frames out, and sockets for programs. It knows nothing of
// the daemon. TCP is smoltcp's (module.ts), and link.ts has the layers below.
//
// Received frames wait until the end of the event loop's turn. Each connection then handles all of its segments at once, and
// acknowledges them together. `receive` therefore never calls `send` or a program's code.
import { type Clock, systemClock, systemTimers, type Timers } from "../base/clock.ts";
import { invalidArgument } from "../base/errors.ts";
import { parseMac } from "../net/mac.ts";
import { type Packet, TCP, UDP } from "../net/packets.ts";
import { Connections } from "./connections.ts";
import { Context } from "./context.ts";
import { checkPort, type Errno, type Place } from "./errors.ts";
import type { Frame } from "./frame.ts";
import { Gateway, type GatewayOptions } from "./gateway.ts";
import { Holds } from "./holds.ts";
import { Link, type Quote, SMALLEST_MTU_BYTES } from "./link.ts";
import { compiledModule } from "./module.ts";
import { type Route, Routes } from "./routes.ts";
import { flowOf } from "./segments.ts";
import { Server } from "./server.ts";
import { Socket } from "./socket.ts";
import type { TcpConnectOptions, TcpListenOptions, TcpSocket, TcpSocketOptions } from "./types.ts";
import { Udp, type UdpOptions, type UdpSocket } from "./udp.ts";

const DEFAULT_MAX_CONNECTIONS = 4096;
/** Further frames of the same turn are dropped. */
const MOST_QUEUED_BYTES = 16 << 20;
/** What a queued frame costs besides its bytes. */
const FRAME_OVERHEAD_BYTES = 128;

export interface StackSettings {
  readonly mtuBytes: number;
  /** With prefix lengths, such as "10.0.0.2/24" and "fe80::2/64". */
  readonly addresses: readonly string[];
  readonly routes: readonly Route[];
}

export interface StackOptions extends StackSettings {
  readonly mac: string;
  /** Gets each frame that the stack sends, and may keep it. */
  send(frame: Frame): void;
  /** Whether `send` takes large TCP segments. */
  readonly hasTso?: boolean | undefined;
  /** For sockets that have no `lookup` of their own. */
  readonly lookup?: TcpSocketOptions["lookup"];
  /** Makes the stack the router of its link, which ends TCP and UDP to any host. */
  readonly gateway?: GatewayOptions | undefined;
  readonly maxConnections?: number | undefined;
  /** The listeners by their ports, if it shares them with other stacks. */
  readonly servers?: Map<number, Server> | undefined;
  /** Is told, for the log, when the module has trapped and the connections have failed. */
  readonly trapped?: ((error: Error) => void) | undefined;
  readonly clock?: Clock | undefined;
  readonly timers?: Timers | undefined;
}

function routesOf({ mtuBytes, addresses, routes }: StackSettings): Routes {
  if (!Number.isInteger(mtuBytes) || mtuBytes < SMALLEST_MTU_BYTES[4] || mtuBytes > 65535) {
    throw invalidArgument(`invalid MTU ${mtuBytes}: use a number from ${SMALLEST_MTU_BYTES[4]} to 65535`);
  }
  return new Routes(addresses, routes);
}

export class Stack {
  readonly #options: StackOptions;
  readonly #link: Link;
  readonly #connections: Connections;
  readonly #udp: Udp;
  readonly #gateway: Gateway | undefined;
  readonly #holds = new Holds();
  readonly #servers: Map<number, Server>;
  readonly #closed = new AbortController();
  /** Turns run there, and not in the context of whoever wakes the stack. */
  readonly #context = new Context();
  #settings: StackSettings;
  #queue: Buffer[] = [];
  #queuedBytes = 0;
  #turn: NodeJS.Immediate | undefined;

  /** Throws UNAVAILABLE if the module hasn't been built, and INVALID_ARGUMENT for wrong settings. */
  constructor(options: StackOptions) {
    compiledModule();
    this.#options = options;
    this.#settings = options;
    this.#servers = options.servers ?? new Map();
    const { clock = systemClock, timers = systemTimers, gateway } = options;
    this.#link = new Link(routesOf(options), options.mtuBytes, {
      mac: Buffer.from(parseMac(options.mac).replaceAll(":", ""), "hex"),
      isRouter: gateway !== undefined,
      hasTso: options.hasTso ?? false,
      clock,
      timers,
      send: (frame) => options.send(frame),
      loopBack: (frame) => this.receive(frame),
      tcp: (packet) => this.#connections.receive(packet),
      udp: (packet) => this.#udp.receive(packet),
      hasSent: (quote) => this.#hasSent(quote),
      refused: (quote, code, reason) => this.#refused(quote, code, reason),
      unreachable: (nextHop) => this.#connections.unreachable(nextHop),
    });
    this.#connections = new Connections({
      link: this.#link,
      holds: this.#holds,
      clock,
      timers,
      maxConnections: options.maxConnections ?? DEFAULT_MAX_CONNECTIONS,
      wake: () => this.#wake(),
      requested: (syn) => this.#requested(syn),
      withdrawn: (reset) => this.#gateway?.withdrawn(reset),
      isListening: (port) => this.#servers.has(port),
      trapped: (error) => options.trapped?.(error),
    });
    this.#udp = new Udp(this.#link, gateway?.datagram);
    this.#gateway = gateway === undefined ? undefined : new Gateway(this.#connections, this.#closed.signal, gateway);
  }

  /** The number of connections, including those that are closing, and the size of the module's memory. */
  get usage(): { readonly connections: number; readonly memoryBytes: number } {
    return { connections: this.#connections.count, memoryBytes: this.#connections.memoryBytes };
  }

  /** For multihomed.ts. */
  get connections(): Connections {
    return this.#connections;
  }

  /** Takes an Ethernet frame, and keeps it without a copy. */
  receive(frame: Frame): void {
    if (this.#closed.signal.aborted || this.#queuedBytes >= MOST_QUEUED_BYTES) return;
    this.#queue.push(frame);
    this.#queuedBytes += frame.length + FRAME_OVERHEAD_BYTES;
    this.#wake();
  }

  /** Replaces some of the settings. Connections that lose their address or route continue if it returns in time. */
  configure(changes: Partial<StackSettings>): void {
    const settings = { ...this.#settings, ...changes };
    this.#link.routes = routesOf(settings);
    this.#link.mtuBytes = settings.mtuBytes;
    this.#settings = settings;
  }

  /** Returns a socket that connects later, as `new net.Socket()` does. */
  socket(options: TcpSocketOptions = {}): TcpSocket {
    return new Socket(this.#connections, this.#closed.signal, { ...options, lookup: options.lookup ?? this.#options.lookup });
  }

  connect(options: TcpConnectOptions): TcpSocket {
    const port = checkPort(options.port, 1);
    return this.socket(options).connect(port, options.address);
  }

  /** Connects from any address. Only for a stack with the option `gateway`. */
  connectFrom(source: string, destination: Place, options: TcpSocketOptions = {}): TcpSocket {
    return this.#gateway!.connect(source, destination, options);
  }

  listen(options: TcpListenOptions): Server {
    return new Server(this.#connections, this.#closed.signal, this.#servers, options, this.#options.lookup);
  }

  /** Throws EADDRINUSE. */
  bindUdp(options: UdpOptions): UdpSocket {
    return this.#udp.bind(options);
  }

  /** Sends a datagram, in fragments if necessary. A gateway may use any source. Throws EADDRNOTAVAIL, ENETUNREACH or EMSGSIZE. */
  sendUdp(source: Place, destination: Place, data: Uint8Array): void {
    this.#udp.send(source, destination, data);
  }

  /** Resolves when the peers have acknowledged all written data, or their connections have ended. `close` doesn't wait for that. */
  drained(): Promise<void> {
    return this.#connections.drained();
  }

  /** Destroys all sockets and servers. Peers get a FIN, or a reset if data is lost. */
  close(): void {
    if (this.#closed.signal.aborted) return;
    this.#closed.abort();
    this.#gateway?.close();
    this.#connections.close();
    this.#udp.close();
    this.#link.close();
    this.#holds.close();
    clearImmediate(this.#turn);
    this.#queue = [];
  }

  #wake(): void {
    if (!this.#closed.signal.aborted) this.#turn ??= this.#context.run(() => setImmediate(() => this.#work()));
  }

  #work(): void {
    this.#turn = undefined;
    const frames = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    try {
      this.#connections.guard(() => {
        for (const frame of frames) if (!this.#closed.signal.aborted) this.#link.receive(frame);
      });
      this.#connections.stepAll();
    } catch (error) {
      // A program's listener has thrown. If the process survives that, so does the stack.
      this.#wake();
      throw error;
    }
  }

  #requested(syn: Packet): void {
    const { local, localPort } = flowOf(syn);
    const server = this.#link.routes.isOwn(local) ? this.#servers.get(localPort) : undefined;
    if (server !== undefined) server.requested(syn, this.#connections);
    else if (this.#gateway !== undefined) this.#gateway.requested(syn);
    else this.#connections.refuse(syn);
  }

  #hasSent({ protocol, flow, seq }: Quote): boolean {
    if (protocol === TCP) return this.#connections.find(flow)?.isInFlight(seq) ?? false;
    return protocol === UDP && this.#link.maySendFrom(flow.local);
  }

  /** As in Linux, an ICMP error ends a handshake, but not an open connection. */
  #refused({ protocol, flow }: Quote, code: Errno, reason: string | undefined): void {
    const connection = protocol === TCP ? this.#connections.find(flow) : undefined;
    if (connection?.isOpen === false) connection.fail(code, reason);
    if (protocol === UDP) this.#udp.refused(flow, code);
  }
}
