// The forwarder's end of a session: opens and accepts TCP connections for the laptop. Nothing that arrives is trusted, because the holder
// of a grant may use any client.
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { isIP } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Channel, splice } from "../channel.ts";
import {
  ACCEPT_PATH,
  CONTROL_PATH,
  FAILURE_HEADER,
  type FromLaptop,
  type Hello,
  PING_MS,
  readLines,
  sendLine,
  type ToLaptop,
} from "../protocol.ts";
import { HTTP2_OPTIONS, SESSION_WINDOW_BYTES, type Wire } from "../wire.ts";
import { Calls, PATIENCE_MS } from "./calls.ts";
import { DialError, dial, type Lookup, weftLookup } from "./dial.ts";
import type { Ask } from "./supervisor.ts";

const TICK_MS = 250;
/** After this much silence, the session ends, and with it the sandbox. */
const GONE_MS = 60_000;
/** What all connections together may hold for receivers that don't read. It protects the host's memory. */
const UNREAD_BYTES_MAX = 256 * 2 ** 20;
const LINE_MAX = 4096;
const SERVED_PORTS_MAX = 64;
const AUTHORITY = /^(?:\[([\da-f:.]+)\]|([\w.-]{1,253})):(\d{1,5})$/i;

const isPort = (port: unknown): boolean => Number.isInteger(port) && Number(port) >= 1 && Number(port) <= 65_535;
const resetStream = (stream: ServerHttp2Stream | undefined): void => void stream?.destroy(new Error("reset"));

export interface ForwarderOptions {
  readonly hello: Hello;
  readonly ask: Ask;
  /** Ends the session. */
  readonly signal: AbortSignal;
  readonly lookup?: Lookup;
}

class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #lookup: Lookup;
  readonly #streams = new Map<number, ServerHttp2Stream>();
  readonly #calls: Calls;
  #control: ServerHttp2Stream | undefined;
  #isListing = false;

  constructor(options: ForwarderOptions) {
    const { hello, ask, lookup = weftLookup() } = options;
    this.#options = options;
    this.#lookup = lookup;
    this.#calls = new Calls({ ask, send: (message) => this.send(message), dial: (port) => dial(lookup, hello.service!, port) });
  }

  get calls(): Calls {
    return this.#calls;
  }

  send(message: ToLaptop): void {
    if (this.#control !== undefined) sendLine(this.#control, message);
  }

  open(stream: ServerHttp2Stream, { ":method": method, ":path": path = "", ":authority": authority = "" }: IncomingHttpHeaders): void {
    const id = stream.id!;
    this.#streams.set(id, stream);
    stream.on("error", () => {}).once("close", () => this.#streams.delete(id));
    if (stream.destroyed || stream.closed) resetStream(stream);
    else if (method === "CONNECT") void this.#connect(stream, authority);
    else if (method === "POST" && path.startsWith(ACCEPT_PATH)) this.#accept(stream, Number(path.slice(ACCEPT_PATH.length)));
    else if (method === "POST" && path === CONTROL_PATH && this.#control === undefined) this.#takeControl(stream);
    else resetStream(stream);
  }

  /** Resets the streams that hold most, until the rest is within the limit. */
  limitMemory(): void {
    const held = ({ readableLength, writableLength }: ServerHttp2Stream): number => readableLength + writableLength;
    let excess = [...this.#streams.values()].reduce((sum, stream) => sum + held(stream), -UNREAD_BYTES_MAX);
    for (const stream of excess > 0 ? [...this.#streams.values()].sort((a, b) => held(b) - held(a)) : []) {
      if (excess <= 0) break;
      excess -= held(stream);
      resetStream(stream);
    }
  }

  resetAll(): void {
    for (const stream of this.#streams.values()) resetStream(stream);
  }

  async #connect(stream: ServerHttp2Stream, authority: string): Promise<void> {
    const [, address, host = address ?? "", port] = AUTHORITY.exec(authority) ?? [];
    const cancelled = new AbortController();
    stream.once("close", () => cancelled.abort());
    try {
      if (!isPort(Number(port))) throw new DialError("no-name");
      if (isIP(host) && !this.#options.hello.takesAddresses) throw new DialError("address");
      const socket = await dial(this.#lookup, host, Number(port), cancelled.signal);
      if (stream.destroyed || stream.closed) return void socket.resetAndDestroy();
      stream.respond({ ":status": 200 });
      splice(socket, new Channel(stream, () => resetStream(stream)));
    } catch (error) {
      const failure = error instanceof DialError ? error.failure : "unreachable";
      // The laptop then asks for a reset, which could otherwise overtake this answer.
      if (!stream.destroyed && !stream.closed) stream.respond({ ":status": 502, [FAILURE_HEADER]: failure });
    }
  }

  #accept(stream: ServerHttp2Stream, id: number): void {
    const socket = this.#calls.take(id);
    if (socket === undefined) return void resetStream(stream);
    stream.respond({ ":status": 200 });
    splice(socket, new Channel(stream, () => resetStream(stream)));
  }

  #takeControl(stream: ServerHttp2Stream): void {
    this.#control = stream;
    stream.respond({ ":status": 200 });
    stream.once("close", () => this.#calls.pause(null));
    readLines<FromLaptop>(stream, LINE_MAX, (message) => this.#follow(message));
    this.send({ type: "hello", ...this.#options.hello });
  }

  #follow(message: FromLaptop): void {
    const { hello, ask } = this.#options;
    if (message.type === "reset") resetStream(this.#streams.get(message.stream));
    else if (message.type === "pause") this.#calls.pause(null);
    else if (message.type === "serve" && hello.service !== null) {
      if (message.ports.length > SERVED_PORTS_MAX || !message.ports.every(isPort)) throw new Error("invalid ports");
      this.#calls.serve(message.ports);
    } else if (message.type === "names" && !this.#isListing) {
      this.#isListing = true;
      void ask("names").then((names) => {
        this.#isListing = false;
        this.send({ type: "names", names });
      });
    }
  }
}

/** Resolves when the laptop has gone or the signal has aborted. All connections are reset by then. */
export async function runForwarder(wire: Wire, options: ForwarderOptions): Promise<void> {
  const forwarder = new Forwarder(options);
  const server = createServer(HTTP2_OPTIONS).on("stream", (stream, headers) => forwarder.open(stream as ServerHttp2Stream, headers));
  const pings = setInterval(() => forwarder.send({ type: "ping" }), PING_MS);
  let ticks: NodeJS.Timeout | undefined;
  await new Promise<unknown>((end) => {
    ticks = setInterval(() => {
      const silentMs = wire.silence(TICK_MS);
      if (silentMs >= PATIENCE_MS) forwarder.calls.pause(`the host has heard nothing from this computer for ${PATIENCE_MS / 1000} s`);
      if (silentMs >= GONE_MS) end(null);
      forwarder.limitMemory();
    }, TICK_MS);
    server.on("session", (session) => {
      session.on("error", () => {}).once("close", () => end(null));
      session.setLocalWindowSize(SESSION_WINDOW_BYTES);
    });
    server.emit(
      "connection",
      wire.once("close", () => end(null)),
    );
    options.signal.addEventListener("abort", end, { once: true });
    if (options.signal.aborted) end(null);
  });
  for (const timer of [pings, ticks]) clearInterval(timer);
  forwarder.resetAll();
  await forwarder.calls.stop();
  // The resets take two turns to reach the sockets.
  await nextTurn().then(() => nextTurn());
  wire.destroy();
}
