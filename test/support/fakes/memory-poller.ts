// A poller in memory, with the contract of the addon's (src/ports/poller.ts): it reads frames from arrays and writes them to arrays instead
// of descriptors. A whole shard runs over it in one thread, without root. A test sees every frame that leaves, and can refuse any of them.
//
// All ports use the framing of TAPs, in which a virtio-net header precedes each frame. An underlay port takes datagrams with their sender.

import type { Poller, PollerLayout, PollerStats } from "../../../src/ports/native.ts";
import * as abi from "../../../wasm/shared/abi.ts";

export interface Arrival {
  readonly port: number;
  readonly bytes: Uint8Array;
  /** The sender of a datagram: 16 bytes of address and the UDP port. */
  readonly sender?: { readonly address: Uint8Array; readonly port: number };
  /** The local address that received a datagram, 16 bytes. */
  readonly local?: Uint8Array;
  /** The size of each datagram, as UDP_GRO reports it, when `bytes` holds several. */
  readonly segment?: number;
  /** The VLAN tag that the kernel removed from a frame of a packet port. */
  readonly tag?: { readonly tci: number; readonly service?: boolean };
}

export interface Departure {
  readonly port: number;
  readonly bytes: Uint8Array;
  readonly socket: number;
  readonly segment: number;
  /** The destination of a datagram: 16 bytes of address and the UDP port. */
  readonly destination: { readonly address: Uint8Array; readonly port: number } | null;
}

const ALIGNMENT = 64;
/** The errno that the addon sets for frames to an unknown port. */
const ENXIO = 6;

export class MemoryPoller implements Poller {
  readonly wakeFd = -1;
  /** Frames sent so far, in order. Tests read and empty it. */
  readonly sent: Departure[] = [];
  /** Ports for which `rest` was called, in order. */
  readonly rested: number[] = [];
  /** Ports on which sending fails, with the errno. */
  readonly refusing = new Map<number, number>();
  readonly #arrivals: Arrival[] = [];
  readonly #fds = new Map<number, number[]>();
  readonly #failed: { port: number; error: string }[] = [];
  #memory: Uint8Array = new Uint8Array(0);
  #view: DataView = new DataView(new ArrayBuffer(0));
  #layout: PollerLayout | undefined;
  #woken = false;
  #polls = 0;
  #wakes = 0;
  #receiveCalls = 0;
  #sendCalls = 0;
  #spinUs = 0;

  attach(memory: Uint8Array, layout: PollerLayout): void {
    this.#memory = memory;
    this.#view = new DataView(memory.buffer, memory.byteOffset, memory.byteLength);
    this.#layout = layout;
  }

