// The TCP connections of a stack, and the instance of the module that has them. Only connections with something to do are visited.
import { OutOfMemory } from "../base/address-space.ts";
import type { Clock, Timers } from "../base/clock.ts";
import { youngCopy } from "../base/young-copy.ts";
import { type Address, sameAddress } from "../net/address.ts";
import { hasValidChecksum, type Packet, replyHeader, TCP } from "../net/packets.ts";
import { Connection, type Surroundings } from "./connection.ts";
import type { Errno } from "./errors.ts";
import type { Frame } from "./frame.ts";
import type { Holds } from "./holds.ts";
import type { Link } from "./link.ts";
import { Instance, Trap } from "./module.ts";
import { choosePort } from "./ports.ts";
import { type Flow, flowOf, keyOfFlow, keyOfPacket, resetFor, TCP_FLAG } from "./segments.ts";

/** WebAssembly's memory never shrinks, so a larger instance ends with its last connection. */
const KEPT_MEMORY_BYTES = 8 << 20;
/** V8 collects all garbage several times before it refuses memory. If each SYN caused that, the process would seem to hang. */
const OUT_OF_MEMORY_PAUSE_MS = 5000;
export const PASSIVE_HANDSHAKE_MS = 30_000;

/** Why no connection could be opened. */
export interface Refusal {
  readonly code: Errno;
  readonly reason?: string | undefined;
}

/** A refusal because of a limit. A peer only gets a reset, so somebody else has to be told. */
export interface LimitRefusal extends Refusal {
  /** The two halves of the reason. */
  readonly cause: string;
  readonly advice: string;
  readonly atMs: number;
}

export const STACK_CLOSED: Refusal = { code: "ECONNABORTED", reason: "the network interface was closed" };

export interface ConnectionsOptions {
  readonly link: Link;
  readonly holds: Holds;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly maxConnections: number;
  /** Asks for a call of `stepAll`. */
  wake(): void;
  /** Gets a valid SYN that belongs to no connection. */
  requested(syn: Packet): void;
  /** Gets each valid reset that belongs to no connection. */
  withdrawn(reset: Packet): void;
  isListening(port: number): boolean;
  trapped(error: Error): void;
}

/** What sockets and servers need: the connections of one stack, or those of several (multihomed.ts). */
export interface Transport extends Pick<Connections, "holds" | "clock" | "timers" | "connect" | "hasRoute" | "hasIpv6" | "isOwn"> {}

export class Connections implements Surroundings {
  readonly link: Link;
  readonly holds: Holds;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly #options: ConnectionsOptions;
  readonly #all = new Map<string, Connection>();
  #due = new Set<Connection>();
  /** The oldest comes first. */
  readonly #inTimeWait = new Set<Connection>();
  readonly #drainWaiters: (() => void)[] = [];
  #instance: Instance | undefined;
  #lastRefusal: LimitRefusal | undefined;
  #isClosed = false;

  constructor(options: ConnectionsOptions) {
    this.link = options.link;
    this.holds = options.holds;
    this.clock = options.clock;
    this.timers = options.timers;
    this.#options = options;
  }

  get count(): number {
    return this.#all.size;
  }

  get memoryBytes(): number {
    return this.#instance?.memoryBytes ?? 0;
  }

  get lastRefusal(): LimitRefusal | undefined {
    return this.#lastRefusal;
  }

  get hasIpv6(): boolean {
    return this.link.routes.hasFamily(6);
  }

  hasRoute(remote: Address): boolean {
    return this.link.routes.sourceFor(remote) !== undefined;
  }

  /** Records that a limit has refused a connection. */
  noteRefusal(code: Errno, cause: string, advice: string): Refusal {
    this.#lastRefusal = { code, reason: `${cause}, so ${advice}`, cause, advice, atMs: this.clock.monotonicMs() };
    return this.#lastRefusal;
  }

