// The sockets of a program that has any number of NICs, with a stack for each. A connection uses the NIC that has the destination's subnet,
// or else the one with a route. Servers listen on all NICs, also on those that come later.
//
// The stacks share nothing else, so no frame of one network changes the neighbours, the MTU or the connections of another.
import { systemClock, systemTimers, type Timers } from "../base/clock.ts";
import { type Address, sameAddress } from "../net/address.ts";
import type { Connection } from "./connection.ts";
import type { Refusal, Transport } from "./connections.ts";
import { Holds } from "./holds.ts";
import { Server } from "./server.ts";
import { Socket } from "./socket.ts";
import { Stack, type StackOptions } from "./stack.ts";
import type { TcpListenOptions, TcpSocketOptions } from "./types.ts";

/** The hosts of its peers end their connections while a program is away. It has to find out, or it would trust locks that it has lost. */
const REMINDER_MS = 20_000;

export class Multihomed implements Transport {
  readonly holds = new Holds();
  readonly clock = systemClock;
  readonly timers: Timers;
  readonly #stacks = new Set<Stack>();
  readonly #servers = new Map<number, Server>();
  readonly #closed = new AbortController();
  #cancelReminder = (): void => {};

  constructor(timers: Timers = systemTimers) {
    this.timers = timers;
    this.#remindPeers();
  }

  #remindPeers(): void {
    for (const { connections } of this.#stacks) connections.remindPeers();
    this.#cancelReminder = this.timers.after(REMINDER_MS, () => this.#remindPeers());
  }

  get hasIpv6(): boolean {
    return [...this.#stacks].some(({ connections }) => connections.hasIpv6);
  }

  add(options: StackOptions): Stack {
    const stack = new Stack({ ...options, servers: this.#servers });
    this.#stacks.add(stack);
    return stack;
  }

  /** The stack's sockets fail with ECONNABORTED. */
  remove(stack: Stack): void {
    this.#stacks.delete(stack);
    stack.close();
  }

  hasRoute(remote: Address): boolean {
    return this.#stackFor(remote) !== undefined;
  }

  isOwn(address: Address): boolean {
    return [...this.#stacks].some(({ connections }) => connections.isOwn(address));
  }

  connect(remote: Address, remotePort: number, handshakeMs: number, source?: Address, sourcePort?: number): Connection | Refusal {
    const reason = "none of the program's networks has this address or a way out";
    const stack = source === undefined ? this.#stackFor(remote) : [...this.#stacks].find(({ connections }) => connections.isOwn(source));
    return stack?.connections.connect(remote, remotePort, handshakeMs, source, sourcePort) ?? { code: "ENETUNREACH", reason };
  }

  socket(options: TcpSocketOptions): Socket {
    return new Socket(this, this.#closed.signal, options);
  }

  listen(options: TcpListenOptions, lookup?: TcpSocketOptions["lookup"]): Server {
    return new Server(this, this.#closed.signal, this.#servers, options, lookup);
  }

  /** As in `Connections`. */
  abortTo(peers: readonly Address[]): number {
    return [...this.#stacks].reduce((count, { connections }) => count + connections.abortTo(peers), 0);
  }

  /** As in `Stack`. */
  async drained(): Promise<void> {
    await Promise.all([...this.#stacks].map((stack) => stack.drained()));
  }

  /** Destroys all sockets and servers. Open sockets end without an error. */
  close(): void {
    this.#closed.abort();
    this.#cancelReminder();
    for (const stack of this.#stacks) this.remove(stack);
    this.holds.close();
  }

  #stackFor(remote: Address): Stack | undefined {
    const usable = [...this.#stacks].filter(({ connections }) => connections.hasRoute(remote));
    return usable.find(({ connections }) => sameAddress(connections.link.routes.nextHop(remote)!, remote)) ?? usable[0];
  }
}
