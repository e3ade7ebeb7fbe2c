// Drives one TCP connection of the module: passes segments and data in and out, and keeps its time limits. It outlives its socket until
// the peer has all data. Apart from writes, all work happens in `step`, which runs at most once in a turn of the event loop.
import type { Clock, Timers } from "../base/clock.ts";
import type { Errno } from "./errors.ts";
import type { Frame } from "./frame.ts";
import type { Holds } from "./holds.ts";
import type { Link } from "./link.ts";
import { type Instance, STATUS, WISH } from "./module.ts";
import type { Flow } from "./segments.ts";

const CHUNK_BYTES = 65536;
/** How long the peer may be silent while it owes an acknowledgement. */
const SILENCE_MS = 300_000;
/** The same after the socket was destroyed, and how long the peer then has to end its side. */
const ORPHAN_MS = 60_000;
/** Keep-alive probes are sent each second for this long, as in Node. */
const PROBING_MS = 10_000;
/** A timer that is this late shows that the process didn't run. It must be less than PROBING_MS. */
const PAUSE_MS = 5000;

/** The socket, or whatever waits for the handshake. */
export interface Owner {
  opened(): void;
  /** Returns false to get no more until `resume`. */
  received(chunk: Buffer): boolean;
  ended(): void;
  /** Some of a pending write has been taken. */
  progressed(): void;
  failed(code: Errno, reason?: string): void;
}

/** What a connection needs of its stack. */
export interface Surroundings {
  readonly link: Link;
  readonly holds: Holds;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Asks for a call of `step`. */
  schedule(connection: Connection): void;
  /** Runs calls of the module. If that traps, all connections fail. */
  guard(work: () => void): void;
  forget(connection: Connection): void;
}

export class Connection {
  readonly flow: Flow;
  /** Undefined once the socket is destroyed, or has nothing more to learn. */
  owner: Owner | undefined;
  readonly #around: Surroundings;
  readonly #instance: Instance;
  readonly #number: number;
  readonly #handshakeMs: number;
  readonly #inbox: Frame[] = [];
  #handshakeEndMs: number;
  #status = 0;
  #wishes: number = WISH.noDelay;
  #pending: { readonly chunks: Buffer[]; index: number; readonly done: (code?: Errno) => void } | undefined;
  #keepAliveMs = Infinity;
  #isOpen = false;
  #wantsData = false;
  #wasResumed = false;
  #hasEnded = false;
  #isRemoved = false;
  #isReferenced = false;
  /** Since when the peer has been silent, not counting the time in which it owed nothing. */
  #silentSinceMs: number;
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined;