  /** Returns the refusal of a further connection, or undefined if there is room for it. */
  checkRoom(): Refusal | undefined {
    const { maxConnections } = this.#options;
    if (this.#all.size - this.#inTimeWait.size < maxConnections) return undefined;
    return this.noteRefusal("EMFILE", `too many connections: ${maxConnections} may be open at a time`, "close some");
  }

  /** Starts the module before the first connection needs it. Throws OutOfMemory. */
  reserveMemory(): Instance {
    this.#instance ??= new Instance();
    if (this.#lastRefusal?.code === "ENOMEM") this.#lastRefusal = undefined;
    return this.#instance;
  }

  isOwn(address: Address): boolean {
    return this.link.routes.isOwn(address);
  }

  /** The caller checks `source`: a gateway may use any. */
  connect(remote: Address, remotePort: number, handshakeMs: number, source?: Address, sourcePort?: number): Connection | Refusal {
    const local = source ?? this.link.routes.sourceFor(remote);
    if (local === undefined || this.link.routes.nextHop(remote) === undefined) return { code: "ENETUNREACH" };
    const isFree = (localPort: number): boolean =>
      !this.#options.isListening(localPort) &&
      !(localPort === remotePort && sameAddress(local, remote)) &&
      this.find({ local, localPort, remote, remotePort }) === undefined;
    if (sourcePort !== undefined && !isFree(sourcePort)) return { code: "EADDRINUSE", reason: `local port ${sourcePort} is in use` };
    const localPort = sourcePort ?? choosePort(isFree);
    if (localPort === undefined) return { code: "EADDRNOTAVAIL", reason: "all local ports are in use: close some connections" };
    return this.#open({ local, localPort, remote, remotePort }, undefined, handshakeMs);
  }

  /** Answers a SYN, with a reset if no connection can be opened. */
  accept(syn: Packet): Connection | Refusal {
    const opened = this.#open(flowOf(syn), syn.payload, PASSIVE_HANDSHAKE_MS);
    if (!(opened instanceof Connection)) this.refuse(syn);
    return opened;
  }

  refuse(packet: Packet): void {
    if (!this.#isClosed) this.link.send(replyHeader(packet, TCP), resetFor(packet.payload));
  }

  find(flow: Flow): Connection | undefined {
    return this.#all.get(keyOfFlow(flow));
  }

  receive(packet: Packet): void {
    const { payload } = packet;
    const flags = payload[13]!;
    const isSyn = (flags & (TCP_FLAG.syn | TCP_FLAG.ack | TCP_FLAG.rst | TCP_FLAG.fin)) === TCP_FLAG.syn;
    const connection = this.#all.get(keyOfPacket(packet));
    if (connection !== undefined && !(isSyn && connection.isInTimeWait)) {
      connection.deliver(payload);
      return;
    }
    const headerBytes = (payload[12]! >> 4) * 4;
    if (headerBytes < 20 || headerBytes > payload.length || payload.readUInt16BE(0) === 0 || payload.readUInt16BE(2) === 0) return;
    const isIntact = (payload as Frame).segmentBytes !== undefined || hasValidChecksum(packet);
    if (!isIntact || !this.link.accepts(packet)) return;
    connection?.remove();
    if (isSyn) this.#options.requested(packet);
    else if (flags & TCP_FLAG.rst) this.#options.withdrawn(packet);
    else this.refuse(packet);
  }

  /** Fails the handshakes that go through this neighbour. Open connections wait for it to return. */
  unreachable(neighbour: Address): void {
    for (const connection of [...this.#all.values()]) {
      const nextHop = connection.isOpen ? undefined : this.link.routes.nextHop(connection.flow.remote);
      if (nextHop !== undefined && sameAddress(nextHop, neighbour)) connection.fail("EHOSTUNREACH");
    }
  }

  /** Fails the connections to these addresses that their peers haven't closed, and returns their number. */
  abortTo(peers: readonly Address[]): number {
    const all = [...this.#all.values()].filter(
      ({ flow, hasPeerFinished }) => !hasPeerFinished && peers.some((peer) => sameAddress(peer, flow.remote)),
    );
    for (const connection of all) connection.fail("ECONNRESET", "the program at the other end is gone");
    return all.length;
  }

  /** Steps the connections that are due. If a program's listener throws, the rest stay due. */
  stepAll(): void {
    const due = this.#due;
    this.#due = youngCopy(due);
    for (const connection of due) {
      if (!this.#due.delete(connection)) continue;
      try {
        this.guard(() => connection.step());
      } catch (error) {
        if (this.find(connection.flow) === connection) this.#due.add(connection);
        throw error;
      }
      if (connection.isInTimeWait && this.find(connection.flow) === connection) this.#inTimeWait.add(connection);
    }
    this.#checkDrained();
  }

  /** Resolves when the peers have acknowledged all written data, or their connections have ended. */
  drained(): Promise<void> {
    const promise = new Promise<void>((resolve) => this.#drainWaiters.push(resolve));
    this.#checkDrained();
    return promise;
  }

  schedule(connection: Connection): void {
    this.#due.add(connection);
    this.#options.wake();
  }

  guard(work: () => void): void {
    const instance = this.#instance;
    try {
      work();
    } catch (error) {
      if (!(error instanceof Trap)) throw error;
      if (instance !== undefined && instance !== this.#instance) return;
      this.#failAll({ code: "ECONNABORTED", reason: error.message });
      this.#options.trapped(error);
    }
  }

  forget(connection: Connection): void {
    this.#all.delete(keyOfFlow(connection.flow));
    this.#due.delete(connection);
    this.#inTimeWait.delete(connection);
    if (this.#instance !== undefined) this.guard(() => connection.free());
    if (this.#all.size === 0 && this.memoryBytes > KEPT_MEMORY_BYTES) this.#instance = undefined;
  }

  remindPeers(): void {
    for (const connection of this.#all.values()) connection.remindPeer();
  }

  /** Sends each peer a last segment, and tells no owner. */
  sayGoodbye(): void {
    this.guard(() => {
      for (const connection of this.#all.values()) connection.sayGoodbye();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.sayGoodbye();
    this.#failAll(STACK_CLOSED);
  }

  #open(flow: Flow, syn: Buffer | undefined, handshakeMs: number): Connection | Refusal {
    if (this.#isClosed) return STACK_CLOSED;
    const last = this.#lastRefusal;
    if (last?.code === "ENOMEM" && this.clock.monotonicMs() - last.atMs < OUT_OF_MEMORY_PAUSE_MS) return last;
    const refusal = this.checkRoom();
    if (refusal !== undefined) return refusal;
    const [oldest] = this.#inTimeWait;
    if (this.#all.size >= this.#options.maxConnections) oldest?.remove();
    let opened: Connection | Refusal = { code: "ENOMEM", reason: "the TCP module can't open a connection" };
    try {
      this.guard(() => {
        opened = new Connection(this, this.reserveMemory(), flow, syn, handshakeMs);
        this.#all.set(keyOfFlow(flow), opened);
      });
    } catch (error) {
      if (!(error instanceof OutOfMemory)) throw error;
      this.#options.trapped(error);
      return this.noteRefusal("ENOMEM", error.shortage, error.advice);
    }
    return opened;
  }

  /** All are removed before any owner is told, because an owner may open the next connection at once. */
  #failAll({ code, reason }: Refusal): void {
    this.#instance = undefined;
    const all = [...this.#all.values()];
    const owners = all.map(({ owner }) => owner);
    for (const connection of all) connection.remove();
    this.#checkDrained();
    for (const owner of owners) owner?.failed(code, reason);
  }

  #checkDrained(): void {
    if (this.#drainWaiters.length === 0 || [...this.#all.values()].some(({ isSending }) => isSending)) return;
    for (const resolve of this.#drainWaiters.splice(0)) resolve();
  }
}
