// Carries TCP connections and JSON messages over the input and output of ssh. A frame starts with its type (1 byte), a channel and a length
// (4 bytes each, big-endian):
//
//   MESSAGE   that many bytes of JSON follow (protocol.ts). Messages open channels
//   DATA      that many bytes of the channel follow
//   CREDIT    the channel's reader has consumed that many bytes, so as many more may be sent
//   END       the sender has no more data for the channel
//   RESET     the connection broke
//
// HTTP/2 could do the same, but laptops and hosts are upgraded separately, and all releases speak these frames. By default, Node's HTTP/2
// server also ends the session after about 1,000 resets by its client, and here each broken connection is one.
import { EventEmitter } from "node:events";
import { Duplex, type Readable, type Writable } from "node:stream";

const [MESSAGE, DATA, CREDIT, END, RESET] = [0, 1, 2, 3, 4];
const HEADER_BYTES = 9;
/** What a channel may have in flight. It is twice the window of ssh, which is then the only limit of the throughput. */
export const WINDOW_BYTES = 4 * 2 ** 20;
const CREDIT_BYTES_MIN = WINDOW_BYTES / 16;
/** Channels take turns after this much. */
const DATA_BYTES_MAX = 64 * 1024;

/** What a channel needs of its wire. */
interface Sender {
  frame(type: number, length: number, payload?: Buffer): void;
  /** Calls `write` as soon as the output has room. */
  whenFree(write: () => void): void;
}

/** One TCP connection. It emits an error if that breaks, and destroying it before both directions have ended resets it. */
export class Channel extends Duplex {
  readonly #sender: Sender;
  #credit = WINDOW_BYTES;
  /** Received bytes for which no credit has been returned. */
  #owed = 0;
  /** The write that waits for credit. */
  #blocked: (() => void) | undefined;
  #hasEnd = false;
  #hasSentEnd = false;
  #isReset = false;

  constructor(sender: Sender) {
    super();
    this.#sender = sender;
    this.on("error", () => {});
  }

  /** For the wire. Throws if the other end breaks the rules. */
  receive(type: number, length: number, payload?: Buffer): void {
    if (type === RESET) {
      this.#isReset = true;
      this.destroy(new Error("the connection was reset"));
    } else if (type === CREDIT) {
      const blocked = this.#blocked;
      [this.#credit, this.#blocked] = [this.#credit + length, undefined];
      blocked?.();
    } else if (this.#hasEnd || this.#owed + length > WINDOW_BYTES) {
      throw new Error("data after the end of a channel, or beyond its window");
    } else if (type === END) {
      this.#hasEnd = true;
      this.push(null);
    } else {
      this.#owed += length;
      if (this.push(payload)) this._read();
    }
  }

  override _read(): void {
    const consumed = this.#owed - this.readableLength;
    if (consumed < CREDIT_BYTES_MIN) return;
    this.#owed -= consumed;
    this.#sender.frame(CREDIT, consumed);
  }

  override _write(bytes: Buffer, encoding: string, done: () => void): void {
    this.#sender.whenFree(() => {
      if (this.destroyed) return;
      const length = Math.min(bytes.length, this.#credit, DATA_BYTES_MAX);
      this.#credit -= length;
      if (length > 0) this.#sender.frame(DATA, length, bytes.subarray(0, length));
      const rest = (): void => this._write(bytes.subarray(length), encoding, done);
      if (length === bytes.length) done();
      else if (this.#credit > 0) rest();
      else this.#blocked = rest;
    });
  }

  override _final(done: () => void): void {
    this.#hasSentEnd = true;
    this.#sender.frame(END, 0);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.#isReset && !(this.#hasEnd && this.#hasSentEnd)) this.#sender.frame(RESET, 0);
    done(error);
  }
}

/** Closes when a stream does, when the other end breaks the rules, or when a listener of "message" throws. */
export class Wire<Received, Sent> extends EventEmitter<{ message: [Received]; close: [] }> {
  readonly #output: Writable;
  readonly #messageBytesMax: number;
  readonly #channels = new Map<number, Channel>();
  readonly #waiting: (() => void)[] = [];
  /** The parts of the header or the message that is being read. */
  #parts: Buffer[] = [];
  /** Null: a header comes next. */
  #frame: { readonly type: number; readonly id: number } | null = null;
  #missing = HEADER_BYTES;
  #silentMs = 0;
  #isClosed = false;

