// Runs jobs, several at a time. The first Ctrl-C lets those that are running finish, and the second ends them.
import { dim } from "../../scripts/steps.mjs";
import { clock } from "./table.ts";

const HEARTBEAT_MS = 120_000;

/** @param jobs in the order of their start. A job that runs `alone` waits for the others, so these should come last */
export async function runQueue<T extends { name: string; alone: boolean }>(
  jobs: readonly T[],
  atOnce: number,
  work: (job: T, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const abort = new AbortController();
  const running: Map<T, { started: number; ended: Promise<unknown> }> = new Map();
  let stopping = false;
  const interrupt = (signal: string) => {
    if (stopping || signal !== "SIGINT") abort.abort();
    else console.log(`\nNo more tests will start. Press Ctrl-C again to end the ${running.size} that are running.`);
    stopping = true;
  };
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"];
  for (const signal of signals) process.on(signal, interrupt);
  const heartbeat = setInterval(() => {
    const times = [...running].map(([{ name }, { started }]) => `${name} ${clock((performance.now() - started) / 1000)}`);
    console.log(dim(`         running: ${times.join(", ")}`));
  }, HEARTBEAT_MS);
  const fewerThan = async (count: number) => {
    while (running.size >= count) await Promise.race([...running.values()].map(({ ended }) => ended));
  };
  try {
    for (const job of jobs) {
      await fewerThan(job.alone || [...running.keys()].some(({ alone }) => alone) ? 1 : atOnce);
      if (stopping) break;
      running.set(job, { started: performance.now(), ended: work(job, abort.signal).finally(() => running.delete(job)) });
    }
    await fewerThan(1);
  } finally {
    clearInterval(heartbeat);
    for (const signal of signals) process.off(signal, interrupt);
  }
}
