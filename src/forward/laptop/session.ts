// The laptop's end of one session with a forwarder.
import type { Readable, Writable } from "node:stream";
import { type Failure, type FromLaptop, PING_MS, type ToLaptop } from "../protocol.ts";
import { type Channel, Wire } from "../wire.ts";
import type { Target } from "./specs.ts";

/** After this much silence, the host counts as lost. */
const LOST_MS = 10_000;
/** Enough for the names of a large network. */
const MESSAGE_BYTES_MAX = 64 * 2 ** 20;

/** Null: it is open. "closed": the channel ended before the answer. */
type Outcome = Failure | "closed" | null;

/** A connection that is being opened. Data may be written at once, which saves a round trip. */
export interface Dialled {
  readonly channel: Channel;
  readonly outcome: Promise<Outcome>;
}

export class LaptopSession extends Wire<ToLaptop, FromLaptop> {
  readonly #dialling = new Map<number, (outcome: Outcome) => void>();
  #lastId = 0;

  constructor(input: Readable, output: Writable) {
    super(input, output, MESSAGE_BYTES_MAX);
    const pings = setInterval(() => (this.silence(PING_MS) > LOST_MS ? this.close() : this.send({ type: "ping" })), PING_MS);
    this.once("close", () => clearInterval(pings));
    this.on("message", (message) => message.type === "connected" && this.#dialling.get(message.id)?.(message.failure));
  }

  dial({ name, port }: Target): Dialled {
    const id = ++this.#lastId;
    const channel = this.open(id);
    const outcome = new Promise<Outcome>((done) => {
      this.#dialling.set(id, done);
      channel.once("close", () => done("closed"));
    });
    this.send({ type: "connect", id, name, port });
    return { channel, outcome: outcome.finally(() => this.#dialling.delete(id)) };
  }

  /** Takes the connection of a call. */
  take(call: number): Channel {
    const id = ++this.#lastId;
    const channel = this.open(id);
    this.send({ type: "take", id, call });
    return channel;
  }
}
