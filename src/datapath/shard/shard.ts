// A shard: one engine with its memory and its poller. A worker thread has one object of this class. It knows about other workers only what
// they report (shard-learned).
//
//   turn(timeout):  poll ─> run ─> flush ─> [settle] ─> resume ... until the batch is used up ─> tick once a second
//                   ─> flood ─> flush ... if frames for many receivers wait and are due (flood-share)
//                   ─> release ─> flush ... if packets that waited for a sleeping service may go on
//   execute():      requests of the main thread, between two batches
//
// Its parts: shard-ports (descriptors), shard-counters (the law of packets, even after a trap), shard-esp (ciphers, keys), shard-capture
// (the ring of copies), shard-flows (flows to VIPs and connections, saved), shard-tables (rows and dumps), shard-learned (where other
// workers found MACs), shard-streams (ESP in TCP).
//
// If the engine traps, it has a bug, and the frames that triggered it may arrive again. So the batch is saved for the developers, its
// packets are counted under engine-trap, and a new instance takes over the memory. The main thread learns the new generation and sends all
// tables again. Counters continue: they are read before the reset and written back after it.
import {
  CALL_LENGTH,
  CONNECTION_RECORD_LENGTH,
  REFUSAL_LENGTH,
  RX_FLAG_INJECTED,
  RX_FLAGS,
  RX_LENGTH,
  RX_OFFSET,
  RX_PORT,
  RX_SEGMENT,
  VNET_HEADER_LENGTH,
} from "../../../wasm/shared/abi.ts";
import { ARGUMENTS, CALLS, REFUSALS, RX_ARENA, TRACE_RING, TRACE_RING_LENGTH } from "../../../wasm/shared/layout.ts";
import { FRAME_LENGTH_MAX, HEADROOM } from "../../../wasm/shared/limits.ts";
import { connectionsPath } from "../../config/defaults.ts";
import type { Poller } from "../../ports/native.ts";
import type { EngineExports } from "../engine.ts";
import { POLLER_LAYOUT, rxDescriptor, type Views, viewsOf } from "../memory.ts";
import type { ApplyReply, ApplyRequest, Notice, Protocol, Request, StatsReply } from "../messages.ts";
import { instantiateEngine } from "../module.ts";
import { portsOfEndingFaults } from "../tables/faults.ts";
import type { Cipher } from "./aead.ts";
import { FloodShare } from "./flood-share.ts";
import { ShardCapture } from "./shard-capture.ts";
import { ShardCounters } from "./shard-counters.ts";
import { ShardEsp } from "./shard-esp.ts";
import { CONNECTIONS, ShardFlows } from "./shard-flows.ts";
import { changeGroups, ShardGroups } from "./shard-groups.ts";
import { ShardLearned } from "./shard-learned.ts";
import { ShardPorts } from "./shard-ports.ts";
import { ShardStreams } from "./shard-streams.ts";
import { applyRows, copyOut, dumpTable, hasBackends, hasLimits, readMemory, removesBackends } from "./shard-tables.ts";
import { waitingChanges } from "./shard-waiting.ts";
import { ShardWatch } from "./shard-watch.ts";
import { saveTrap } from "./trap-file.ts";

const ADDRESS_BYTES = 16;
/** One Mbit/s. */
const BYTES_PER_MS = 125;
const TICK_MS = 250;
/** How long a port isn't read after one of its floods was dropped. The kernel drops its next frames, at no cost to others. */
const REST_US = 10_000;