  constructor(input: Readable, output: Writable, messageBytesMax: number) {
    super();
    [this.#output, this.#messageBytesMax] = [output, messageBytesMax];
    const close = (): void => this.close();
    // The input is never paused, so a channel that isn't read holds up no other. The windows limit what arrives.
    input.on("data", (bytes: Buffer) => {
      this.#silentMs = 0;
      try {
        this.#read(bytes);
      } catch {
        this.close();
      }
    });
    input.on("error", close).once("end", close).once("close", close).resume();
    output.on("error", close).on("drain", () => {
      while (!output.writableNeedDrain && this.#waiting.length > 0) this.#waiting.shift()!();
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get channelCount(): number {
    return this.#channels.size;
  }

  /**
   * Notes that time has passed, and returns for how long nothing has arrived. Any byte counts, because a ping may wait behind a download.
   * No clock is read, so a process that was suspended doesn't blame the other end.
   */
  silence(passedMs: number): number {
    this.#silentMs += passedMs;
    return this.#silentMs;
  }

  send(message: Sent): void {
    const bytes = Buffer.from(JSON.stringify(message));
    this.#write(MESSAGE, 0, bytes.length, bytes);
  }

  /** Both ends open a channel under the same number. Throws if that isn't free. */
  open(id: number): Channel {
    if (id !== id >>> 0 || this.#channels.has(id)) throw new Error(`invalid channel ${id}`);
    const channel = new Channel({
      frame: (type, length, payload) => this.#write(type, id, length, payload),
      whenFree: (write) => (this.#output.writableNeedDrain ? void this.#waiting.push(write) : write()),
    });
    this.#channels.set(
      id,
      channel.once("close", () => this.#channels.delete(id)),
    );
    if (this.#isClosed) channel.receive(RESET, 0);
    return channel;
  }

  /** Breaks all channels. The streams stay as they are. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.receive(RESET, 0);
    this.emit("close");
  }

  #write(type: number, id: number, length: number, payload?: Buffer): void {
    if (this.#isClosed) return;
    const frame = Buffer.allocUnsafe(HEADER_BYTES + (payload?.length ?? 0));
    frame.writeUInt32BE(length, frame.writeUInt32BE(id, frame.writeUInt8(type)));
    payload?.copy(frame, HEADER_BYTES);
    this.#output.write(frame);
  }

  #read(bytes: Buffer): void {
    for (let at = 0; at < bytes.length && !this.#isClosed;) {
      const [frame, part] = [this.#frame, bytes.subarray(at, at + this.#missing)];
      at += part.length;
      this.#missing -= part.length;
      // Frames may still arrive for a channel that this end has reset.
      if (frame?.type === DATA) this.#channels.get(frame.id)?.receive(DATA, part.length, part);
      else this.#parts.push(part);
      if (this.#missing > 0) return;
      const whole = Buffer.concat(this.#parts);
      [this.#parts, this.#frame, this.#missing] = [[], null, HEADER_BYTES];
      if (frame === null) this.#begin(whole.readUInt8(0), whole.readUInt32BE(1), whole.readUInt32BE(5));
      else if (frame.type === MESSAGE) this.emit("message", JSON.parse(whole.toString()) as Received);
    }
  }

  #begin(type: number, id: number, length: number): void {
    if (type > RESET || (type === MESSAGE && length > this.#messageBytesMax)) throw new Error("invalid frame");
    if (type !== MESSAGE && type !== DATA) this.#channels.get(id)?.receive(type, length);
    else if (length > 0) [this.#frame, this.#missing] = [{ type, id }, length];
  }
}
