// The streams of one kind between this host and one other. Either host may connect, so there can be two. One of them sends.
//
// A loss on a connection without load leaves TCP with a slow start threshold of a few segments, and nothing can reset that. On a long path,
// the next transfer would crawl for many seconds. So such a stream is replaced while it is quiet. The host that has connected does so
// again, and changes over when its TLS handshake ends. The other host changes over when it accepts the connection, so nothing is lost.
import type { Duplex } from "node:stream";
import { Stream, type StreamEvents, type StreamTime } from "./stream.ts";

/** A stream that this host has opened stays so long after it was last needed. */
const LEASE_MS = 60_000;
/** The pause between two attempts is a quarter of the time for which they have failed, up to this. */
const RETRY_MAX_MS = 30_000;
/** If this host's own connection takes longer than this, it also asks the other host for one. */
const ASK_AFTER_MS = 500;
/** A stream is only replaced on a path that is this long, after a second with fewer bytes, and this often. */
const RENEWAL = { roundMs: 15, quietBytes: 32 * 1024, everyMs: 30_000 } as const;

export interface HostStreamsOptions extends StreamTime, Pick<StreamEvents, "receive"> {
  /** Whether it carries transfers, for which TCP's history matters. */
  readonly hasTransfers: boolean;
  /** Null: this host can't connect to the other. */
  connect(): Duplex | null;
  /** Asks the other host to connect to this one. */
  askToConnect(): void;
  /** How many more bytes can be sent. Null: there is no stream. */
  roomChanged(bytes: number | null): void;
  opened(): void;
  closed(reason: string): void;
}

/** `successor`: still connects, to replace the outbound one. `replaced`: delivers what was in flight, until the other host closes it. */
type StreamRole = "outbound" | "inbound" | "successor" | "replaced";

export class HostStreams {
  readonly #options: HostStreamsOptions;
  readonly #streams = new Map<StreamRole, Stream>();
  #sender: Stream | null = null;
  #neededMs = Number.NEGATIVE_INFINITY;
  #renewedMs = Number.NEGATIVE_INFINITY;
  /** What the sender had carried at the last tick. */
  #carriedBytes = 0;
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
    this.#connect("outbound");
    if (!this.#streams.has("outbound") || nowMs - sinceMs >= ASK_AFTER_MS) this.#options.askToConnect();
  }

  /** Call this when the other host has asked for a stream. One that seems open here is dead, or needs replacing. */
  connectBack(): void {
    this.#neededMs = this.#options.clock.monotonicMs();
    this.#connect(this.#streams.get("outbound")?.isOpen ? "successor" : "outbound");
  }

  #connect(role: "outbound" | "successor"): void {
    const socket = this.#streams.has(role) || this.#streams.has("successor") ? null : this.#options.connect();
    if (socket !== null) this.#add(role, socket);
  }

  accept(socket: Duplex): void {
    this.#streams.get("inbound")?.close("the other host has connected again");
    this.#add("inbound", socket);
  }

  #add(role: StreamRole, socket: Duplex): void {
    const stream: Stream = new Stream(socket, this.#options, {
      receive: this.#options.receive,
      connected: () => {
        if (role === "successor") this.#changeOverTo(stream);
      },
      changed: () => this.#chooseSender(),
      opened: () => {
        this.#chooseSender();
        this.#options.opened();
      },
      closed: (reason) => {
        for (const [key, one] of this.#streams) if (one === stream) this.#streams.delete(key);
        if (this.#sender === stream) this.#sender = null;
        this.#options.closed(reason);
        this.#chooseSender();
      },
    });
    this.#streams.set(role, stream);
    this.#chooseSender();
  }

  #changeOverTo(successor: Stream): void {
    this.#streams.get("replaced")?.close("it has been replaced");
    const outbound = this.#streams.get("outbound");
    if (outbound !== undefined) this.#streams.set("replaced", outbound);
    this.#streams.delete("successor");
    this.#streams.set("outbound", successor);
    successor.isOpen = true;
    if (this.#sender === outbound) this.#sender = successor;
    this.#chooseSender();
    this.#options.opened();
  }

  /** An open stream stays the sender, so that datagrams don't overtake each other. */
  #chooseSender(): void {
    if (!this.isOpen) {
      const all = [...this.#streams.values()];
      this.#sender = all.find(({ isOpen }) => isOpen) ?? all[0] ?? null;
    }
    if (this.isOpen) this.#attempts = null;
    this.#options.roomChanged(this.#sender?.room ?? null);
  }

  /** Call this once a second. */
  tick(): void {
    if (!this.#isNeeded) this.#streams.get("outbound")?.close("it is no longer needed");
    for (const stream of [...this.#streams.values()]) stream.closeIfSilent();
    if (this.#options.hasTransfers && this.#sender !== null) this.#renewAfterLoss(this.#sender);
  }

  #renewAfterLoss(sender: Stream): void {
    const nowMs = this.#options.clock.monotonicMs();
    const isQuiet = sender.carriedBytes - this.#carriedBytes < RENEWAL.quietBytes;
    this.#carriedBytes = sender.carriedBytes;
    if (!isQuiet || sender.roundMsAfterLoss < RENEWAL.roundMs || nowMs - this.#renewedMs < RENEWAL.everyMs) return;
    this.#renewedMs = nowMs;
    if (sender === this.#streams.get("inbound")) this.#options.askToConnect();
    else this.#connect("successor");
  }

  close(reason: string): void {
    for (const stream of [...this.#streams.values()]) stream.close(reason);
  }
}
