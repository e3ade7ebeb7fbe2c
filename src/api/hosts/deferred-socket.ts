// A stream that stands for a connection while it is still open which path that takes (src/trust/dialer.ts). Writes wait for it.
import type { Socket } from "node:net";
import { Duplex } from "node:stream";

type Done = (error?: Error | null) => void;

export class DeferredSocket extends Duplex {
  readonly #closing = new AbortController();
  readonly #opened: Promise<void>;
  #socket: Socket | null = null;

  /** `open` has to give up when its signal aborts. */
  constructor(open: (signal: AbortSignal) => Promise<Socket>) {
    super();
    this.#opened = open(this.#closing.signal).then(
      (socket) => this.#attach(socket),
      (error: Error) => void this.destroy(error),
    );
  }

  #attach(socket: Socket): void {
    socket.on("error", (error) => this.destroy(error));
    if (this.destroyed) return void socket.destroy();
    this.#socket = socket;
    socket.on("data", (chunk: Buffer) => this.push(chunk) || socket.pause());
    socket.once("close", () => this.push(null));
  }

  override _read(): void {
    this.#socket?.resume();
  }

  /** Calls `done` only when the socket has finished with the chunks, because the writer then frees them. */
  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: Done): void {
    const socket = this.#socket;
    if (this.destroyed) return void done(new Error("the connection is closed"));
    if (socket === null) return void this.#opened.then(() => this._writev(chunks, done));
    socket.cork();
    for (const [index, { chunk }] of chunks.entries()) socket.write(chunk, index === chunks.length - 1 ? done : undefined);
    socket.uncork();
  }

  override _destroy(error: Error | null, done: Done): void {
    this.#closing.abort();
    this.#socket?.destroy();
    done(error);
  }
}
