// How many datagrams of 64 bytes arrive per second? There are two results: the highest offered rate with a loss of at most 1 %, found by
// bisection, and what arrives when the sender offers as much as it can.
//
// The UDP payload has 64 bytes, so a frame has 106. There is one flow, one thread that sends, and one that receives.
import { setTimeout as wait } from "node:timers/promises";
import { ask, SENDER, serve } from "./child.ts";
import type { Subject } from "./topology.ts";

export const subjects = ["weft-overlay", "engine-overlay", "kernel-vxlan", "weft-bridge", "engine-bridge", "kernel-bridge"];

export const metrics = {
  kpps: { title: "64-byte datagrams, at most 1 % lost", unit: "kpps", digits: 0 },
  overloadKpps: { title: "64-byte datagrams arriving in overload", unit: "kpps", digits: 0 },
  offeredKpps: { title: "... of offered", unit: "kpps", digits: 0 },
};

const PORT = 7801;
const BYTES = 64;
const LOSS_MAX = 0.01;
const HALVINGS = 6;
/** How long queues may take to drain after the sender stops. */
const DRAIN_MS = 100;

/** @param ratePerSecond 0: as fast as possible */
export async function offer(
  subject: Subject,
  ratePerSecond: number,
  seconds: number,
): Promise<{ loss: number; offeredPps: number; receivedPps: number }> {
  const own = subject.serverAddress ?? subject.address;
  const sink = await serve(subject.server, [SENDER, "sink", own, String(PORT)], /^ready\n/);
  let blast: { sent: number; refused: number; seconds: number };
  let counted: string;
  try {
    blast = await ask(subject.client, [SENDER, "blast", subject.address, ...[PORT, BYTES, seconds, ratePerSecond].map(String)]);
    await wait(DRAIN_MS);
  } finally {
    counted = await sink.end();
  }
  const arrived: { received: number; doubled: number; seconds: number } = JSON.parse(counted);
  const received = arrived.received - arrived.doubled;
  // In overload, queues fill, and the sink's own holds 100,000 datagrams. The time in which they drain counts too.
  const receivedPps = received / Math.max(blast.seconds, arrived.seconds);
  const offered = blast.sent + blast.refused;
  return { loss: 1 - received / offered, offeredPps: offered / blast.seconds, receivedPps };
}

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const overload = await offer(subject, 0, options.seconds);
  const answer = { overloadKpps: overload.receivedPps / 1e3, offeredKpps: overload.offeredPps / 1e3 };
  if (overload.loss <= LOSS_MAX) return { kpps: overload.receivedPps / 1e3, ...answer };
  // A trial of half a second has at least 100,000 datagrams, enough to distinguish 1 % from 2 %.
  const seconds = Math.max(0.5, options.seconds / 3);
  let [low, high, best] = [0, overload.offeredPps, 0];
  for (let i = 0; i < HALVINGS; i += 1) {
    // Under overload, the rate that arrives is usually closer to the result than half of the offered rate.
    const rate = i === 0 ? Math.min(overload.receivedPps, 0.9 * high) : (low + high) / 2;
    let trial = await offer(subject, Math.round(rate), seconds);
    // Try a second time, because a moment of other load could halve the result.
    if (trial.loss > LOSS_MAX) trial = await offer(subject, Math.round(rate), seconds);
    if (trial.loss <= LOSS_MAX) {
      best = Math.max(best, trial.receivedPps);
      low = rate;
    } else {
      high = rate;
    }
  }
  return { kpps: best / 1e3, ...answer };
}
