// The input and output of ssh as one socket for HTTP/2.
import { Duplex, type Readable, type Writable } from "node:stream";

/**
 * How much a stream may have in flight. ssh's own window has 2 MiB, and HTTP/2 returns credit only when half of a window is used. So an
 * equal window would reach half the throughput of `ssh -L`.
 */
const WINDOW_BYTES = 8 * 2 ** 20;
/** For all streams together. Node returns this credit at once, so a stream that isn't read holds up no other. */
export const SESSION_WINDOW_BYTES = 4 * WINDOW_BYTES;

export const HTTP2_OPTIONS = {
  settings: { initialWindowSize: WINDOW_BYTES, maxConcurrentStreams: 4096, enablePush: false },
  peerMaxConcurrentStreams: 4096,
  /** In megabytes. Beyond it, Node refuses new streams. */
  maxSessionMemory: 512,
} as const;

/** Node's HTTP/2 doesn't read while it writes. Without room for what arrives meanwhile, two ends that both write would deadlock. */
const READ_AHEAD_BYTES = 2 * SESSION_WINDOW_BYTES;

export class Wire extends Duplex {
  readonly #input: Readable;
  readonly #output: Writable;
  #silentMs = 0;

  constructor(input: Readable, output: Writable) {
    super({ readableHighWaterMark: READ_AHEAD_BYTES });
    [this.#input, this.#output] = [input, output];
    input.on("data", (bytes: Buffer) => {
      this.#silentMs = 0;
      if (!this.push(bytes)) input.pause();
    });
    for (const stream of [input, output]) stream.on("error", () => this.destroy());
    input.once("end", () => this.destroy()).once("close", () => this.destroy());
    input.resume();
  }

  /**
   * Notes that time has passed, and returns for how long nothing has arrived. Any byte counts, because a ping may wait behind a download.
   * No clock is read, so a process that was suspended doesn't blame the other end.
   */
  silence(passedMs: number): number {
    this.#silentMs += passedMs;
    return this.#silentMs;
  }

  override _read(): void {
    this.#input.resume();
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    this.#output.write(chunks.length === 1 ? chunks[0]!.chunk : Buffer.concat(chunks.map(({ chunk }) => chunk)), () => done());
  }
}
