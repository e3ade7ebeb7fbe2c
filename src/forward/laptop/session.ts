// The laptop's end of one session with a forwarder.
import { EventEmitter } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from "node:http2";
import { Channel } from "../channel.ts";
import {
  ACCEPT_PATH,
  CONTROL_PATH,
  FAILURE_HEADER,
  type Failure,
  type FromLaptop,
  PING_MS,
  readLines,
  sendLine,
  type ToLaptop,
} from "../protocol.ts";
import { HTTP2_OPTIONS, SESSION_WINDOW_BYTES, type Wire } from "../wire.ts";
import { type Target, targetText } from "./specs.ts";

/** After this much silence, the host counts as lost. */
const LOST_MS = 10_000;
const LINE_MAX = 64 * 2 ** 20;

/** A connection that is being opened. Data may be written at once, which saves a round trip. */
export interface Dialled {
  readonly channel: Channel;
  /** Null: it is open. "closed": the channel was destroyed before the answer. After a failure, the caller destroys the channel. */
  readonly outcome: Promise<Failure | "closed" | null>;
}

export class LaptopSession extends EventEmitter<{ message: [ToLaptop]; close: [] }> {
  readonly #http2: ClientHttp2Session;
  readonly #control: ClientHttp2Stream;
  readonly #wire: Wire;
  readonly #pings: NodeJS.Timeout;
  #isClosed = false;

  constructor(wire: Wire) {
    super();
    const close = (): void => this.close();
    this.#wire = wire.once("close", close);
    this.#http2 = connect("http://weft", { ...HTTP2_OPTIONS, createConnection: () => wire });
    this.#http2.on("error", close).once("close", close).once("goaway", close);
    this.#http2.once("connect", () => this.#http2.destroyed || this.#http2.setLocalWindowSize(SESSION_WINDOW_BYTES));
    this.#control = this.#http2.request({ ":method": "POST", ":path": CONTROL_PATH }).on("error", close).once("close", close);
    readLines<ToLaptop>(this.#control, LINE_MAX, (message) => this.emit("message", message));
    this.#pings = setInterval(() => (wire.silence(PING_MS) > LOST_MS ? close() : this.send({ type: "ping" })), PING_MS);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Breaks all connections. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearInterval(this.#pings);
    this.#http2.destroy(new Error("the session has ended"));
    this.#wire.destroy();
    this.emit("close");
  }

  send(message: FromLaptop): void {
    if (!this.#isClosed) sendLine(this.#control, message);
  }

  /** Null: the session has ended. */
  dial(target: Target): Dialled | null {
    return this.#open({ ":method": "CONNECT", ":authority": targetText(target) });
  }

  /** Takes the connection of a call. Null: the session has ended. */
  accept(id: number): Channel | null {
    return this.#open({ ":method": "POST", ":path": `${ACCEPT_PATH}${id}` })?.channel ?? null;
  }

  #open(headers: OutgoingHttpHeaders): Dialled | null {
    if (this.#isClosed || this.#http2.destroyed || this.#http2.closed) return null;
    const stream = this.#http2.request(headers, { endStream: false });
    const reset = (): void => this.send({ type: "reset", stream: stream.id! });
    const channel = new Channel(stream, reset);
    const outcome = new Promise<Failure | "closed" | null>((done) => {
      channel.once("close", () => done("closed"));
      stream.once("response", (answer) => {
        // The first request for a reset may have overtaken a stream that waited for its turn.
        if (channel.destroyed) reset();
        done(answer[":status"] === 200 ? null : (String(answer[FAILURE_HEADER]) as Failure));
      });
    });
    return { channel, outcome };
  }
}
