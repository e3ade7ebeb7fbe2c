// The poller of a portable daemon (src/ports/poller.ts has the contract). It moves frames between channels and the engine's memory. It
// never waits: `poll` returns what is in the queues, and loop.ts calls it again when more has arrived.
import * as abi from "../../../wasm/shared/abi.ts";
import { FRAME_LENGTH_MAX } from "../../../wasm/shared/limits.ts";
import { threadsMs } from "../../base/clock.ts";
import { freeBuffer, giveBack, takeBuffer } from "../../base/large-buffers.ts";
import { youngCopy } from "../../base/young-copy.ts";
import type { Poller, PollerLayout, PollerStats } from "../../ports/native.ts";
import { type Arrival, type Channel, EDQUOT, ENXIO, SENT } from "./channel.ts";
import { Delayed, type DelayedFrames } from "./delayed.ts";
import { writeVnetHeader } from "./offloads.ts";

const ALIGNMENT = 64;
const ADDRESS_BYTES = 16;
/** Node allocates a buffer for each datagram. Smaller ones aren't worth freeing. */
const FREED_BYTES = 512;

function onlyLinux(): never {
  throw new Error("a portable daemon has no such port");
}

export class ChannelPoller implements Poller {
  readonly wakeFd = -1;
  /** How long the caller of the last `poll` may wait for the next one, unless something arrives. */
  sleepMs = 0;
  readonly #open: ReadonlyMap<number, Channel>;
  readonly #onArrival: () => void;
  readonly #ports = new Map<number, Channel>();
  /** The ports whose queues aren't empty, in the order of their turns. */
  #ready = new Set<number>();
  /** Until when ports aren't read. */
  readonly #resting = new Map<number, number>();
  readonly #delayed = new Delayed();
  readonly #stats = { polls: 0, sleeps: 0, receiveCalls: 0, sendCalls: 0 };
  #memory: Buffer = Buffer.alloc(0);
  #view: DataView = new DataView(new ArrayBuffer(0));
  #layout!: PollerLayout;

  /** `open`: the channels, by the numbers that take the place of descriptors. */
  constructor(open: ReadonlyMap<number, Channel>, onArrival: () => void) {
    this.#open = open;
    this.#onArrival = onArrival;
  }

  attach(memory: Uint8Array, layout: PollerLayout): void {
    this.#memory = Buffer.from(memory.buffer, memory.byteOffset, memory.byteLength);
    this.#view = new DataView(memory.buffer, memory.byteOffset, memory.byteLength);
    this.#layout = layout;
  }

  addTap(port: number, fd: number): void {
    const channel = this.#open.get(fd);
    if (channel === undefined) throw new Error(`port ${port} isn't open`);
    this.#ports.set(port, channel);
    channel.onArrival = () => {
      this.#ready.add(port);
      this.#onArrival();
    };
    if (channel.peek() !== undefined) channel.onArrival();
  }

  addMachine(port: number, fd: number): void {
    this.addTap(port, fd);
  }

  addUdp(port: number, [fd]: number[]): void {
    this.addTap(port, fd!);
  }

  readonly addPacket = onlyLinux;
  readonly addQuiet = onlyLinux;
  readonly addSender = onlyLinux;
  readonly addHandover = onlyLinux;
  readonly setVeth = onlyLinux;

  async remove(port: number): Promise<void> {
    this.release(port);
  }

  release(port: number): void {
    const channel = this.#ports.get(port);
    if (channel !== undefined) channel.onArrival = null;
    this.#ports.delete(port);
    this.#ready.delete(port);
    this.#resting.delete(port);
    this.#delayed.take((frames) => frames.port === port);
  }

