// One connection that carries datagrams in both directions. The receiver acknowledges records once it has processed them, so the sender's
// window also limits what waits there. A few short records are acknowledged together with the answer to them, if that comes soon: a write
// of its own would wake both hosts once more, and Node would hold the answer back until the next turn of its event loop.
import type { Duplex } from "node:stream";
import type { Clock, Timers } from "../../base/clock.ts";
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
/** An acknowledgement of fewer bytes waits for so long. */
const DELAYED = { bytes: 8192, ms: 5 } as const;

export interface StreamTime {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
}

export interface StreamEvents {
  /** Takes ownership of the records. If it returns a promise, the next call comes after that has resolved. */
  receive(records: Uint8Array<ArrayBuffer>): Promise<void> | void;
  /** Called when the TLS handshake has ended here, so that the other host gets further writes without a delay. */
  connected(): void;
  opened(): void;
  /** Called when `room` has changed. */
  changed(): void;
  closed(reason: string): void;
}

export class Stream {
  /** Whether the other host has sent anything, which shows that it has accepted this one. */
  isOpen = false;
  /** The bytes of records in both directions. */
  carriedBytes = 0;
  readonly #socket: Duplex;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #timers: Timers;
  readonly #events: StreamEvents;
  readonly #window = new SendWindow();
  readonly #reader = new RecordReader();
  /** When something last arrived, or when this host began to wait for that. */
  #heardMs: number;
  /** The bytes that have been processed, but not acknowledged, and when the first of them arrived. */
  #owedBytes = 0;
  #owedSinceMs = 0;
  #isTimerSet = false;
  #isDelivering = false;
  #isClosed = false;

  constructor(socket: Duplex, { clock, timers }: StreamTime, events: StreamEvents) {
    this.#socket = socket;
    this.#clock = clock;
    this.#timers = timers;
    this.#events = events;
    this.#heardMs = clock.monotonicMs();
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("error", (error) => this.close(error.message));
    for (const event of ["end", "close"]) socket.on(event, () => this.close("the other host has closed it"));
    socket.write(encodeAcknowledgement(0), (error) => error || this.#isClosed || events.connected());
  }

  /** How many more bytes it takes. */
  get room(): number {
    return this.#window.room;
  }

  /** The base RTT, if the connection has probably lost a segment while it had no load. Otherwise 0. */
  get roundMsAfterLoss(): number {
    return this.#window.wasLate ? this.#window.roundMs : 0;
  }

  /** Takes ownership of the records. The caller has checked `room`. */
  send(records: Uint8Array): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.isOpen && this.#window.unacknowledged === 0) this.#heardMs = nowMs;
    this.#window.sent(records.length, nowMs);
    this.carriedBytes += records.length;
    const takesAcknowledgement = this.#owedBytes > 0 && records.length < DELAYED.bytes;
    this.#write(takesAcknowledgement ? Buffer.concat([this.#takeAcknowledgement(), records]) : records);
    this.#events.changed();
  }

  #takeAcknowledgement(): Buffer {
    const acknowledgement = encodeAcknowledgement(this.#owedBytes);
    this.#owedBytes = 0;
    return acknowledgement;
  }

  /** A timer that is set stays, because a new one for each packet costs more than one that finds nothing due. */
  #acknowledgeWhenDue(): void {
    if (this.#isTimerSet || this.#owedBytes === 0) return;
    const leftMs = this.#owedSinceMs + DELAYED.ms - this.#clock.monotonicMs();
    if (leftMs <= 0) {
      this.#write(this.#takeAcknowledgement());
      return;
    }
    this.#isTimerSet = true;
    this.#timers.after(Math.ceil(leftMs), () => {
      this.#isTimerSet = false;
      this.#acknowledgeWhenDue();
    });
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
      const processed = this.#events.receive(records);
      if (processed !== undefined) await processed;
      this.carriedBytes += bytes;
      if (this.#owedBytes === 0) this.#owedSinceMs = this.#heardMs;
      this.#owedBytes += bytes;
      if (this.#owedBytes >= DELAYED.bytes) this.#write(this.#takeAcknowledgement());
      else this.#acknowledgeWhenDue();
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
