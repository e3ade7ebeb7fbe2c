// A shard that answers the main thread's requests on a message port. The loop around it decides when it forwards frames and when it reads
// messages: worker.ts blocks in the addon's poller, and a portable daemon runs it from Node's event loop.
import { type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { POLLED_MS } from "../../../wasm/shared/layout.ts";
import { threadsMs, wallClockNs } from "../../base/clock.ts";
import type { Aead, Poller } from "../../ports/native.ts";
import type { CipherInfo, FromWorker, Notice, RecordsNotice, ToWorker, WorkerStart } from "../messages.ts";
import { createMemory } from "../module.ts";
import { openAead } from "./aead.ts";
import { Shard } from "./shard.ts";

/** How long frames wait in their queues until the tables are sent again after a trap. */
const REPLAY_WAIT_MS = 2000;

export class ServedShard {
  readonly shard: Shard;
  /** False after the request "stop". */
  isRunning = true;
  /** After a trap, the engine is empty and would drop frames. Until this time, the loop waits for tables instead. 0: it doesn't wait. */
  replayUntilMs = 0;
  /** Gets ESP for the TCP streams, in a thread that has them. Null: it is sent as a message. */
  onRecords: ((notice: RecordsNotice) => void) | null = null;
  readonly #port: MessagePort;

  /** Tells the main thread that it is ready. `createAead`: returns the ciphers that run outside the engine. */
  constructor(start: WorkerStart, port: MessagePort, poller: Poller, createAead: () => Aead) {
    this.#port = port;
    poller.setSpinUs(start.spinUs);
    poller.setDelayedBytes(start.delayedBytes);
    if (start.number === 0) poller.writeHeartbeats();
    let cipher: CipherInfo = { by: "none", reason: "" };
    const memory = createMemory();
    const polledMs = new Float64Array(memory.buffer, POLLED_MS, 1);
    this.shard = new Shard({
      module: start.module,
      memory,
      poller,
      cipher: (views, engine) => {
        const opened = openAead({ choice: start.crypto, views, engine, native: createAead });
        cipher = { by: opened.by, reason: opened.reason, hasFastAes: opened.hasFastAes };
        return opened;
      },
      fdbSlots: start.fdbSlots,
      wholeFrames: start.wholeFrames,
      fastPath: start.fastPath,
      secondPort: start.secondPort,
      relayMbit: start.relayMbit,
      trapsFolder: start.trapsFolder,
      flowsPath: start.flowsPath,
      ...(start.learned === null ? {} : { workers: { number: start.number, count: start.workers, learned: start.learned } }),
      notify: (notice, transfer) => this.#notify(notice, transfer),
      nowMs: () => performance.now(),
      polledMs: () => polledMs[0]!,
      wallNs: wallClockNs(Date.now, threadsMs, start.clockOriginMs),
    });
    this.#notify({ notice: "ready", wakeFd: poller.wakeFd, abiVersion: this.shard.abiVersion, cipher });
  }

  #post(message: FromWorker, transfer: readonly ArrayBuffer[] = []): void {
    this.#port.postMessage(message, [...transfer]);
  }

  #notify(notice: Notice, transfer?: readonly ArrayBuffer[]): void {
    if (notice.notice === "rebuilt") this.replayUntilMs = performance.now() + REPLAY_WAIT_MS;
    if (notice.notice === "stream-records" && this.onRecords !== null) this.onRecords(notice);
    else this.#post(notice, transfer);
  }

  /** Answers all messages that have arrived. */
  readMessages(): void {
    const { shard } = this;
    for (let received = receiveMessageOnPort(this.#port); received !== undefined; received = receiveMessageOnPort(this.#port)) {
      const message = received.message as ToWorker;
      if ("captured" in message) {
        shard.captureTaken(message.captured);
        continue;
      }
      const { id, request } = message;
      const transfer: ArrayBuffer[] = [];
      try {
        const reply = shard.execute(request, transfer);
        if (request.kind === "apply" && request.generation === shard.generation) this.replayUntilMs = 0;
        if (request.kind === "stop") this.isRunning = false;
        if (id !== null) this.#post({ id, reply }, transfer);
      } catch (error) {
        if (id !== null) this.#post({ id, failure: error instanceof Error ? error.message : String(error) });
      }
    }
  }

  /** Returns how much longer frames have to wait for the tables; 0: not at all. */
  replayLeftMs(): number {
    const leftMs = this.replayUntilMs - performance.now();
    if (leftMs <= 0) this.replayUntilMs = 0;
    return Math.max(leftMs, 0);
  }
}
