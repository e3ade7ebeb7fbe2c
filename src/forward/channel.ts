// A TCP connection inside an HTTP/2 stream: data, the end of each direction, and resets. A connection that broke must not look like one
// that ended. Node's streams can't be used as they are:
//
// - They report a reset as an ordinary end.
// - One that is reset without an error code during a write never closes, and neither does anything that waits for it. `destroy()` sends
//   such a reset.
// - A server ends the whole session when its client has reset about 1,000 streams in a short time (CVE-2023-44487).
//
// So only the forwarder resets streams, always with an error, and the laptop asks it to.
import type { Http2Stream } from "node:http2";
import type { Socket } from "node:net";
import { Duplex, type Readable } from "node:stream";

/** Emits an error if the connection breaks. Destroying it before both directions have ended resets the connection. */
export class Channel extends Duplex {
  readonly #stream: Http2Stream;
  readonly #reset: () => void;
  #hasEnd = false;

  constructor(stream: Http2Stream, reset: () => void) {
    super();
    [this.#stream, this.#reset] = [stream, reset];
    const broke = (): void => void this.destroy(new Error("the connection was reset"));
    this.on("error", () => {});
    stream.on("error", broke).once("aborted", broke);
    stream.on("data", (bytes: Buffer) => this.destroyed || this.push(bytes) || stream.pause());
    stream.once("end", () => {
      if (stream.destroyed || stream.rstCode) return broke();
      this.#hasEnd = true;
      this.push(null);
    });
    stream.once("close", () => (this.#hasEnd && !stream.rstCode) || broke());
  }

  override _read(): void {
    this.#stream.resume();
  }

  override _write(bytes: Buffer, _: string, done: () => void): void {
    if (this.#stream.write(bytes)) done();
    else this.#stream.once("drain", done);
  }

  override _final(done: () => void): void {
    this.#stream.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const isComplete = this.#hasEnd && this.#stream.writableEnded;
    if (!isComplete && !this.#stream.destroyed) this.#reset();
    this.#stream.resume();
    done(error);
  }
}

/** Ends a connection so that its other end gets an error. */
export function reset(socket: Socket): void {
  if (socket.destroyed) return;
  // The data of this direction is complete, and must not be cut short by a close that looks orderly.
  if (socket.writableEnded) socket.destroySoon();
  else if (socket.connecting) socket.destroy();
  else socket.resetAndDestroy();
}

/** Joins two connections that both allow half-closes. `sent`: what to send instead of the socket's own data. */
export function splice(socket: Socket, other: Channel | Socket, sent: Readable = socket): void {
  const breakOther = (): unknown => (other instanceof Channel ? other.destroy() : reset(other));
  if (socket.destroyed) return void breakOther();
  socket.on("error", () => {}).once("close", (failed) => (socket.readableEnded && socket.writableEnded && !failed) || breakOther());
  if (other.destroyed) return void reset(socket);
  other.on("error", () => {}).once("close", () => (other.readableEnded && !other.errored && other.writableEnded) || reset(socket));
  sent.pipe(other).pipe(socket);
}
