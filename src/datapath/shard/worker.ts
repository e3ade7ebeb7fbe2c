// The worker thread: one shard and its loop. The loop blocks in the poller and never returns to Node's event loop, so nothing here can wait
// for a promise. It reads messages when the poller reports a wake-up.
//
// shard-client.ts starts it from the build, even in tests, because Node 20 runs no TypeScript in a worker.
import { type MessagePort, receiveMessageOnPort, workerData } from "node:worker_threads";
import { POLLED_MS } from "../../../wasm/shared/layout.ts";
import { threadsMs, wallClockNs } from "../../base/clock.ts";
import { createAead, createPoller } from "../../ports/port.ts";
import type { CipherInfo, FromWorker, Notice, ToWorker, WorkerStart } from "../messages.ts";
import { createMemory } from "../module.ts";
import { openAead } from "./aead.ts";
import { Shard } from "./shard.ts";

/** The longest sleep: the tick is due once a second. Frames and messages end the sleep earlier. */
const SLEEP_MS = 1000;
/** How long frames wait in the kernel's queues until the tables are sent again after a trap. */
const REPLAY_WAIT_MS = 2000;

const { port, start } = workerData as { port: MessagePort; start: WorkerStart };
const bell = new Int32Array(start.bell);
const poller = createPoller();
poller.setSpinUs(start.spinUs);
poller.setDelayedBytes(start.delayedBytes);

/** Until this time, the loop waits for tables instead of frames; 0: it doesn't wait. */
let replayUntilMs = 0;

function post(message: FromWorker, transfer: readonly ArrayBuffer[] = []): void {
  port.postMessage(message, [...transfer]);
}

function notify(notice: Notice, transfer?: readonly ArrayBuffer[]): void {
  if (notice.notice === "rebuilt") replayUntilMs = performance.now() + REPLAY_WAIT_MS;
  post(notice, transfer);
}

if (start.number === 0) poller.writeHeartbeats();

let cipher: CipherInfo = { by: "none", reason: "" };
const memory = createMemory();
const polledMs = new Float64Array(memory.buffer, POLLED_MS, 1);
const shard = new Shard({
  module: start.module,
  memory,
  poller,
  cipher: (views, engine) => {
    const opened = openAead({ choice: start.crypto, views, engine, native: createAead });
    cipher = { by: opened.by, reason: opened.reason };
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
  notify,
  nowMs: () => performance.now(),
  polledMs: () => polledMs[0]!,
  wallNs: wallClockNs(Date.now, threadsMs, start.clockOriginMs),
});

let running = true;

function readMessages(): void {
  for (let received = receiveMessageOnPort(port); received !== undefined; received = receiveMessageOnPort(port)) {
    const message = received.message as ToWorker;
    if ("captured" in message) {
      shard.captureTaken(message.captured);
      continue;
    }
    const { id, request } = message;
    const transfer: ArrayBuffer[] = [];
    try {
      const reply = shard.execute(request, transfer);
      if (request.kind === "apply" && request.generation === shard.generation) replayUntilMs = 0;
      if (request.kind === "stop") running = false;
      post({ id, reply }, transfer);
    } catch (error) {
      post({ id, failure: error instanceof Error ? error.message : String(error) });
    }
  }
}

/** After a trap, the engine is empty and would drop frames. Frames that stay in their queues are just late. */
function awaitReplay(): void {
  const rung = Atomics.load(bell, 0);
  readMessages();
  const leftMs = replayUntilMs - performance.now();
  if (leftMs <= 0) replayUntilMs = 0;
  else if (replayUntilMs > 0) Atomics.wait(bell, 0, rung, leftMs);
}

notify({ notice: "ready", wakeFd: poller.wakeFd, abiVersion: shard.abiVersion, cipher });

let turns = 0;
while (running) {
  if (replayUntilMs > 0) {
    awaitReplay();
    continue;
  }
  const count = shard.turn(SLEEP_MS);
  // An idle turn also reads messages, so a missed wake-up delays them by a second at most.
  if (poller.woken() || count === 0 || (++turns & 0xfff) === 0) readMessages();
}
port.close();