export interface ShardOptions {
  readonly module: WebAssembly.Module;
  readonly memory: WebAssembly.Memory;
  readonly poller: Poller;
  /** Opens the cipher for this shard's memory. `engine` returns the current engine. */
  readonly cipher: (views: Views, engine: () => EngineExports) => Cipher;
  readonly fdbSlots: number;
  readonly wholeFrames?: boolean;
  readonly secondPort?: boolean;
  readonly fastPath?: boolean;
  readonly relayMbit?: number;
  readonly trapsFolder: string | null;
  readonly flowsPath: string | null;
  /** The worker's number and how many there are, with their shared memory. Absent: it is the only one. */
  readonly workers?: { readonly number: number; readonly count: number; readonly learned: SharedArrayBuffer };
  readonly notify: (notice: Notice, transfer?: readonly ArrayBuffer[]) => void;
  /** Creates the engine; tests replace `instantiateEngine`. */
  readonly instantiate?: (module: WebAssembly.Module, memory: WebAssembly.Memory) => EngineExports;
  /** Monotonic milliseconds. */
  readonly nowMs: () => number;
  /** The time at the end of the last poll, from a separate clock. After a pause, calling `nowMs` takes longer than forwarding a frame. */
  readonly polledMs: () => number;
  /** Nanoseconds since 1970. */
  readonly wallNs: () => bigint;
}

export class Shard {
  readonly #options: ShardOptions;
  readonly #poller: Poller;
  readonly #views: Views;
  readonly #ports: ShardPorts;
  readonly #counters: ShardCounters;
  readonly #capture = new ShardCapture();
  readonly #watch = new ShardWatch();
  readonly #groups = new ShardGroups();
  readonly #floods = new FloodShare();
  readonly #esp: ShardEsp;
  readonly #streams: ShardStreams;
  readonly #flows: ShardFlows;
  /** Of sandboxes with limits. */
  readonly #connections: ShardFlows;
  readonly #learned: ShardLearned | null;
  #engine: EngineExports;
  #generation = 1;
  #nextTickMs = 0;
  /** Floods are due, so the next turn doesn't wait for other traffic. */
  #floodsDue = false;
  /** The engine may have learned entries of ports or domains that were deleted. */
  #forgetting = false;
  /** Sandboxes have connections that a change has forbidden. */
  #ending = false;
  /** The engine asks a sandbox about each of these only once, so it waits while the answer could bypass it. */
  #defersResets = false;
  /** The wait of packets for sleeping services may be over. */
  #releasing = false;
  /** Receive descriptors of the current batch. */
  #batch = 0;

  constructor(options: ShardOptions) {
    this.#options = options;
    this.#poller = options.poller;
    this.#views = viewsOf(options.memory);
    this.#ports = new ShardPorts(this.#poller, this.#views);
    this.#counters = new ShardCounters(this.#views);
    this.#streams = new ShardStreams(this.#views, options.notify);
    const { flowsPath } = options;
    this.#flows = new ShardFlows(flowsPath);
    this.#connections = new ShardFlows(flowsPath === null ? null : connectionsPath(flowsPath), undefined, CONNECTIONS);
    const { workers } = options;
    this.#learned = workers === undefined ? null : new ShardLearned(workers.learned, workers.number, workers.count);
    this.#engine = this.#begin();
    this.#esp = new ShardEsp(
      this.#views,
      options.cipher(this.#views, () => this.#engine),
      options.notify,
      options.polledMs,
    );
    this.#poller.attach(this.#views.bytes, POLLER_LAYOUT);
  }

  get generation(): number {
    return this.#generation;
  }

  get abiVersion(): number {
    return this.#engine.abiVersion();
  }