  constructor(around: Surroundings, instance: Instance, flow: Flow, syn: Buffer | undefined, handshakeMs: number) {
    this.flow = flow;
    this.#around = around;
    this.#instance = instance;
    this.#number = instance.open(flow, syn !== undefined, around.link.mtuTo(flow.remote), around.link.hasTso);
    this.#silentSinceMs = around.clock.monotonicMs();
    this.#handshakeMs = handshakeMs;
    this.#handshakeEndMs = this.#silentSinceMs + handshakeMs;
    if (syn !== undefined) this.#inbox.push(syn);
    around.schedule(this);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Whether the peer has yet to acknowledge written data. */
  get isSending(): boolean {
    return !this.#isRemoved && this.#has(STATUS.dataQueued);
  }

  get hasPeerFinished(): boolean {
    return this.#has(STATUS.peerFinished);
  }

  /** Whether both sides are done, so that a new connection may take its place. */
  get isInTimeWait(): boolean {
    return this.#has(STATUS.timeWait) && this.owner === undefined;
  }

  deliver(segment: Buffer): void {
    this.#inbox.push(segment);
    this.#around.schedule(this);
  }

  /** Reports whether the connection has sent this sequence number, and it isn't acknowledged. */
  isInFlight(seq: number): boolean {
    return this.#instance.isInFlight(this.#number, seq);
  }

  /** Calls `done` when the send buffer has taken all chunks. Only one write may be pending. */
  write(chunks: Buffer[], done: (code?: Errno) => void): void {
    if (this.#isRemoved || this.#has(STATUS.closed)) {
      done(this.#has(STATUS.peerFinished) ? "EPIPE" : "ECONNRESET");
      return;
    }
    this.#pending = { chunks, index: 0, done };
    this.#around.schedule(this);
    this.#around.guard(() => this.#continueWrite());
  }

  resume(): void {
    this.#wantsData = true;
    this.#wasResumed = true;
    if (this.#has(STATUS.readable)) this.#schedule();
  }

  /** Sends an acknowledgement. A peer that has lost the connection answers with a reset, and silence changes nothing. */
  remindPeer(): void {
    this.#wishes |= WISH.acknowledge;
    this.#schedule();
  }

  /** Sends a FIN after the written data. */
  finish(): void {
    this.#wishes |= WISH.finish;
    this.#schedule();
  }

  setNoDelay(noDelay: boolean): void {
    const before = this.#wishes;
    this.#wishes = noDelay ? before | WISH.noDelay : before & ~WISH.noDelay;
    if (this.#wishes !== before) this.#schedule();
  }

  /** Infinity turns the probes off. */
  setKeepAlive(idleMs: number): void {
    if (idleMs !== this.#keepAliveMs) this.#schedule();
    this.#keepAliveMs = idleMs;
  }

  /** A referenced connection keeps the process alive until the peer has the written data, because no kernel would send it later. */
  setReferenced(isReferenced: boolean): void {
    this.#isReferenced = isReferenced;
    this.#around.holds.set(this, isReferenced && this.isSending);
  }

  /** Gives the connection up, as close(2) does. */
  release(reset: boolean): void {
    this.owner = undefined;
    this.#pending = undefined;
    this.#silentSinceMs = this.#around.clock.monotonicMs();
    this.#wishes |= reset || !this.#isOpen ? WISH.reset : WISH.finish;
    this.#schedule();
  }

  /** Ends the connection without a word to the peer, and tells the owner. */
  fail(code: Errno, reason?: string): void {
    const { owner } = this;
    this.remove();
    owner?.failed(code, reason);
  }

  /** Sends a last segment: a FIN if nothing gets lost, and otherwise a reset. */
  sayGoodbye(): void {
    const isClean = this.#isOpen && this.#pending === undefined && !this.#has(STATUS.dataQueued | STATUS.readable);
    if (!this.#has(STATUS.timeWait)) this.#transmit(this.#around.clock.monotonicMs(), isClean ? WISH.finish : WISH.reset);
  }

  remove(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    this.owner = undefined;
    this.#timer?.cancel();
    this.#around.holds.set(this, false);
    this.#around.forget(this);
  }

  /** Frees the connection's memory in the module. */
  free(): void {
    this.#instance.remove(this.#number);
  }

  step(): void {
    const nowMs = this.#around.clock.monotonicMs();
    if (this.#timer !== undefined) this.#restartLimitsIfLate(this.#timer.atMs);
    let hasHeard = false;
    const isOneMessage = this.#isOpen && this.#inbox.length === 1 && this.#inbox[0]!.segmentBytes === undefined;
    for (const segment of this.#inbox.splice(0)) hasHeard = this.#instance.receive(this.#number, nowMs, segment) || hasHeard;
    // An orphan's peer can't extend its time by sending.
    if (hasHeard && (this.owner !== undefined || this.#has(STATUS.dataQueued))) this.#silentSinceMs = nowMs;
    this.#status = this.#instance.status(this.#number);
    // All connections share the module's output, so it is emptied before a program's code runs.
    this.#sendFrames();
    const hadData = this.#has(STATUS.readable);
    const hasMoreNews = !this.#isRemoved && this.#serveOwner();
    if (this.#isRemoved) return;
    if (hasMoreNews) this.#schedule();
    if (nowMs >= this.#limitMs()) {
      if (this.#isOpen) this.#transmit(nowMs, WISH.reset);
      this.fail("ETIMEDOUT");
      return;
    }
    if (isOneMessage && hadData && !this.#has(STATUS.readable | STATUS.dataQueued | STATUS.peerFinished)) {
      this.#awaitAnswer();
      return;
    }
    const probeMs = this.#silentSinceMs + this.#keepAliveMs;
    const isProbing = this.#isOpen && nowMs >= probeMs;
    // Nobody will read an orphan's data, and the peer should know.
    const hasLostData = this.owner === undefined && this.#has(STATUS.readable);
    const nextMs = this.#transmit(nowMs, (isProbing ? WISH.probe : 0) | (hasLostData ? WISH.reset : 0));
    if (this.#isRemoved || hasMoreNews) return;
    if (this.#has(STATUS.closed)) this.#closed();
    else this.#wakeAt(Math.min(nextMs, this.#limitMs(), isProbing || !this.#isOpen ? Infinity : probeMs), nowMs);
  }

  /** A program that awaits a message often answers before the next step. The answer then has the acknowledgement, which saves a packet. */
  #awaitAnswer(): void {
    this.#instance.releaseBuffers(this.#number);
    this.#schedule();
  }

  #has(bits: number): boolean {
    return (this.#status & bits) !== 0;
  }

  #schedule(): void {
    if (!this.#isRemoved) this.#around.schedule(this);
  }

  /**
   * Tells the owner one kind of news, and reports whether more has to wait for the next step. Promises must get to run between a socket's
   * events, as with Node's own: a program adds its listeners after `await`. Each call of the owner may release or remove the connection.
   */
  #serveOwner(): boolean {
    if (!this.#isOpen && this.#has(STATUS.established)) {
      this.#isOpen = true;
      this.owner?.opened();
      return this.#has(STATUS.readable | STATUS.peerFinished | STATUS.closed);
    }
    const hasRead = this.#passData();
    if (this.owner !== undefined) this.#continueWrite();
    if (hasRead) return this.#has(STATUS.peerFinished | STATUS.closed);
    if (!this.#hasEnded && this.#has(STATUS.peerFinished) && !this.#has(STATUS.readable)) {
      this.#hasEnded = true;
      this.owner?.ended();
    }
    if (this.#hasEnded && this.#has(STATUS.timeWait)) this.owner = undefined;
    return false;
  }

  /** Reports whether the owner got any. */
  #passData(): boolean {
    let hasRead = false;
    while (this.owner !== undefined && this.#wantsData && this.#has(STATUS.readable)) {
      const chunk = this.#instance.read(this.#number, CHUNK_BYTES);
      this.#status = this.#instance.status(this.#number);
      if (chunk === undefined) break;
      hasRead = true;
      // The owner may call `resume` before it returns.
      this.#wasResumed = false;
      this.#wantsData = this.owner.received(chunk) || this.#wasResumed;
    }
    return hasRead;
  }

  #continueWrite(): void {
    const pending = this.#pending;
    if (pending === undefined) return;
    const { chunks } = pending;
    while (pending.index < chunks.length) {
      const chunk = chunks[pending.index]!;
      const taken = this.#instance.write(this.#number, chunk);
      if (taken === 0 && chunk.length > 0) return;
      if (taken > 0) this.#noteQueued();
      if (taken === chunk.length) pending.index++;
      else chunks[pending.index] = chunk.subarray(taken);
    }
    this.#pending = undefined;
    pending.done();
  }

  #noteQueued(): void {
    if (!this.#has(STATUS.dataQueued)) this.#silentSinceMs = this.#around.clock.monotonicMs();
    this.#status |= STATUS.dataQueued;
    this.owner?.progressed();
  }

  /** Returns when smoltcp wants to run again. */
  #transmit(nowMs: number, moreWishes: number): number {
    const { link, holds } = this.#around;
    const owed = this.#has(STATUS.dataQueued | STATUS.finQueued);
    const nextMs = this.#instance.transmit(this.#number, nowMs, this.#wishes | moreWishes, link.mtuTo(this.flow.remote));
    this.#wishes &= ~WISH.acknowledge;
    this.#status = this.#instance.status(this.#number);
    if (!owed && this.#has(STATUS.finQueued)) this.#silentSinceMs = nowMs;
    holds.set(this, this.#isReferenced && this.isSending);
    this.#sendFrames();
    return nextMs;
  }

  #sendFrames(): void {
    const frames = this.#instance.takeFrames();
    if (frames.length > 0) this.#around.link.sendFrames(this.flow.local, this.flow.remote, frames);
  }

  /** When the connection times out. */
  #limitMs(): number {
    if (!this.#isOpen) return this.#handshakeEndMs;
    if (this.#has(STATUS.timeWait | STATUS.closed)) return Infinity;
    if (this.owner === undefined) return this.#silentSinceMs + ORPHAN_MS;
    return this.#silentSinceMs + (this.#has(STATUS.dataQueued | STATUS.finQueued) ? SILENCE_MS : this.#keepAliveMs + PROBING_MS);
  }

  /**
   * The clock goes on while a Mac sleeps, or a debugger stops the process. Nothing was sent or read in that time, so the peer's silence
   * means nothing.
   */
  #restartLimitsIfLate(dueMs: number): void {
    const nowMs = this.#around.clock.monotonicMs();
    if (nowMs - dueMs < PAUSE_MS) return;
    this.#silentSinceMs = nowMs;
    this.#handshakeEndMs = nowMs + this.#handshakeMs;
  }

  /** Data that arrived before a reset is still delivered. */
  #closed(): void {
    const pending = this.#pending;
    this.#pending = undefined;
    this.#wakeAt(Infinity, 0);
    if (pending !== undefined) pending.done(this.#has(STATUS.peerFinished) ? "EPIPE" : "ECONNRESET");
    if (this.owner !== undefined && this.#has(STATUS.readable)) return;
    if (this.#hasEnded) this.remove();
    else this.fail(this.#isOpen ? "ECONNRESET" : "ECONNREFUSED");
  }

  /** An earlier timer stays, because most steps postpone the time, and a needless step is cheap. */
  #wakeAt(atMs: number, nowMs: number): void {
    if (this.#timer !== undefined && this.#timer.atMs <= atMs && atMs !== Infinity) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (atMs === Infinity) return;
    const cancel = this.#around.timers.after(Math.min(Math.max(1, Math.ceil(atMs - nowMs)), 2 ** 31 - 1), () => {
      this.#timer = undefined;
      this.#restartLimitsIfLate(atMs);
      this.#schedule();
    });
    this.#timer = { atMs, cancel };
  }
}
