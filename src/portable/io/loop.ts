// Runs a shard from Node's event loop. Frames of programs and of Node's sockets arrive in this thread, and passing each of them to a
// worker would cost more than the engine's work.
//
// A round forwards until the queues are empty, or for a few milliseconds. So the API and the embedding program keep their turns.
import type { MessagePort } from "node:worker_threads";
import type { ShardLoop } from "../../datapath/io.ts";
import type { RecordsNotice, WorkerStart } from "../../datapath/messages.ts";
import { ServedShard } from "../../datapath/shard/served-shard.ts";
import { Context } from "../../tcp/context.ts";
import type { Channel } from "./channel.ts";
import { NodeCiphers } from "./ciphers.ts";
import { ChannelPoller } from "./poller.ts";

/** The longest pause: the engine's tick is due once a second. */
const SLEEP_MS = 1000;
const ROUND_MS = 4;
/** A process that exits forwards for at most a second. */
const LAST_ROUNDS_MAX = 250;

export class EventLoopShard implements ShardLoop {
  readonly #end = Promise.withResolvers<string>();
  readonly ended = this.#end.promise;
  readonly #messages: MessagePort;
  readonly #poller: ChannelPoller;
  readonly #served: ServedShard;
  readonly #onRecords: (notice: RecordsNotice) => void;
  /** The host's. Rounds run there, and not in the context of whoever sends a frame. */
  readonly #context = new Context();
  #isEnded = false;
  #next: NodeJS.Immediate | null = null;
  #timer: NodeJS.Timeout | undefined;
  #timerAtMs = Infinity;

  constructor(
    start: WorkerStart,
    messages: MessagePort,
    channels: ReadonlyMap<number, Channel>,
    onRecords: (notice: RecordsNotice) => void,
  ) {
    this.#messages = messages;
    this.#poller = new ChannelPoller(channels, () => this.wake());
    this.#served = new ServedShard(start, messages, this.#poller, () => new NodeCiphers());
    this.#onRecords = onRecords;
    this.#served.onRecords = onRecords;
  }

  wake(): void {
    if (!this.#isEnded) this.#next ??= this.#context.run(() => setImmediate(() => this.#round()));
  }

  /** Runs rounds until the queues are empty. A TCP stream gets all its records at once, because TLS only takes one write in a turn. */
  forwardNow(): void {
    const notices: RecordsNotice[] = [];
    this.#served.onRecords = (notice) => notices.push(notice);
    for (let rounds = 0; rounds < LAST_ROUNDS_MAX && this.#next !== null && !this.#isEnded; rounds++) {
      clearImmediate(this.#next);
      this.#round();
    }
    this.#served.onRecords = this.#onRecords;
    for (const [member, all] of Map.groupBy(notices, ({ member }) => member))
      this.#onRecords({ notice: "stream-records", member, records: Buffer.concat(all.map(({ records }) => records)) });
  }

  async terminate(): Promise<void> {
    this.#finish("it was terminated");
  }

  #round(): void {
    this.#next = null;
    try {
      this.#served.readMessages();
      if (this.#served.isRunning) this.#sleep(this.#served.replayLeftMs() || this.#forward());
      else this.#finish("it was stopped");
    } catch (error) {
      // The data path starts another shard, as it does after a worker's death.
      this.#finish((error as Error).message);
    }
  }

  /** An earlier timer stays, because a needless round costs less than a new timer for each packet. */
  #sleep(ms: number): void {
    const atMs = performance.now() + ms;
    if (ms <= 0) this.wake();
    if (ms <= 0 || this.#timerAtMs <= atMs) return;
    clearTimeout(this.#timer);
    this.#timerAtMs = atMs;
    this.#timer = setTimeout(() => {
      this.#timerAtMs = Infinity;
      this.wake();
    }, Math.ceil(ms));
  }

  /** Returns how long there is nothing to do. */
  #forward(): number {
    const endMs = performance.now() + ROUND_MS;
    do this.#served.shard.turn(SLEEP_MS);
    while (this.#poller.sleepMs <= 0 && this.#served.replayUntilMs === 0 && performance.now() < endMs);
    return this.#poller.sleepMs;
  }

  #finish(reason: string): void {
    this.#isEnded = true;
    if (this.#next !== null) clearImmediate(this.#next);
    clearTimeout(this.#timer);
    this.#poller.close();
    this.#messages.close();
    this.#end.resolve(reason);
  }
}
