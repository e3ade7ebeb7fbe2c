// The forwarder's end of a session: opens and accepts TCP connections for the laptop. Nothing that arrives is trusted, because the holder
// of a grant may use any client. A message that breaks the rules ends the session.
import { isIP } from "node:net";
import type { Readable, Writable } from "node:stream";
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { onAbort, race } from "../../base/waiting.ts";
import { type FromLaptop, GONE_MS, type Hello, isPort, PING_MS, SERVED_PORTS_MAX, type ToLaptop, withoutNetwork } from "../protocol.ts";
import { splice } from "../splice.ts";
import { isGranted } from "../targets.ts";
import { type Channel, Wire } from "../wire.ts";
import { Calls, PATIENCE_MS } from "./calls.ts";
import { DialError, dial, type Lookup, lookupIn, lookupWithin, weftLookup } from "./dial.ts";
import type { Ask } from "./supervisor.ts";

const TICK_MS = 250;
const REVIEW_MS = 1000;
/** How long the end may wait for root's process, which may have been killed. */
const STOP_MS = 800;
const MESSAGE_BYTES_MAX = 4096;
const CONNECTIONS_MAX = 4096;

export interface ForwarderOptions {
  readonly hello: Hello;
  readonly ask: Ask;
  /** Ends the session. */
  readonly signal: AbortSignal;
  readonly lookup?: Lookup;
}

class Forwarder {
  readonly calls: Calls;
  readonly #wire: Wire<FromLaptop, ToLaptop>;
  readonly #options: ForwarderOptions;
  readonly #lookup: Lookup;
  #isListing = false;

  constructor(wire: Wire<FromLaptop, ToLaptop>, options: ForwarderOptions) {
    const { hello, ask, lookup: anywhere = weftLookup() } = options;
    // The allowlist of a grant with targets has whole names, and only these open an address.
    const lookup = hello.targets === undefined ? anywhere : lookupWithin(hello.subnets ?? [], (name) => anywhere(`${name}.${hello.zone}`));
    [this.#wire, this.#options, this.#lookup] = [wire, options, lookup];
    this.calls = new Calls({
      ...{ ask, isMember: hello.serving?.isMember ?? true },
      send: (message) => wire.send(message),
      dial: (port) => dial(lookup, hello.service!, port),
    });
  }

  follow(message: FromLaptop): void {
    switch (message.type) {
      case "connect":
        void this.#connect(this.#wire.open(message.id), message);
        break;
      case "take": {
        const [channel, socket] = [this.#wire.open(message.id), this.calls.take(message.call)];
        if (socket === undefined) channel.destroy();
        else splice(socket, channel);
        break;
      }
      case "serve":
        if (this.#options.hello.service === null || message.ports.length > SERVED_PORTS_MAX || !message.ports.every(isPort))
          throw new Error("invalid ports");
        this.calls.serve(message.ports);
        break;
      case "pause":
        this.calls.pause(null);
        break;
      case "names":
        void this.#list();
        break;
    }
  }

  async #connect(channel: Channel, { id, name, port }: Extract<FromLaptop, { type: "connect" }>): Promise<void> {
    const cancelled = new AbortController();
    channel.once("close", () => cancelled.abort());
    try {
      if (this.#wire.channelCount > CONNECTIONS_MAX) throw new DialError("too-many");
      if (typeof name !== "string" || !isPort(port)) throw new DialError("no-name");
      if (isIP(name) && !this.#options.hello.takesAddresses) throw new DialError("address");
      const { network, zone, otherZones = [], targets } = this.#options.hello;
      const bare = withoutNetwork(name, network);
      if (targets !== undefined && !isGranted(targets, bare, port)) throw new DialError("not-granted");
      const lookup = bare === name || targets !== undefined ? this.#lookup : lookupIn([zone, ...otherZones], this.#lookup);
      const socket = await dial(lookup, bare, port, cancelled.signal);
      this.#wire.send({ type: "connected", id, failure: null });
      splice(socket, channel);
    } catch (error) {
      if (!channel.destroyed)
        this.#wire.send({ type: "connected", id, failure: error instanceof DialError ? error.failure : "unreachable" });
      channel.destroy();
    }
  }

  async #list(): Promise<void> {
    if (this.#isListing) return;
    this.#isListing = true;
    this.#wire.send({ type: "names", names: await this.#options.ask("names") });
    this.#isListing = false;
  }
}

/** Resolves when the laptop has gone or the signal has aborted. All connections are reset by then. */
export async function runForwarder(input: Readable, output: Writable, options: ForwarderOptions): Promise<void> {
  const wire = new Wire<FromLaptop, ToLaptop>(input, output, MESSAGE_BYTES_MAX);
  const closed = new Promise<void>((done) => wire.once("close", done));
  const forwarder = new Forwarder(wire, options);
  wire.on("message", (message) => forwarder.follow(message));
  wire.send({ type: "hello", ...options.hello });
  const pings = setInterval(() => wire.send({ type: "ping" }), PING_MS);
  const reviews = setInterval(() => void forwarder.calls.review(), REVIEW_MS);
  const ticks = setInterval(() => {
    const silentMs = wire.silence(TICK_MS);
    if (silentMs >= PATIENCE_MS) forwarder.calls.pause(`the host has heard nothing from this computer for ${PATIENCE_MS / 1000} s`);
    if (silentMs >= GONE_MS) wire.close();
  }, TICK_MS);
  const detach = onAbort(options.signal, () => wire.close());
  await closed;
  detach();
  for (const timer of [pings, reviews, ticks]) clearInterval(timer);
  await race([forwarder.calls.stop(), pause(STOP_MS, null, { ref: false })]);
  // The sockets are reset when their channels have closed.
  await nextTurn();
}
