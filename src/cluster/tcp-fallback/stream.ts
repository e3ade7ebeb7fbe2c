// One connection that carries datagrams in both directions. The receiver acknowledges records once it has processed them, so the sender's
// window also limits what waits there.
import type { Duplex } from "node:stream";
import type { Clock } from "../../base/clock.ts";
import { encodeAcknowledgement } from "../../net/stream-records.ts";
import { freeBuffers } from "./free-buffers.ts";
import { RecordReader } from "./record-reader.ts";
import { SendWindow, WINDOW_MAX_BYTES } from "./send-window.ts";

/** After this long without an answer, a new connection is faster than TCP's retransmissions. */
const STALL_MS = 5000;
/** The host that has connected sends more often than this, or closes the stream. */
const IDLE_MS = 120_000;
/** Reading pauses while this much waits to be processed. */
const UNPROCESSED_MAX_BYTES = 1024 * 1024;

export interface StreamEvents {
  /** Takes ownership of the records. The next call comes after this one has resolved. */
  receive(records: Uint8Array<ArrayBuffer>): Promise<void>;
  opened(): void;
  /** Called when `room` has changed. */
  changed(): void;
  closed(reason: string): void;
}

export class Stream {
  /** Whether the other host has sent anything, which shows that it has accepted this one. */
  isOpen = false;
  readonly #socket: Duplex;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #events: StreamEvents;
  readonly #window = new SendWindow();
  readonly #reader = new RecordReader();
  /** When something last arrived, or when this host began to wait for that. */
  #heardMs: number;
  #isDelivering = false;
  #isClosed = false;

  constructor(socket: Duplex, clock: Pick<Clock, "monotonicMs">, events: StreamEvents) {
    this.#socket = socket;
    this.#clock = clock;
    this.#events = events;
    this.#heardMs = clock.monotonicMs();
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("error", (error) => this.close(error.message));
    for (const event of ["end", "close"]) socket.on(event, () => this.close("the other host has closed it"));
    socket.write(encodeAcknowledgement(0));
  }

  /** How many more bytes it takes. */
  get room(): number {
    return this.#window.room;
  }

  /** Takes ownership of the records. The caller has checked `room`. */
  send(records: Uint8Array): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.isOpen && this.#window.unacknowledged === 0) this.#heardMs = nowMs;
    this.#window.sent(records.length, nowMs);
    this.#write(records);
    this.#events.changed();
  }

  #write(bytes: Uint8Array): void {
    if (this.#socket.writableLength > 2 * WINDOW_MAX_BYTES) this.close("the other host acknowledges more than it reads");
    if (!this.#isClosed) this.#socket.write(bytes, (error) => error || freeBuffers([bytes]));
  }

  #read(chunk: Buffer): void {
    if (this.#isClosed) return;
    this.#heardMs = this.#clock.monotonicMs();
    const acknowledged = this.#reader.push(chunk);
    if (!this.isOpen) {
      this.isOpen = true;
      this.#events.opened();
    }
    if (acknowledged > 0) {
      this.#window.acknowledged(acknowledged, this.#heardMs);
      this.#events.changed();
    }
    if (this.#reader.completeBytes > UNPROCESSED_MAX_BYTES) this.#socket.pause();
    if (!this.#isDelivering) void this.#deliver();
  }

  /** What arrives during one delivery makes up the next, so batches grow with the load. */
  async #deliver(): Promise<void> {
    this.#isDelivering = true;
    while (this.#reader.completeBytes > 0 && !this.#isClosed) {
      const bytes = this.#reader.completeBytes;
      const records = this.#reader.take();
      this.#socket.resume();
      await this.#events.receive(records);
      this.#write(encodeAcknowledgement(bytes));
    }
    this.#isDelivering = false;
  }

  /** Call this once a second. */
  closeIfSilent(): void {
    const isWaiting = !this.isOpen || this.#window.unacknowledged > 0;
    if (this.#clock.monotonicMs() - this.#heardMs >= (isWaiting ? STALL_MS : IDLE_MS)) this.close("the other host doesn't answer");
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.destroy();
    this.#events.closed(reason);
  }
}