  /** Releases all ports, when its loop ends. */
  close(): void {
    for (const port of [...this.#ports.keys()]) this.release(port);
  }

  rest(port: number, us: number): void {
    this.#resting.set(port, threadsMs() + us / 1000);
  }

  poll(timeoutMs: number): number {
    const nowMs = threadsMs();
    this.#stats.polls++;
    this.#view.setFloat64(this.#layout.polledMs, nowMs, true);
    this.#sendDelayed(this.#delayed.takeDue(nowMs));
    for (const [port, untilMs] of this.#resting) if (untilMs <= nowMs) this.#resting.delete(port);
    const count = this.#receive();
    this.sleepMs = count > 0 ? 0 : Math.min(timeoutMs, Math.min(this.#delayed.nextDueMs, ...this.#resting.values()) - nowMs);
    if (this.sleepMs > 0) this.#stats.sleeps++;
    return count;
  }

  /** Each port gets one turn in a batch, so none can keep the others waiting. */
  #receive(): number {
    const { arena, arenaBytes, batchBytes, headroomBytes, tailroomBytes, perTap, rxRing, rxRingCount } = this.#layout;
    const end = arena + Math.min(batchBytes, arenaBytes - headroomBytes - FRAME_LENGTH_MAX - abi.VNET_HEADER_LENGTH - tailroomBytes);
    let at = arena;
    let count = 0;
    const ready = this.#ready;
    this.#ready = youngCopy(ready);
    for (const port of ready) {
      if (count === rxRingCount || at >= end) break;
      if (this.#resting.has(port)) continue;
      const channel = this.#ports.get(port)!;
      for (let left = Math.min(perTap, rxRingCount - count); left > 0 && at < end; left--) {
        const arrival = channel.peek();
        if (arrival === undefined) break;
        const offset = at + headroomBytes;
        const length = this.#copyIn(arrival, channel.local, offset);
        const descriptor = rxRing + count++ * abi.RX_DESCRIPTOR_LENGTH;
        this.#view.setUint32(descriptor + abi.RX_OFFSET, offset, true);
        this.#view.setUint32(descriptor + abi.RX_LENGTH, length, true);
        this.#view.setUint16(descriptor + abi.RX_PORT, port, true);
        this.#view.setUint16(descriptor + abi.RX_SEGMENT, 0, true);
        this.#view.setUint32(descriptor + abi.RX_FLAGS, 0, true);
        at = Math.ceil((offset + length + tailroomBytes) / ALIGNMENT) * ALIGNMENT;
        channel.shift();
        if (arrival.mayFree && length >= FREED_BYTES) freeBuffer(arrival.bytes);
      }
      this.#ready.delete(port);
      if (channel.peek() !== undefined) this.#ready.add(port);
    }
    this.#stats.receiveCalls += count;
    return count;
  }

  /** Returns the length for the descriptor. */
  #copyIn({ bytes, sender }: Arrival, local: Uint8Array | null, offset: number): number {
    if (sender === undefined) {
      writeVnetHeader(this.#memory, offset, bytes);
      this.#memory.set(bytes, offset + abi.VNET_HEADER_LENGTH);
      if ("segmentBytes" in bytes) giveBack(bytes);
      return abi.VNET_HEADER_LENGTH + bytes.length;
    }
    this.#memory.set(bytes, offset);
    this.#memory.set(sender.address, offset + abi.RX_SENDER_ADDRESS);
    this.#memory.set(local!, offset + abi.RX_LOCAL_ADDRESS);
    this.#view.setUint16(offset + abi.RX_SENDER_PORT, sender.port, true);
    this.#view.setUint8(offset + abi.RX_TOS, 0);
    return bytes.length;
  }

  flush(count: number): number {
    let refused = 0;
    for (let i = 0; i < count; i++) {
      const descriptor = this.#layout.txRing + i * abi.TX_DESCRIPTOR_LENGTH;
      if (this.#view.getUint32(descriptor + abi.TX_IOVECS, true) === 0) continue;
      const errno = this.#send(descriptor);
      this.#view.setUint16(descriptor + abi.TX_ERRNO, errno, true);
      if (errno !== SENT) refused++;
    }
    return refused;
  }

  #send(descriptor: number): number {
    const view = this.#view;
    const port = view.getUint16(descriptor + abi.TX_PORT, true);
    const channel = this.#ports.get(port);
    if (channel === undefined) return ENXIO;
    this.#stats.sendCalls++;
    const bytes = this.#copyOut(descriptor);
    const segment = view.getUint32(descriptor + abi.TX_SEGMENT, true);
    const destination = view.getUint32(descriptor + abi.TX_DESTINATION, true);
    if (destination !== 0) {
      const address = this.#memory.subarray(destination, destination + ADDRESS_BYTES);
      return channel.send(bytes, segment, { address, port: view.getUint16(descriptor + abi.TX_DESTINATION_PORT, true) });
    }
    const delayMs = view.getUint16(descriptor + abi.TX_DELAY_MS, true);
    if (delayMs === 0) return channel.send(bytes, segment, null);
    const sender = view.getUint16(descriptor + abi.TX_SOCKET, true);
    return this.#delayed.hold({ dueMs: threadsMs() + delayMs, sender, port, bytes, segment }) ? SENT : EDQUOT;
  }

  /** The next batch overwrites the engine's memory, perhaps before a socket has taken the bytes. */
  #copyOut(descriptor: number): Buffer {
    const view = this.#view;
    const bytes = takeBuffer(view.getUint32(descriptor + abi.TX_LENGTH, true));
    let iovec = this.#layout.iovecs + view.getUint32(descriptor + abi.TX_IOVEC, true) * abi.IOVEC_LENGTH;
    let filled = 0;
    for (let left = view.getUint32(descriptor + abi.TX_IOVECS, true); left > 0; left--) {
      const offset = view.getUint32(iovec + abi.IOVEC_OFFSET, true);
      filled += this.#memory.copy(bytes, filled, offset, offset + view.getUint32(iovec + abi.IOVEC_BYTES, true));
      iovec += abi.IOVEC_LENGTH;
    }
    return filled === bytes.length ? bytes : bytes.subarray(0, filled);
  }

  #sendDelayed(due: readonly DelayedFrames[]): void {
    for (const { port, bytes, segment } of due) this.#ports.get(port)?.send(bytes, segment, null);
  }

  releaseDelayed(port: number): void {
    this.#sendDelayed(this.#delayed.take((frames) => frames.port === port || frames.sender === port));
  }

  setDelayedBytes(bytes: number): void {
    this.#delayed.limitBytes = bytes;
  }

  /** That of the whole process, because Node doesn't tell a thread's. */
  cpuMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }

  stats(): PollerStats {
    const lost = [...this.#ports.values()].reduce((sum, channel) => sum + channel.lost, 0);
    return { ...this.#stats, spinUs: 0, wakes: 0, receiveErrors: lost === 0 ? {} : { ENOBUFS: lost }, sendErrors: {} };
  }

  // A channel doesn't fail, the loop neither spins nor sleeps in `poll`, and no kernel takes part.
  failed(): never[] {
    return [];
  }
  woken(): boolean {
    return false;
  }
  setSpinUs(): void {}
  writeHeartbeats(): void {}
  cutEqualTrains(): void {}
}
