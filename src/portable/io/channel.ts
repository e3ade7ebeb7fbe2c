// A port of a portable daemon, as its poller sees it: a bounded queue of what has arrived, and a way to send. The queue takes the place of
// the kernel's, so it keeps its frames while the engine is replaced.

/** Linux's numbers, by which the engine names the reason of a drop (wasm/core/counters.ts). */
export const SENT = 0;
export const ENXIO = 6;
export const EAGAIN = 11;
export const ENOTCONN = 107;
export const EDQUOT = 122;

/** An end of a datagram, with the engine's 16 bytes for the address. */
export interface UdpEnd {
  readonly address: Uint8Array;
  readonly port: number;
}

export interface Arrival {
  /** An Ethernet frame without a virtio-net header, or the payload of a datagram. */
  readonly bytes: Uint8Array;
  /** Set for a datagram. */
  readonly sender?: UdpEnd;
  /** Whether the reader may free the datagram's memory. */
  readonly mayFree?: boolean;
}

/** As much as a socket of the Linux daemon holds. */
const QUEUE_BYTES = 4 << 20;
/** What an arrival costs in addition to its bytes. */
const ARRIVAL_BYTES = 256;

export abstract class Channel {
  /** The local address of a UDP port, in the engine's form. */
  readonly local: Uint8Array | null = null;
  /** The poller sets this while it reads the channel. */
  onArrival: (() => void) | null = null;
  /** How many arrivals didn't fit into the queue. */
  lost = 0;
  #queue: Arrival[] = [];
  #first = 0;
  #bytes = 0;

  /** A source that can wait should stop reading while this is true. `drained` tells it when to go on. */
  get isCrowded(): boolean {
    return this.#bytes > QUEUE_BYTES / 4;
  }

  /** Keeps the bytes without copying them. */
  arrive(arrival: Arrival): void {
    if (this.#bytes > QUEUE_BYTES) {
      this.lost++;
      return;
    }
    this.#queue.push(arrival);
    this.#bytes += arrival.bytes.length + ARRIVAL_BYTES;
    this.onArrival?.();
  }

  /** Returns the oldest arrival, which stays in the queue. */
  peek(): Arrival | undefined {
    return this.#queue[this.#first];
  }

  /** Removes the oldest arrival. */
  shift(): void {
    this.#bytes -= this.#queue[this.#first++]!.bytes.length + ARRIVAL_BYTES;
    if (2 * this.#first < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#first);
    this.#first = 0;
    if (this.#bytes === 0) this.drained();
  }

  /** Called when the queue has become empty. */
  protected drained(): void {}

  /**
   * Sends the engine's bytes, which it may keep: frames or datagrams of `segment` bytes each, except for the last. Returns SENT, or the
   * reason why none was sent. It is called in the middle of a batch, so it must not throw.
   */
  abstract send(bytes: Buffer, segment: number, destination: UdpEnd | null): number;

  abstract close(): Promise<void>;
}

/** Splits what `Channel.send` gets. */
export function segmentsOf(bytes: Buffer, segment: number): Buffer[] {
  if (segment === 0 || segment >= bytes.length) return [bytes];
  const segments: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += segment) segments.push(bytes.subarray(at, at + segment));
  return segments;
}
