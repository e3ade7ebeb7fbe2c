// A socket's option `onread`: received data goes through the caller's buffer to a callback, instead of through the stream.
import type { OnReadOpts } from "node:net";

export class OwnBuffer {
  readonly #options: OnReadOpts;
  /** What the callback hasn't got, because it has paused the socket. */
  #rest: Buffer = Buffer.alloc(0);
  #buffer: Uint8Array;

  constructor(options: OnReadOpts) {
    this.#options = options;
    this.#buffer = this.#nextBuffer();
  }

  get isEmpty(): boolean {
    return this.#rest.length === 0;
  }

  add(chunk: Buffer): void {
    this.#rest = this.isEmpty ? chunk : Buffer.concat([this.#rest, chunk]);
  }

  /** Passes on as much as fits into the buffer. Reports whether the callback wants more. */
  pass(socket: object): boolean {
    const count = this.#rest.copy(this.#buffer);
    this.#rest = this.#rest.subarray(count);
    const wantsMore = this.#options.callback.call(socket, count, this.#buffer) !== false;
    this.#buffer = this.#nextBuffer();
    return wantsMore && count > 0;
  }

  #nextBuffer(): Uint8Array {
    const { buffer } = this.#options;
    return typeof buffer === "function" ? buffer() : buffer;
  }
}
