// TCP and UDP of an interface in memory, which the kernel would provide on Linux: a stack of src/tcp that has the interface's addresses
// and routes. It is created with the first frame or connection that needs it.
import { orNull } from "../../base/errors.ts";
import type { Config } from "../../config/load.ts";
import { asksForEgress, withoutEgress } from "../../config/portable.ts";
import { type Address, formatAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, parseInterfaceAddress } from "../../net/prefix.ts";
import type { Connections } from "../../tcp/connections.ts";
import type { Place } from "../../tcp/errors.ts";
import type { GatewayOptions } from "../../tcp/gateway.ts";
import { SMALLEST_MTU_BYTES } from "../../tcp/link.ts";
import { compiledModule } from "../../tcp/module.ts";
import { Stack, type StackSettings } from "../../tcp/stack.ts";
import type { TcpSocket, TcpSocketOptions } from "../../tcp/types.ts";

/** Reports whether this build has the TCP module. */
export const hasTcp = (): boolean => orNull(compiledModule) !== null;

/** Returns the settings that this build can follow. Throws UNAVAILABLE if the user has asked for more. */
export function usableConfig(config: Config): Config {
  if (asksForEgress(config)) compiledModule();
  return hasTcp() ? config : withoutEgress(config);
}

/** What answers at an interface. */
export interface Handler extends Pick<GatewayOptions, "connection" | "datagram"> {
  readonly maxConnections?: number;
  /** Reports whether the frame is for the stack. */
  wants(frame: Buffer): boolean;
}

/** What the sockets need of their interface. */
interface Interface extends StackSettings {
  readonly mac: string;
  transmit(frame: Uint8Array): void;
}

interface Running {
  readonly stack: Stack;
  readonly mac: string;
}

export class InterfaceSockets {
  /** Null: the interface has neither TCP nor UDP. Only set this if the module is there. */
  handler: Handler | null = null;
  readonly #interface: Interface;
  #running: Running | undefined;
  #isClosed = false;
  #mostMtuBytes = Infinity;

  constructor(of: Interface) {
    this.#interface = of;
  }

  /** Undefined: it has no stack yet. */
  get connections(): Connections | undefined {
    return this.#running?.stack.connections;
  }

  get #settings(): StackSettings {
    const { addresses, routes, mtuBytes } = this.#interface;
    return { addresses, routes, mtuBytes: Math.max(Math.min(mtuBytes, this.#mostMtuBytes), SMALLEST_MTU_BYTES[4]) };
  }

  #start(): Running {
    if (this.#running !== undefined) return this.#running;
    const { mac } = this.#interface;
    const stack = new Stack({
      ...this.#settings,
      mac,
      maxConnections: this.handler?.maxConnections,
      send: (frame) => this.#interface.transmit(frame),
      // An embedded host logs nothing by default, and its program would only see resets.
      trapped: (error) => process.emitWarning(`the host refuses or ends TCP connections: ${error.message}`, "WeftWarning"),
      gateway: {
        connection: async (request) => (await this.handler?.connection(request)) ?? null,
        datagram: (datagram, refuse) => this.handler?.datagram(datagram, refuse),
      },
    });
    if (this.#isClosed) stack.close();
    this.#running = { stack, mac };
    return this.#running;
  }

  /** Takes each frame that the interface doesn't answer itself. */
  receive(frame: Buffer): void {
    if (this.handler?.wants(frame)) this.#start().stack.receive(frame);
  }

  /** Call this when the interface has changed. */
  follow(): void {
    if (this.#running === undefined) return;
    if (this.#running.mac === this.#interface.mac) {
      this.#running.stack.configure(this.#settings);
      return;
    }
    this.#running.stack.close();
    this.#running = undefined;
  }

  /** For a neighbour whose own link has a smaller MTU. It holds for all neighbours from then on. */
  limitMtu(mtuBytes: number): void {
    this.#mostMtuBytes = Math.min(this.#mostMtuBytes, mtuBytes);
    this.follow();
  }

  /** Corrects a neighbour's MAC. The stack never sees the neighbour's own questions, so it would keep that of an address's last owner. */
  learn(address: Address, mac: Buffer): void {
    this.connections?.link.neighbours.learn(address, mac, false);
  }

  /** Returns the interface's address for this neighbour: one in its subnet, or else one that isn't only valid on the link. */
  sourceFor(neighbour: string): string | undefined {
    const wanted = parseAddress(neighbour);
    const own = this.#interface.addresses.filter((text) => !text.startsWith("fe80:")).map((text) => parseInterfaceAddress(text));
    const found = own.find(({ prefix }) => containsAddress(prefix, wanted)) ?? own.find(({ address }) => address.family === wanted.family);
    return found && formatAddress(found.address);
  }

  /** `source` can be any host's address. */
  connect(source: string, destination: Place, options: TcpSocketOptions): TcpSocket {
    return this.#start().stack.connectFrom(source, destination, options);
  }

  /** Throws as `Stack.sendUdp` does. */
  sendUdp(source: Place, destination: Place, data: Uint8Array): void {
    this.#start().stack.sendUdp(source, destination, data);
  }

  close(): void {
    this.#isClosed = true;
    this.handler = null;
    this.#running?.stack.close();
  }
}
