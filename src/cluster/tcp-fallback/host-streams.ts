// The streams of one kind between this host and one other. Either host may connect, so there can be two. One of them sends.
import type { Duplex } from "node:stream";
import type { Clock } from "../../base/clock.ts";
import { Stream } from "./stream.ts";

/** A stream that this host has opened stays so long after it was last needed. */
const LEASE_MS = 60_000;
/** The pause between two attempts is a quarter of the time for which they have failed, up to this. */
const RETRY_MAX_MS = 30_000;
/** If this host's own connection takes longer than this, it also asks the other host for one. */
const ASK_AFTER_MS = 500;

export interface HostStreamsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Null: this host can't connect to the other. */
  connect(): Duplex | null;
  /** Asks the other host to connect to this one. */
  askToConnect(): void;
  receive(records: Uint8Array<ArrayBuffer>): Promise<void>;
  /** How many more bytes can be sent. Null: there is no stream. */
  roomChanged(bytes: number | null): void;
  opened(): void;
  closed(reason: string): void;
}

type Direction = "outbound" | "inbound";

export class HostStreams {
  readonly #options: HostStreamsOptions;
  readonly #streams = new Map<Direction, Stream>();
  #sender: Stream | null = null;
  #neededMs = Number.NEGATIVE_INFINITY;
  /** Since when a stream has been needed in vain, and when to try again. */
  #attempts: { readonly sinceMs: number; readonly nextMs: number } | null = null;

  constructor(options: HostStreamsOptions) {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#sender?.isOpen === true;
  }

  /** Null: there is no stream. One that is still connecting takes datagrams too. */
  get sender(): Stream | null {
    return this.#sender;
  }

  /** Whether it can be forgotten. */
  get isUnused(): boolean {
    return this.#streams.size === 0 && !this.#isNeeded;
  }

  get #isNeeded(): boolean {
    return this.#options.clock.monotonicMs() - this.#neededMs < LEASE_MS;
  }

  /** Gets a stream if there is none, and keeps it for a while. */
  need(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#neededMs = nowMs;
    if (this.isOpen || (this.#attempts !== null && nowMs < this.#attempts.nextMs)) return;
    const sinceMs = this.#attempts?.sinceMs ?? nowMs;
    this.#attempts = { sinceMs, nextMs: nowMs + Math.min((nowMs - sinceMs) / 4, RETRY_MAX_MS) };
    this.#connect();
    if (!this.#streams.has("outbound") || nowMs - sinceMs >= ASK_AFTER_MS) this.#options.askToConnect();
  }

  /** Call this when the other host has asked for a stream. It has none, so one that seems open here is dead. */
  connectBack(): void {
    this.#neededMs = this.#options.clock.monotonicMs();
    const outbound = this.#streams.get("outbound");
    if (outbound?.isOpen) outbound.close("the other host has lost it");
    this.#connect();
  }

  #connect(): void {
    const socket = this.#streams.has("outbound") ? null : this.#options.connect();
    if (socket !== null) this.#add("outbound", socket);
  }

  accept(socket: Duplex): void {
    this.#streams.get("inbound")?.close("the other host has connected again");
    this.#add("inbound", socket);
  }

  #add(direction: Direction, socket: Duplex): void {
    const stream: Stream = new Stream(socket, this.#options.clock, {
      receive: this.#options.receive,
      changed: () => this.#chooseSender(),
      opened: () => {
        this.#chooseSender();
        this.#options.opened();
      },
      closed: (reason) => {
        this.#streams.delete(direction);
        this.#options.closed(reason);
        this.#chooseSender();
      },
    });
    this.#streams.set(direction, stream);
    this.#chooseSender();
  }

  /** An open stream stays the sender, so that datagrams don't overtake each other. */
  #chooseSender(): void {
    const all = [...this.#streams.values()];
    if (!this.isOpen || !all.includes(this.#sender!)) this.#sender = all.find(({ isOpen }) => isOpen) ?? all[0] ?? null;
    if (this.isOpen) this.#attempts = null;
    this.#options.roomChanged(this.#sender?.room ?? null);
  }

  /** Call this once a second. */
  tick(): void {
    if (!this.#isNeeded) this.#streams.get("outbound")?.close("it is no longer needed");
    for (const stream of [...this.#streams.values()]) stream.closeIfSilent();
  }

  close(reason: string): void {
    for (const stream of [...this.#streams.values()]) stream.close(reason);
  }
}
