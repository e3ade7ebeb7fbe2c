// Two stacks on a path with a rate, a delay and a queue, on a virtual clock. Their NICs split and merge large segments, as the engine does.

import { packetOf, TCP } from "../../../src/net/packets.ts";
import { plainFrames, writeVnetHeader } from "../../../src/portable/io/offloads.ts";
import type { Frame } from "../../../src/tcp/frame.ts";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import * as abi from "../../../wasm/shared/abi.ts";
import { connected, type Deliver, FAR, type Pair, pair, readAll, seededBytes, turns } from "./wire.ts";

export interface PathShape {
  readonly mbit: number;
  readonly rttMs: number;
  readonly queueKb: number;
}

/** A TCP packet, as the path sees it. */
export interface Passing {
  readonly isToFar: boolean;
  readonly dataBytes: number;
  /** How many packets with data have gone this way before it. */
  readonly number: number;
}

/** What arrives within this time is handled in one turn, and so gets one acknowledgement. */
const BATCH_MS = 0.25;

interface Due {
  readonly atMs: number;
  run(): void;
}

function packetsOf(frame: Frame): Buffer[] {
  const bytes = Buffer.concat([Buffer.alloc(abi.VNET_HEADER_LENGTH), frame]);
  writeVnetHeader(bytes, 0, frame);
  return plainFrames(bytes, true);
}

function dataBytesOf(frame: Buffer): number | undefined {
  const packet = packetOf(frame);
  return packet?.protocol === TCP ? packet.payload.length - (packet.payload[12]! >> 4) * 4 : undefined;
}

export class SimulatedPath {
  readonly stacks: Pair;
  nowMs = 0;
  /** All data that `near` has sent, with repetitions, and the part that was lost. */
  sentBytes = 0;
  lostBytes = 0;
  /** Returns a packet's additional delay. Infinity loses it. */
  delayMs = (_packet: Passing): number => 0;
  readonly #shape: PathShape;
  readonly #due = new Set<Due>();

  constructor(shape: PathShape, hasTso = true) {
    this.#shape = shape;
    const clock = { nowIso: () => "", monotonicMs: () => this.nowMs };
    this.stacks = pair({ clock, timers: { after: (ms, run) => this.#at(this.nowMs + ms, run) }, hasTso });
    this.stacks.toFar = this.#direction(true, (frame) => this.stacks.far.receive(frame));
    this.stacks.toNear = this.#direction(false, (frame) => this.stacks.near.receive(frame));
  }

  #at(atMs: number, run: () => void): () => void {
    const due = { atMs, run };
    this.#due.add(due);
    return () => void this.#due.delete(due);
  }

  #direction(isToFar: boolean, deliver: Deliver): Deliver {
    const { mbit, rttMs, queueKb } = this.#shape;
    const bytesPerMs = mbit * 125;
    let busyUntilMs = 0;
    let number = 0;
    return (large) => {
      for (const frame of packetsOf(large)) {
        const dataBytes = dataBytesOf(frame);
        const extraMs = dataBytes === undefined ? 0 : this.delayMs({ isToFar, dataBytes, number });
        const isLost = extraMs === Infinity || (busyUntilMs - this.nowMs) * bytesPerMs > queueKb * 1000;
        if (dataBytes) number++;
        if (isToFar) this.sentBytes += dataBytes ?? 0;
        if (isToFar && isLost) this.lostBytes += dataBytes ?? 0;
        if (isLost) continue;
        busyUntilMs = Math.max(busyUntilMs, this.nowMs) + frame.length / bytesPerMs;
        this.#at(busyUntilMs + rttMs / 2 + extraMs, () => deliver(frame));
      }
    };
  }

  /** Lets time pass until the work is done. */
  async until<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const finished = work.finally(() => {
      isDone = true;
    });
    finished.catch(() => {});
    for (await turns(4); !isDone; await turns(4)) {
      let firstMs = Infinity;
      for (const { atMs } of this.#due) firstMs = Math.min(firstMs, atMs);
      if (firstMs === Infinity) throw new Error(`the stacks wait for each other at ${this.nowMs} ms`);
      const batch = [...this.#due].filter(({ atMs }) => atMs <= firstMs + BATCH_MS).sort((a, b) => a.atMs - b.atMs);
      this.nowMs = Math.max(this.nowMs, batch.at(-1)!.atMs);
      for (const due of batch) if (this.#due.delete(due)) due.run();
    }
    return await finished;
  }

  /** Lets so much time pass. */
  pass(ms: number): Promise<void> {
    return this.until(new Promise((done) => this.#at(this.nowMs + ms, done)));
  }

  connect(address: string = FAR[4]): Promise<{ client: TcpSocket; server: TcpSocket }> {
    return this.until(connected(this.stacks, address));
  }

  /** Sends so many bytes and the end, and returns how long that took. Throws unless they arrive intact. */
  async transferMs({ client, server }: { client: TcpSocket; server: TcpSocket }, bytes: number): Promise<number> {
    const startedMs = this.nowMs;
    const data = seededBytes(1, bytes);
    client.end(data);
    if (!(await this.until(readAll(server))).equals(data)) throw new Error("the data has changed");
    return this.nowMs - startedMs;
  }
}