  addTap(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  setVeth(): void {}
  writeHeartbeats(): void {}

  addPacket(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  addMachine(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  addQuiet(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  addSender(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  addHandover(port: number, fd: number): void {
    this.#fds.set(port, [fd]);
  }

  addUdp(port: number, fds: number[]): void {
    this.#fds.set(port, [...fds]);
  }

  remove(port: number): Promise<void> {
    if (this.#fds.has(port)) this.release(port);
    return Promise.resolve();
  }

  release(port: number): void {
    if (!this.#fds.delete(port)) throw new Error(`release: port ${port} is not polled`);
  }

  cpuMs(): number {
    return 0;
  }

  rest(port: number): void {
    this.rested.push(port);
  }

  releaseDelayed(): void {}
  cutEqualTrains(): void {}

  setDelayedBytes(): void {}

  /** Frames for unknown ports are lost, as in a queue without a reader. */
  deliver(arrival: Arrival): void {
    this.#arrivals.push(arrival);
  }

  wake(): void {
    this.#woken = true;
    this.#wakes++;
  }

  /** Makes `failed` report the port. */
  fail(port: number, error: string): void {
    this.#failed.push({ port, error });
  }

  poll(_timeoutMs: number): number {
    const layout = this.#layout;
    if (layout === undefined) throw new Error("poll before attach");
    this.#polls++;
    let count = 0;
    let at = layout.arena;
    const end = layout.arena + layout.arenaBytes - layout.tailroomBytes;
    while (this.#arrivals.length > 0 && count < layout.rxRingCount) {
      const arrival = this.#arrivals[0]!;
      const offset = at + layout.headroomBytes;
      if (offset + arrival.bytes.length > end) break;
      this.#arrivals.shift();
      if (!this.#fds.has(arrival.port)) continue;
      this.#receiveCalls++;
      this.#memory.set(arrival.bytes, offset);
      if (arrival.sender !== undefined) {
        this.#memory.set(arrival.sender.address, offset + abi.RX_SENDER_ADDRESS);
        this.#view.setUint16(offset + abi.RX_SENDER_PORT, arrival.sender.port, true);
        this.#view.setUint8(offset + abi.RX_TOS, 0);
        if (arrival.local === undefined) this.#memory.fill(0, offset + abi.RX_LOCAL_ADDRESS, offset + abi.RX_LOCAL_ADDRESS + 16);
        else this.#memory.set(arrival.local, offset + abi.RX_LOCAL_ADDRESS);
      }
      const descriptor = layout.rxRing + count * abi.RX_DESCRIPTOR_LENGTH;
      this.#view.setUint32(descriptor + abi.RX_OFFSET, offset, true);
      this.#view.setUint32(descriptor + abi.RX_LENGTH, arrival.bytes.length, true);
      this.#view.setUint16(descriptor + abi.RX_PORT, arrival.port, true);
      this.#view.setUint16(descriptor + abi.RX_SEGMENT, arrival.segment ?? 0, true);
      const { tag } = arrival;
      const flags = tag === undefined ? 0 : abi.RX_FLAG_VLAN | (tag.service ? abi.RX_FLAG_VLAN_SERVICE : 0);
      this.#view.setUint32(descriptor + abi.RX_FLAGS, flags, true);
      this.#view.setUint16(descriptor + abi.RX_VLAN_TCI, tag?.tci ?? 0, true);
      at = Math.ceil((offset + arrival.bytes.length) / ALIGNMENT) * ALIGNMENT;
      count++;
    }
    return count;
  }

  woken(): boolean {
    const woken = this.#woken;
    this.#woken = false;
    return woken;
  }

  flush(count: number): number {
    const layout = this.#layout;
    if (layout === undefined) throw new Error("flush before attach");
    let refused = 0;
    for (let i = 0; i < count; i++) {
      const at = layout.txRing + i * abi.TX_DESCRIPTOR_LENGTH;
      const iovecs = this.#view.getUint32(at + abi.TX_IOVECS, true);
      if (iovecs === 0) continue;
      const port = this.#view.getUint16(at + abi.TX_PORT, true);
      this.#sendCalls++;
      const errno = this.refusing.get(port) ?? (this.#fds.has(port) ? 0 : ENXIO);
      this.#view.setUint16(at + abi.TX_ERRNO, errno, true);
      if (errno !== 0) refused++;
      else this.sent.push(this.#departure(at, port, iovecs, layout));
    }
    return refused;
  }

  #departure(at: number, port: number, iovecs: number, layout: PollerLayout): Departure {
    const first = layout.iovecs + this.#view.getUint32(at + abi.TX_IOVEC, true) * abi.IOVEC_LENGTH;
    const bytes = new Uint8Array(this.#view.getUint32(at + abi.TX_LENGTH, true));
    let filled = 0;
    for (let i = 0; i < iovecs; i++) {
      const offset = this.#view.getUint32(first + i * abi.IOVEC_LENGTH + abi.IOVEC_OFFSET, true);
      const length = this.#view.getUint32(first + i * abi.IOVEC_LENGTH + abi.IOVEC_BYTES, true);
      bytes.set(this.#memory.subarray(offset, offset + length), filled);
      filled += length;
    }
    if (filled !== bytes.length) throw new Error(`descriptor of port ${port} says ${bytes.length} bytes, its iovecs hold ${filled}`);
    const destination = this.#view.getUint32(at + abi.TX_DESTINATION, true);
    return {
      port,
      bytes,
      socket: this.#view.getUint16(at + abi.TX_SOCKET, true),
      segment: this.#view.getUint32(at + abi.TX_SEGMENT, true),
      destination:
        destination === 0
          ? null
          : { address: this.#memory.slice(destination, destination + 16), port: this.#view.getUint16(at + abi.TX_DESTINATION_PORT, true) },
    };
  }

  setSpinUs(us: number): void {
    this.#spinUs = us;
  }

  failed(): { port: number; error: string }[] {
    return this.#failed.splice(0);
  }

  stats(): PollerStats {
    return {
      polls: this.#polls,
      sleeps: 0,
      spinUs: this.#spinUs,
      wakes: this.#wakes,
      receiveCalls: this.#receiveCalls,
      sendCalls: this.#sendCalls,
      receiveErrors: {},
      sendErrors: {},
    };
  }
}
