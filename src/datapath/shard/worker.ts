// The worker thread: one shard and its loop. The loop blocks in the poller and never returns to Node's event loop, so nothing here can wait
// for a promise. It reads messages when the poller reports a wake-up.
//
// kernel-io.ts starts it from the build, even in tests.
import { type MessagePort, workerData } from "node:worker_threads";
import { createAead, createPoller } from "../../ports/port.ts";
import type { WorkerStart } from "../messages.ts";
import { ServedShard } from "./served-shard.ts";

/** The longest sleep: the tick is due once a second. Frames and messages end the sleep earlier. */
const SLEEP_MS = 1000;

const { port, start } = workerData as { port: MessagePort; start: WorkerStart };
const bell = new Int32Array(start.bell);
const poller = createPoller();
const served = new ServedShard(start, port, poller, createAead);
const { shard } = served;

/** Frames that stay in the kernel's queues are just late. */
function awaitReplay(): void {
  const rung = Atomics.load(bell, 0);
  served.readMessages();
  const leftMs = served.replayLeftMs();
  if (leftMs > 0) Atomics.wait(bell, 0, rung, leftMs);
}

let turns = 0;
while (served.isRunning) {
  if (served.replayUntilMs > 0) {
    awaitReplay();
    continue;
  }
  const count = shard.turn(SLEEP_MS);
  // An idle turn also reads messages, so a missed wake-up delays them by a second at most.
  if (poller.woken() || count === 0 || (++turns & 0xfff) === 0) served.readMessages();
}
port.close();