  get #mayEnd(): boolean {
    return this.#ending && !this.#defersResets;
  }

  /** Instantiates an engine without tables. */
  #begin(): EngineExports {
    const { module, memory, fdbSlots, wholeFrames, fastPath, relayMbit = 0, workers, instantiate = instantiateEngine } = this.#options;
    const engine = instantiate(module, memory);
    engine.reset(fdbSlots);
    const [high, low] = crypto.getRandomValues(new Uint32Array(2));
    engine.ivMaskSet(high!, low!);
    engine.wholeFramesSet(wholeFrames ? 1 : 0, ...crypto.getRandomValues(new Uint32Array(4)));
    if (fastPath) engine.fastPathSet(1, this.#options.secondPort ? 1 : 0);
    engine.relayLimitSet(relayMbit * BYTES_PER_MS);
    if (workers !== undefined) engine.workerSet(workers.number, workers.count);
    return engine;
  }

  /** Processes what arrives within `timeoutMs`. Returns how many descriptors arrived. */
  turn(timeoutMs: number): number {
    const sentBefore = this.#counters.sent;
    const isBusy = this.#forgetting || this.#floodsDue || this.#mayEnd || this.#releasing;
    const waiting = this.#engine.floodsWaiting();
    this.#counters.batchBegins(waiting);
    // Only the necessary work is done between the arrival of a frame and its flush: after a pause, each step there takes microseconds.
    const count = this.#poller.poll(isBusy ? 0 : waiting === 0 ? this.#esp.sleepMs(timeoutMs) : 1);
    const now = this.#options.polledMs();
    if (now >= this.#nextTickMs) this.#tick(now);
    this.#learned?.hear(this.#engine, this.#views);
    if (this.#releasing) this.#release(count);
    else if (count > 0) this.#run(count);
    if (this.#engine.floodsWaiting() !== 0) this.#flood(this.#counters.sent !== sentBefore);
    else this.#floodsDue = false;
    this.#flows.compact(this.#engine, this.#views);
    this.#connections.compact(this.#engine, this.#views);
    if (this.#forgetting) this.#guarded(() => (this.#forgetting = this.#engine.forget() !== 0));
    if (this.#mayEnd) this.#guarded(() => this.#endConnections());
    this.#esp.drainEvents(now);
    return count;
  }

  #tick(now: number): void {
    this.#nextTickMs = now + TICK_MS;
    this.#guarded(() => this.#engine.tick(now >>> 0));
    this.#releasing ||= this.#engine.heldReview() !== 0;
    for (const { port, error } of this.#poller.failed()) this.#options.notify({ notice: "port-failed", port, error });
  }

  /** Sends some of the waiting floods, if they are due. */
  #flood(othersSent: boolean): void {
    const refused = this.#engine.floodRefused();
    if (refused !== 0) this.#poller.rest(refused - 1, REST_US);
    const now = this.#options.nowMs();
    this.#floods.turned(now, this.#poller.cpuMs(), othersSent);
    if (this.#floods.isDue(now)) {
      this.#counters.batchBegins(this.#engine.floodsWaiting());
      this.#run(0);
      this.#floods.sent(this.#options.nowMs(), this.#poller.cpuMs());
    }
    this.#floodsDue = this.#floods.isDue(this.#options.nowMs());
  }

  /** Passes on the packets whose wait is over, and then the `count` received ones, which must not overtake them. */
  #release(count: number): void {
    this.#releasing = false;
    while (this.#engine.heldReviewed() === 0) {
      this.#run(0, true);
      this.#counters.batchBegins(this.#engine.floodsWaiting());
    }
    if (count > 0) this.#run(count);
  }

  /** After `batchBegins`: passes `count` received descriptors through the engine; 0: some of the waiting floods, or of the held packets. */
  #run(count: number, releases = false): void {
    this.#batch = count;
    this.#capture.batchBegins(this.#options.wallNs);
    try {
      if (count > 0 && this.#ports.haveEsp) this.#esp.open(this.#engine, count);
      let filled = count > 0 ? this.#engine.run(count) : releases ? this.#engine.release() : this.#engine.flood();
      for (;;) {
        this.#learned?.tell(this.#engine, this.#views);
        if (filled > 0) this.#flush(filled);
        if (this.#engine.pending() === 0) break;
        this.#counters.flushed();
        filled = this.#engine.resume();
      }
      this.#flows.save(this.#engine, this.#views);
      this.#connections.save(this.#engine, this.#views);
      if (this.#engine.refusalCount() !== 0) this.#tellRefusals();
      this.#tellWaiting();
      this.#tellHeard();
      if (this.#engine.callCount() !== 0) this.#tellCalls();
      this.#capture.drain(this.#engine, this.#views, this.#options.notify);
    } catch (error) {
      if (!(error instanceof WebAssembly.RuntimeError)) throw error;
      this.#rebuild(error);
    }
    this.#counters.flushed();
    this.#batch = 0;
  }

  /** Reports to the main thread which forbidden destinations sandboxes have tried to reach. */
  #tellRefusals(): void {
    const refusals = this.#views.bytes.slice(REFUSALS, REFUSALS + this.#engine.refusalCount() * REFUSAL_LENGTH);
    this.#engine.refusalsTold();
    this.#options.notify({ notice: "refused", refusals }, [refusals.buffer]);
  }

  /** Reports to the main thread who waits for sleeping services. */
  #tellCalls(): void {
    const calls = this.#views.bytes.slice(CALLS, CALLS + this.#engine.callCount() * CALL_LENGTH);
    this.#engine.callsTold();
    this.#options.notify({ notice: "called", calls }, [calls.buffer]);
  }

  #tellWaiting(): void {
    if (this.#engine.heldChanges() !== 0) this.#options.notify({ notice: "waiting", changes: waitingChanges(this.#engine, this.#views) });
  }

  #tellHeard(): void {
    const length = this.#engine.groupsHeard();
    const heard = length === 0 ? null : this.#groups.take(this.#views, length, this.#options.nowMs());
    if (heard?.length) this.#options.notify({ notice: "heard", heard });
  }

  #flush(filled: number): void {
    // Always checked: whatever else goes wrong, nothing that should be encrypted leaves as plaintext.
    if (!this.#esp.seal(this.#engine, filled)) return;
    const refusedByStreams = this.#ports.streams === null ? 0 : this.#streams.send(this.#ports.streams, filled);
    if (this.#poller.flush(filled) + refusedByStreams > 0) this.#engine.settle(filled);
  }

  /** The arena is free between two polls. */
  #receiveRecords({ member, records }: Protocol["receiveRecords"]["request"]): void {
    if (this.#ports.streams === null) return;
    for (const count of this.#streams.receive(this.#ports.streams, member, records)) {
      this.#counters.batchBegins(this.#engine.floodsWaiting());
      this.#run(count);
    }
    this.#esp.drainEvents(this.#options.polledMs());
  }

  /** Sends what the engine has composed outside a batch. */
  #sendAlone(filled: number): { sent: number } {
    if (filled > 0) this.#flush(filled);
    return { sent: filled };
  }

  #tell({ vtep, text, place }: Protocol["tell"]["request"]): { sent: number } {
    const { argumentBytes } = this.#views;
    if (place !== null) argumentBytes.set(place.address);
    argumentBytes.set(text, ADDRESS_BYTES);
    return this.#sendAlone(this.#engine.espTell(vtep, text.length, place?.port ?? 0, place?.udpPort ?? 0));
  }

  #sendHandshake({ datagram, place }: Protocol["sendHandshake"]["request"]): { sent: number } {
    const { argumentBytes } = this.#views;
    argumentBytes.set(place.address);
    argumentBytes.set(datagram, ADDRESS_BYTES);
    return this.#sendAlone(this.#engine.espSendHandshake(datagram.length, place.port, place.udpPort));
  }

  #endConnections(): void {
    this.#counters.batchBegins(this.#engine.floodsWaiting());
    const filled = this.#engine.connectionsAsk();
    if (filled > 0) this.#flush(filled);
    this.#counters.flushed();
    this.#ending = this.#engine.connectionsRevise() !== 0;
  }

  /** Runs a call of the engine outside a batch. Returns false if it trapped. */
  #guarded(call: () => void): boolean {
    try {
      call();
      return true;
    } catch (error) {
      if (!(error instanceof WebAssembly.RuntimeError)) throw error;
      this.#rebuild(error);
      return false;
    }
  }

  // ── after a trap ──

  #rebuild(trap: WebAssembly.RuntimeError): void {
    const reason = trap.message;
    let file: string | null = null;
    try {
      if (this.#batch > 0 && this.#options.trapsFolder !== null) {
        const timeNs = this.#options.wallNs();
        file = saveTrap(this.#options.trapsFolder, {
          views: this.#views,
          count: this.#batch,
          framings: this.#ports.framings,
          reason,
          timeNs,
        });
      }
    } catch {
      // A full disk must not stop the network. The notice then names no file.
    }
    const counters = this.#counters.afterTrap(this.#batch, this.#engine.floodsWaiting());
    this.#counters.carryPorts();
    this.#engine = this.#begin();
    this.#esp.clear();
    this.#flows.lost();
    this.#connections.lost();
    this.#views.counters.set(counters);
    this.#poller.attach(this.#views.bytes, POLLER_LAYOUT);
    this.#capture.apply(this.#engine);
    this.#watch.apply(this.#engine, this.#views);
    this.#batch = 0;
    this.#generation++;
    this.#nextTickMs = 0;
    this.#options.notify({ notice: "rebuilt", generation: this.#generation, reason, file });
  }

  // ── requests ──

  /** Executes a request from the main thread and returns the reply. Adds buffers that are transferred with the reply to `transfer`. */
  execute(request: Request, transfer: ArrayBuffer[]): Protocol[Request["kind"]]["reply"] {
    try {
      return this.#execute(request, transfer);
    } catch (error) {
      if (!(error instanceof WebAssembly.RuntimeError)) throw error;
      this.#rebuild(error);
      throw new Error(`the engine trapped: ${error.message}`);
    }
  }

  #execute(request: Request, transfer: ArrayBuffer[]): Protocol[Request["kind"]]["reply"] {
    switch (request.kind) {
      case "apply":
        return this.#apply(request);
      case "stats":
        return this.#stats(request.ports, transfer);
      case "dump":
        return { generation: this.#generation, ...dumpTable(this.#engine, this.#views, request, transfer) };
      case "memory":
        return { generation: this.#generation, copies: readMemory(this.#views, request, transfer) };
      case "connections": {
        const count = this.#engine.connectionDump(request.cursor);
        const records = copyOut(this.#views, ARGUMENTS, count * CONNECTION_RECORD_LENGTH, transfer);
        return { records, cursor: this.#engine.connectionCursor() >>> 0 };
      }
      case "adopt":
        this.#connections.adopt(this.#engine, this.#views, request.records);
        return null;
      case "deferResets":
        this.#defersResets = request.isDeferred;
        return null;
      case "trace": {
        if (request.address !== null) this.#views.argumentBytes.set(request.address);
        const count = this.#engine.traceCount() >>> 0;
        this.#engine.traceSet(request.port, request.address === null ? 0 : 1, request.budget);
        if (request.probe !== null) this.#inject(request.probe.port, request.probe.frame, true);
        return { count };
      }
      case "traceRead": {
        const ring = copyOut(this.#views, TRACE_RING, TRACE_RING_LENGTH, transfer);
        return { count: this.#engine.traceCount() >>> 0, ring };
      }
      case "capture":
        this.#capture.set(this.#engine, request.all, request.snapLength);
        return null;
      case "watch":
        return this.#watch.read(this.#engine, this.#views, request, transfer);
      case "probe":
        return this.#sendAlone(this.#engine.espProbe(request.vtep, request.what));
      case "tell":
        return this.#tell(request);
      case "sendHandshake":
        return this.#sendHandshake(request);
      case "expectHandshakes":
        this.#esp.expectHandshakes(request.senders);
        return null;
      case "streamRooms":
        this.#streams.setRooms(request.rooms);
        return null;
      case "receiveRecords":
        this.#receiveRecords(request);
        return null;
      case "dismiss":
        this.#views.argumentBytes.set(request.addresses);
        this.#engine.callDismiss(request.domain);
        this.#releasing = this.#engine.heldReview() !== 0;
        return null;
      case "replay":
        this.#inject(request.port, request.frame, false);
        return null;
      case "groups":
        changeGroups(this.#engine, request);
        return null;
      case "query":
        this.#views.argumentBytes.set(request.frame);
        this.#engine.groupsAsk(request.domain, request.frame.length);
        return null;
      case "trap":
        this.#guarded(() => this.#engine.trap());
        return null;
      case "stop":
        this.#flows.close();
        this.#connections.close();
        return { released: this.#ports.releaseAll() };
    }
  }

  #apply(request: ApplyRequest): ApplyReply {
    const nothing = { generation: this.#generation, stale: false, done: 0, refused: 0, error: null, released: [] };
    if (request.generation !== this.#generation) return { ...nothing, stale: true };
    const keys = request.keys ?? [];
    this.#esp.flushEvents();
    this.#esp.setKeys(keys);
    let outcome = { done: 0, refused: 0 };
    if (!this.#guarded(() => (outcome = applyRows(this.#engine, this.#views.argumentData, request.rows)))) {
      return { ...nothing, generation: this.#generation, stale: true };
    }
    this.#forgetting = true;
    this.#releasing = this.#engine.heldReview() !== 0;
    this.#tellWaiting();
    this.#tellHeard();
    if (removesBackends(request.rows)) this.#flows.forget();
    if (hasBackends(request.rows)) this.#flows.restore(this.#engine, this.#views);
    if (hasLimits(request.rows)) this.#connections.restore(this.#engine, this.#views);
    this.#ending = this.#engine.connectionsRevise() !== 0;
    for (const port of portsOfEndingFaults(request.rows)) this.#poller.releaseDelayed(port);
    this.#counters.forget(request.rows, outcome.done);
    this.#esp.removeKeys(request.rows, outcome.done);
    if (outcome.refused !== 0) {
      this.#esp.dropKeys(keys);
      return { ...nothing, ...outcome };
    }
    const released = request.release.flatMap((port) => this.#ports.release(port));
    const error = this.#ports.attach(request.attach);
    return { ...nothing, ...outcome, error, released };
  }

  #stats(ports: readonly number[], transfer: ArrayBuffer[]): StatsReply {
    const read = this.#counters.read(ports);
    transfer.push(read.counters.buffer, read.ports.buffer);
    return { generation: this.#generation, ...read, poller: this.#poller.stats() };
  }

  /**
   * Processes a frame from the host as if `port` had received it. A probe is traced, and has no virtio-net header. The arena is free
   * between two polls.
   */
  #inject(port: number, frame: Uint8Array, isProbe: boolean): void {
    if (frame.length > FRAME_LENGTH_MAX) throw new RangeError(`a frame of ${frame.length} bytes is longer than ${FRAME_LENGTH_MAX}`);
    const { bytes, data } = this.#views;
    const offset = RX_ARENA + HEADROOM;
    const header = isProbe ? VNET_HEADER_LENGTH : 0;
    bytes.fill(0, offset, offset + header);
    bytes.set(frame, offset + header);
    const at = rxDescriptor(0);
    data.setUint32(at + RX_OFFSET, offset, true);
    data.setUint32(at + RX_LENGTH, header + frame.length, true);
    data.setUint16(at + RX_PORT, port, true);
    data.setUint16(at + RX_SEGMENT, 0, true);
    data.setUint32(at + RX_FLAGS, isProbe ? RX_FLAG_INJECTED : 0, true);
    this.#counters.batchBegins(this.#engine.floodsWaiting());
    this.#run(1);
  }

  /** The main thread has processed `length` bytes of captured records. */
  captureTaken(length: number): void {
    this.#capture.taken(length);
  }
}
